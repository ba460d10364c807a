import { basename } from 'node:path';
import { SNAPSHOT_READABLE_CHECK } from '../../ceremony/kinds/verify-snapshot.ts';
import { explainStaleEvidence } from '../../core/evidence.ts';
import { quoteShellWord } from '../../core/shell-quote.ts';
import { findRecordedChecks } from '../../record/events.ts';
import {
  type ClusterFacts,
  type Facts,
  isUnreadable,
  type ListedSnapshot,
  type SnapshotFolder,
} from '../facts/facts.ts';
import { type Answer, answerNo, answerUnknown, answerYes, chooseBest, citeEvidence, requireAll } from './answer.ts';
import { listSealRecords } from './seal-quorum.ts';

/** A run of `quorate snapshot verify --open`. */
export interface SnapshotTest {
  readonly record: string;
  readonly time: string;
  readonly isPassed: boolean;
  /** Undefined if an earlier version wrote the record, and the tested snapshot is gone. */
  readonly keyId: string | undefined;
  readonly generation: unknown;
  readonly hasUnreadNamespaces: boolean;
  readonly usedSpareSeal: boolean;
  /** The HSM tokens in the test's `quorate-kms` stanza. */
  readonly hsmTokens: readonly string[];
}

/** The ceremonies after which an earlier snapshot needs other shares or another seal. */
const KEY_CHANGING_KINDS = new Set(['init', 'rotate-root-key', 'rotate-recovery-key', 'migrate-seal']);

/** Lists a cluster's decryption tests, newest first. */
export function listSnapshotTests(facts: Facts, { name, snapshots }: ClusterFacts): readonly SnapshotTest[] {
  const manifests = snapshots.flatMap(({ saved }) => saved.map(({ manifest }) => manifest));
  return listSealRecords(facts, name)
    .toReversed()
    .flatMap(({ opened, lines }) => {
      const check = findRecordedChecks(lines, SNAPSHOT_READABLE_CHECK).at(-1);
      if (check === undefined) return [];
      const details = { ...findRecordedChecks(lines, 'snapshot').at(-1)?.facts, ...check.facts };
      const keyId = details['key id'] ?? manifests.find(({ digest }) => digest === details['digest'])?.['key-id'];
      return {
        record: opened.id,
        time: check.time,
        isPassed: check.ok,
        keyId: keyId?.toString(),
        generation: details['generation'],
        hasUnreadNamespaces: Number(details['sealed'] ?? 0) > 0,
        usedSpareSeal: details['spare seal'] === true,
        hsmTokens: Object.entries(details).flatMap(([key, value]) =>
          key.startsWith('hsm token ') ? String(value) : [],
        ),
      };
    });
}

export const formatSnapshotSaveCommand = (cluster: string, folder: string): string =>
  `quorate snapshot save ${quoteShellWord(folder)} --cluster ${cluster}`;

export function formatSnapshotTestCommand(cluster: string, { path, manifest }: ListedSnapshot): string {
  const seal = manifest.seal === 'shamir' ? '' : ' --seal-config FILE';
  return `quorate snapshot verify ${quoteShellWord(path)} --open --cluster ${cluster}${seal}`;
}

/** Answers whether one of these folders has a recent, intact snapshot that the current shares are known to decrypt. */
export function assessSnapshots(facts: Facts, cluster: ClusterFacts, folders: readonly SnapshotFolder[]): Answer {
  const [first, ...others] = folders.map((folder) => assessFolder(facts, cluster, folder));
  if (first !== undefined) return chooseBest(first, ...others);
  return answerUnknown(
    `quorate.yaml names no folder under clusters.${cluster.name}.snapshots`,
    `quorate snapshot save DIR --cluster ${cluster.name} # and add snapshots: [DIR]`,
  );
}

function assessFolder(facts: Facts, cluster: ClusterFacts, { folder, newest, saved }: SnapshotFolder): Answer {
  const save = formatSnapshotSaveCommand(cluster.name, folder);
  if (newest === undefined) return answerNo(`${folder} has no snapshot of ${cluster.name} with a manifest`, save);
  if (isUnreadable(newest))
    return answerUnknown(
      saved.length === 0 ? newest.problem : `the newest snapshot is unusable: ${newest.problem}`,
      save,
    );
  const { taken } = newest.manifest;
  const stale = explainStaleEvidence(
    { kind: 'snapshot', time: taken, invalidatedBy: findLaterKeyChange(facts, cluster, newest) },
    facts.policy,
  );
  if (stale !== undefined) return answerUnknown(`the newest snapshot in ${folder} ${stale}`, save);
  const intact = answerYes('the snapshot is intact', [
    citeEvidence('snapshot', `snapshot ${newest.path}`, taken, facts.policy),
  ]);
  return requireAll('by restoring a snapshot', [intact, assessDecryption(facts, cluster, newest)]);
}

function findLaterKeyChange(
  facts: Facts,
  { name, live, snapshots: folders }: ClusterFacts,
  { manifest }: ListedSnapshot,
): string | undefined {
  const later = folders
    .flatMap(({ saved }) => saved[0] ?? [])
    .find((one) => one.manifest.taken > manifest.taken && one.manifest['key-id'] !== manifest['key-id']);
  if (later !== undefined) return `${later.path} has newer keys`;
  if (!isUnreadable(live)) {
    const { clusterId = manifest['cluster-id'], recoverySeal, shares, threshold } = live.seal;
    if (clusterId !== manifest['cluster-id']) return 'the servers have another cluster ID';
    if (recoverySeal === (manifest.seal === 'shamir')) return 'the servers have another kind of seal';
    if (shares !== manifest.shares || threshold !== manifest.threshold)
      return `the servers need ${threshold} of ${shares} shares`;
  }
  const change = listSealRecords(facts, name).find(
    ({ opened, lines, isComplete, snapshots }) =>
      isComplete &&
      KEY_CHANGING_KINDS.has(opened.kind) &&
      // A snapshot's time has whole seconds. A rotation ends by saving a snapshot with the new keys.
      Date.parse(lines.at(-1)?.time ?? '') - 1000 >= Date.parse(manifest.taken) &&
      !snapshots.some((one) => one.manifest?.['key-id'] === manifest['key-id']),
  );
  return change && `the ceremony ${change.opened.id} changed the keys`;
}

/** A test vouches for every snapshot with the same keys, and only the latest such test counts. */
function assessDecryption(facts: Facts, cluster: ClusterFacts, snapshot: ListedSnapshot): Answer {
  const next = formatSnapshotTestCommand(cluster.name, snapshot);
  const tests = listSnapshotTests(facts, cluster);
  const test = tests.find(({ keyId }) => keyId === snapshot.manifest['key-id']) ?? tests[0];
  if (test === undefined) return answerUnknown(`no snapshot of ${cluster.name} was ever decrypted as a test`, next);
  const roster = cluster.seals[0]?.roster;
  const generation = isUnreadable(roster) ? undefined : roster?.generation;
  const invalidatedBy =
    test.keyId !== snapshot.manifest['key-id']
      ? `${basename(snapshot.path)} has other shares or another seal key`
      : test.generation === generation
        ? undefined
        : "it did not use the roster's generation of shares";
  const name = `decryption test ${test.record}`;
  const stale = explainStaleEvidence({ kind: 'snapshot-test', time: test.time, invalidatedBy }, facts.policy);
  if (stale !== undefined) return answerUnknown(`the ${name} ${stale}`, next);
  if (!test.isPassed) return answerNo(`the ${name} failed`, next);
  if (test.hasUnreadNamespaces) return answerUnknown(`the ${name} could not read the sealable namespaces`, next);
  return answerYes('the shares decrypt the snapshot', [citeEvidence('snapshot-test', name, test.time, facts.policy)]);
}
