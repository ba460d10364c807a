import { dirname, resolve } from 'node:path';
import { readCertificates } from '../../core/certificates.ts';
import { QuorateError } from '../../core/errors.ts';
import type { AuthRoleConfig } from './auth-role-schema.ts';
import { createVaultResource, type VaultResource } from './resource.ts';

type AuthRoleConfigFor<M extends AuthRoleConfig['method']> = Extract<AuthRoleConfig, { readonly method: M }>;

/** An auth role that a setup creates: its auth method, and its tokens' policies, networks and TTL. */
export type AuthRoleSpec = AuthRoleConfig & {
  readonly name: string;
  /** Seconds. */
  readonly ttl: number;
  readonly policies: readonly string[];
  readonly network: readonly string[];
};

/** The contents of the PEM files that a setup file names, keyed by the name as written there. */
export type PemFileContents = ReadonlyMap<string, string>;

/** Returns an auth role's API path. */
export const getAuthRolePath = ({
  method,
  mount,
  name,
}: {
  readonly method: RoleBasedAuthMethod;
  readonly mount: string;
  readonly name: string;
}): string => `auth/${mount}/${ROLE_PATH_BY_AUTH_METHOD[method]}/${name}`;

/** The path segment under which each auth method keeps its roles. */
export const ROLE_PATH_BY_AUTH_METHOD = { approle: 'role', jwt: 'role', cert: 'certs', kubernetes: 'role' } as const;
export type RoleBasedAuthMethod = keyof typeof ROLE_PATH_BY_AUTH_METHOD;

/** Builds the auth mounts, their configuration and the roles. */
export function buildAuthResources(logins: readonly AuthRoleSpec[], files: PemFileContents): readonly VaultResource[] {
  const methods = new Map<string, readonly VaultResource[]>();
  for (const one of logins) if (!methods.has(one.mount)) methods.set(one.mount, buildAuthMethodResources(one, files));
  return [
    ...[...methods.values()].flat(),
    ...logins.map((one) => createVaultResource(getAuthRolePath(one), buildRoleData(one, files))),
  ];
}

function buildAuthMethodResources(login: AuthRoleSpec, files: PemFileContents): readonly VaultResource[] {
  const { method, mount } = login;
  const path = `sys/auth/${mount}`;
  if (method !== 'jwt') return [{ path, data: { type: method }, kind: 'mount' }];
  // A jwt mount is useless without a trusted issuer, so it must already exist.
  if (login.issuer === undefined) return [{ path, data: { type: method }, kind: 'foreign' }];
  return [
    { path, data: { type: method }, kind: 'mount' },
    createVaultResource(`auth/${mount}/config`, buildJwtConfig(login, login.issuer, files)),
  ];
}

/** Builds the JWT trust settings. All are set explicitly, so that an added key or URL shows as drift. */
function buildJwtConfig(
  login: AuthRoleConfigFor<'jwt'>,
  issuer: string,
  files: PemFileContents,
): Readonly<Record<string, unknown>> {
  const { 'public-keys': keys, 'issuer-ca': ca } = login;
  return {
    bound_issuer: issuer,
    oidc_discovery_url: keys === undefined ? issuer : '',
    oidc_discovery_ca_pem: ca === undefined ? '' : (files.get(ca) ?? ''),
    jwks_url: '',
    jwt_validation_pubkeys: keys === undefined ? [] : splitPemBlocks(files.get(keys) ?? ''),
  };
}

function splitPemBlocks(pem: string): readonly string[] {
  const found = pem.match(/-----BEGIN ([A-Z ]+)-----[\s\S]+?-----END \1-----/g) ?? [];
  return found.map((key) => key.trim());
}

function buildRoleData(login: AuthRoleSpec, files: PemFileContents): Readonly<Record<string, unknown>> {
  const { policies, network, ttl } = login;
  const token = {
    token_policies: policies,
    token_no_default_policy: true,
    token_ttl: ttl,
    token_max_ttl: ttl,
    token_bound_cidrs: network,
  };
  switch (login.method) {
    case 'approle':
      return {
        ...token,
        bind_secret_id: true,
        secret_id_num_uses: login['secret-id-uses'],
        secret_id_ttl: login['secret-id-ttl'],
        secret_id_bound_cidrs: network,
      };
    case 'jwt':
      return {
        ...token,
        role_type: 'jwt',
        user_claim: login['user-claim'],
        bound_audiences: [login.audience],
        bound_claims: login.claims,
        bound_claims_type: login.match === 'glob' ? 'glob' : 'string',
      };
    case 'cert':
      return {
        ...token,
        certificate: files.get(login.certificate ?? '') ?? '',
        allowed_dns_sans: login['dns-names'] ?? [],
        allowed_common_names: login['common-names'] ?? [],
      };
  }
}

/**
 * Reads the PEM files that a setup file's roles name, relative to its folder.
 * @throws QuorateError `file-missing`; `file-invalid` for a file without a certificate or public key, or with a private
 * key.
 */
export async function readAuthPemFiles(setupFile: string, logins: readonly AuthRoleConfig[]): Promise<PemFileContents> {
  const folder = dirname(resolve(setupFile));
  const files = new Map<string, string>();
  for (const login of logins) {
    const names =
      login.method === 'jwt'
        ? [login['public-keys'], login['issuer-ca']]
        : [login.method === 'cert' ? login.certificate : undefined];
    for (const name of names) if (name !== undefined) files.set(name, await readPem(resolve(folder, name)));
  }
  return files;
}

async function readPem(file: string): Promise<string> {
  const text = await readCertificates(file);
  if (/-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(text)) {
    throw new QuorateError('file-invalid', `${file} must not contain a private key`, {
      hint: 'Give a file with public keys or certificates only.',
    });
  }
  if (/-----BEGIN (?:CERTIFICATE|[A-Z ]*PUBLIC KEY)-----/.test(text)) return text;
  throw new QuorateError('file-invalid', `${file} contains no public key or certificate in PEM`);
}
