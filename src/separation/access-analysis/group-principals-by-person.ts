import type { Principal } from './principals.ts';
import type { ShareAccessPath } from './access-path-search.ts';
import {
  globCovers,
  groupCompatibleIdentities,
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
  readonly #often = new Map<string, Set<unknown>>();

  /** @param known identities known by several names, including names that reach no share. */
  constructor(all: readonly PrincipalAccess[], known: readonly IdentityProfile[]) {
    const reaching = all.filter(({ ways }) => ways.length > 0);
    const names = groupNamesOfSamePerson([...reaching.map(({ principal }) => principal.whom), ...known]);
    const kinds = new Map<string, Set<IdentityKind>>();
    for (const { principal } of reaching) {
      const owner = findOwner(principal.whom, names);
      if (owner === undefined) continue;
      const there = kinds.get(owner) ?? new Set();
      for (const kind of principal.whom.kinds) there.add(kind);
      kinds.set(owner, there);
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
      this.#often.set(name, (this.#often.get(name) ?? new Set()).add(owner ?? part));
    }
  }

  /** Returns one entry per known owner with all their principals, and one entry for each remaining principal. */
  each(): readonly PersonWithPrincipals[] {
    const byOwner = Map.groupBy(this.#logins, ({ owner }) => owner);
    const others = byOwner.get(undefined) ?? [];
    byOwner.delete(undefined);
    return [...byOwner.values(), ...others.map((one) => [one])].map((logins) => this.#personOf(listAccesses(logins)));
  }

  /**
   * Returns the sets of principals that may have one owner and satisfy `enough`: an owner's own principals if they
   * suffice, otherwise extended by compatible ones without a single owner. If the latter suffice alone, no owner is
   * named.
   * @param enough must be monotonic: adding principals never makes it false.
   */
  reaching(enough: IsSufficient): { readonly persons: readonly PersonWithPrincipals[]; readonly isWhole: boolean } {
    const { sets, isWhole } = groupCompatibleIdentities(this.#logins, (some) => enough(listAccesses(some)));
    const numbers = new Map(this.#logins.map(({ part }, number) => [part, number]));
    const found = new Map<string, PersonWithPrincipals>();
    for (const set of sets) {
      const owned = listAccesses(set.filter(({ owner }) => owner !== undefined));
      const open = listAccesses(set.filter(({ owner }) => owner === undefined));
      const some = enough(owned) ? owned : minimisePrincipals(enough(open) ? open : [...owned, ...open], enough);
      const parts = [...owned, ...open].filter((part) => some.includes(part));
      const key = parts.map((part) => numbers.get(part)).join();
      if (!found.has(key)) found.set(key, this.#personOf(parts));
    }
    return { persons: [...found.values()], isWhole };
  }

  #personOf(parts: readonly PrincipalAccess[]): PersonWithPrincipals {
    // A token is identified only by a number, so prefer the name of another of the owner's principals.
    const isToken = ({ principal: { kind } }: PrincipalAccess): boolean => kind === 'token';
    const known = [...parts.filter((part) => !isToken(part)), ...parts.filter(isToken)];
    const names = [...new Set(known.map(({ principal }) => principal.name))];
    const [one = ''] = names;
    // Add the cluster to distinguish principals that have the same name but are not known to have the same owner.
    const where = (this.#often.get(one)?.size ?? 0) > 1 ? ` on ${known[0]?.principal.cluster ?? ''}` : '';
    // Count the other names of a single owner, but list the names of principals that are merely compatible.
    const isOne = new Set(parts.map((part) => this.#owners.get(part))).size === 1;
    const others = isOne ? ` +${names.length - 1}` : ` and ${names.slice(1).join(' and ')}`;
    return { name: `${one}${where}${names.length > 1 ? others : ''}`, parts };
  }
}

type IsSufficient = (parts: readonly PrincipalAccess[]) => boolean;

function listAccesses(logins: readonly OwnedPrincipal[]): readonly PrincipalAccess[] {
  return logins.map(({ part }) => part);
}

/** Returns a minimal subset that satisfies `enough`, preferring earlier principals. */
function minimisePrincipals(parts: readonly PrincipalAccess[], enough: IsSufficient): readonly PrincipalAccess[] {
  const needed: PrincipalAccess[] = [];
  let left = parts;
  while (left.length > 0 && !enough(needed)) {
    let [low, high] = [1, left.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (enough([...needed, ...left.slice(0, middle)])) high = middle;
      else low = middle + 1;
    }
    needed.push(...left.slice(low - 1, low));
    left = left.slice(0, low - 1);
  }
  return needed;
}

/** Groups the names that belong to one person. `alice` and `alice@example.com` are joined if both occur. */
export function groupNamesOfSamePerson(all: readonly IdentityProfile[]): NamesGroupedByPerson {
  const names = new NamesGroupedByPerson();
  for (const { names: own, oneOf } of all) {
    names.join(own ?? []);
    for (const name of oneOf ?? []) if (!name.includes('*')) names.join([name]);
  }
  const known = new Set(names.all());
  for (const name of known) {
    const [user = '', domain] = name.split('@');
    if (domain !== undefined && user.startsWith('person ') && known.has(user)) names.join([user, name]);
  }
  return names;
}

function findOwner({ names: own }: IdentityProfile, names: NamesGroupedByPerson): string | undefined {
  const [first] = own ?? [];
  return first === undefined ? undefined : names.of(first);
}

/** Returns the named owners that match `oneOf`, plus `UNKNOWN_OWNER` if other names can match too. */
function listPossibleOwners(
  { oneOf = [], isCalledOtherwise }: IdentityProfile,
  names: NamesGroupedByPerson,
): readonly string[] {
  const found = oneOf.flatMap((pattern) => {
    if (!pattern.includes('*')) return [names.of(pattern)];
    const [user = ''] = pattern.split('@');
    const fits = (name: string): boolean =>
      globCovers(pattern, name) || (!name.includes('@') && globCovers(user, name));
    return [
      ...names
        .all()
        .filter(fits)
        .map((name) => names.of(name)),
      UNKNOWN_OWNER,
    ];
  });
  return [...new Set([...found, ...(isCalledOtherwise === true ? [UNKNOWN_OWNER] : [])])];
}
