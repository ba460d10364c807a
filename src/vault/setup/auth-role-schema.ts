import * as v from 'valibot';
import { DURATION_PATTERN, parseDuration } from '../../core/duration.ts';

/**
 * Names of mounts, connections and roles. They appear in paths and policies, and so are limited to characters that need
 * no escaping.
 */
export const resourceNameSchema = v.pipe(
  v.string(),
  v.regex(/^[a-z0-9][a-z0-9_-]{0,47}$/, 'expected only lowercase letters, digits, - and _'),
);
export const durationSecondsSchema = v.pipe(
  v.string(),
  v.regex(DURATION_PATTERN, 'expected a duration such as 90s, 15m or 1h30m'),
  v.transform((text) => parseDuration(text) ?? 0),
  v.minValue(10, 'expected a duration of at least 10s'),
);
const text = v.pipe(v.string(), v.minLength(1));
const texts = v.pipe(v.array(text), v.minLength(1));

/** Claims whose values any project's jobs can have. A role bound only to these is open to all users of the issuer. */
const GENERIC_JWT_CLAIMS = new Set([
  ...['aud', 'iss', 'exp', 'iat', 'nbf', 'jti'],
  ...['ref', 'ref_type', 'ref_path', 'ref_protected', 'base_ref', 'head_ref', 'sha', 'event_name', 'pipeline_source'],
  ...['environment', 'environment_protected', 'environment_action', 'deployment_tier', 'repository_visibility'],
  ...['workflow', 'run_attempt', 'run_number', 'runner_environment', 'job_source', 'user_access_level'],
]);

type ClaimValue = string | readonly string[];
type Claims = Readonly<Record<string, ClaimValue>>;
const listClaimValues = (value: ClaimValue): readonly string[] => (typeof value === 'string' ? [value] : value);

/** Claims of GitHub and GitLab that hold a name or an ID, or a path that starts with the owner's name. */
const OWNER_JWT_CLAIMS = new Set([
  ...['repository', 'repository_id', 'repository_owner', 'repository_owner_id', 'workflow_ref', 'job_workflow_ref'],
  ...['actor', 'actor_id', 'enterprise', 'enterprise_id', 'user_login', 'user_id'],
  ...['project_path', 'project_id', 'namespace_path', 'namespace_id'],
  ...['job_project_path', 'job_project_id', 'job_namespace_path', 'job_namespace_id'],
]);

/** The text before the owner's name or ID in the `sub` claim of GitLab and GitHub, whose format can be customised. */
const SUBJECT_PREFIXES = [
  ...['repo:', 'project_path:'],
  ...['repository_id:', 'repository_owner:', 'repository_owner_id:', 'job_workflow_ref:'],
];

/** Reports whether a claim's value has a `*` before the end of the owner's name, and so matches other owners. */
function leavesOwnerOpen(name: string, value: string): boolean {
  const starIndex = value.indexOf('*');
  if (starIndex === -1) return false;
  const literal = value.slice(0, starIndex);
  if (OWNER_JWT_CLAIMS.has(name)) return !literal.includes('/');
  // GitLab puts its host name before the owner's name.
  if (name === 'ci_config_ref_uri') return literal.split('/').length < 3;
  // The format of other issuers' claims is unknown.
  if (name !== 'sub') return literal === '';
  // GitHub can append `@` and an ID to the owner's name.
  return SUBJECT_PREFIXES.some((prefix) =>
    literal.startsWith(prefix) ? !/[/@:]/.test(literal.slice(prefix.length)) : prefix.startsWith(literal),
  );
}

/** Reports whether the bound claims identify a specific project. */
function bindsProjectClaim(claims: Claims): boolean {
  return Object.entries(claims).some(
    ([name, value]) =>
      !GENERIC_JWT_CLAIMS.has(name) && listClaimValues(value).every((one) => !leavesOwnerOpen(name, one)),
  );
}

const hasStar = (claims: Claims): boolean =>
  Object.values(claims)
    .flatMap(listClaimValues)
    .some((one) => one.includes('*'));

const approle = {
  'method': v.literal('approle'),
  'mount': v.optional(resourceNameSchema, 'approle'),
  'secret-id-uses': v.optional(v.pipe(v.number(), v.integer(), v.minValue(0)), 0),
};

const jwt = {
  'method': v.literal('jwt'),
  'mount': v.optional(resourceNameSchema, 'jwt'),
  /** The trusted JWT issuer. Without it, the auth method must be enabled and configured separately. */
  'issuer': v.optional(v.pipe(v.string(), v.regex(/^https:\/\/[^\s?#@]+$/, 'expected an https address'))),
  /** A PEM file with the issuer's public keys, used instead of OIDC discovery. */
  'public-keys': v.optional(text),
  /** The CA of the issuer's HTTPS certificate, if it is not a public CA. */
  'issuer-ca': v.optional(text),
  'audience': text,
  'user-claim': v.optional(text, 'sub'),
  'match': v.optional(v.picklist(['exact', 'glob'], 'expected exact or glob'), 'exact'),
  'claims': v.pipe(
    v.record(text, v.union([text, v.pipe(v.array(text), v.minLength(1))])),
    v.check(
      (claims) => bindsProjectClaim(claims),
      'bind a JWT claim that identifies your project, such as repository, project_path or sub, with no * in the owner: otherwise CI jobs of any project could log in',
    ),
  ),
};

const cert = {
  'method': v.literal('cert'),
  'mount': v.optional(resourceNameSchema, 'cert'),
  /** A PEM file with the client's certificate or the CA that issued it. */
  'certificate': v.optional(text),
  /**
   * Instead of `certificate`, for `quorate access`: the PKI engine that issues the certificates, and their maximum TTL.
   */
  'authority': v.optional(resourceNameSchema),
  'certificate-ttl': v.optional(durationSecondsSchema),
  'dns-names': v.optional(texts),
  'common-names': v.optional(texts),
};

type Output<E extends v.ObjectEntries> = v.InferOutput<v.StrictObjectSchema<E, undefined>>;
type AppRole = Output<typeof approle> & { readonly 'secret-id-ttl': number };
type Jwt = Output<typeof jwt>;
type Cert = Output<typeof cert>;
/** The auth method settings of a role in a setup file. */
export type AuthRoleConfig = AppRole | Jwt | Cert;

/**
 * Creates the schema of an auth role in a setup file.
 * @param roleFields the role's fields other than the auth method settings.
 * @param defaultSecretIdTtl the default TTL of secret IDs.
 */
export function createAuthRoleSchema<const E extends v.ObjectEntries>(roleFields: E, defaultSecretIdTtl: string) {
  return v.variant('method', [
    v.strictObject({
      ...roleFields,
      ...approle,
      'secret-id-ttl': v.optional(durationSecondsSchema, defaultSecretIdTtl),
    }),
    v.pipe(
      v.strictObject({ ...roleFields, ...jwt }),
      v.check((one) => {
        const { match, claims } = one as unknown as Jwt;
        return match === 'glob' || !hasStar(claims);
      }, 'a claim with * requires match: glob; otherwise the * is matched literally'),
      v.check((one) => {
        const { issuer, 'public-keys': keys, 'issuer-ca': ca } = one as unknown as Jwt;
        return issuer !== undefined || (keys === undefined && ca === undefined);
      }, 'public-keys and issuer-ca require issuer'),
      v.check((one) => {
        const { 'public-keys': keys, 'issuer-ca': ca } = one as unknown as Jwt;
        return keys === undefined || ca === undefined;
      }, 'use either public-keys or issuer-ca, not both'),
    ),
    v.pipe(
      v.strictObject({ ...roleFields, ...cert }),
      v.check((one) => {
        const { certificate, authority, 'certificate-ttl': ttl } = one as unknown as Cert;
        return certificate === undefined ? authority !== undefined : authority === undefined && ttl === undefined;
      }, 'set either certificate (a file) or authority (a PKI engine); certificate-ttl requires authority'),
      v.check((one) => {
        const { authority, 'dns-names': dns, 'common-names': common } = one as unknown as Cert;
        return authority === undefined || (dns === undefined && common === undefined);
      }, 'omit dns-names and common-names if authority (a PKI engine) is set: only the certificates that the engine issues for this role can log in'),
      v.check((one) => {
        const { authority, 'dns-names': dns, 'common-names': common } = one as unknown as Cert;
        return authority !== undefined || dns !== undefined || common !== undefined;
      }, 'set dns-names or common-names: otherwise every certificate from this CA could log in'),
    ),
  ]);
}

/** For `v.check`. */
export const hasUniqueNames = (names: readonly string[]): boolean => new Set(names).size === names.length;

/** Reports whether roles on the same mount use the same auth method and JWT trust settings. */
export function doRolesAgreeOnAuthMountConfig(roles: readonly AuthRoleConfig[]): boolean {
  const trustByMount = new Map<string, string>();
  return roles.every((one) => {
    const { mount, method } = one;
    const trust = JSON.stringify(method === 'jwt' ? [one.issuer, one['public-keys'], one['issuer-ca']] : method);
    if (!trustByMount.has(mount)) trustByMount.set(mount, trust);
    return trustByMount.get(mount) === trust;
  });
}
