import { createVaultResource, type PolicyRule, renderPolicyHcl, type VaultResource } from '../vault/setup/resource.ts';
import { getAuthRolePath, buildAuthResources, type AuthRoleSpec } from '../vault/setup/auth-roles.ts';
import type { ServerProduct } from '../vault/cluster/server-product.ts';
import { IDEMPOTENCY_HEADER } from '../vault/http/idempotency-header.ts';
import { transitTokenRoleName } from '../credentials/providers/transit-token.ts';
import { idempotencyStoreVaultResources, idempotencyStorePolicyRules } from '../credentials/idempotency-store.ts';
import { buildTransitTokenRole, buildTransitKeyRules } from './engines/transit-token-role.ts';
import type { AuthRoleDefinition, AccessSetupFile, LoadedAccessSetupFile } from './setup-file-schema.ts';

/**
 * What a role's policy and rate limit are called. No name in a setup file has a dot: two files cannot mean the same by it.
 */
export const rolePolicyName = ({ name }: Pick<AccessSetupFile, 'name'>, role: string): string =>
  `quorate-access.${name}.${role}`;
/** The policy of whoever looks after the keys of a file's roles. */
export const apiKeyAdminPolicyName = ({ name }: Pick<AccessSetupFile, 'name'>): string => `quorate-access.${name}`;

export type CertAuthRoleWithPkiIssuer = Extract<AuthRoleDefinition, { readonly method: 'cert' }> & {
  readonly authority: string;
};

/** The roles whose keys are certificates that an engine of the server signs. */
export const listCertAuthRolesWithPkiIssuer = ({
  roles,
}: Pick<AccessSetupFile, 'roles'>): readonly CertAuthRoleWithPkiIssuer[] =>
  roles.filter((one): one is CertAuthRoleWithPkiIssuer => one.method === 'cert' && one.authority !== undefined);

/** Those of which `quorate access key` makes the keys. */
export const listRolesWithApiKeys = (setup: Pick<AccessSetupFile, 'roles'>): readonly AuthRoleDefinition[] => [
  ...setup.roles.filter(({ method }) => method === 'approle'),
  ...listCertAuthRolesWithPkiIssuer(setup),
];

/** How the policy of a key's logins begins: several files may have keys in one engine. */
export const buildManagedPolicyHeader = (setup: Pick<AccessSetupFile, 'name'>): string =>
  `# ${apiKeyAdminPolicyName(setup)}\n`;

/** Everybody may look at and end their own login. */
const OWN_TOKEN_RULES: readonly PolicyRule[] = [
  ['auth/token/lookup-self', 'read'],
  ['auth/token/revoke-self', 'update'],
];

/** What not every server can. */
export interface SupportedVaultFeatures {
  /** Demand check-and-set of whoever writes a policy. */
  readonly checksPolicies: boolean;
  /** Limit the logins of one role of the cert method. Vault 1.14 takes such a limit, and lets everybody in. */
  readonly limitsCertificates: boolean;
  /** Keep a certificate that is issued within the ttl of its role, whatever a request says. */
  readonly limitsLifetimes: boolean;
}

/**
 * Everything, in the order in which it is written.
 */
export function buildAuthRoleAndPolicyResources(
  { setup, files }: LoadedAccessSetupFile,
  abilities: SupportedVaultFeatures,
): readonly VaultResource[] {
  const { roles, 'check-and-set': checked } = setup;
  const refused = abilities.limitsLifetimes ? new Map<string, string>() : lifetimeParameters(setup);
  const policy = (name: string, rules: readonly PolicyRule[], begin = ''): VaultResource =>
    createVaultResource(`sys/policies/acl/${name}`, {
      policy: begin + renderPolicyHcl(rules, refused),
      ...(abilities.checksPolicies ? { cas_required: checked.policies } : {}),
    });
  const keyed = listRolesWithApiKeys(setup);
  const withSecrets = keyed.filter(({ method }) => method === 'approle');
  // Certificates come after the engines that sign them.
  const late = new Set(listCertAuthRolesWithPkiIssuer(setup).map(getAuthRolePath));
  const logins = buildAuthResources(loginsOf(setup), files).filter(({ path }) => !late.has(path));
  return [
    ...checked.stores.flatMap((mount): readonly VaultResource[] => [
      { path: `sys/mounts/${mount}`, data: { type: 'kv', options: { version: '2' } }, kind: 'mount' },
      createVaultResource(`${mount}/config`, { cas_required: true }),
    ]),
    ...(withSecrets.length > 0 ? idempotencyStoreVaultResources() : []),
    ...roles.map((one) => policy(rolePolicyName(setup, one.name), [...rulesOf(one), ...OWN_TOKEN_RULES])),
    ...(keyed.length > 0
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
    ...logins,
    ...[...new Set(withSecrets.map(({ mount }) => mount))].map(disableUserLockout),
    ...roles
      .filter(({ method }) => method !== 'cert' || abilities.limitsCertificates)
      .flatMap((one) => rateLimit(setup, one)),
    ...(setup['audit-idempotency-key']
      ? [
          createVaultResource(`sys/config/auditing/request-headers/${IDEMPOTENCY_HEADER.toLowerCase()}`, {
            hmac: false,
          }),
        ]
      : []),
  ];
}

const loginsOf = ({ name, network, roles }: AccessSetupFile): readonly AuthRoleSpec[] =>
  roles.map((one) => ({ ...one, policies: [rolePolicyName({ name }, one.name)], network: one.network ?? network }));

/** Begins the URIs in a certificate that is a key. */
export const CERTIFICATE_URN_PREFIX = 'urn:quorate:';

/**
 * What signs the keys of a role that are certificates, and the login that takes them. They have a URI that nothing else in
 * the engine gives, so that no other role's keys pass for them; the engine's own name, as their unit, says who signs.
 * @param authority the engine's own certificate, PEM.
 */
export function buildCertAuthResources(
  setup: AccessSetupFile,
  role: CertAuthRoleWithPkiIssuer,
  authority: string,
  flavour: ServerProduct,
): readonly VaultResource[] {
  const path = getAuthRolePath(role);
  const ttl = role['certificate-ttl'] ?? DEFAULT_CERTIFICATE_TTL_SECONDS;
  const mark = `${CERTIFICATE_URN_PREFIX}role:${setup.name}.${role.name}`;
  const signing = {
    issuer_ref: 'default',
    ou: [role.authority],
    allow_any_name: false,
    allowed_domains: [],
    // The name is that of the role, which need be no domain.
    enforce_hostnames: false,
    cn_validations: ['disabled'],
    allowed_user_ids: ['*'],
    allowed_uri_sans: [mark, `${CERTIFICATE_URN_PREFIX}replaces:*`, `${CERTIFICATE_URN_PREFIX}overlap-ends:*`],
    ...{ allow_ip_sans: false, allow_localhost: false, allow_wildcard_certificates: false },
    ...{ use_csr_common_name: false, use_csr_sans: false, server_flag: false, client_flag: true },
    ...{ key_type: 'ec', key_bits: 256, ttl, max_ttl: ttl, not_after: '' },
    ...(flavour === 'openbao' ? { not_after_bound: 'ttl-limited' } : {}),
  };
  const names = { allowed_organizational_units: [role.authority], allowed_uri_sans: [mark] };
  const login = buildAuthResources(loginsOf(setup), new Map()).filter((one) => one.path === path);
  return [
    createVaultResource(pkiSigningRolePath(setup, role), signing),
    ...login.map((one) => ({ ...one, data: { ...one.data, ...names, certificate: authority } })),
  ];
}

/** The same as for secret ids. */
const DEFAULT_CERTIFICATE_TTL_SECONDS = 30 * 86_400;

export const pkiSigningRolePath = (setup: AccessSetupFile, { authority, name }: CertAuthRoleWithPkiIssuer): string =>
  `${authority}/roles/${rolePolicyName(setup, name)}`;

const signPath = (setup: AccessSetupFile, { authority, name }: CertAuthRoleWithPkiIssuer): string =>
  `${authority}/sign/${rolePolicyName(setup, name)}`;

/**
 * After five logins with wrong keys, servers refuse all keys of that role for 15 minutes (OpenBao 2.7.2, Vault 1.14.0): one
 * service that still has its old key would stop all others. Keys of 32 random bytes need no such protection.
 */
const disableUserLockout = (mount: string): VaultResource =>
  createVaultResource(`sys/auth/${mount}/tune`, { user_lockout_config: { lockout_disable: true } });

const rulesOf = ({ allow }: AuthRoleDefinition): readonly PolicyRule[] =>
  Object.entries(allow).map(([path, can]) => [path, ...can] as const);

/** On Vault (1.14.0 to 2.0.1) a request with `not_after` gets a certificate that outlives the role's TTL. */
const lifetimeParameters = (setup: AccessSetupFile): ReadonlyMap<string, string> =>
  new Map([
    ...listCertAuthRolesWithPkiIssuer(setup).map((role) => [signPath(setup, role), 'not_after'] as const),
    ...setup.certificates.flatMap(({ mount, roles }) =>
      roles.flatMap(({ name }) => ['issue', 'sign'].map((how) => [`${mount}/${how}/${name}`, 'not_after'] as const)),
    ),
  ]);

/** Issue keys, see who has them, end them. */
function buildKeyAdminRules(setup: AccessSetupFile): readonly PolicyRule[] {
  const withSecrets = setup.roles.filter(({ method }) => method === 'approle');
  const ofSecrets = withSecrets.flatMap(({ mount, name }): readonly PolicyRule[] => {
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
  return [...ofSecrets, ...(withSecrets.length > 0 ? idempotencyStorePolicyRules() : []), ...certificateRules(setup)];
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

/** A server counts each client address by itself, and each server counts for itself (OpenBao 2.7.2). */
function rateLimit(setup: AccessSetupFile, one: AuthRoleDefinition): readonly VaultResource[] {
  const rate = one['logins-per-minute'];
  if (rate === undefined) return [];
  const path = `sys/quotas/rate-limit/${rolePolicyName(setup, one.name)}`;
  return [createVaultResource(path, { path: `auth/${one.mount}/`, role: one.name, rate, interval: 60 })];
}
