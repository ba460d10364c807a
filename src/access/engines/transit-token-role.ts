import { transitTokenRoleName } from '../../credentials/providers/transit-token.ts';
import type { PolicyRule } from '../../vault/setup/resource.ts';
import type { AccessSetupFile } from '../setup-file-schema.ts';
import type { TransitKeyConfig } from './schema.ts';

/** What a program does with a key that signs, and with one that encrypts. A hash that is chosen is in the path. */
const USES = { sign: ['sign', 'verify'], encrypt: ['encrypt', 'decrypt', 'rewrap'] } as const;

export const isSigningKey = ({ type }: TransitKeyConfig): boolean => /^(?:ed25519|ecdsa)/.test(type);

/** To use the key, and to keep the login by which that is done. */
export function buildTransitKeyRules(key: TransitKeyConfig): readonly PolicyRule[] {
  const { mount, name } = key;
  return [
    ...(isSigningKey(key) ? USES.sign : USES.encrypt).map((how) => [`${mount}/${how}/${name}`, 'update'] as const),
    ...(isSigningKey(key) ? USES.sign.map((how) => [`${mount}/${how}/${name}/*`, 'update'] as const) : []),
    // Its type, its versions and public keys.
    [`${mount}/keys/${name}`, 'read'],
    ['auth/token/renew-self', 'update'],
  ];
}

/**
 * The token role for `quorate exec --transit`. Whoever may make tokens by it has the key, and nothing else: no other
 * policy, and as an orphan none of the maker's identity, which a child would have. An orphan outlives its maker's login, and
 * is not bound to the maker's networks (OpenBao 2.7.2, Vault 1.14.0): so it has an end and networks of its own.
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

/** Those of all roles of the file; none where one of them has none. */
function collectRoleNetworks({ network, roles }: AccessSetupFile): readonly string[] {
  const all = roles.map((one) => one.network ?? network);
  if (all.length === 0) return network;
  return all.some((some) => some.length === 0) ? [] : [...new Set(all.flat())];
}
