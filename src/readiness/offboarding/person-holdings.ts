import type { Departure } from '../../config/readiness.ts';
import { CUSTODIAN_TOKEN_TTL_SECONDS } from '../../ceremony-protocol/tickets/custodian-token-role.ts';
import { TICKET_CHECK } from '../../ceremony/remote/auto-issue-custodian-tokens.ts';
import type { SnapshotManifest } from '../../ceremony/snapshot/manifest.ts';
import { quoteShellWord } from '../../core/shell-quote.ts';
import { formatUtcMinute, formatCount } from '../../core/text-layout.ts';
import { filterRecordLines, findRecordedChecks } from '../../record/events.ts';
import type { People } from '../answers/people.ts';
import { listSealRecords } from '../answers/seal-quorum.ts';
import { assessSnapshots, formatSnapshotSaveCommand } from '../answers/snapshots.ts';
import {
  type ClusterFacts,
  type Facts,
  getNodeReading,
  isUnreadable,
  type SealFacts,
  type SnapshotFolder,
} from '../facts/facts.ts';
import { isBackupCustodianExposed, isShareExposed } from './exposure.ts';
import { describeExposedKeyring, type Holding } from './holding.ts';
import { getLoginScriptPath, getRotationScriptPath } from './script-paths.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';
import { CEREMONY_LOGIN_REPLACED_CHECK } from '../../ceremony/plan/replace-secret-id.ts';

/** Lists all that a person, or the thief of their laptop, can still use, in the order of replacement. */
export function listPersonHoldings(facts: Facts, people: People, departure: Departure): readonly Holding[] {
  return [
    ...listTickets(facts, people, departure),
    ...listLogins(facts, departure),
    ...facts.clusters.flatMap((cluster) => {
      const shares = cluster.seals.flatMap((seal) => listShares(facts, people, departure, cluster.name, seal));
      return [...shares, ...listSnapshots(facts, people, departure, cluster, shares[0])];
    }),
    ...listBackupHoldings(facts, people, departure),
    ...listSignerEntries(facts, people, departure),
  ];
}

const runScript = (script: string): Pick<Holding, 'next' | 'script'> => ({
  next: `quorate ceremony run ${quoteShellWord(script)}`,
  script,
});

function listTickets({ records, policy }: Facts, people: People, departure: Departure): readonly Holding[] {
  // A ceremony revokes its tickets when it completes.
  return records
    .filter(({ isComplete }) => !isComplete)
    .flatMap(({ opened, lines }) =>
      findRecordedChecks(lines, TICKET_CHECK).flatMap(({ time, facts = {} }): Holding[] => {
        const expiry = new Date(Date.parse(time) + CUSTODIAN_TOKEN_TTL_SECONDS * 1000);
        if (expiry < policy.now || !people.isSubjectOf(departure, String(facts['holder']))) return [];
        const description = `a ticket for the ceremony ${opened.id}, listed until it expires at ${formatUtcMinute(expiry.toISOString())} UTC`;
        return [
          {
            kind: 'ticket',
            description,
            next: `${getVaultCliName()} token revoke -accessor ${quoteShellWord(String(facts['accessor']))}`,
            affects: { kind: 'cluster', name: opened.cluster, loss: 'custodian' },
          },
        ];
      }),
    );
}

function listLogins(facts: Facts, departure: Departure): readonly Holding[] {
  return facts.clusters
    .filter(({ name }) => departure.logins.includes(name))
    .flatMap(({ name, snapshots }): Holding[] => {
      const affects = { kind: 'cluster', name, loss: 'administrator' } as const;
      const replacement = listSealRecords(facts, name)
        .flatMap(({ lines }) => findRecordedChecks(lines, CEREMONY_LOGIN_REPLACED_CHECK))
        .find(({ ok, time }) => ok && Date.parse(time) > Date.parse(departure.time));
      if (replacement === undefined) {
        const description = `the SecretID with which ceremonies log in to ${name}`;
        return [
          { kind: 'secret-id', description, ...runScript(getLoginScriptPath(facts.config, departure, name)), affects },
        ];
      }
      // A recovery restores the newest snapshot, with the SecretIDs of its time.
      return snapshots
        .filter(({ saved: [newest] }) => newest && Date.parse(newest.manifest.taken) < Date.parse(replacement.time))
        .map(({ folder }) => ({
          kind: 'snapshot',
          description: `the old SecretID of ${name}, after a restore of the newest snapshot in ${folder}`,
          next: formatSnapshotSaveCommand(name, folder),
          affects,
        }));
    });
}

function listShares(
  { config }: Facts,
  people: People,
  departure: Departure,
  cluster: string,
  { name, roster }: SealFacts,
): readonly Holding[] {
  const affects = { kind: 'cluster', name: cluster, loss: 'custodian' } as const;
  if (roster === undefined || isUnreadable(roster)) {
    const description = `a share of ${name}, unless its roster shows otherwise`;
    return departure.generations[name] === undefined
      ? []
      : [{ kind: 'share', description, next: `restore the roster of ${name}`, affects }];
  }
  if (!roster.shares.some((entry) => isShareExposed(departure, people, name, roster, entry))) return [];
  const description = `${roster.seal === 'recovery' ? 'a recovery' : 'an unseal'} key share of ${name}, generation ${roster.generation}`;
  return [{ kind: 'share', description, ...runScript(getRotationScriptPath(config, departure, name)), affects }];
}

/**
 * A rotation replaces the shares in the cluster, but not in earlier snapshots.
 * @param share a share that is still to be replaced.
 */
function listSnapshots(
  facts: Facts,
  people: People,
  departure: Departure,
  cluster: ClusterFacts,
  share: Holding | undefined,
): readonly Holding[] {
  const { name, snapshots } = cluster;
  const exposedGeneration = departure.generations[name];
  if (exposedGeneration === undefined) return [];
  const records = listSealRecords(facts, name);
  const replacement = records
    .flatMap(({ lines }) => filterRecordLines(lines, 'roster'))
    .find(({ generation }) => generation > exposedGeneration);
  const opens = (time: string, manifest: SnapshotManifest | undefined): boolean => {
    const roster = manifest?.['roster-in-doubt'] === true ? undefined : manifest?.roster;
    if (roster !== undefined)
      return roster.shares.some((entry) => isShareExposed(departure, people, name, roster, entry));
    return replacement === undefined || Date.parse(time) < Date.parse(replacement.time);
  };
  const affects = { kind: 'cluster', name, loss: 'custodian' } as const;
  const describe = (paths: readonly string[], place: string, successors: readonly SnapshotFolder[]): Holding[] => {
    if (paths.length === 0) return [];
    const description = `${formatCount(paths.length, 'snapshot', 'snapshots')} ${place} that the old share helps to decrypt; delete only after a snapshot with the new shares has passed its test`;
    // Never suggest deleting the only snapshot that is known to work.
    const next =
      share?.next ?? assessSnapshots(facts, cluster, successors).next ?? `rm ${paths.map(quoteShellWord).join(' ')}`;
    return [{ kind: 'snapshot', description, next, affects }];
  };
  const listed = new Set(snapshots.flatMap(({ saved }) => saved.map(({ path }) => path)));
  const ofCeremonies = records
    .flatMap((record) => record.snapshots)
    .filter(({ path, time, manifest }) => !listed.has(path) && opens(time, manifest));
  return [
    ...snapshots.flatMap(({ folder, saved, newest }): Holding[] =>
      saved.length === 0 && isUnreadable(newest)
        ? [
            {
              kind: 'snapshot',
              description: `any old snapshots in ${folder}: ${newest.problem}`,
              next: `make ${folder} readable`,
              affects,
            },
          ]
        : describe(
            saved.filter(({ manifest }) => opens(manifest.taken, manifest)).map(({ path }) => path),
            `in ${folder}`,
            [{ folder, saved, newest }],
          ),
    ),
    ...describe(
      ofCeremonies.map(({ path }) => path),
      'from ceremonies',
      snapshots,
    ),
  ];
}

function listBackupHoldings({ config, wallets }: Facts, people: People, departure: Departure): readonly Holding[] {
  return wallets.flatMap((walletFacts) =>
    Object.entries(config.wallets[walletFacts.name]?.nodes ?? {}).flatMap(([node, { backup }]) => {
      const { name: wallet, backups } = walletFacts;
      const state = getNodeReading(walletFacts, node);
      const affects = { kind: 'wallet', name: wallet, loss: 'custodian' } as const;
      const name = `${wallet}/${node}`;
      const holdings: Holding[] = [];
      const isListed =
        backup?.custodians.some((custodian) => isBackupCustodianExposed(departure, people, custodian)) === true;
      if (isListed) {
        const next = `replace the entry under wallets.${wallet}.nodes.${node}.backup.custodians, then: quorate shares backup ${wallet} --node ${node}`;
        holdings.push({
          kind: 'backup-piece',
          description: `a piece of the passphrase of each new backup of ${name}`,
          next,
          affects,
        });
      }
      const exposedEpoch = departure.epochs[name];
      if (exposedEpoch === undefined) return holdings;
      // The shares may have been refreshed, and backed up for the old custodians, before quorate.yaml was changed.
      const isCurrentShareExposed =
        isListed ||
        isUnreadable(state) ||
        state.current.epoch <= exposedEpoch ||
        (state.current.backups.get(node) ?? []).some(
          ({ custodians }) => custodians !== state.wallet.backups?.get(node),
        );
      const exposedBackups = backups.filter(
        (one) =>
          one.node === node &&
          one.custodians.some(
            ({ name: owner, pgp }) =>
              departure.keys.includes(pgp) || (departure.kind === 'person' && people.isSubjectOf(departure, owner)),
          ),
      );
      if (config.wallets[wallet]?.kind === 'keyring') {
        const currentEpoch = isCurrentShareExposed && !isUnreadable(state) ? state.current.epoch : 0;
        const lastExposed = Math.max(exposedEpoch, currentEpoch, ...exposedBackups.map(({ epoch }) => epoch));
        if (isUnreadable(state) || state.oldestKeptEpoch <= lastExposed)
          holdings.push(describeExposedKeyring(wallet, node, lastExposed, affects));
      } else if (isCurrentShareExposed)
        holdings.push({
          kind: 'key-share',
          description: `a piece of the passphrase of a backup of the current key share of ${name}`,
          next: `quorate shares refresh ${wallet} --next # while the MPC program refreshes the shares`,
          affects,
        });
      const folders = exposedBackups.map(({ folder }) => folder);
      if (folders.length > 0) {
        const description = `${formatCount(folders.length, 'backup', 'backups')} of ${name} that the old piece helps to decrypt; delete only after a later epoch's backup has passed its drills`;
        // While another holding remains, these backups may be the only ones.
        const next = holdings[0]?.next ?? `rm -r ${folders.map(quoteShellWord).join(' ')}`;
        holdings.push({ kind: 'backup', description, next, affects });
      }
      return holdings;
    }),
  );
}

/** An entry is ended with `valid-before` and not deleted, so that earlier records still verify. */
function listSignerEntries({ signers, policy }: Facts, people: People, departure: Departure): readonly Holding[] {
  const end = `${departure.time.replaceAll(/\D/g, '').slice(0, 12)}Z`;
  return [...signers].flatMap(([file, entries]): Holding[] => {
    if (isUnreadable(entries))
      return [
        { kind: 'signer', description: `any entries in ${file}: ${entries.problem}`, next: `make ${file} readable` },
      ];
    return entries
      .filter(({ validBeforeMs = Infinity }) => validBeforeMs > policy.now.getTime())
      .filter(
        ({ fingerprint, principals }) =>
          departure.keys.includes(fingerprint) ||
          (departure.kind === 'person' && principals.some((one) => people.isSubjectOf(departure, one))),
      )
      .map(({ line }) => ({
        kind: 'signer',
        description: `the signer entry in line ${line} of ${file}`,
        next: `add the option valid-before="${end}" before the key type in that line`,
      }));
  });
}
