import { pieceName } from '../../../config/wallet-backup.ts';
import { joinNames } from '../prove/people.ts';
import { type Names, type Whom, whomOfNames } from '../prove/who.ts';
import type { Holder, Topology } from '../topology.ts';

/** Decides which custodians and logins are one person: by name, by `people` in quorate.yaml, by entity, or by key. */
export class Identities {
  readonly #names: Names;

  /** @param logins the names of all logins and entities in the exports. */
  constructor({ wallets, custodians, people = [] }: Topology, logins: readonly Whom[]) {
    const backups = wallets.flatMap(({ nodes }) => nodes.flatMap(({ backup }) => backup ?? []));
    const holders = [...custodians, ...backups].flatMap((one) => one.holders);
    this.#names = joinNames([
      ...logins,
      ...people.map((names) => whomOfNames(names.flatMap(listSpellings))),
      ...holders.map(describeCustodian),
    ]);
  }

  /** Returns a value that is equal for all entries of one person. */
  identifyHolder(holder: Holder): string {
    return this.identifyLogin(describeCustodian(holder)) ?? holder.name;
  }

  /** Undefined for a role that admits more than one identity. */
  identifyLogin({ names }: Whom): string | undefined {
    const [first] = names ?? [];
    return first === undefined ? undefined : this.#names.of(first);
  }
}

function describeCustodian({ name, keys }: Holder): Whom {
  const whom = whomOfNames(listSpellings(name));
  return { ...whom, names: [...(whom.names ?? []), ...keys.map((key) => `key ${key}`)] };
}

/** Backups treat `Ann Example` and `ann-example` as one custodian, so the proof does too. */
function listSpellings(name: string): readonly string[] {
  return [name, pieceName(name.normalize('NFKC'))].filter((spelling) => spelling !== '');
}
