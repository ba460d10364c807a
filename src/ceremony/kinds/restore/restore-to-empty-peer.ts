import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import type { Peer } from '../../../vault/cluster/peer.ts';
import { performManualStep, recordAndShowNote } from '../../engine/manual-steps.ts';
import { promptUntilManualStepVerified } from '../../cluster/manual-restart.ts';
import type { CeremonyContext, CeremonyStep } from '../../engine/ceremony-kind.ts';
import { requireActivePeer } from '../../../ceremony-protocol/cluster/active-node.ts';
import { filterRecordLines } from '../../../record/events.ts';
import { waitForSnapshotApplied } from '../../snapshot/wait-for-restore.ts';
import {
  type TemporaryCluster,
  type TemporaryInitKeys,
  chooseTemporaryShareCount,
} from '../../snapshot/init-before-restore.ts';
import { FORCE_RESTORE_API_PATH, uploadSnapshot, didUploadTimeOut } from '../../snapshot/upload.ts';
import {
  type PeerStatus,
  fetchClusterStatus,
  fetchPeerStatus,
  fetchPeerStatuses,
} from '../../../ceremony-protocol/cluster/peer-status.ts';
import {
  selectRestorePeer,
  isSnapshotRestored,
  recordRestoreResult,
  type SnapshotRestorePlan,
  type SnapshotToRestore,
} from './snapshot-restore-plan.ts';
import { pollUntil } from '../../../core/retry.ts';

const OLD_DATA_FIELD = 'where the old data folders are';

/** Maximum uploads to a peer that accepts the snapshot but does not apply it. */
const MAX_UPLOADS = 3;
const REQUEST_TIMEOUT_MS = 5000;
/** `retry_join` tries every 2 s. */
const RETRY_JOIN_WAIT_MS = 6000;
const POLL_INTERVAL_MS = 500;

/** Has the operators set the old data aside and start one empty peer, and verifies the result. */
export function startEmptyPeerStep(plan: SnapshotRestorePlan): CeremonyStep {
  return {
    id: 'empty',
    title: 'stop the peers that have data, set their data aside, and start one peer with an empty data folder',
    who: 'administrator',
    done: async (run) => {
      if (isSnapshotRestored(run)) return true;
      return (await describeEmptyPeerProblem(run, plan)) === undefined;
    },
    async run(run) {
      const peer = selectRestorePeer(run, plan);
      const source = await plan.source(run);
      if (plan.allowsNewServers && (await describeEmptyPeerProblem(run, plan)) === undefined)
        return recordEmpty(run, peer);
      if (!run.events.some((one) => one.event === 'people' && Object.hasOwn(one.fields, OLD_DATA_FIELD))) {
        const instruction =
          'Stop the servers of ALL peers. Move each data folder aside, and delete none of them: they are the only ' +
          'copy of what was written since the snapshot.';
        await performManualStep(run, instruction, { fields: [OLD_DATA_FIELD], task: { action: 'set-data-aside' } });
      }
      if (filterRecordLines(run.events, 'request').some(({ request }) => request === 'PUT sys/init')) {
        run.people.say(`  ${peer.name} holds only temporary data from the interrupted attempt, which can be deleted.`);
      }
      await promptUntilManualStepVerified(run, {
        say:
          `Start the server of ${peer.name}, and no other, with a new empty data folder. In the listener of its ` +
          `configuration, set http_read_timeout = "1h": by default, an upload of more than 30 s is cut off, and the ` +
          `snapshot's size is ${formatSnapshotSize(source)}.`,
        task: { action: 'start-empty', peer: peer.name },
        why: () => describeEmptyPeerProblem(run, plan),
      });
      await recordEmpty(run, peer);
    },
  };
}

function recordEmpty(run: CeremonyContext, { name }: Peer): Promise<void> {
  const finding = `${name} is not initialised, and no other reachable peer has data`;
  return run.record({ event: 'check', code: 'empty', ok: true, finding });
}

function formatSnapshotSize({ size }: SnapshotToRestore): string {
  return size < 1e6 ? 'less than 1 MB' : `${Math.round(size / 1e6)} MB`;
}

/** Returns the reason why the cluster is not yet a single empty peer, or undefined if it is. */
async function describeEmptyPeerProblem(run: CeremonyContext, plan: SnapshotRestorePlan): Promise<string | undefined> {
  const peer = selectRestorePeer(run, plan);
  const { opensItself } = await plan.source(run);
  const allowedStates = plan.allowsNewServers ? ['unreachable', 'uninitialised'] : ['unreachable'];
  const statuses = await fetchClusterStatus(run, REQUEST_TIMEOUT_MS);
  const others = statuses.filter((one) => one.peer !== peer && !allowedStates.includes(one.state));
  if (others.length > 0) return `${others.map((one) => one.peer.name).join(', ')} is still running`;
  const targetStatus = statuses.find((one) => one.peer === peer);
  if (targetStatus?.state === 'uninitialised') {
    const expectedSeal = opensItself ? 'auto-unseal' : 'shamir';
    return (targetStatus.seal?.type !== 'shamir') === opensItself
      ? undefined
      : `${peer.name} has a different seal type than the snapshot (${expectedSeal})`;
  }
  return targetStatus?.state === 'unreachable'
    ? `${peer.name} is unreachable`
    : `${peer.name} is initialised (${targetStatus?.state ?? 'unknown'}): its data folder was not empty`;
}

/** Initialises a temporary cluster, because only an initialised server accepts a snapshot. */
export function initialiseEmptyPeerStep(
  plan: SnapshotRestorePlan,
  temporaryCluster: TemporaryCluster,
  check?: (run: CeremonyContext) => Promise<void>,
): CeremonyStep {
  return {
    id: 'initialise',
    title: 'initialise the empty peer with a temporary key, which is never shown and which the restore replaces',
    who: 'administrator',
    done: isSnapshotRestored,
    async run(run) {
      const peer = selectRestorePeer(run, plan);
      const { opensItself, quorum } = await plan.source(run);
      await check?.(run);
      const size = chooseTemporaryShareCount(quorum);
      await temporaryCluster.initialise(run, peer, { size, opensItself });
      const facts = { status: 200, shares: size };
      await run.record({ event: 'request', peer: peer.name, request: 'PUT sys/init', expected: facts, actual: facts });
      if (opensItself) await assertNoPeerJoined(run, peer);
    },
  };
}

/**
 * Throws if another peer has joined the temporary cluster, as empty peers with auto-unseal and `retry_join` do
 * automatically. A restore to such a cluster left peers, including voters, that never caught up (OpenBao 2.7.2, Vault
 * 2.0.1).
 * @throws QuorateError `not-ready`.
 */
async function assertNoPeerJoined(run: CeremonyContext, peer: Peer): Promise<void> {
  const others = run.cluster.peers.filter((one) => one !== peer);
  const listReachable = async (): Promise<readonly PeerStatus[]> => {
    const statuses = await fetchPeerStatuses(others, { signal: run.signal, timeout: REQUEST_TIMEOUT_MS });
    return statuses.filter(({ state }) => state !== 'unreachable');
  };
  const isSettled = (statuses: readonly PeerStatus[]): boolean => statuses.length === 0 || statuses.some(hasData);
  const polling = { timeoutMs: RETRY_JOIN_WAIT_MS, intervalMs: POLL_INTERVAL_MS, signal: run.signal };
  const joined = (await pollUntil(listReachable, isSettled, polling)).find(hasData);
  if (joined === undefined) return;
  throw new QuorateError('not-ready', `${joined.peer.name} has joined ${peer.name} automatically, before the restore`, {
    hint: `Nothing is lost. With auto-unseal and retry_join, only ${peer.name} may run at first. Stop all servers, empty their data folders, start ${peer.name}, and resume the ceremony.`,
  });
}

const hasData = ({ state }: PeerStatus): boolean => state !== 'uninitialised';

/** Force-restores the snapshot, which replaces all the peer's data, including its seal configuration. */
export function forceRestoreStep(plan: SnapshotRestorePlan, temporaryCluster: TemporaryCluster): CeremonyStep {
  return {
    id: 'restore',
    title: 'force-restore the snapshot on the peer, which restores its data, tokens and keys',
    who: 'administrator',
    done: isSnapshotRestored,
    async run(run) {
      const { held } = temporaryCluster;
      if (held === undefined)
        throw new QuorateError('bug', 'no empty peer has been initialised to receive the snapshot');
      try {
        const peer = selectRestorePeer(run, plan);
        const source = await plan.source(run);
        for (let uploads = 1; ; uploads += 1) {
          await sendSnapshot(run, peer, source, held);
          const title = `waiting until ${peer.name} has applied the snapshot: do not restart it yet`;
          if (await run.people.progress(title, () => waitForSnapshotApplied(run, peer, held))) break;
          const finding = `${peer.name} accepted the snapshot but did not apply it: it was restarted too early, or its log shows the reason`;
          await recordAndShowNote(run, finding);
          if (uploads === MAX_UPLOADS) {
            throw new QuorateError('not-ready', `${peer.name} has not applied the snapshot`, {
              hint: "Check the peer's log and free disk space. Then resume the ceremony, which starts again with an empty data folder.",
            });
          }
          await requireActivePeer({ cluster: { name: run.cluster.name, peers: [peer] }, signal: run.signal });
        }
        await recordRestoreResult(run, true, `${peer.name} has applied the snapshot of ${source.taken}`);
      } finally {
        temporaryCluster.close();
      }
    },
  };
}

async function sendSnapshot(
  run: CeremonyContext,
  peer: Peer,
  source: SnapshotToRestore,
  { session }: TemporaryInitKeys,
): Promise<void> {
  const startedAt = Date.now();
  await run.people.progress(`sending the snapshot to ${peer.name}`, () =>
    uploadSnapshot(run, session, FORCE_RESTORE_API_PATH, source).catch(async (error: unknown) => {
      throw await uploadFailedError(run, peer, error, Date.now() - startedAt);
    }),
  );
  const { digest, size } = source;
  const request = `POST ${FORCE_RESTORE_API_PATH}`;
  await run.record({ event: 'request', peer: peer.name, request, expected: { digest }, actual: { digest, size } });
}

/** Returns the error for a failed upload. Starting over is always safe: the peer holds only temporary data. */
async function uploadFailedError(
  run: CeremonyContext,
  peer: Peer,
  error: unknown,
  elapsedMs: number,
): Promise<unknown> {
  if (!isQuorateError(error) || ['cancelled', 'bug', 'record-invalid'].includes(error.code)) return error;
  const { state } = await fetchPeerStatus(peer, { signal: run.signal });
  const resumeHint = `resume the ceremony, which starts again with an empty data folder on ${peer.name}.`;
  return new QuorateError(error.code, `${error.message}; the peer is ${state}`.slice(0, 390), {
    hint: didUploadTimeOut(error, elapsedMs)
      ? `The upload took longer than the listener's http_read_timeout (30s by default). Set http_read_timeout = "1h" in the listener of ${peer.name}, and ${resumeHint}`
      : `Nothing is lost: ${resumeHint}`,
  });
}
