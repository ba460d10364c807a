import { createVaultResource, type PolicyRule, renderPolicyHcl, type VaultResource } from '../vault/setup/resource.ts';
import { getAuthRolePath, buildAuthResources, type AuthRoleSpec } from '../vault/setup/auth-roles.ts';
import type { ServerProduct } from '../vault/cluster/server-product.ts';
import { IDEMPOTENCY_HEADER } from '../vault/http/idempotency-header.ts';
import { transitTokenRoleName } from '../credentials/providers/transit-token.ts';
import { idempotencyStoreVaultResources, idempotencyStorePolicyRules } from '../credentials/idempotency-store.ts';
import { buildTransitTokenRole, buildTransitKeyRules } from './engines/transit-token-role.ts';
import type { AuthRoleDefinition, AccessSetupFile, LoadedAccessSetupFile } from './setup-file-schema.ts';

/**
 * Returns the name of a role's policy and rate limit quota. Names in setup files cannot contain dots, so two files
 * never produce the same name.
 */
export const rolePolicyName = ({ name }: Pick<AccessSetupFile, 'name'>, role: string): string =>
  `quorate-access.${name}.${role}`;
/** Returns the name of the policy for managing the API keys of a setup file's roles. */
export const apiKeyAdminPolicyName = ({ name }: Pick<AccessSetupFile, 'name'>): string => `quorate-access.${name}`;

export type CertAuthRoleWithPkiIssuer = Extract<AuthRoleDefinition, { readonly method: 'cert' }> & {
  readonly authority: string;
};

/** Lists the roles whose API keys are certificates signed by a PKI engine on the server. */
export const listCertAuthRolesWithPkiIssuer = ({
  roles,
}: Pick<AccessSetupFile, 'roles'>): readonly CertAuthRoleWithPkiIssuer[] =>
  roles.filter((one): one is CertAuthRoleWithPkiIssuer => one.method === 'cert' && one.authority !== undefined);

/** Lists the roles whose keys `quorate access key` issues. */
export const listRolesWithApiKeys = (setup: Pick<AccessSetupFile, 'roles'>): readonly AuthRoleDefinition[] => [
  ...setup.roles.filter(({ method }) => method === 'approle'),
  ...listCertAuthRolesWithPkiIssuer(setup),
];

/** Returns the header that ties a transit key's policy to its setup file. Several files may have keys in one engine. */
export const buildManagedPolicyHeader = (setup: Pick<AccessSetupFile, 'name'>): string =>
  `# ${apiKeyAdminPolicyName(setup)}\n`;

/** Rules that let a token look up and revoke itself. */
const OWN_TOKEN_RULES: readonly PolicyRule[] = [
  ['auth/token/lookup-self', 'read'],
  ['auth/token/revoke-self', 'update'],
];

/** Features that only some servers support. */
export interface SupportedVaultFeatures {
  /** Whether policy writes can be made to require check-and-set. */
  readonly checksPolicies: boolean;
  /** Whether logins can be rate-limited per cert role. Vault 1.14 accepts such a quota but does not enforce it. */
  readonly limitsCertificates: boolean;
  /** Whether issued certificates stay within the role's TTL, regardless of request parameters. */
  readonly limitsLifetimes: boolean;
}

/** Builds a setup file's auth roles, policies and related resources, in write order. */
export function buildAuthRoleAndPolicyResources(
  { setup, files }: LoadedAccessSetupFile,
  features: SupportedVaultFeatures,
): readonly VaultResource[] {
  const { roles, 'check-and-set': checkAndSet } = setup;
  const deniedParameters = features.limitsLifetimes ? new Map<string, string>() : lifetimeParameters(setup);
  const policy = (name: string, rules: readonly PolicyRule[], header = ''): VaultResource =>
    createVaultResource(`sys/policies/acl/${name}`, {
      policy: header + renderPolicyHcl(rules, deniedParameters),
      ...(features.checksPolicies ? { cas_required: checkAndSet.policies } : {}),
    });
  const rolesWithKeys = listRolesWithApiKeys(setup);
  const appRoles = rolesWithKeys.filter(({ method }) => method === 'approle');
  // Cert roles are written later, after the PKI engines that sign their certificates.
  const deferredPaths = new Set(listCertAuthRolesWithPkiIssuer(setup).map(getAuthRolePath));
  const authResources = buildAuthResources(buildAuthRoleSpecs(setup), files).filter(
    ({ path }) => !deferredPaths.has(path),
  );
  return [
    ...checkAndSet.stores.flatMap((mount): readonly VaultResource[] => [
      { path: `sys/mounts/${mount}`, data: { type: 'kv', options: { version: '2' } }, kind: 'mount' },
      createVaultResource(`${mount}/config`, { cas_required: true }),
    ]),
    ...(appRoles.length > 0 ? idempotencyStoreVaultResources() : []),
    ...roles.map((one) => policy(rolePolicyName(setup, one.name), [...buildRolePolicyRules(one), ...OWN_TOKEN_RULES])),
    ...(rolesWithKeys.length > 0
      ? [policy(apiKeyAdminPolicyName(setup), [...buildKeyAdminRules(setup), ...OWN_TOKEN_RULES])]
      : []),
    ...setup['encryption-keys'].flatMap((key) => [
      policy(
        transitTokenRoleName(key.mount, key.name),
        [...buildTransitKeyRules(key), ...OWN_TOKEN_RULES],
        buildManagedPolicyHeader(setup),
      ),
      createVaultResource(
        `auth/token/roles/${transitTokenRoleName(key.mount, key.name)}`,
        buildTransitTokenRole(setup, key),
      ),
    ]),
    ...authResources,
    ...[...new Set(appRoles.map(({ mount }) => mount))].map(disableUserLockout),
    ...roles
      .filter(({ method }) => method !== 'cert' || features.limitsCertificates)
      .flatMap((one) => buildRateLimitQuota(setup, one)),
    ...(setup['audit-idempotency-key']
      ? [
          createVaultResource(`sys/config/auditing/request-headers/${IDEMPOTENCY_HEADER.toLowerCase()}`, {
            hmac: false,
          }),
        ]
      : []),
  ];
}

const buildAuthRoleSpecs = ({ name, network, roles }: AccessSetupFile): readonly AuthRoleSpec[] =>
  roles.map((one) => ({ ...one, policies: [rolePolicyName({ name }, one.name)], network: one.network ?? network }));

/** Prefix of the URI SANs in a certificate that serves as an API key. */
export const CERTIFICATE_URN_PREFIX = 'urn:quorate:';

/**
 * Builds the PKI role that signs a role's client certificates, and the cert auth role that accepts them. The
 * certificates carry a URI SAN that no other role in the engine issues, so other roles' keys cannot pass for them.
 * Their OU names the signing engine.
 * @param caCertificate the engine's CA certificate, PEM.
 */
export function buildCertAuthResources(
  setup: AccessSetupFile,
  role: CertAuthRoleWithPkiIssuer,
  caCertificate: string,
  flavour: ServerProduct,
): readonly VaultResource[] {
  const path = getAuthRolePath(role);
  const ttl = role['certificate-ttl'] ?? DEFAULT_CERTIFICATE_TTL_SECONDS;
  const roleUri = `${CERTIFICATE_URN_PREFIX}role:${setup.name}.${role.name}`;
  const signingRole = {
    issuer_ref: 'default',
    ou: [role.authority],
    allow_any_name: false,
    allowed_domains: [],
    // The common name is the role name, which need not be a domain.
    enforce_hostnames: false,
    cn_validations: ['disabled'],
    allowed_user_ids: ['*'],
    allowed_uri_sans: [roleUri, `${CERTIFICATE_URN_PREFIX}replaces:*`, `${CERTIFICATE_URN_PREFIX}overlap-ends:*`],
    ...{ allow_ip_sans: false, allow_localhost: false, allow_wildcard_certificates: false },
    ...{ use_csr_common_name: false, use_csr_sans: false, server_flag: false, client_flag: true },
    ...{ key_type: 'ec', key_bits: 256, ttl, max_ttl: ttl, not_after: '' },
    ...(flavour === 'openbao' ? { not_after_bound: 'ttl-limited' } : {}),
  };
  const certificateConstraints = { allowed_organizational_units: [role.authority], allowed_uri_sans: [roleUri] };
  const authRoles = buildAuthResources(buildAuthRoleSpecs(setup), new Map()).filter((one) => one.path === path);
  return [
    createVaultResource(pkiSigningRolePath(setup, role), signingRole),
    ...authRoles.map((one) => ({
      ...one,
      data: { ...one.data, ...certificateConstraints, certificate: caCertificate },
    })),
  ];
}

/** Matches the default TTL of secret IDs. */
const DEFAULT_CERTIFICATE_TTL_SECONDS = 30 * 86_400;

export const pkiSigningRolePath = (setup: AccessSetupFile, { authority, name }: CertAuthRoleWithPkiIssuer): string =>
  `${authority}/roles/${rolePolicyName(setup, name)}`;

const signPath = (setup: AccessSetupFile, { authority, name }: CertAuthRoleWithPkiIssuer): string =>
  `${authority}/sign/${rolePolicyName(setup, name)}`;

/**
 * Disables user lockout. After five failed logins, servers reject all keys of the role for 15 minutes (OpenBao 2.7.2,
 * Vault 1.14.0), so one service with an old key would lock out all others. Keys of 32 random bytes need no lockout.
 */
const disableUserLockout = (mount: string): VaultResource =>
  createVaultResource(`sys/auth/${mount}/tune`, { user_lockout_config: { lockout_disable: true } });

const buildRolePolicyRules = ({ allow }: AuthRoleDefinition): readonly PolicyRule[] =>
  Object.entries(allow).map(([path, capabilities]) => [path, ...capabilities] as const);

/** On Vault (1.14.0 to 2.0.1) a request with `not_after` gets a certificate that outlives the role's TTL. */
const lifetimeParameters = (setup: AccessSetupFile): ReadonlyMap<string, string> =>
  new Map([
    ...listCertAuthRolesWithPkiIssuer(setup).map((role) => [signPath(setup, role), 'not_after'] as const),
    ...setup.certificates.flatMap(({ mount, roles }) =>
      roles.flatMap(({ name }) =>
        ['issue', 'sign'].map((operation) => [`${mount}/${operation}/${name}`, 'not_after'] as const),
      ),
    ),
  ]);

/** Builds the policy rules for issuing, listing and revoking keys. */
function buildKeyAdminRules(setup: AccessSetupFile): readonly PolicyRule[] {
  const appRoles = setup.roles.filter(({ method }) => method === 'approle');
  const secretIdRules = appRoles.flatMap(({ mount, name }): readonly PolicyRule[] => {
    const role = `auth/${mount}/role/${name}`;
    return [
      [role, 'read'],
      [`${role}/role-id`, 'read'],
      [`${role}/secret-id`, 'create', 'update', 'list'],
      [`${role}/custom-secret-id`, 'create', 'update'],
      [`${role}/secret-id/lookup`, 'create', 'update'],
      [`${role}/secret-id/destroy`, 'create', 'update'],
      [`${role}/secret-id-accessor/lookup`, 'create', 'update'],
      [`${role}/secret-id-accessor/destroy`, 'create', 'update'],
    ];
  });
  return [...secretIdRules, ...(appRoles.length > 0 ? idempotencyStorePolicyRules() : []), ...certificateRules(setup)];
}

const certificateRules = (setup: AccessSetupFile): readonly PolicyRule[] =>
  listCertAuthRolesWithPkiIssuer(setup).flatMap((role): readonly PolicyRule[] => {
    const { authority, mount, name } = role;
    return [
      [getAuthRolePath(role), 'read'],
      [pkiSigningRolePath(setup, role), 'read'],
      [signPath(setup, role), 'create', 'update'],
      [`${authority}/certs`, 'list'],
      [`${authority}/cert/*`, 'read'],
      [`${authority}/revoke`, 'create', 'update'],
      [`${authority}/issuer/default/sign-revocation-list`, 'create', 'update'],
      [`auth/${mount}/crls`, 'list'],
      [`auth/${mount}/crls/${rolePolicyName(setup, name)}-*`, 'create', 'update', 'read', 'delete'],
    ];
  });

/** Builds a role's login rate limit. Each server counts separately, per client address (OpenBao 2.7.2). */
function buildRateLimitQuota(setup: AccessSetupFile, role: AuthRoleDefinition): readonly VaultResource[] {
  const rate = role['logins-per-minute'];
  if (rate === undefined) return [];
  const path = `sys/quotas/rate-limit/${rolePolicyName(setup, role.name)}`;
  return [createVaultResource(path, { path: `auth/${role.mount}/`, role: role.name, rate, interval: 60 })];
}
