import { slugifyCustodianName } from '../../config/wallet-backup.ts';
import { groupNamesOfSamePerson } from '../access-analysis/group-principals-by-person.ts';
import {
  type NamesGroupedByPerson,
  type IdentityProfile,
  identifyPerson,
} from '../access-analysis/identity-matching.ts';
import type { ConfiguredCustodianIdentity, WalletTopology } from '../key-share-locations.ts';

/**
 * Decides which custodians and principals are one person: by name, by `people` in quorate.yaml, by entity, or by key.
 */
export class CustodianIdentityResolver {
  readonly #names: NamesGroupedByPerson;

  /** @param logins the names of all principals and entities in the exports. */
  constructor({ wallets, custodians, people = [] }: WalletTopology, logins: readonly IdentityProfile[]) {
    const backups = wallets.flatMap(({ nodes }) => nodes.flatMap(({ backup }) => backup ?? []));
    const holders = [...custodians, ...backups].flatMap((one) => one.holders);
    this.#names = groupNamesOfSamePerson([
      ...logins,
      ...people.map((names) => identifyPerson(names.flatMap(listSpellings))),
      ...holders.map(describeCustodian),
    ]);
  }

  /** Returns a value that is equal for all entries of one person. */
  identifyHolder(holder: ConfiguredCustodianIdentity): string {
    return this.identifyLogin(describeCustodian(holder)) ?? holder.name;
  }

  /** Like `identifyHolder`, for a principal. Returns undefined for a role that admits more than one identity. */
  identifyLogin({ names }: IdentityProfile): string | undefined {
    const [first] = names ?? [];
    return first === undefined ? undefined : this.#names.of(first);
  }
}

function describeCustodian({ name, keys }: ConfiguredCustodianIdentity): IdentityProfile {
  const profile = identifyPerson(listSpellings(name));
  return { ...profile, names: [...(profile.names ?? []), ...keys.map((key) => `key ${key}`)] };
}

/** Backups treat `Ann Example` and `ann-example` as one custodian, so the proof does too. */
function listSpellings(name: string): readonly string[] {
  return [name, slugifyCustodianName(name.normalize('NFKC'))].filter((spelling) => spelling !== '');
}
