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

/** A principal, and what it reaches. */
export interface PrincipalAccess {
  readonly principal: Principal;
  readonly ways: readonly ShareAccessPath[];
}

/** What can be one somebody's, on whatever clusters. */
export interface PrincipalOwner {
  /** What it is called in the table. */
  readonly name: string;
  readonly parts: readonly PrincipalAccess[];
}

/** A login with whom it lets in. */
interface OwnedPrincipal extends IdentityWithLoginConstraints {
  readonly part: PrincipalAccess;
  /** Who has it, where that is one somebody. */
  readonly owner?: string;
}

/** Somebody whose names nobody has told. */
const UNKNOWN_OWNER = 'somebody else';

/** Everybody who is in the exports, and who may be whom. */
export class PrincipalOwnerIndex {
  readonly #logins: readonly OwnedPrincipal[];
  readonly #owners = new Map<PrincipalAccess, unknown>();
  /** Who has a login of that name. */
  readonly #often = new Map<string, Set<unknown>>();

  /** @param known who is known to be one by several names, be there nothing that they reach by some of them. */
  constructor(all: readonly PrincipalAccess[], known: readonly IdentityProfile[]) {
    const reaching = all.filter(({ ways }) => ways.length > 0);
    const names = groupNamesOfSamePerson([...reaching.map(({ principal }) => principal.whom), ...known]);
    const kinds = new Map<string, Set<IdentityKind>>();
    for (const { principal } of reaching) {
      const owner = ownerOf(principal.whom, names);
      if (owner === undefined) continue;
      const there = kinds.get(owner) ?? new Set();
      for (const kind of principal.whom.kinds) there.add(kind);
      kinds.set(owner, there);
    }
    this.#logins = reaching.map((part): OwnedPrincipal => {
      const { whom } = part.principal;
      const owner = ownerOf(whom, names);
      if (owner !== undefined) {
        return { part, owner, marks: { ...whom.marks, somebody: [owner], kind: [...(kinds.get(owner) ?? [])] } };
      }
      const somebody = whom.oneOf === undefined ? {} : { somebody: someOf(whom, names) };
      return { part, marks: { ...whom.marks, ...somebody, kind: whom.kinds } };
    });
    for (const { part, owner } of this.#logins) {
      const { name } = part.principal;
      this.#owners.set(part, owner ?? part);
      this.#often.set(name, (this.#often.get(name) ?? new Set()).add(owner ?? part));
    }
  }

  /** Everybody by themselves: logins that are known to be one's, and each other one. */
  each(): readonly PrincipalOwner[] {
    const byOwner = Map.groupBy(this.#logins, ({ owner }) => owner);
    const others = byOwner.get(undefined) ?? [];
    byOwner.delete(undefined);
    return [...byOwner.values(), ...others.map((one) => [one])].map((logins) => this.#personOf(partsOf(logins)));
  }

  /**
   * All that can be one somebody's and is `enough`: by themselves where that does, else with what nothing keeps them
   * from. For what anybody can do, nobody is accused in particular.
   * @param enough more of them are never less.
   */
  reaching(enough: Enough): { readonly persons: readonly PrincipalOwner[]; readonly isWhole: boolean } {
    const { sets, isWhole } = groupCompatibleIdentities(this.#logins, (some) => enough(partsOf(some)));
    const numbers = new Map(this.#logins.map(({ part }, number) => [part, number]));
    const found = new Map<string, PrincipalOwner>();
    for (const set of sets) {
      const owned = partsOf(set.filter(({ owner }) => owner !== undefined));
      const open = partsOf(set.filter(({ owner }) => owner === undefined));
      const some = enough(owned) ? owned : minimisePrincipals(enough(open) ? open : [...owned, ...open], enough);
      const parts = [...owned, ...open].filter((part) => some.includes(part));
      const key = parts.map((part) => numbers.get(part)).join();
      if (!found.has(key)) found.set(key, this.#personOf(parts));
    }
    return { persons: [...found.values()], isWhole };
  }

  #personOf(parts: readonly PrincipalAccess[]): PrincipalOwner {
    // A token is told by a number; whoever has it by another login too has a better name.
    const isToken = ({ principal: { kind } }: PrincipalAccess): boolean => kind === 'token';
    const known = [...parts.filter((part) => !isToken(part)), ...parts.filter(isToken)];
    const names = [...new Set(known.map(({ principal }) => principal.name))];
    const [one = ''] = names;
    // Two that are called alike, and are not known to be the same, are distinguished by where they are.
    const where = (this.#often.get(one)?.size ?? 0) > 1 ? ` on ${known[0]?.principal.cluster ?? ''}` : '';
    // What nothing keeps somebody from is named; other names of theirs are counted.
    const isOne = new Set(parts.map((part) => this.#owners.get(part))).size === 1;
    const others = isOne ? ` +${names.length - 1}` : ` and ${names.slice(1).join(' and ')}`;
    return { name: `${one}${where}${names.length > 1 ? others : ''}`, parts };
  }
}

type Enough = (parts: readonly PrincipalAccess[]) => boolean;

function partsOf(logins: readonly OwnedPrincipal[]): readonly PrincipalAccess[] {
  return logins.map(({ part }) => part);
}

/** As few as do, the first ones rather than later ones. */
function minimisePrincipals(parts: readonly PrincipalAccess[], enough: Enough): readonly PrincipalAccess[] {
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

/** `alice` is `alice@example.com`, wherever both are. */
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

function ownerOf({ names: own }: IdentityProfile, names: NamesGroupedByPerson): string | undefined {
  const [first] = own ?? [];
  return first === undefined ? undefined : names.of(first);
}

/** Who they are of those that have a name, and somebody else where they may be called otherwise too. */
function someOf({ oneOf = [], isCalledOtherwise }: IdentityProfile, names: NamesGroupedByPerson): readonly string[] {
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
