import { minuteOf } from '../../core/layout.ts';
import type { Session } from '../../vault/peer.ts';
import { note } from '../acts.ts';
import { isAccepted, preflightFailed } from '../findings.ts';
import type { Kind, Run, Step } from '../kind.ts';
import { readLock, releaseLock } from '../lock.ts';
import { HeldShares } from '../quorum/held-shares.ts';
import { linesOf, openingOf } from '../record/events.ts';
import { snapshotScriptFaults } from '../script.ts';
import { chooseSnapshot, type ChosenSnapshot, recordChoice, recordedChoice, resumeChoice } from '../snapshot/choice.ts';
import { haveCommonShare } from '../snapshot/generation.ts';
import { checkOldCluster } from '../snapshot/old-cluster.ts';
import { areSharesProved, collectSnapshotShares, snapshotShares } from '../snapshot/shares.ts';
import { surveyCluster } from '../survey.ts';
import { inPlaceSteps } from './restore-snapshot/in-place.ts';
import { peersStep } from './restore-snapshot/peers.ts';
import { restorePreflight } from './restore-snapshot/preflight.ts';
import { type RestoreSnapshotScript, restoreSnapshotScript } from './restore-snapshot/script.ts';
import { keepsStaleStandbys, standbysStep } from './restore-snapshot/standbys.ts';
import { readLockTime } from './restore/lock-time.ts';
import type { RestorePlan } from './restore/plan.ts';
import { remainsStep } from './restore/remains.ts';
import { emptyPeerSteps } from './restore/steps.ts';
import { isErrorFinding } from '../../core/finding.ts';

const SURVEY_TIMEOUT_MS = 10_000;

/** Restores any Raft snapshot: into an empty peer, which the others then join, or in place. */
export const restoreSnapshot: Kind<RestoreSnapshotScript> = {
  name: 'restore-snapshot',
  schema: restoreSnapshotScript,
  faults: (script) => [
    ...snapshotScriptFaults(script),
    ...(script['in-place'] && !script.join
      ? ['join: cannot be false for an in-place restore, which applies to all peers']
      : []),
    ...(script['in-place'] && script.peer !== undefined
      ? ['peer: cannot be set for an in-place restore, which goes to the active node']
      : []),
  ],
  preflight: restorePreflight,
  // A drill proves the shares before standbys are restarted. The roster that counts depends on the snapshot.
  remoteNeeds: (script, seal, cluster) =>
    script['in-place'] && seal?.type === 'shamir' && keepsStaleStandbys(seal, cluster)
      ? { usesRoster: false, operation: 'rotate-root-key' }
      : undefined,

  steps(script): readonly Step[] {
    const held = new HeldShares();
    const plan = createPlan(script, held);
    const isInPlace = script['in-place'];
    const peers = peersStep(plan, { isInPlace });
    const restoring = isInPlace
      ? [...inPlaceSteps(script, plan, held), peers, standbysStep(plan, held)]
      : [
          checkStep(script, held),
          ...emptyPeerSteps(plan, (run) => assertOldClusterOff(run, script)),
          ...(script.join ? [peers] : []),
        ];
    return [
      ...held.during(restoring),
      remainsStep(plan, {
        mayReplaceRoster: async (run) => mayReplaceRoster(run, await resumeChoice(run, script)),
        title: "revert the roster to the snapshot's shares, and count restored root tokens",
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

/** The shares come first, so that a wrong roster shows before a server is touched. */
function checkStep(script: RestoreSnapshotScript, held: HeldShares): Step {
  return {
    id: 'check',
    title: "verify the snapshot's checksums; custodians enter its unseal shares, checked against the roster",
    who: 'administrator, custodians',
    done: (run) => run.events.some((one) => one.event === 'step.done' && one.id === 'check'),
    async run(run) {
      const choice = await chooseSnapshot(run, script);
      const { seal, quorum } = choice.snapshot;
      await recordChoice(run, choice);
      if (seal !== 'shamir' || run.remote !== undefined) return;
      await collectSnapshotShares(run, held, snapshotShares(run, choice.roster), quorum.threshold);
    },
  };
}

/**
 * A roster of other unseal shares replaces the current one only if its shares have opened the snapshot in this ceremony.
 * Recovery shares are not given, so their roster is put in place, and left to a drill.
 */
function mayReplaceRoster(run: Run, { snapshot, roster }: ChosenSnapshot): boolean {
  if (snapshot.seal !== 'shamir' || areSharesProved(run) || roster === undefined || run.roster === undefined)
    return true;
  return haveCommonShare(roster, run.roster);
}

function describeShares(run: Run, choice: ChosenSnapshot): readonly string[] {
  const { roster } = choice;
  if (roster === undefined) return [];
  const drill = 'Do not destroy any shares until quorate drill has verified a set.';
  if (!mayReplaceRoster(run, choice)) {
    return [
      `The roster is unchanged: no share of generation ${roster.generation} was verified against the snapshot. ${drill}`,
    ];
  }
  const isProved = areSharesProved(run);
  if (run.roster === undefined || haveCommonShare(roster, run.roster)) {
    return isProved || recordedChoice(run)?.['current keys'] === true
      ? []
      : [`No share was tested against the snapshot. ${drill}`];
  }
  const valid = `The shares of generation ${roster.generation} ${isProved ? 'are' : 'should be'} valid again.`;
  return [`${valid} If one of them was exposed, rotate them now.${isProved ? '' : ` ${drill}`}`];
}

/** The preflight may be days old when a ceremony is resumed, and a copy with auto-unseal is live at once. */
async function assertOldClusterOff(run: Run, script: RestoreSnapshotScript): Promise<void> {
  const { snapshot } = await resumeChoice(run, script);
  const finding = await checkOldCluster(snapshot, run.cluster, await surveyCluster(run, SURVEY_TIMEOUT_MS));
  if (isErrorFinding(finding) && !isAccepted(run, finding.code)) throw preflightFailed([finding]);
}

async function listNotes(run: Run, script: RestoreSnapshotScript): Promise<readonly string[]> {
  const choice = await resumeChoice(run, script);
  const { snapshot } = choice;
  const safety = linesOf(run.events, 'snapshot').at(-1)?.file;
  return [
    `The cluster is restored to its state of ${minuteOf(snapshot.taken)} UTC. Revoke again the tokens and secrets that were revoked since.`,
    'Database users and passwords that changed since then are out of sync: check them with quorate db doctor.',
    ...describeShares(run, choice),
    ...(safety === undefined
      ? []
      : [`To undo the restore, restore this snapshot in place, with a token that is still permitted to: ${safety}`]),
    ...(script.join ? [] : ['The other peers must start with empty data folders, and join. See docs/recovery.md.']),
  ];
}

/** A snapshot that a ceremony took holds that ceremony's lock. */
async function releaseReturnedLock(run: Run, session: Session): Promise<void> {
  const state = await readLock(session);
  const time = await readLockTime(session);
  if (state.kind !== 'held' || !(Date.parse(time ?? '') < Date.parse(openingOf(run.events).time))) return;
  if (await releaseLock(session, state.holder)) {
    await note(run, `released the ceremony lock of ${state.holder.ceremony}, which was restored with the snapshot`);
  }
}
