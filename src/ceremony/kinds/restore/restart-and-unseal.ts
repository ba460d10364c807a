import { QuorateError } from '../../../core/errors.ts';
import type { Peer, SealStatus } from '../../../vault/cluster/peer.ts';
import { requestPeerRestart } from '../../cluster/manual-restart.ts';
import type { CeremonyContext, CeremonyStep } from '../../engine/ceremony-kind.ts';
import { requireActivePeer, waitForActivePeer } from '../../../ceremony-protocol/cluster/active-node.ts';
import { findRecordedChecks } from '../../../record/events.ts';
import { restartAndAwaitAutoUnseal } from '../../rotation/wait-for-auto-unseal.ts';
import {
  formatThresholdAndShareCount,
  hasSameThresholdAndShareCount,
  type ThresholdAndShareCount,
} from '../../snapshot/inspect.ts';
import { collectSnapshotShares, recordSnapshotDecrypted } from '../../snapshot/collect-snapshot-shares.ts';
import { chooseTemporaryShareCount } from '../../snapshot/init-before-restore.ts';
import { isPeerUnsealed, tryFetchSealStatus, fetchPeerStatus } from '../../../ceremony-protocol/cluster/peer-status.ts';
import { assertSameClusterId } from '../../unseal/verify-cluster-id.ts';
import { unsealPeers } from '../../unseal/unseal-peers.ts';
import { selectRestorePeer, recordRestoreResult, type SnapshotRestorePlan } from './snapshot-restore-plan.ts';
import { pollUntil } from '../../../core/retry.ts';

const OLD_SEAL_CHECK = 'old-seal';
const STATUS_TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 500;
const START_TIMEOUT_MS = 60_000;
const MAX_PROMPTS = 5;

/**
 * Restarts the peer, the only way to drop the temporary key from its memory (OpenBao 2.7.2 keeps its seal status until
 * then). Repeats the `restoreSteps` steps if the peer comes back with the temporary data: a record from an earlier quorate
 * version may show a restore that was never applied.
 */
export function restartRestoredPeerStep(
  plan: SnapshotRestorePlan,
  restoreSteps: readonly CeremonyStep[],
): CeremonyStep {
  return {
    id: 'restart',
    title: "restart the peer, which then auto-unseals or waits for the snapshot's shares",
    who: 'administrator',
    done: (run) => findRecordedChecks(run.events, OLD_SEAL_CHECK).some(({ ok }) => ok),
    async run(run) {
      const peer = selectRestorePeer(run, plan);
      const source = await plan.source(run);
      const quorum = source.opensItself ? undefined : source.quorum;
      const restartAndCheck = (): Promise<boolean> =>
        quorum === undefined ? restartAndCheckClusterId(run, plan) : restartAndCheckSeal(run, plan, quorum);
      while (!(await restartAndCheck())) {
        const finding = `${peer.name} was restarted before it had applied the snapshot`;
        await recordRestoreResult(run, false, finding);
        run.people.say(`  ${finding}. Nothing is lost. Restoring the snapshot again.`);
        for (const step of restoreSteps) await step.run(run);
      }
      await run.record({
        event: 'check',
        code: OLD_SEAL_CHECK,
        ok: true,
        finding:
          quorum === undefined
            ? `${peer.name} was restarted, and auto-unsealed`
            : `${peer.name} is sealed, and expects ${formatThresholdAndShareCount(quorum)} shares, which matches the snapshot`,
      });
    },
  };
}

/**
 * Has the peer restarted.
 * @returns false if it auto-unseals with a cluster ID other than the snapshot's.
 */
async function restartAndCheckClusterId(run: CeremonyContext, plan: SnapshotRestorePlan): Promise<boolean> {
  const peer = selectRestorePeer(run, plan);
  const { clusterId } = await plan.source(run);
  // The peer seals itself for a few seconds while it applies the snapshot. Do not mistake that for the restart.
  await waitForActivePeer(run);
  await restartAndAwaitAutoUnseal(run, peer, plan.restartCommand);
  await requireActivePeer(run);
  const seal = await peer.sealStatus({ signal: run.signal });
  return clusterId === undefined || seal.clusterId === undefined || seal.clusterId === clusterId;
}

/**
 * Has the peer restarted, unless it already has the snapshot's seal.
 * @returns false if it comes back with the temporary seal.
 * @throws QuorateError `not-ready` if it has neither.
 */
async function restartAndCheckSeal(
  run: CeremonyContext,
  plan: SnapshotRestorePlan,
  quorum: ThresholdAndShareCount,
): Promise<boolean> {
  const peer = selectRestorePeer(run, plan);
  let mismatch = await describeSealMismatch(run, peer, quorum);
  for (let prompts = 0; mismatch !== undefined; prompts += 1) {
    if (prompts === MAX_PROMPTS) {
      throw new QuorateError('not-ready', mismatch, {
        hint: 'Restart the peer with the restored data, then resume the ceremony.',
      });
    }
    if (prompts > 0) run.people.say(`  ${mismatch}.`);
    const instruction = `Restart the server of ${peer.name}, and no other, and leave it sealed.`;
    const isBack = async (): Promise<boolean> => (await describeSealMismatch(run, peer, quorum)) === undefined;
    await requestPeerRestart(run, peer, instruction, { isBack, command: plan.restartCommand });
    const seal = await waitForSealStatus(run, peer);
    const temporaryShareCount = chooseTemporaryShareCount(quorum);
    if (
      seal?.sealed === true &&
      seal.initialised &&
      seal.shares === temporaryShareCount &&
      seal.threshold === temporaryShareCount
    )
      return false;
    mismatch = await describeSealMismatch(run, peer, quorum);
  }
  return true;
}

/** Returns the peer's seal status as soon as it responds, or undefined after the timeout. */
function waitForSealStatus({ signal }: CeremonyContext, peer: Peer): Promise<SealStatus | undefined> {
  const fetchStatus = (): Promise<SealStatus | undefined> =>
    tryFetchSealStatus(peer, { signal, timeout: STATUS_TIMEOUT_MS });
  return pollUntil(fetchStatus, (seal) => seal !== undefined, {
    timeoutMs: START_TIMEOUT_MS,
    intervalMs: POLL_INTERVAL_MS,
    signal,
  });
}

async function describeSealMismatch(
  run: CeremonyContext,
  peer: Peer,
  quorum: ThresholdAndShareCount,
): Promise<string | undefined> {
  const seal = await tryFetchSealStatus(peer, { signal: run.signal, timeout: STATUS_TIMEOUT_MS });
  if (seal === undefined) return `${peer.name} is unreachable`;
  if (!seal.initialised) return `${peer.name} is not initialised: it was started with a different data folder`;
  if (!seal.sealed) return `${peer.name} is not sealed: it was not restarted`;
  if (hasSameThresholdAndShareCount(seal, quorum)) return undefined;
  return `${peer.name} expects ${formatThresholdAndShareCount(seal)} shares, not ${formatThresholdAndShareCount(quorum)}`;
}

/** Unseals the peer with the snapshot's shares, checking each against the roster before it is sent. */
export function unsealRestoredPeerStep(plan: SnapshotRestorePlan): CeremonyStep {
  return {
    id: 'unseal',
    title: "without auto-unseal, custodians submit the snapshot's shares, checked against the roster",
    who: 'custodians',
    done: async (run) => isPeerUnsealed(await fetchPeerStatus(selectRestorePeer(run, plan), { signal: run.signal })),
    async run(run) {
      const peer = selectRestorePeer(run, plan);
      const source = await plan.source(run);
      if (source.opensItself) return;
      const seal = await peer.sealStatus({ signal: run.signal });
      if (!seal.sealed) return;
      const { set } = source;
      const shares = run.remote === undefined ? plan.held : undefined;
      if (shares !== undefined) await collectSnapshotShares(run, shares, set, seal.threshold);
      const [failure] = await unsealPeers(
        run,
        [{ peer, seal }],
        shares === undefined ? { set } : { set, kept: shares.list },
      );
      if (failure === undefined)
        return recordSnapshotDecrypted(run, set, `the snapshot's shares have unsealed ${peer.name}`);
      throw new QuorateError('not-ready', `${failure.peer}: ${failure.why}`, {
        hint: 'Resume the ceremony with more of the shares that were valid when the snapshot was taken.',
      });
    },
  };
}

/** Verifies that the restored cluster is the original, and not another that the same shares unseal. */
export function verifyClusterIdStep(plan: SnapshotRestorePlan): CeremonyStep {
  return {
    id: 'identity',
    title: 'verify that the peer reports the original cluster id',
    who: 'administrator',
    // Repeated in every session: the check is cheap.
    done: () => false,
    async run(run) {
      const { roster = run.roster, clusterId } = await plan.source(run);
      await assertSameClusterId(run, [selectRestorePeer(run, plan)], roster?.['cluster-id'] ?? clusterId);
    },
  };
}
