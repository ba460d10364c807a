import { formatUtcMinute } from '../../core/text-layout.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { recordAndShowNote } from '../engine/manual-steps.ts';
import { isFailedCheckOverridden, preflightFailedError } from '../preflight/findings.ts';
import type { CeremonyKind, CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { readCeremonyLock, releaseCeremonyLock } from '../cluster/ceremony-lock.ts';
import { InMemoryShares } from '../quorum/in-memory-shares.ts';
import { filterRecordLines, getCeremonyOpenedEvent } from '../../record/events.ts';
import {
  chooseSnapshot,
  type ChosenSnapshot,
  recordChosenSnapshot,
  getRecordedSnapshotDetails,
  reloadChosenSnapshot,
} from '../snapshot/choose-snapshot.ts';
import { rostersHaveCommonShare } from '../snapshot/find-custodian-roster.ts';
import { checkOldClusterStopped } from '../snapshot/check-original-cluster-stopped.ts';
import {
  areSnapshotSharesVerified,
  collectSnapshotShares,
  getSnapshotShareSet,
} from '../snapshot/collect-snapshot-shares.ts';
import { fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { inPlaceRestoreSteps } from './restore-snapshot/in-place.ts';
import { rejoinRaftPeersStep } from './restore-snapshot/rejoin-peers.ts';
import { runRestorePreflight } from './restore-snapshot/preflight.ts';
import {
  type RestoreSnapshotScript,
  RESTORE_SNAPSHOT_FORMAT,
} from '../../ceremony-protocol/scripts/restore-snapshot.ts';
import { needsStandbyRestart, restartStandbysStep } from './restore-snapshot/restart-standbys.ts';
import { readCeremonyLockTimestamp } from './restore/read-ceremony-lock-time.ts';
import type { SnapshotRestorePlan } from './restore/snapshot-restore-plan.ts';
import { LOST_LEASES_NOTE, postRestoreCleanupStep } from './restore/cleanup.ts';
import { withInactiveServerDiagnosis } from './restore/diagnose-inactive-server.ts';
import { createEmptyPeerRestoreSteps } from './restore/snapshot-restore-steps.ts';
import { isErrorFinding } from '../../core/diagnostic-finding.ts';

const STATUS_TIMEOUT_MS = 10_000;

/** Restores a Raft snapshot, either in place or to an empty peer that the other peers then join. */
export const restoreSnapshotCeremony: CeremonyKind<RestoreSnapshotScript> = {
  ...RESTORE_SNAPSHOT_FORMAT,
  preflight: runRestorePreflight,
  // A drill verifies the shares before standbys are restarted. The applicable roster depends on the snapshot.
  remoteNeeds: (script, seal, cluster) =>
    script['in-place'] && seal?.type === 'shamir' && needsStandbyRestart(seal, cluster)
      ? { usesRoster: false, runsDrill: true, operation: 'rotate-root-key' }
      : undefined,

  steps(script): readonly CeremonyStep[] {
    const shares = new InMemoryShares();
    const plan = createPlan(script, shares);
    const isInPlace = script['in-place'];
    const rejoinStep = rejoinRaftPeersStep(plan, { isInPlace });
    const restoreSteps = isInPlace
      ? [...inPlaceRestoreSteps(script, plan, shares), rejoinStep, restartStandbysStep(plan, shares)]
      : [
          checkStep(script, shares),
          ...createEmptyPeerRestoreSteps(plan, (run) => assertOldClusterStopped(run, script)),
          ...(script.join ? [rejoinStep] : []),
        ];
    return [
      ...shares.during(restoreSteps),
      postRestoreCleanupStep(plan, {
        mayReplaceRoster: async (run) => mayReplaceRoster(run, await reloadChosenSnapshot(run, script)),
        title: "revert the roster to the snapshot's shares, and count restored root tokens",
        notes: (run) => listNotes(run, script),
        cleanUps: [releaseRestoredLock],
      }),
    ].map((step) => withInactiveServerDiagnosis(step, plan));
  },
};

function createPlan(script: RestoreSnapshotScript, held: InMemoryShares): SnapshotRestorePlan {
  return {
    peer: script.peer,
    restartCommand: script['restart-command'],
    allowsNewServers: true,
    held,
    async source(run) {
      const { snapshot, roster } = await reloadChosenSnapshot(run, script);
      const clusterId = snapshot.manifest?.['cluster-id'] ?? roster?.['cluster-id'];
      return {
        ...snapshot,
        roster,
        set: getSnapshotShareSet(run, roster),
        clusterId,
        opensItself: snapshot.seal !== 'shamir',
        requires: snapshot.manifest?.requires,
      };
    },
  };
}

/** Checks the snapshot and collects its shares first, so that a wrong roster is detected before any server changes. */
function checkStep(script: RestoreSnapshotScript, shares: InMemoryShares): CeremonyStep {
  return {
    id: 'check',
    title: "verify the snapshot's checksums; custodians enter its unseal shares, checked against the roster",
    who: 'administrator, custodians',
    done: (run) => run.events.some((one) => one.event === 'step.done' && one.id === 'check'),
    async run(run) {
      const choice = await chooseSnapshot(run, script);
      const { seal, quorum } = choice.snapshot;
      await recordChosenSnapshot(run, choice);
      if (seal !== 'shamir' || run.remote !== undefined) return;
      await collectSnapshotShares(run, shares, getSnapshotShareSet(run, choice.roster), quorum.threshold);
    },
  };
}

/**
 * Reports whether the snapshot's roster may replace the current one. A roster of different unseal shares may only if
 * those shares decrypted the snapshot in this ceremony. Recovery shares are never submitted here, so their roster is
 * installed and left for a drill to verify.
 */
function mayReplaceRoster(run: CeremonyContext, { snapshot, roster }: ChosenSnapshot): boolean {
  if (snapshot.seal !== 'shamir' || areSnapshotSharesVerified(run) || roster === undefined || run.roster === undefined)
    return true;
  return rostersHaveCommonShare(roster, run.roster);
}

function describeShares(run: CeremonyContext, choice: ChosenSnapshot): readonly string[] {
  const { roster } = choice;
  if (roster === undefined) return [];
  const drillAdvice = 'Do not destroy any shares until quorate drill has verified a set.';
  if (!mayReplaceRoster(run, choice)) {
    return [
      `The roster is unchanged, because no share in the snapshot's roster (generation ${roster.generation}) was verified against the snapshot. ${drillAdvice}`,
    ];
  }
  const isVerified = areSnapshotSharesVerified(run);
  if (run.roster === undefined || rostersHaveCommonShare(roster, run.roster)) {
    return isVerified || getRecordedSnapshotDetails(run)?.['current keys'] === true
      ? []
      : [`No share was tested against the snapshot. ${drillAdvice}`];
  }
  const validity = `The shares of generation ${roster.generation} ${isVerified ? 'are' : 'should be'} valid again.`;
  return [
    `${validity} If one of those shares was exposed, rotate the shares now.${isVerified ? '' : ` ${drillAdvice}`}`,
  ];
}

/**
 * Checks again that the original cluster is stopped: on resume the preflight may be days old, and a restored copy with
 * auto-unseal goes live at once.
 */
async function assertOldClusterStopped(run: CeremonyContext, script: RestoreSnapshotScript): Promise<void> {
  const { snapshot } = await reloadChosenSnapshot(run, script);
  const finding = await checkOldClusterStopped(snapshot, run.cluster, await fetchClusterStatus(run, STATUS_TIMEOUT_MS));
  if (isErrorFinding(finding) && !isFailedCheckOverridden(run, finding.code)) throw preflightFailedError([finding]);
}

async function listNotes(run: CeremonyContext, script: RestoreSnapshotScript): Promise<readonly string[]> {
  const choice = await reloadChosenSnapshot(run, script);
  const { snapshot } = choice;
  const safetySnapshot = filterRecordLines(run.events, 'snapshot').at(-1)?.file;
  return [
    `The cluster is restored to its state of ${formatUtcMinute(snapshot.taken)} UTC. Revoke again the tokens and secrets that were revoked since.`,
    LOST_LEASES_NOTE,
    ...describeShares(run, choice),
    ...(safetySnapshot === undefined
      ? []
      : [
          `To undo the restore, have custodians allow another restore or use an administrator's token, and restore this snapshot in place: ${safetySnapshot}`,
        ]),
    ...(script.join
      ? []
      : [
          'The peers that were not restored must start with empty data folders, and join the restored peer. See docs/recovery.md.',
        ]),
  ];
}

/** Releases a ceremony lock that was restored with the snapshot: a snapshot taken by a ceremony contains its lock. */
async function releaseRestoredLock(run: CeremonyContext, session: PeerSession): Promise<void> {
  const state = await readCeremonyLock(session);
  const time = await readCeremonyLockTimestamp(session);
  if (state.kind !== 'held' || !(Date.parse(time ?? '') < Date.parse(getCeremonyOpenedEvent(run.events).time))) return;
  if (await releaseCeremonyLock(session, state.holder)) {
    await recordAndShowNote(
      run,
      `released the ceremony lock of ${state.holder.ceremony}, which was restored with the snapshot`,
    );
  }
}
