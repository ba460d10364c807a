import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Run, Step } from '../kind.ts';
import { type Leadership, onLeader } from '../leadership.ts';
import { isOpen, surveyCluster } from '../survey.ts';
import { currentAttempt } from './attempt.ts';
import { collect, fetchIssued, prove } from './issue.ts';
import { RotationOperation } from './operation.ts';
import { mustBeUnderWay, newShares, type Plan } from './plan.ts';
import { recordLive } from './settle.ts';
import { freshSnapshot, takeSnapshot } from './snapshot.ts';
import { collectNew } from './collect.ts';
import { votersHealthy } from './voters.ts';
import { acceptedIn, failed, faultsIn, toCheckFields } from '../findings.ts';
import { isErrorFinding } from '../../core/finding.ts';

const TRIES = 3;
const WAITS =
  'Nothing has taken effect, and the rotation is pending on the active node. Fix these problems and resume the ceremony.';

/** New shares make the rotation take effect. */
export function verifyStep(plan: Plan): Step {
  return {
    id: 'verify',
    title: `submit ${plan.threshold} new shares to make the rotation take effect`,
    who: 'custodians',
    done: (run) => currentAttempt(run.events)?.lastCallSent === true,
    async run(run) {
      for (let tries = 1; ; tries += 1) {
        try {
          await verify(run, plan);
          return;
        } catch (error) {
          const sent = currentAttempt(run.events)?.lastCallSent === true;
          if (sent || !isQuorateError(error, 'leader-changed') || tries === TRIES) throw error;
          // Nothing has taken effect, and what was issued is void: all of it once more.
          run.people.say(`${error.message}. The rotation starts again from the old shares.`);
          await collect(run, plan);
          await fetchIssued(run, plan);
          await prove(run, plan);
          await takeSnapshot(run, plan);
        }
      }
    },
  };
}

async function verify(run: Run, plan: Plan): Promise<void> {
  const { nonce } = mustBeUnderWay(run);
  return onLeader(run, async (leadership) => {
    const operation = await RotationOperation.on(leadership.session, plan.purpose);
    if (!(await operation.holds(nonce))) {
      throw new QuorateError(
        'leader-changed',
        `${operation.peer} is now the active node, and has no state for this rotation`,
      );
    }
    // Remote custodians may give the last share from their invitation on: it is looked at right before that.
    if (run.remote === undefined) await assertReady(run, leadership, WAITS);
    const outcome = await collectNew(run, plan.purpose, leadership, newShares(run, plan), async () => {
      await assertReady(run, leadership, WAITS);
      await freshSnapshot(run, plan);
    });
    if (outcome.kind === 'complete') {
      await recordLive(
        run,
        { set: 'new', by: 'the reply' },
        'the server accepted the last share (200): the NEW shares are valid',
      );
    }
    // Anything else is for the next step, which looks before it does anything.
  });
}

/**
 * What the preflight saw must still be so: with a quorum lost in the last call, only a part may be written (OpenBao 2.7.2).
 * @param hint what becomes of the rotation otherwise, and what people do.
 * @throws QuorateError `preflight-failed`; `leader-changed` where another peer leads, whatever else there is.
 */
export async function assertReady(run: Run, leadership: Leadership, hint: string): Promise<void> {
  await leadership.check(run);
  const surveys = await surveyCluster(run);
  const sealed = surveys
    .filter((one) => !isOpen(one))
    .map(({ peer, state }) =>
      failed('unsealed', `${peer.name} is ${state}`, 'Start and unseal every peer, then resume.'),
    );
  const voters = sealed.length > 0 ? [] : await votersHealthy(run, leadership.session);
  for (const finding of [...sealed, ...voters]) {
    await run.record({ event: 'check', ...toCheckFields(finding) });
  }
  const accepted = acceptedIn(run.events);
  const unfit = [...sealed, ...voters].filter(isErrorFinding).filter(({ code }) => !accepted.has(code));
  if (unfit.length === 0) return;
  await leadership.check(run);
  throw new QuorateError(
    'preflight-failed',
    'the cluster is not healthy, so the final request of the rotation was not sent',
    {
      faults: faultsIn(unfit),
      hint,
    },
  );
}
