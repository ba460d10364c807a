import { transitTokenRoleName } from '../../credentials/providers/transit-token.ts';
import type { PolicyRule } from '../../vault/setup/resource.ts';
import type { AccessSetupFile } from '../setup-file-schema.ts';
import type { TransitKeyConfig } from './schema.ts';

/** Operations allowed with a signing key and with an encryption key. A chosen hash algorithm is part of the path. */
const TRANSIT_OPERATIONS = { sign: ['sign', 'verify'], encrypt: ['encrypt', 'decrypt', 'rewrap'] } as const;

export const isSigningKey = ({ type }: TransitKeyConfig): boolean => /^(?:ed25519|ecdsa)/.test(type);

/** Builds the policy rules for using the key and renewing the token. */
export function buildTransitKeyRules(key: TransitKeyConfig): readonly PolicyRule[] {
  const { mount, name } = key;
  return [
    ...(isSigningKey(key) ? TRANSIT_OPERATIONS.sign : TRANSIT_OPERATIONS.encrypt).map(
      (operation) => [`${mount}/${operation}/${name}`, 'update'] as const,
    ),
    ...(isSigningKey(key)
      ? TRANSIT_OPERATIONS.sign.map((operation) => [`${mount}/${operation}/${name}/*`, 'update'] as const)
      : []),
    // Exposes the key's type, versions and public keys.
    [`${mount}/keys/${name}`, 'read'],
    ['auth/token/renew-self', 'update'],
  ];
}

/**
 * Builds the token role for `quorate exec --transit`. Its tokens grant access to the key only: they have no other
 * policy and, as orphans, do not inherit the creator's identity. An orphan outlives the creator's token and is not
 * bound to the creator's networks (OpenBao 2.7.2, Vault 1.14.0), so the role sets its own maximum TTL and networks.
 */
export function buildTransitTokenRole(
  setup: AccessSetupFile,
  key: TransitKeyConfig,
): Readonly<Record<string, unknown>> {
  return {
    allowed_policies: [transitTokenRoleName(key.mount, key.name)],
    allowed_policies_glob: [],
    allowed_entity_aliases: [],
    orphan: true,
    renewable: true,
    token_no_default_policy: true,
    token_type: 'service',
    token_period: 0,
    token_explicit_max_ttl: key['login-ttl'],
    token_bound_cidrs: collectRoleNetworks(setup),
  };
}

/** Returns the networks of all roles in the file, or an empty list if any role is unrestricted. */
function collectRoleNetworks({ network, roles }: AccessSetupFile): readonly string[] {
  const roleNetworks = roles.map((one) => one.network ?? network);
  if (roleNetworks.length === 0) return network;
  return roleNetworks.some((networks) => networks.length === 0) ? [] : [...new Set(roleNetworks.flat())];
}
