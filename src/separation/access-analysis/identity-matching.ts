import { omitUndefined } from '../../core/omit-undefined.ts';
import type { ExportedEntity } from '../cluster-policy-export-schema.ts';
import type { ResolvedEntity, NamespacedRole, ClusterAccessModel } from './cluster-model.ts';

/** Describes an identity, or the set of identities that a role admits. */
export interface IdentityProfile {
  /** All names of a single identity. No other identity has any of them. */
  readonly names?: readonly string[];
  /** Name patterns, one of which each admitted identity matches, if names are known. `*` matches any text. */
  readonly oneOf?: readonly string[];
  /** A JWT carries several names of its owner, so a role that binds another of them can admit the same identity. */
  readonly isCalledOtherwise?: true;
  readonly kinds: readonly IdentityKind[];
  readonly marks: LoginConstraints;
}

/** A machine holds a secret of one cluster. A job or a person holds an externally signed credential, or a password. */
export type IdentityKind = 'person' | 'job' | 'machine';

/** Matches every identity. */
const ANY_IDENTITY: IdentityProfile = { kinds: ['person', 'job', 'machine'], marks: {} };

const HUMAN_AUTH_TYPES = new Set(['userpass', 'ldap', 'radius', 'kerberos']);
/** Claims that name a person, most specific first. */
const NAME_CLAIMS = ['email', 'preferred_username', 'upn', 'unique_name', 'username', 'user', 'login', 'sub'];
/** Claims that identify a job on GitHub, GitLab and Kubernetes. */
const JOB_CLAIMS = [
  'repository',
  'repository_id',
  'repository_owner',
  'repository_owner_id',
  'project_path',
  'project_id',
  'namespace_path',
  'namespace_id',
  '/kubernetes.io/namespace',
  '/kubernetes.io/serviceaccount/name',
  '/kubernetes.io/serviceaccount/uid',
];
/** Claims that have one value per JWT. All others, such as groups, can have several values at once. */
const SINGLE_VALUED_CLAIMS = new Set([...NAME_CLAIMS, ...JOB_CLAIMS, 'oid', 'client_id', 'azp', 'appid']);
const JOB_SUBJECT = /^(?:repo|project_path|system:serviceaccount|organization|spiffe):/i;

/** Builds a name that is scoped to one auth method of one cluster. */
function buildLocalName(model: ClusterAccessModel, accessor: string, name: string): string {
  return `login ${model.export.clusterId} ${accessor} ${name.toLowerCase()}`;
}

/** Normalises a person's name: `CORP\alice` becomes `alice@corp`. */
function normalisePersonIdentity(name: string): string {
  const normalised = name.normalize('NFKC').toLowerCase().trim();
  const [domain, user, ...more] = normalised.split('\\');
  return `person ${user === undefined || more.length > 0 ? normalised : `${user}@${domain ?? ''}`}`;
}

/** Returns a name that identifies the same person or job on every cluster, if there is one. */
function buildGlobalName(type: string, issuer: string, name: string): string | undefined {
  if (type === 'kubernetes') return undefined;
  return JOB_SUBJECT.test(name) ? `job ${issuer} ${name}` : normalisePersonIdentity(name);
}

/**
 * Describes the identities that a role admits.
 * @param isNode whether `quorate.yaml` names it as an MPC node's role. It is then assumed to admit only that node,
 * unless the export shows that it needs no secret id, or which JWT issuers it trusts.
 */
export function identifyRoleUsers(model: ClusterAccessModel, role: NamespacedRole, isNode: boolean): IdentityProfile {
  const { type, kind, name, accessor, bound } = role;
  const localNames = [buildLocalName(model, accessor, role.roleId ?? name)];
  const trusts = getTrustedIssuers(model, accessor);
  if (type === 'approle') return role.open ? ANY_IDENTITY : { names: localNames, kinds: ['machine'], marks: {} };
  if (isNode && (trusts === undefined || type === 'cert')) {
    return { names: [`node ${localNames[0] ?? ''} ${role.mount}${name}`], kinds: ['machine'], marks: {} };
  }
  if (kind === 'user') return { names: [...localNames, normalisePersonIdentity(name)], kinds: ['person'], marks: {} };
  // The export does not list the members of a directory's groups.
  if (HUMAN_AUTH_TYPES.has(type)) return { kinds: ['person'], marks: {} };
  if (type === 'kubernetes')
    return { kinds: ['job'], marks: { ...buildIssuerConstraints(trusts), ...buildServiceAccountConstraints(bound) } };
  if (type === 'cert') return buildCertificateProfile(bound);
  return buildClaimsProfile(role, trusts);
}

function buildServiceAccountConstraints(bound: NamespacedRole['bound']): LoginConstraints {
  const [names, namespaces] = [bound['bound_service_account_names'], bound['bound_service_account_namespaces']];
  // A selector admits namespaces that are not listed.
  const hasSelector = bound['bound_service_account_namespace_selector'] !== undefined;
  return {
    ...omitUndefined({ 'service account': names }),
    ...(namespaces === undefined || hasSelector ? {} : { 'its namespace': namespaces }),
  };
}

function buildCertificateProfile(bound: NamespacedRole['bound']): IdentityProfile {
  const commonNames = bound['allowed_common_names'] ?? bound['allowed_names'];
  if (commonNames !== undefined) {
    return {
      oneOf: commonNames.map(normalisePersonIdentity),
      kinds: ['person', 'job'],
      marks: { 'certificate name': commonNames },
    };
  }
  const authority = bound['certificate'];
  return { kinds: ['person', 'job'], marks: omitUndefined({ authority }) };
}

function buildClaimsProfile({ bound, type }: NamespacedRole, trusts: readonly string[] | undefined): IdentityProfile {
  const claims = new Map(Object.entries(bound).flatMap(([key, values]) => parseBoundClaim(key, values)));
  const issuer = trusts?.join(' ') ?? '';
  const marks: Record<string, readonly string[]> = {};
  const userClaim = bound['user_claim']?.[0] ?? '';
  for (const [claim, values] of claims) {
    if (SINGLE_VALUED_CLAIMS.has(claim) || claim === userClaim) marks[`claim ${claim}`] = values;
  }
  const boundNames = [userClaim, ...NAME_CLAIMS]
    .map((claim) => claims.get(claim))
    .find((values) => values !== undefined);
  const isJob =
    JOB_CLAIMS.some((claim) => claims.has(claim)) ||
    (boundNames !== undefined && boundNames.length > 0 && boundNames.every((name) => JOB_SUBJECT.test(name)));
  const oneOf = boundNames?.flatMap((name) => buildGlobalName(type, issuer, name) ?? []);
  return {
    ...(oneOf === undefined ? {} : { oneOf, isCalledOtherwise: true }),
    kinds: isJob ? ['job'] : ['person', 'job'],
    // A person can have accounts with several issuers, but a job gets its JWTs from one.
    marks: isJob ? { ...marks, ...buildIssuerConstraints(trusts) } : marks,
  };
}

/** Builds separate constraints for issuers identified by name and by key, because the two cannot be compared. */
function buildIssuerConstraints(trusts: readonly string[] = []): LoginConstraints {
  const [names, keys] = ['issuer:', 'key:'].map((prefix) => trusts.filter((one) => one.startsWith(prefix)));
  return {
    ...(names === undefined || names.length === 0 ? {} : { issuer: names }),
    ...(keys === undefined || keys.length === 0 ? {} : { "issuer's key": keys }),
  };
}

function parseBoundClaim(key: string, values: readonly string[]): readonly (readonly [string, readonly string[]])[] {
  if (key === 'bound_subject') return [['sub', values]];
  return key.startsWith('claim ') ? [[key.slice('claim '.length), values]] : [];
}

/** Describes an entity's identity, from its own name and those of its aliases. */
export function buildEntityProfile(model: ClusterAccessModel, { entity }: ResolvedEntity): IdentityProfile {
  const kinds = new Set<IdentityKind>(hasGeneratedName(entity) ? [] : ['person']);
  const names = entity.aliases.flatMap(({ name, mountAccessor }) => {
    const type = model.mountType(mountAccessor);
    const local = buildLocalName(model, mountAccessor, name);
    if (type === 'approle' || type === 'token') {
      kinds.add('machine');
      return [local];
    }
    const globalName = buildGlobalName(type, getTrustedIssuers(model, mountAccessor)?.join(' ') ?? '', name);
    if (!HUMAN_AUTH_TYPES.has(type)) kinds.add('job');
    if (globalName?.startsWith('person') === true) kinds.add('person');
    return [local, ...(globalName === undefined ? [] : [globalName])];
  });
  const entityNames = hasGeneratedName(entity) ? [] : [normalisePersonIdentity(entity.name)];
  return {
    names: [`entity ${model.export.clusterId} ${entity.id}`, ...entityNames, ...names],
    kinds: [...kinds],
    marks: {},
  };
}

/** Reports whether the entity has the name that the server generates at a first login. */
function hasGeneratedName({ name }: ExportedEntity): boolean {
  return /^entity_[0-9a-f]{8}$/.test(name);
}

/** Describes a person who has all these names. */
export function identifyPerson(names: readonly string[]): IdentityProfile {
  return { names: names.map(normalisePersonIdentity), kinds: ['person'], marks: {} };
}

/** Describes the unknown holder of a token. */
export function identifyTokenHolder(model: ClusterAccessModel, accessor: string): IdentityProfile {
  return { names: [`token ${model.export.clusterId} ${accessor}`], kinds: ['machine'], marks: {} };
}

/**
 * Describes an external group's members. A directory or a JWT issuer defines them, so the export does not list them.
 */
export function identifyGroupMembers(model: ClusterAccessModel, accessor: string): IdentityProfile {
  return { kinds: HUMAN_AUTH_TYPES.has(model.mountType(accessor)) ? ['person'] : ['person', 'job'], marks: {} };
}

function getTrustedIssuers(model: ClusterAccessModel, accessor: string): readonly string[] | undefined {
  const trusts = model.mount(accessor)?.trusts;
  return trusts === undefined || trusts.length === 0 ? undefined : trusts;
}

/**
 * Constraints on the identities that a role admits: for each attribute, the allowed values, where `*` matches any text.
 * An attribute without a constraint can have any value, so missing information never separates two identities.
 */
export type LoginConstraints = Readonly<Record<string, readonly string[]>>;

export interface IdentityWithLoginConstraints {
  readonly marks: LoginConstraints;
}

/** Maximum number of steps before a search gives up. */
const MAX_SEARCH_STEPS = 2_000_000;

interface CompatibleIdentitySets<T> {
  /** Maximal sets of principals that may belong to one identity. */
  readonly sets: readonly (readonly T[])[];
  /** False if the search was cut short because there were too many combinations. */
  readonly isComplete: boolean;
  readonly steps: number;
}

/**
 * Groups principals into all maximal sets whose constraints one identity could satisfy. Sets that are not `isSufficient` are
 * pruned.
 */
export function groupIdentitiesThatMayBeOneClient<T extends IdentityWithLoginConstraints>(
  all: readonly T[],
  isSufficient: (members: readonly T[]) => boolean,
): CompatibleIdentitySets<T> {
  const sets: (readonly T[])[] = [];
  let steps = 0;
  const split = (members: readonly T[], settled: readonly string[]): void => {
    steps += members.length;
    if (steps > MAX_SEARCH_STEPS || !isSufficient(members)) return;
    const attribute = findSeparatingConstraint(members, settled);
    if (attribute === undefined) {
      sets.push(members);
      return;
    }
    const partitions = partitionByConstraint(members, attribute);
    for (const partition of partitions) split(partition, [...settled, attribute]);
  };
  split(all, []);
  return { sets, isComplete: steps <= MAX_SEARCH_STEPS, steps };
}

/** Returns the most common constraint whose values differ among the principals. */
function findSeparatingConstraint(
  members: readonly IdentityWithLoginConstraints[],
  settled: readonly string[],
): string | undefined {
  const counts = new Map<string, { count: number; readonly values: Set<string> }>();
  for (const { marks } of members) {
    for (const [attribute, values] of Object.entries(marks)) {
      if (settled.includes(attribute)) continue;
      const existing = counts.get(attribute) ?? { count: 0, values: new Set<string>() };
      existing.count += 1;
      existing.values.add(values.join('\n'));
      counts.set(attribute, existing);
    }
  }
  const [first] = [...counts].filter(([, { values }]) => values.size > 1).sort(([, a], [, b]) => b.count - a.count);
  return first?.[0];
}

/**
 * Lists the admitted principals for each value of a constraint. Text that several globs allow is represented by the
 * narrowest of them, because the wider ones admit it too.
 */
function partitionByConstraint<T extends IdentityWithLoginConstraints>(
  members: readonly T[],
  attribute: string,
): readonly (readonly T[])[] {
  const byExactValue = new Map<string, Set<T>>();
  const globEntries: { readonly glob: string; readonly login: T }[] = [];
  const unconstrained: T[] = [];
  for (const login of members) {
    const values = login.marks[attribute];
    if (values === undefined) unconstrained.push(login);
    for (const value of values ?? []) {
      if (value.includes('*')) globEntries.push({ glob: value, login });
      else append(byExactValue, value, login);
    }
  }
  const globs = new Set(globEntries.map(({ glob }) => glob));
  const candidates = [...byExactValue.keys(), ...globs, ...(byExactValue.size + globs.size === 0 ? [''] : [])];
  return candidates.map((value) => {
    const matches = (glob: string): boolean =>
      globCovers(glob, value) || (globsOverlap(glob, value) && !globCovers(value, glob));
    const admitted = new Set([
      ...(byExactValue.get(value) ?? []),
      ...globEntries.filter(({ glob }) => matches(glob)).map(({ login }) => login),
    ]);
    return [...admitted, ...unconstrained];
  });
}

function append<T>(map: Map<string, Set<T>>, key: string, value: T): void {
  const existing = map.get(key);
  if (existing === undefined) map.set(key, new Set([value]));
  else existing.add(value);
}

/** A union-find structure of the names that are known to belong to the same identity. */
export class NamesGroupedByPerson {
  readonly #parents = new Map<string, string>();

  /** Records that all these names belong to one identity. */
  join(names: readonly string[]): void {
    const [first, ...more] = names;
    if (first === undefined) return;
    for (const name of more) this.#parents.set(this.of(name), this.of(first));
    this.of(first);
  }

  /** Returns the canonical name, which is the same for all joined names. */
  of(name: string): string {
    let current = name;
    for (
      let parent = this.#parents.get(current);
      parent !== undefined && parent !== current;
      parent = this.#parents.get(current)
    ) {
      current = parent;
    }
    this.#parents.set(name, current);
    return current;
  }

  /** Returns every known name. */
  all(): readonly string[] {
    return [...this.#parents.keys()];
  }
}

/** Glob matching, where `*` matches any text of any length. */

/**
 * Reports whether `outer` matches every text that `inner` matches. It backtracks only to the last star, so the time is
 * at most proportional to the product of both lengths.
 */
export function globCovers(outer: string, inner: string): boolean {
  let [at, position, star, from] = [0, 0, -1, 0];
  while (position < inner.length) {
    if (outer[at] === '*') {
      star = at;
      at += 1;
      from = position;
    } else if (outer[at] === inner[position]) {
      at += 1;
      position += 1;
    } else if (star >= 0) {
      at = star + 1;
      from += 1;
      position = from;
    } else return false;
  }
  while (outer[at] === '*') at += 1;
  return at === outer.length;
}

/** Reports whether some text matches both globs. */
export function globsOverlap(one: string, other: string): boolean {
  if (!one.includes('*')) return globCovers(other, one);
  if (!other.includes('*')) return globCovers(one, other);
  // Both have a star, so only their prefixes and suffixes must be compatible: the middle parts can follow each other.
  const [a, b] = [getGlobAffixes(one), getGlobAffixes(other)];
  return (
    (a.start.startsWith(b.start) || b.start.startsWith(a.start)) && (a.end.endsWith(b.end) || b.end.endsWith(a.end))
  );
}

function getGlobAffixes(glob: string): { readonly start: string; readonly end: string } {
  return { start: glob.slice(0, glob.indexOf('*')), end: glob.slice(glob.lastIndexOf('*') + 1) };
}
