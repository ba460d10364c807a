import type { Principal } from './principals.ts';
import type { ShareAccessPath } from './access-path-search.ts';
import {
  globCovers,
  groupIdentitiesThatMayBeOneClient,
  type IdentityKind,
  type IdentityWithLoginConstraints,
  NamesGroupedByPerson,
  type IdentityProfile,
} from './identity-matching.ts';

/** A principal and its paths to key shares. */
export interface PrincipalAccess {
  readonly principal: Principal;
  readonly ways: readonly ShareAccessPath[];
}

/** A set of principals, on any clusters, that may belong to one person or workload. */
export interface PersonWithPrincipals {
  /** The name shown in the access matrix. */
  readonly name: string;
  readonly parts: readonly PrincipalAccess[];
}

/** A principal with the constraints on who can log in as it. */
interface OwnedPrincipal extends IdentityWithLoginConstraints {
  readonly part: PrincipalAccess;
  /** The principal's owner, if there is exactly one. */
  readonly owner?: string;
}

/** Placeholder for an owner whose names are not known. */
const UNKNOWN_OWNER = 'somebody else';

/** Index of the exported principals by the person or workload that owns, or may own, them. */
export class PrincipalsByPerson {
  readonly #logins: readonly OwnedPrincipal[];
  readonly #owners = new Map<PrincipalAccess, unknown>();
  /** The distinct owners of each principal name. */
  readonly #ownersByName = new Map<string, Set<unknown>>();

  /** @param known identities known by several names, including names that reach no share. */
  constructor(all: readonly PrincipalAccess[], known: readonly IdentityProfile[]) {
    const reaching = all.filter(({ ways }) => ways.length > 0);
    const names = groupNamesOfSamePerson([...reaching.map(({ principal }) => principal.whom), ...known]);
    const kinds = new Map<string, Set<IdentityKind>>();
    for (const { principal } of reaching) {
      const owner = findOwner(principal.whom, names);
      if (owner === undefined) continue;
      const ownerKinds = kinds.get(owner) ?? new Set();
      for (const kind of principal.whom.kinds) ownerKinds.add(kind);
      kinds.set(owner, ownerKinds);
    }
    this.#logins = reaching.map((part): OwnedPrincipal => {
      const { whom } = part.principal;
      const owner = findOwner(whom, names);
      if (owner !== undefined) {
        return { part, owner, marks: { ...whom.marks, somebody: [owner], kind: [...(kinds.get(owner) ?? [])] } };
      }
      const somebody = whom.oneOf === undefined ? {} : { somebody: listPossibleOwners(whom, names) };
      return { part, marks: { ...whom.marks, ...somebody, kind: whom.kinds } };
    });
    for (const { part, owner } of this.#logins) {
      const { name } = part.principal;
      this.#owners.set(part, owner ?? part);
      this.#ownersByName.set(name, (this.#ownersByName.get(name) ?? new Set()).add(owner ?? part));
    }
  }

  /** Returns one entry per known owner with all their principals, and one entry for each remaining principal. */
  each(): readonly PersonWithPrincipals[] {
    const byOwner = Map.groupBy(this.#logins, ({ owner }) => owner);
    const others = byOwner.get(undefined) ?? [];
    byOwner.delete(undefined);
    return [...byOwner.values(), ...others.map((one) => [one])].map((logins) =>
      this.#buildPerson(listAccesses(logins)),
    );
  }

  /**
   * Returns the sets of principals that may have one owner and satisfy `isSufficient`: an owner's own principals if they
   * suffice, otherwise extended by compatible ones without a single owner. If the latter suffice alone, no owner is
   * named.
   * @param isSufficient must be monotonic: adding principals never makes it false.
   */
  reaching(isSufficient: IsSufficient): {
    readonly persons: readonly PersonWithPrincipals[];
    readonly isComplete: boolean;
  } {
    const { sets, isComplete } = groupIdentitiesThatMayBeOneClient(this.#logins, (subset) =>
      isSufficient(listAccesses(subset)),
    );
    const numbers = new Map(this.#logins.map(({ part }, number) => [part, number]));
    const found = new Map<string, PersonWithPrincipals>();
    for (const set of sets) {
      const owned = listAccesses(set.filter(({ owner }) => owner !== undefined));
      const unowned = listAccesses(set.filter(({ owner }) => owner === undefined));
      const subset = isSufficient(owned)
        ? owned
        : minimisePrincipals(isSufficient(unowned) ? unowned : [...owned, ...unowned], isSufficient);
      const parts = [...owned, ...unowned].filter((part) => subset.includes(part));
      const key = parts.map((part) => numbers.get(part)).join();
      if (!found.has(key)) found.set(key, this.#buildPerson(parts));
    }
    return { persons: [...found.values()], isComplete };
  }

  #buildPerson(parts: readonly PrincipalAccess[]): PersonWithPrincipals {
    // A token is identified only by a number, so prefer the name of another of the owner's principals.
    const isToken = ({ principal: { kind } }: PrincipalAccess): boolean => kind === 'token';
    const ordered = [...parts.filter((part) => !isToken(part)), ...parts.filter(isToken)];
    const names = [...new Set(ordered.map(({ principal }) => principal.name))];
    const [one = ''] = names;
    // Add the cluster to distinguish principals that have the same name but are not known to have the same owner.
    const clusterSuffix =
      (this.#ownersByName.get(one)?.size ?? 0) > 1 ? ` on ${ordered[0]?.principal.cluster ?? ''}` : '';
    // Count the other names of a single owner, but list the names of principals that are merely compatible.
    const hasSingleOwner = new Set(parts.map((part) => this.#owners.get(part))).size === 1;
    const others = hasSingleOwner ? ` +${names.length - 1}` : ` and ${names.slice(1).join(' and ')}`;
    return { name: `${one}${clusterSuffix}${names.length > 1 ? others : ''}`, parts };
  }
}

type IsSufficient = (parts: readonly PrincipalAccess[]) => boolean;

function listAccesses(logins: readonly OwnedPrincipal[]): readonly PrincipalAccess[] {
  return logins.map(({ part }) => part);
}

/** Returns a minimal subset that satisfies `isSufficient`, preferring earlier principals. */
function minimisePrincipals(parts: readonly PrincipalAccess[], isSufficient: IsSufficient): readonly PrincipalAccess[] {
  const needed: PrincipalAccess[] = [];
  let remaining = parts;
  while (remaining.length > 0 && !isSufficient(needed)) {
    let [low, high] = [1, remaining.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (isSufficient([...needed, ...remaining.slice(0, middle)])) high = middle;
      else low = middle + 1;
    }
    needed.push(...remaining.slice(low - 1, low));
    remaining = remaining.slice(0, low - 1);
  }
  return needed;
}

/** Groups the names that belong to one person. `alice` and `alice@example.com` are joined if both occur. */
export function groupNamesOfSamePerson(all: readonly IdentityProfile[]): NamesGroupedByPerson {
  const names = new NamesGroupedByPerson();
  for (const { names: ownNames, oneOf } of all) {
    names.join(ownNames ?? []);
    for (const name of oneOf ?? []) if (!name.includes('*')) names.join([name]);
  }
  const knownNames = new Set(names.all());
  for (const name of knownNames) {
    const [user = '', domain] = name.split('@');
    if (domain !== undefined && user.startsWith('person ') && knownNames.has(user)) names.join([user, name]);
  }
  return names;
}

function findOwner({ names: ownNames }: IdentityProfile, names: NamesGroupedByPerson): string | undefined {
  const [first] = ownNames ?? [];
  return first === undefined ? undefined : names.of(first);
}

/** Returns the named owners that match `oneOf`, plus `UNKNOWN_OWNER` if other names can match too. */
function listPossibleOwners(
  { oneOf = [], isCalledOtherwise }: IdentityProfile,
  names: NamesGroupedByPerson,
): readonly string[] {
  const owners = oneOf.flatMap((pattern) => {
    if (!pattern.includes('*')) return [names.of(pattern)];
    const [user = ''] = pattern.split('@');
    const matches = (name: string): boolean =>
      globCovers(pattern, name) || (!name.includes('@') && globCovers(user, name));
    return [
      ...names
        .all()
        .filter(matches)
        .map((name) => names.of(name)),
      UNKNOWN_OWNER,
    ];
  });
  return [...new Set([...owners, ...(isCalledOtherwise === true ? [UNKNOWN_OWNER] : [])])];
}
