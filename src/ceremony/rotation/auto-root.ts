import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { SealFailure } from '../../vault/seal-failure.ts';
import { mayCount } from '../remote/receipt.ts';
import { receiptsTo } from '../remote/keeping.ts';
import type { Run, Step } from '../kind.ts';
import { type Leadership, START_AGAIN } from '../leadership.ts';
import { assertOneCluster } from '../unseal/identity.ts';
import { waitUntilApplied } from './applied.ts';
import { currentAttempt, recordLastCall, wasInHand } from './attempt.ts';
import { choosePeer, coldProved, recordProof } from './cold.ts';
import { collectToday } from './collect.ts';
import { type Leading, rotateAnew } from './find-live.ts';
import { RotationOperation } from './operation.ts';
import { haveOpened, restartToOpen } from './opens-itself.ts';
import { mustBeUnderWay, type Plan } from './plan.ts';
import { recordLive, untilSettled, warn, withLeader } from './settle.ts';
import { presentShares } from '../quorum/share-set.ts';
import { freshSnapshot } from './snapshot.ts';
import { locked, openStep } from './steps.ts';
import { sweep } from './sweep.ts';
import { assertReady } from './verify-step.ts';
import { cancelOwn, withOperation } from './with-operation.ts';
import { note } from '../acts.ts';

/**
 * A new root key under a seal that opens itself. The server issues no shares then and refuses verification (OpenBao
 * 2.7.2): recovery shares authorise it, the last of them takes effect, and a restart is the proof.
 */

type AutoPlan = Pick<Plan, 'snapshot' | 'cold'>;

const CANCELLED =
  'The rotation was cancelled. Fix these problems, resume the ceremony, and submit all recovery shares again.';

const LIMITS = [
  "The recovery shares are unchanged. The seal's key still decrypts snapshots from before this rotation.",
  'Until the keyring is rotated, a holder of the old root key can read data written under the current key term. After a compromise, also run rotate-keyring.',
];

/** The steps, in the order in which they are printed and run. */
export function autoRootSteps(plan: AutoPlan): readonly Step[] {
  return locked([openStep(), rotateStep(plan), settleStep(plan), restartStep(plan), finishStep()]);
}

function rotateStep(plan: AutoPlan): Step {
  return {
    id: 'rotate',
    title: 'submit the recovery key shares, with a snapshot before the last one; no new shares are issued',
    who: 'custodians',
    done: (run) => currentAttempt(run.events)?.lastCallSent === true,
    async run(run) {
      try {
        await rotate(run, plan);
      } catch (error) {
        const sent = currentAttempt(run.events)?.lastCallSent === true;
        // Remote custodians may have given the last share: the next step settles that.
        if (!sent || !isQuorateError(error) || !START_AGAIN.has(error.code)) throw error;
        run.people.say(`  ${error.message}`);
      }
    },
  };
}

async function rotate(run: Run, plan: AutoPlan): Promise<void> {
  const request = { shares: 1, threshold: 1, pgpKeys: [], backup: false, issuesNothing: true };
  await withOperation(run, 'rotate-root-key', 'rotation', request, async (started) => {
    const { leadership } = started;
    const outcome = await collectToday(run, started, presentShares(run, 'the recovery shares'), {
      last: {
        decides: true,
        prepare: async () => {
          await assertReady(run, leadership, CANCELLED);
          await freshSnapshot(run, plan);
        },
        sending: () => recordLastCall(run, leadership),
        refused: () => recordRefused(run),
      },
    }).catch(async (error: unknown) => {
      // The server could not check the shares: they have authorised nothing, and the rotation must not count as begun.
      if (error instanceof SealFailure) await recordRefused(run);
      throw error;
    });
    if (outcome.kind !== 'complete' || outcome.made.issued === undefined) return;
    if (outcome.made.issued.shares.length > 0) {
      throw new QuorateError('server-response', `${started.operation.peer} unexpectedly issued new shares`);
    }
    await recordLive(
      run,
      { set: 'new', by: 'the reply' },
      'the server accepted the last recovery share (200): the NEW root key is in effect',
    );
  });
}

const recordRefused = (run: Run): Promise<void> =>
  run.record({ event: 'last-share.void', operation: 'rotation', reason: 'refused' });

function settleStep(plan: AutoPlan): Step {
  return {
    id: 'settle',
    title: 'confirm that the new root key is in effect, and repair a partial write',
    who: 'administrator',
    done: (run) => currentAttempt(run.events)?.live !== undefined,
    run: (run) => settle(run, plan),
  };
}

async function settle(run: Run, plan: AutoPlan): Promise<void> {
  const attempt = mustBeUnderWay(run);
  if (attempt.live !== undefined) return;
  warn(run, attempt.events);
  const leading: Leading = (work) => withLeader(run, work, () => haveOpened(run));
  const look = async (): Promise<'repaired' | 'given again' | undefined> => {
    if (await leading((leadership) => isWithdrawn(run, leadership))) {
      run.people.say('  The last recovery share was not submitted, so nothing has taken effect. Starting again.');
    } else if ((await leading((leadership) => rotateAnew(run, leadership))) === 'done') {
      await sweep(run, { tolerate: true });
      if (await isAuthorised(run)) return 'repaired';
      run.people.say(
        '  the root key was rotated again, but no receipts confirm a quorum: submit the recovery shares again',
      );
      await run.record({ event: 'quorum.unproved' });
    }
    // Where there is no such call for this login, the recovery shares are given again too.
    await rotate(run, plan);
    return currentAttempt(run.events)?.live === undefined ? undefined : 'given again';
  };
  const again = { say: 'Retrying; do not restart or seal any peer.', note: 'retrying' };
  if ((await untilSettled(run, look, again)) === 'given again') return;
  run.people.say('  repaired: the root key was rotated again, and is in effect');
  await recordLive(
    run,
    { set: 'new', by: 'rotating the root key once more' },
    'the root key was rotated again, and the server confirmed it: the new key is in effect',
  );
}

/** Whether the leader still waited for shares. A session that was interrupted leaves it so. */
async function isWithdrawn(run: Run, leadership: Leadership): Promise<boolean> {
  return cancelOwn(run, leadership, await RotationOperation.on(leadership.session, 'rotate-root-key'));
}

/** Whether a quorum has given its shares: those of remote custodians by their receipts alone. */
async function isAuthorised(run: Run): Promise<boolean> {
  const attempt = mustBeUnderWay(run);
  if (wasInHand(attempt)) return true;
  const receipts = await receiptsTo(run, attempt.nonce);
  const givers = new Set(receipts.filter(mayCount).map(({ custodian }) => custodian));
  return givers.size >= (run.roster?.threshold ?? 1);
}

function restartStep(plan: AutoPlan): Step {
  return {
    id: 'cold',
    title: `restart ${plan.cold ?? 'one standby'} to verify that it auto-unseals with the new root key`,
    who: 'administrator',
    done: coldProved,
    async run(run) {
      await waitUntilApplied(run, false);
      const peer = await choosePeer(run, plan);
      await restartToOpen(run, peer);
      await recordProof(run, `${peer.name} was restarted, and unsealed itself`);
      run.people.say(`  verified by restarting ${peer.name}: the NEW root key is in effect`);
    },
  };
}

function finishStep(): Step {
  return {
    id: 'finish',
    title: 'check that no key operation is in progress, and that all peers are in one cluster',
    who: 'administrator',
    done: () => false,
    async run(run) {
      await waitUntilApplied(run, true);
      await sweep(run);
      await assertOneCluster(run, run.cluster.peers, run.roster?.['cluster-id']);
      for (const text of LIMITS) await note(run, text);
    },
  };
}
