import type { Departure } from '../../config/readiness.ts';
import { filterRecordLines } from '../../record/events.ts';
import { CustodianIdentityResolver } from '../../separation/custodians/identities.ts';
import type { ConfiguredCustodianIdentity as NamedKeys } from '../../separation/key-share-locations.ts';
import type { BackupCustodian } from '../../config/wallet-backup.ts';
import type { RosterEntry } from '../../ceremony-protocol/roster/schema.ts';
import { type Facts, isUnreadable } from '../facts/facts.ts';

export const describeHolder = ({ holder, pgp, ssh }: Pick<RosterEntry, 'holder' | 'pgp' | 'ssh'>): NamedKeys => ({
  name: holder,
  keys: [pgp, ssh].filter((key) => key !== undefined),
});

export const describeBackupCustodian = ({ name, pgp, ssh }: BackupCustodian): NamedKeys =>
  describeHolder({ holder: name, pgp: pgp.fingerprint, ssh: ssh?.fingerprint });

/** The people of an installation. Names are one person if the separation proof says so: by spelling, `people` or key. */
export class People {
  /** The entries in the current rosters, the backups and the departures. */
  readonly holders: readonly NamedKeys[];
  /** `holders`, and the entries in records and in earlier rosters. */
  readonly entries: readonly NamedKeys[];
  readonly #resolver: CustodianIdentityResolver;
  readonly #facts: Pick<Facts, 'records'>;

  constructor(facts: Pick<Facts, 'config' | 'clusters' | 'records'>) {
    const { config, clusters, records } = facts;
    const rosters = clusters
      .flatMap(({ seals }) => seals)
      .flatMap(({ roster }) => (roster === undefined || isUnreadable(roster) ? [] : [roster]));
    const nodes = Object.values(config.wallets).flatMap((wallet) => Object.values(wallet.nodes));
    const holders = [
      ...rosters.flatMap(({ shares }) => shares.map(describeHolder)),
      ...nodes.flatMap(({ backup }) => backup?.custodians.map(describeBackupCustodian) ?? []),
      ...config.readiness.departures.filter(({ kind }) => kind !== 'node'),
    ];
    const participants = records
      .flatMap(({ lines }) => filterRecordLines(lines, 'participant'))
      .map(({ name, pgp, ssh }) => describeHolder({ holder: name, pgp: pgp?.replaceAll(' ', '').toUpperCase(), ssh }));
    const formerHolders = rosters.flatMap(({ previous = [] }) =>
      previous.map(({ holder }) => describeHolder({ holder })),
    );
    this.holders = holders;
    this.entries = [...holders, ...participants, ...formerHolders];
    this.#facts = facts;
    // A key in an old record may have passed to a successor since, so only current keys join two names.
    const custodians = [{ cluster: '', namespace: '', threshold: 1, holders }];
    this.#resolver = new CustodianIdentityResolver({ wallets: [], custodians, people: config.people }, []);
  }

  /** Returns a value that is equal for all names of one person. */
  identify(name: string): string {
    return this.#resolver.identifyHolder({ name, keys: [] });
  }

  isSame(one: string, other: string): boolean {
    return this.identify(one) === this.identify(other);
  }

  /** Reports whether a departure is about the person of an entry. */
  isSubjectOf({ kind, name }: Departure, entryName: string): boolean {
    return kind !== 'node' && this.isSame(name, entryName);
  }

  /** Returns the names of the people who have run a ceremony of a cluster. */
  listAdministrators(cluster: string): readonly string[] {
    const lines = this.#facts.records
      .filter(({ opened }) => opened.cluster === cluster)
      .flatMap((record) => record.lines);
    const names = filterRecordLines(lines, 'participant')
      .filter(({ role }) => role === 'administrator')
      .map(({ name }) => name);
    return [...new Set(names)];
  }
}
