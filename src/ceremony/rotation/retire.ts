import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Run, Step } from '../kind.ts';
import { onLeader } from '../leadership.ts';
import { keepRoster } from '../roster/keep.ts';
import { type Roster, shareCount } from '../roster/schema.ts';
import { assertOneCluster } from '../unseal/identity.ts';
import { waitUntilApplied } from './applied.ts';
import { currentAttempt } from './attempt.ts';
import { openWithNew } from './cold.ts';
import { shareDrill } from './drill.ts';
import { tellToRotateCluster } from './namespace-rotation.ts';
import { RotationOperation } from './operation.ts';
import { newRoster, type Plan } from './plan.ts';
import { presentShares } from '../quorum/share-set.ts';
import { checksOf } from '../record/events.ts';
import { RETIRE_STEP } from '../remote/receipt.ts';
import { sweep } from './sweep.ts';
import { note } from '../acts.ts';

const OLD_DEAD = 'old-shares';

/** What the report says, so that nobody takes more comfort from it than there is. */
const LIMITS = [
  'With a snapshot from before this rotation the old shares open the cluster as it was then: they are dead only when both are destroyed.',
  'Until the keyring is rotated, whoever had the old root key can read data written under the present term: after a compromise run rotate-keyring too.',
];

/** The old shares are shown to be dead, nothing is left over, and the roster names the new holders. */
export function retireStep(plan: Plan): Step {
  return {
    id: RETIRE_STEP,
    title: 'the old shares are refused, the backup is deleted, nothing is under way, the roster has a new generation',
    who: 'administrator, custodians',
    done: (run) => currentAttempt(run.events)?.events.some(({ event }) => event === 'roster') ?? false,
    async run(run) {
      // Somebody restarted more than the one of the proof, or a server crashed: nothing but these shares opens it.
      if (plan.purpose === 'rotate-root-key') await openWithNew(run, plan);
      await run.people.progress('waiting until every peer has caught up with the leader', () =>
        waitUntilApplied(run, true),
      );
      await showOldDead(run, plan);
      await deleteBackup(run, plan);
      await sweep(run);
      await assertOneCluster(run, run.cluster.peers, run.roster?.['cluster-id']);
      for (const text of LIMITS) await note(run, text);
      await tellToRotateCluster(run);
      await keepRoster(run, newRoster(run, plan));
    },
  };
}

/**
 * Why no drill can show that the shares of this roster are dead, or undefined where one can: a drill takes as many
 * shares as the new threshold says.
 */
function whyNoDrill(roster: Roster | undefined, { threshold }: Pick<Plan, 'threshold'>): string | undefined {
  if (roster === undefined) return undefined;
  if (shareCount(roster) < threshold) {
    return `${shareCount(roster)} old shares are fewer than the new threshold: there is no drill with them`;
  }
  // So few of them never make the old key, be it alive or dead: the servers would refuse them either way.
  if (roster.threshold > threshold) {
    return `the new threshold (${threshold}) is below the old one (${roster.threshold}): no drill can show that the old shares are dead`;
  }
  // Only the old threshold of custodians has to attend a rotation.
  if (roster.threshold < threshold) {
    return `the servers now take ${threshold} shares, more than the ${roster.threshold} old ones that a rotation needs: there is no drill with the old shares`;
  }
  return undefined;
}

async function showOldDead(run: Run, plan: Plan): Promise<void> {
  const drilled = checksOf(currentAttempt(run.events)?.events ?? [], OLD_DEAD).map(({ ok }) => ok);
  if (drilled.includes(true)) return;
  const none = whyNoDrill(run.roster, plan);
  if (none !== undefined && drilled.length === 0) {
    await run.record({ event: 'check', code: OLD_DEAD, ok: true, finding: none });
    run.people.say(`  ${none}`);
    return;
  }
  let opens: boolean;
  try {
    ({ opens } = await shareDrill(run, plan.purpose, presentShares(run, 'the old shares'), { refusalIsAnswer: true }));
  } catch (error) {
    // Once they were seen to open the root key, nothing but a drill that refuses them will do.
    if (!isQuorateError(error, 'ceremony-interrupted') || drilled.length > 0) throw error;
    const question = 'The old shares were not shown to be dead, because too few of them are here.';
    if (!(await run.people.acceptException(question, 'go on'))) throw error;
    await run.record({
      event: 'exception',
      expected: 'the old shares are refused in a drill',
      happened: 'too few of them were given',
      decision: 'went on without',
      by: 'administrator',
    });
    return;
  }
  const finding = opens ? 'the OLD shares still open the root key' : 'the servers refuse the old shares';
  await run.record({ event: 'check', code: OLD_DEAD, ok: !opens, finding });
  run.people.say(`  ${finding}`);
  if (opens) {
    throw new QuorateError('shares-wrong', 'the OLD shares still open the root key', {
      hint: 'Keep both sets safe, restart no peer, and find out which peer led when.',
    });
  }
}

async function deleteBackup(run: Run, plan: Plan): Promise<void> {
  return onLeader(run, async (leadership) => {
    const operation = await RotationOperation.on(leadership.session, plan.purpose);
    await operation.deleteBackup();
    if ((await operation.backup()) !== undefined) {
      throw new QuorateError('server-error', `${operation.peer} still keeps its copy of the new shares`);
    }
    await run.record({
      event: 'destroyed',
      what: "the server's copy of the encrypted new shares",
      how: 'deleted, and read back as gone',
    });
  });
}
