import { minuteOf } from '../../core/layout.ts';
import type { Session } from '../../vault/peer.ts';
import { note } from '../acts.ts';
import { isAccepted, preflightFailed } from '../findings.ts';
import type { Kind, Run, Step } from '../kind.ts';
import { readLock, releaseLock } from '../lock.ts';
import { HeldShares } from '../quorum/held-shares.ts';
import { linesOf, openingOf } from '../record/events.ts';
import { participantFaults } from '../script.ts';
import { chooseSnapshot, recordChoice, recordedChoice, resumeChoice, snapshotShares } from '../snapshot/choice.ts';
import { checkOldCluster } from '../snapshot/old-cluster.ts';
import { surveyCluster } from '../survey.ts';
import { inPlaceSteps } from './restore-snapshot/in-place.ts';
import { peersStep } from './restore-snapshot/peers.ts';
import { restorePreflight } from './restore-snapshot/preflight.ts';
import { type RestoreSnapshotScript, restoreSnapshotScript } from './restore-snapshot/script.ts';
import { readLockTime } from './restore/lock-time.ts';
import type { RestorePlan } from './restore/plan.ts';
import { remainsStep } from './restore/remains.ts';
import { emptyPeerSteps } from './restore/steps.ts';

const SURVEY_TIMEOUT_MS = 10_000;

/** Restores any Raft snapshot: into an empty peer, which the others then join, or in place. */
export const restoreSnapshot: Kind<RestoreSnapshotScript> = {
  name: 'restore-snapshot',
  schema: restoreSnapshotScript,
  faults: (script) => [
    ...participantFaults(script),
    ...(script.namespace === undefined ? [] : ['namespace: a snapshot is of the cluster with all of its namespaces']),
    ...(script['in-place'] && script.peer !== undefined ? ['peer: a restore in place goes to the active node'] : []),
  ],
  preflight: restorePreflight,

  steps(script): readonly Step[] {
    const held = new HeldShares();
    const plan = createPlan(script, held);
    const restoring = script['in-place']
      ? inPlaceSteps(script, plan, held)
      : [checkStep(script), ...emptyPeerSteps(plan, (run) => assertOldClusterOff(run, script))];
    return [
      ...held.during([...restoring, ...(script.join ? [peersStep(plan)] : [])]),
      remainsStep(plan, {
        title: 'the roster goes back to the shares of the snapshot; root tokens that came back are counted',
        notes: (run) => listNotes(run, script),
        cleanUps: [releaseReturnedLock],
      }),
    ];
  },
};

function createPlan(script: RestoreSnapshotScript, held: HeldShares): RestorePlan {
  return {
    peer: script.peer,
    restartCommand: script['restart-command'],
    allowsNewServers: true,
    held,
    async source(run) {
      const { snapshot, roster } = await resumeChoice(run, script);
      const clusterId = snapshot.manifest?.['cluster-id'] ?? roster?.['cluster-id'];
      return {
        ...snapshot,
        roster,
        set: snapshotShares(run, roster),
        clusterId,
        opensItself: snapshot.seal !== 'shamir',
      };
    },
  };
}

function checkStep(script: RestoreSnapshotScript): Step {
  return {
    id: 'check',
    title: "the snapshot's checksums are verified, and its hash is recorded",
    who: 'administrator',
    done: (run) => recordedChoice(run) !== undefined,
    run: async (run) => recordChoice(run, await chooseSnapshot(run, script)),
  };
}

/** The preflight may be days old when a ceremony is resumed, and a copy with auto-unseal is live at once. */
async function assertOldClusterOff(run: Run, script: RestoreSnapshotScript): Promise<void> {
  const { snapshot } = await resumeChoice(run, script);
  const finding = await checkOldCluster(snapshot, run.cluster, await surveyCluster(run, SURVEY_TIMEOUT_MS));
  if (!finding.ok && !isAccepted(run, finding.code)) throw preflightFailed([finding]);
}

async function listNotes(run: Run, script: RestoreSnapshotScript): Promise<readonly string[]> {
  const { snapshot, roster } = await resumeChoice(run, script);
  const safety = linesOf(run.events, 'snapshot').at(-1)?.file;
  const isOlder = roster !== undefined && run.roster !== undefined && roster.generation !== run.roster.generation;
  return [
    `The cluster is as it was at ${minuteOf(snapshot.taken)} UTC. Revoke again the tokens and secrets that were revoked since.`,
    'Database users and passwords that changed since then do not match it: check them with quorate db doctor.',
    ...(isOlder
      ? [`The shares of generation ${roster.generation} are valid again. If one of them was exposed, rotate them now.`]
      : []),
    ...(safety === undefined ? [] : [`To undo the restore, restore this snapshot in place: ${safety}`]),
    ...(script.join ? [] : ['The other peers must start with empty data folders, and join. See docs/recovery.md.']),
  ];
}

/** A snapshot that a ceremony took holds that ceremony's lock. */
async function releaseReturnedLock(run: Run, session: Session): Promise<void> {
  const state = await readLock(session);
  const time = await readLockTime(session);
  if (state.kind !== 'held' || !(Date.parse(time ?? '') < Date.parse(openingOf(run.events).time))) return;
  if (await releaseLock(session, state.holder)) {
    await note(run, `the lock of ${state.holder.ceremony} came back with the snapshot, and was released`);
  }
}
