import { basename, dirname, join, resolve } from 'node:path';
import { isQuorateError } from '../../core/errors.ts';
import type { CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { withActiveNodeChangeDetection } from '../../ceremony-protocol/cluster/active-node.ts';
import type { RecordLine } from '../../record/events.ts';
import type { FileTransferDigest, PeerSession } from '../../vault/cluster/peer.ts';
import { getCurrentRotationAttempt } from './attempt-state.ts';
import { requireRotationAttempt, type RotationPlan } from './plan.ts';
import { performManualStep, recordAndShowNote } from '../engine/manual-steps.ts';
import { readRaftSnapshotFiles } from '../../vault/raft/snapshot-archive.ts';
import { downloadSnapshot } from '../snapshot/download.ts';

const MAX_FILE_NAME_ATTEMPTS = 1000;

/** Limits data loss: restoring the old shares from a snapshot discards all later writes. */
const MAX_SNAPSHOT_AGE_MS = 300_000;

/** Before the new shares are submitted, saves a snapshot that the old shares can unseal. */
export function createRotationSnapshotStep(plan: RotationPlan): CeremonyStep {
  return {
    id: 'snapshot',
    title: 'save a snapshot to a new file, and record its hash',
    who: 'administrator',
    done: (run) => {
      const attempt = getCurrentRotationAttempt(run.events);
      const exists = attempt?.events.some(isSnapshot) ?? false;
      return exists || attempt?.lastCallSent === true;
    },
    run: async (run) => {
      requireRotationAttempt(run);
      await takeCeremonySnapshot(run, plan);
    },
  };
}

type SnapshotPlan = Pick<RotationPlan, 'snapshot'>;

/**
 * Takes another snapshot just before the final request, unless this session took one for this attempt in the last five
 * minutes. Takes none if an earlier final request may have been partly written, because the snapshot would be too.
 */
export async function ensureRecentSnapshot(run: CeremonyContext, plan: SnapshotPlan): Promise<void> {
  const { events, followsPartlyWritten } = requireRotationAttempt(run);
  if (followsPartlyWritten) {
    const text =
      'no new snapshot was taken, because the key in storage may be only partly written: keep the previous snapshot for recovery';
    await recordAndShowNote(run, text);
    return;
  }
  const snapshotIndex = events.findLastIndex(isSnapshot);
  const resumeIndex = events.findLastIndex(({ event }) => event === 'ceremony.resumed');
  const ageMs = run.tools.now().getTime() - Date.parse(events[snapshotIndex]?.time ?? '');
  if (snapshotIndex > resumeIndex && ageMs >= 0 && ageMs < MAX_SNAPSHOT_AGE_MS) return;
  await takeCeremonySnapshot(run, plan);
}

/** Matches a snapshot taken by quorate or, for storage other than Raft, by an operator. */
function isSnapshot(event: RecordLine): boolean {
  return event.event === 'snapshot' || (event.event === 'people' && event.purpose === 'snapshot');
}

/**
 * Saves and records a snapshot. For storage other than Raft, asks the operator to take one.
 * @throws QuorateError `file-invalid` (also for a full disk), `file-missing`, `denied`, transport errors, and as
 * `downloadSnapshot`.
 */
export async function takeCeremonySnapshot(run: CeremonyContext, plan: SnapshotPlan): Promise<void> {
  return withActiveNodeChangeDetection(run, async (leadership) => {
    const { storageType } = await leadership.peer.sealStatus({ signal: run.signal });
    if (storageType !== '' && storageType !== 'raft') {
      await run.record({
        event: 'note',
        text: `storage is ${storageType}: the snapshot must be taken with that backend's tools`,
      });
      const instruction = `Take a snapshot of the storage (${storageType}) now, with its own tools.`;
      await performManualStep(run, instruction, { fields: ['where it is'], purpose: 'snapshot' });
      return;
    }
    const previous = run.events.findLast((event) => event.event === 'snapshot');
    const { path, sha256, size } = await download(run, plan, leadership.session);
    await run.record({ event: 'snapshot', file: path, digest: `sha256:${sha256}`, size });
    const retention =
      plan.snapshot === undefined ? '' : ` Kept: ${plan.snapshot.kept}. Destroyed: ${plan.snapshot.destroyed}.`;
    run.people.say(`  snapshot  ${path}${retention}`);
    if (retention !== '') await run.record({ event: 'note', text: `the snapshot${retention}`.slice(0, 390) });
    if (previous?.event !== 'snapshot') return;
    const text = `this snapshot is superseded by a newer one, and must also be destroyed: ${previous.file}`;
    await recordAndShowNote(run, text);
  });
}

/**
 * Downloads a snapshot to a new file outside the record folder: the record is kept forever, but a snapshot must
 * eventually be destroyed. A full disk is reported as a local error, not a server error.
 */
async function download(
  run: CeremonyContext,
  plan: SnapshotPlan,
  session: PeerSession,
): Promise<FileTransferDigest & { readonly path: string }> {
  const folder = plan.snapshot?.folder;
  const targetFolder = folder === undefined ? dirname(run.folder) : resolve(run.scriptFolder, folder);
  for (let number = 1; ; number += 1) {
    const path = join(targetFolder, `${basename(run.folder)}.snapshot-${number}`);
    try {
      return { ...(await downloadSnapshot(session, path, readToEnd)), path };
    } catch (error) {
      // Keep a file from an earlier session, even if a kill truncated it, and try the next name.
      if (!isQuorateError(error, 'file-exists') || number > MAX_FILE_NAME_ATTEMPTS) throw error;
    }
  }
}

async function readToEnd(chunks: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const _piece of readRaftSnapshotFiles(chunks));
}
