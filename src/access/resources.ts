import { plain, type PolicyRule, policyText, type Resource } from '../vault/setup/resource.ts';
import { loginPath, loginResources, type SetupLogin } from '../vault/setup/logins.ts';
import type { Flavour } from '../vault/flavour.ts';
import { IDEMPOTENCY_HEADER } from '../vault/idempotency-key.ts';
import { keyRole } from '../credentials/providers/transit-token.ts';
import { storeResources, storeRules } from '../credentials/idempotency-store.ts';
import { keyLogin, keyRules } from './engines/key-login.ts';
import type { AccessRole, AccessSetup, LoadedAccess } from './schema.ts';

/**
 * What a role's policy and rate limit are called. No name in a setup file has a dot: two files cannot mean the same by it.
 */
export const ownName = ({ name }: Pick<AccessSetup, 'name'>, role: string): string => `quorate-access.${name}.${role}`;
/** The policy of whoever looks after the keys of a file's roles. */
export const keeperPolicy = ({ name }: Pick<AccessSetup, 'name'>): string => `quorate-access.${name}`;

export type CertificateRole = Extract<AccessRole, { readonly method: 'cert' }> & { readonly authority: string };

/** The roles whose keys are certificates that an engine of the server signs. */
export const certificateRoles = ({ roles }: Pick<AccessSetup, 'roles'>): readonly CertificateRole[] =>
  roles.filter((one): one is CertificateRole => one.method === 'cert' && one.authority !== undefined);

/** Those of which `quorate access key` makes the keys. */
export const keyedRoles = (setup: Pick<AccessSetup, 'roles'>): readonly AccessRole[] => [
  ...setup.roles.filter(({ method }) => method === 'approle'),
  ...certificateRoles(setup),
];

/** How the policy of a key's logins begins: several files may have keys in one engine. */
export const madeBy = (setup: Pick<AccessSetup, 'name'>): string => `# ${keeperPolicy(setup)}\n`;

/** Everybody may look at and end their own login. */
const SELF: readonly PolicyRule[] = [
  ['auth/token/lookup-self', 'read'],
  ['auth/token/revoke-self', 'update'],
];

/** What not every server can. */
export interface Abilities {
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
export function resourcesOf({ setup, files }: LoadedAccess, abilities: Abilities): readonly Resource[] {
  const { roles, 'check-and-set': checked } = setup;
  const refused = abilities.limitsLifetimes ? new Map<string, string>() : lifetimeParameters(setup);
  const policy = (name: string, rules: readonly PolicyRule[], begin = ''): Resource =>
    plain(`sys/policies/acl/${name}`, {
      policy: begin + policyText(rules, refused),
      ...(abilities.checksPolicies ? { cas_required: checked.policies } : {}),
    });
  const keyed = keyedRoles(setup);
  const withSecrets = keyed.filter(({ method }) => method === 'approle');
  // Certificates come after the engines that sign them.
  const late = new Set(certificateRoles(setup).map(loginPath));
  const logins = loginResources(loginsOf(setup), files).filter(({ path }) => !late.has(path));
  return [
    ...checked.stores.flatMap((mount): readonly Resource[] => [
      { path: `sys/mounts/${mount}`, data: { type: 'kv', options: { version: '2' } }, kind: 'mount' },
      plain(`${mount}/config`, { cas_required: true }),
    ]),
    ...(withSecrets.length > 0 ? storeResources() : []),
    ...roles.map((one) => policy(ownName(setup, one.name), [...rulesOf(one), ...SELF])),
    ...(keyed.length > 0 ? [policy(keeperPolicy(setup), [...keeperRules(setup), ...SELF])] : []),
    ...setup['encryption-keys'].flatMap((key) => [
      policy(keyRole(key.mount, key.name), [...keyRules(key), ...SELF], madeBy(setup)),
      plain(`auth/token/roles/${keyRole(key.mount, key.name)}`, keyLogin(setup, key)),
    ]),
    ...logins,
    ...[...new Set(withSecrets.map(({ mount }) => mount))].map(neverLocked),
    ...roles
      .filter(({ method }) => method !== 'cert' || abilities.limitsCertificates)
      .flatMap((one) => rateLimit(setup, one)),
    ...(setup['audit-idempotency-key']
      ? [plain(`sys/config/auditing/request-headers/${IDEMPOTENCY_HEADER.toLowerCase()}`, { hmac: false })]
      : []),
  ];
}

const loginsOf = ({ name, network, roles }: AccessSetup): readonly SetupLogin[] =>
  roles.map((one) => ({ ...one, policies: [ownName({ name }, one.name)], network: one.network ?? network }));

/** Begins the URIs in a certificate that is a key. */
export const KEY_URN = 'urn:quorate:';

/**
 * What signs the keys of a role that are certificates, and the login that takes them. They have a URI that nothing else in
 * the engine gives, so that no other role's keys pass for them; the engine's own name, as their unit, says who signs.
 * @param authority the engine's own certificate, PEM.
 */
export function certificateResources(
  setup: AccessSetup,
  role: CertificateRole,
  authority: string,
  flavour: Flavour,
): readonly Resource[] {
  const path = loginPath(role);
  const ttl = role['certificate-ttl'] ?? KEY_TTL;
  const mark = `${KEY_URN}role:${setup.name}.${role.name}`;
  const signing = {
    issuer_ref: 'default',
    ou: [role.authority],
    allow_any_name: false,
    allowed_domains: [],
    // The name is that of the role, which need be no domain.
    enforce_hostnames: false,
    cn_validations: ['disabled'],
    allowed_user_ids: ['*'],
    allowed_uri_sans: [mark, `${KEY_URN}replaces:*`, `${KEY_URN}overlap-ends:*`],
    ...{ allow_ip_sans: false, allow_localhost: false, allow_wildcard_certificates: false },
    ...{ use_csr_common_name: false, use_csr_sans: false, server_flag: false, client_flag: true },
    ...{ key_type: 'ec', key_bits: 256, ttl, max_ttl: ttl, not_after: '' },
    ...(flavour === 'openbao' ? { not_after_bound: 'ttl-limited' } : {}),
  };
  const names = { allowed_organizational_units: [role.authority], allowed_uri_sans: [mark] };
  const login = loginResources(loginsOf(setup), new Map()).filter((one) => one.path === path);
  return [
    plain(signingPath(setup, role), signing),
    ...login.map((one) => ({ ...one, data: { ...one.data, ...names, certificate: authority } })),
  ];
}

/** The same as for secret ids. */
const KEY_TTL = 30 * 86_400;

export const signingPath = (setup: AccessSetup, { authority, name }: CertificateRole): string =>
  `${authority}/roles/${ownName(setup, name)}`;

const signPath = (setup: AccessSetup, { authority, name }: CertificateRole): string =>
  `${authority}/sign/${ownName(setup, name)}`;

/**
 * After five logins with wrong keys, servers refuse all keys of that role for 15 minutes (OpenBao 2.7.2, Vault 1.14.0): one
 * service that still has its old key would stop all others. Keys of 32 random bytes need no such protection.
 */
const neverLocked = (mount: string): Resource =>
  plain(`sys/auth/${mount}/tune`, { user_lockout_config: { lockout_disable: true } });

const rulesOf = ({ allow }: AccessRole): readonly PolicyRule[] =>
  Object.entries(allow).map(([path, can]) => [path, ...can] as const);

/** On Vault (1.14.0 to 2.0.1) a request with `not_after` gets a certificate that outlives the role's TTL. */
const lifetimeParameters = (setup: AccessSetup): ReadonlyMap<string, string> =>
  new Map([
    ...certificateRoles(setup).map((role) => [signPath(setup, role), 'not_after'] as const),
    ...setup.certificates.flatMap(({ mount, roles }) =>
      roles.flatMap(({ name }) => ['issue', 'sign'].map((how) => [`${mount}/${how}/${name}`, 'not_after'] as const)),
    ),
  ]);

/** Issue keys, see who has them, end them. */
function keeperRules(setup: AccessSetup): readonly PolicyRule[] {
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
  return [...ofSecrets, ...(withSecrets.length > 0 ? storeRules() : []), ...certificateRules(setup)];
}

const certificateRules = (setup: AccessSetup): readonly PolicyRule[] =>
  certificateRoles(setup).flatMap((role): readonly PolicyRule[] => {
    const { authority, mount, name } = role;
    return [
      [loginPath(role), 'read'],
      [signingPath(setup, role), 'read'],
      [signPath(setup, role), 'create', 'update'],
      [`${authority}/certs`, 'list'],
      [`${authority}/cert/*`, 'read'],
      [`${authority}/revoke`, 'create', 'update'],
      [`${authority}/issuer/default/sign-revocation-list`, 'create', 'update'],
      [`auth/${mount}/crls`, 'list'],
      [`auth/${mount}/crls/${ownName(setup, name)}-*`, 'create', 'update', 'read', 'delete'],
    ];
  });

/** A server counts each client address by itself, and each server counts for itself (OpenBao 2.7.2). */
function rateLimit(setup: AccessSetup, one: AccessRole): readonly Resource[] {
  const rate = one['logins-per-minute'];
  if (rate === undefined) return [];
  const path = `sys/quotas/rate-limit/${ownName(setup, one.name)}`;
  return [plain(path, { path: `auth/${one.mount}/`, role: one.name, rate, interval: 60 })];
}
