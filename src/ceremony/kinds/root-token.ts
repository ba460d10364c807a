import * as v from 'valibot';
import { isQuorateError } from '../../core/errors.ts';
import type { Session } from '../../vault/peer.ts';
import { note } from '../acts.ts';
import type { AskOptions } from '../asking.ts';
import type { Kind, Run, Step } from '../kind.ts';
import { freeingOnError, lockStep, unlockStep } from '../lock-steps.ts';
import { activePeer, electedPeer, unsealedFollower, withActive } from '../leadership.ts';
import { applyPlan, isApplied } from '../plan/apply.ts';
import { planFindings } from '../plan/diff.ts';
import { type Plan, plan, planFaults } from '../plan/schema.ts';
import { checksOf } from '../record/events.ts';
import { clocksAgree, liveFindings, oneLeader, reachable, sameVersion } from '../preflight.ts';
import { readAttempt } from '../root-generation/attempt.ts';
import { endStrays, endToken, sweepTokens } from '../root-generation/ending.ts';
import { cancelLeft, generateRootToken } from '../root-generation/generate.ts';
import { tellStale } from '../root-generation/stale.ts';
import {
  accessorsBefore,
  isUnsettled,
  recordBefore,
  recordCount,
  ROOT_TOKENS,
  rootTokens,
  wasLastGiven,
} from '../root-generation/tokens.ts';
import { adviseOnRefusing, isWithoutLogin } from '../root-generation/unauthenticated.ts';
import { COMMON, participantFaults } from '../script.ts';
import { failed, type Finding, isAccepted, passed } from '../findings.ts';
import { surveyCluster } from '../survey.ts';
import { checkWithoutLogin } from './root-token/login-check.ts';
import { comparePlan, planMismatch } from './root-token/plan-check.ts';
import {
  applyWithoutLogin,
  isSettledWithoutLogin,
  recordServerTime,
  withoutLogin,
} from './root-token/without-login.ts';
import { isErrorFinding } from '../../core/finding.ts';

const rootTokenScript = v.strictObject({
  'ceremony': v.literal('root-token'),
  ...COMMON,
  /** All that is done with the token. */
  plan,
  /** Lets a share through that is in no roster, after a typed confirmation that the record keeps. */
  'unlisted-share': v.optional(v.boolean(), false),
});

type RootTokenScript = v.InferOutput<typeof rootTokenScript>;

const APPLIED = 'plan-applied';

/**
 * Generates a root token by quorum, does one reviewed plan with it, and revokes it, however the ceremony ends. There
 * are as many root tokens afterwards as before.
 */
export const rootToken: Kind<RootTokenScript> = {
  name: 'root-token',
  schema: rootTokenScript,

  faults: (script) => [...participantFaults(script), ...planFaults(script.plan)],

  async preflight(script, run) {
    const surveys = await surveyCluster(run);
    const general = [
      ...reachable(surveys),
      ...sameVersion(surveys),
      ...clocksAgree(surveys, run.policy),
      ...(await oneLeader(run)),
    ];
    if (general.filter(isErrorFinding).some(({ code }) => code === 'leader')) return general;
    // In a namespace, root generation always needs a token.
    const active = run.cluster.namespace === undefined ? await electedPeer(run, unsealedFollower) : undefined;
    const unauthenticated = active && (await checkWithoutLogin(run, active, script.plan));
    if (unauthenticated !== undefined) return [...general, ...unauthenticated];
    return [
      ...general,
      ...(await liveFindings(run, surveys, async (session) => [
        ...(await countFindings(session)),
        ...(await planFindings(session, script.plan)),
      ])),
    ];
  },

  remoteNeeds: () => ({ usesRoster: true, operation: 'generate-root' }),

  steps: (script): readonly Step[] => [
    needingLogin(lockStep, (run) =>
      note(run, 'Without authentication, the ceremony lock is taken later, with the root token.'),
    ),
    needingLogin(freeingOnError(countStep()), recordServerTime),
    freeingOnError(planStep(script)),
    freeingOnError(useStep(script), leftNothing),
    needingLogin(freeingOnError(compareStep(), leftNothing), closeWithoutLogin),
    needingLogin(unlockStep, (run) =>
      note(run, 'Without authentication, the ceremony lock was held only while the root token was valid.'),
    ),
  ],
};

/** A step that runs `instead` in a ceremony without a login. */
function needingLogin(step: Step, instead: Step['run']): Step {
  return {
    ...step,
    done: (run) => !isWithoutLogin(run) && step.done(run),
    run: (run) => (isWithoutLogin(run) ? instead(run) : step.run(run)),
  };
}

async function closeWithoutLogin(run: Run): Promise<void> {
  await note(run, 'The check for extra root tokens ran with the new root token, just before it was revoked.');
  await tellStale(run);
  const advice = await adviseOnRefusing(await activePeer(run));
  if (advice !== undefined) await note(run, advice);
}

/** The root tokens that there are before, by accessor, so that a stray one is known later. */
function countStep(): Step {
  return {
    id: 'count',
    title: 'count the existing root tokens by their accessors',
    who: 'administrator',
    done: (run) => accessorsBefore(run) !== undefined,
    async run(run) {
      if (wasLastGiven(run)) {
        const text = 'skipped counting the existing root tokens: this ceremony may already have generated one';
        await run.record({ event: 'note', text });
        return;
      }
      try {
        await recordBefore(run, await withActive(run, (session) => rootTokens(session, run.signal)));
      } catch (error) {
        if (!isQuorateError(error, 'denied') || !isAccepted(run, ROOT_TOKENS)) throw error;
        await run.record({
          event: 'note',
          text: 'root tokens are not counted: the token is not permitted to list them (overridden with --accept)',
        });
      }
    },
  };
}

/** People see what will change before anybody gives a share; also in a session that goes on with it. */
function planStep(script: RootTokenScript): Step {
  return {
    id: 'plan',
    title: `compare the plan with the server: ${script.plan.length} actions`,
    who: 'administrator',
    done: (run) => isApplied(run, script.plan),
    async run(run) {
      const asking = isWithoutLogin(run) ? withoutLogin(run) : run;
      const mismatch = await withActive(asking, (session) => comparePlan(run, session, script.plan));
      if (mismatch !== undefined && !isAccepted(run, 'plan')) throw planMismatch(mismatch);
    },
  };
}

/** One step, so that nothing can come between the making of the token and its end. */
function useStep(script: RootTokenScript): Step {
  return {
    id: 'use',
    title: 'custodians submit their shares; apply the plan with the root token, revoke it, and verify the revocation',
    who: 'custodians',
    done: (run) => isSettled(run) && checksOf(run.events, APPLIED).some(({ ok }) => ok),
    run: (run) => usePlan(run, script),
  };
}

const isSettled = (run: Run): boolean => (isWithoutLogin(run) ? isSettledWithoutLogin(run) : !isUnsettled(run));

async function usePlan(run: Run, { 'plan': actions, 'unlisted-share': isUnlisted }: RootTokenScript): Promise<void> {
  const options: AskOptions = { roster: run.roster, unlistedShare: isUnlisted || 'doubted' };
  if (isWithoutLogin(run)) {
    if (!isSettled(run)) await applyWithoutLogin(run, actions, options);
  } else if (isApplied(run, actions)) {
    // Where only the end of the token is left, nobody needs to give a share for another.
    await sweepTokens(run);
  } else {
    await applyWithToken(run, actions, options);
  }
  await run.record({ event: 'check', code: APPLIED, ok: true, finding: 'all actions of the plan were applied' });
}

async function applyWithToken(run: Run, actions: Plan, options: AskOptions): Promise<void> {
  const token = await generateRootToken(run, options);
  let failure: { readonly error: unknown } | undefined;
  try {
    await applyPlan(run, token.session, actions);
  } catch (error) {
    failure = { error };
  }
  await endToken(run, token);
  if (failure !== undefined) throw failure.error;
}

/**
 * Whether a ceremony that stopped left nothing behind on the peer that leads: then it need not keep others from theirs,
 * who are told what may still come alive.
 */
async function leftNothing(run: Run): Promise<boolean> {
  if (isUnsettled(run) || isWithoutLogin(run)) return false;
  const { started } = await withActive(run, readAttempt);
  if (!started) await tellStale(run);
  return !started;
}

/** As many root tokens as before, and nothing under way. */
function compareStep(): Step {
  return {
    id: 'compare',
    title: 'verify that no root token generation is in progress, and no extra root token exists',
    who: 'administrator',
    done: () => false,
    async run(run) {
      await sweepTokens(run);
      await withActive(run, async (session) => {
        // One of this ceremony may be on a peer that led, stopped leading, and leads again.
        const left = await readAttempt(session);
        if (left.started) await cancelLeft(run, session, left);
        const before = accessorsBefore(run);
        await recordCount(run, before && { before: before.size, left: await endStrays(run, session, before) });
      });
      await tellStale(run);
    },
  };
}

async function countFindings(session: Session): Promise<readonly Finding[]> {
  try {
    const { length } = await rootTokens(session);
    return [passed(ROOT_TOKENS, `${length} root tokens exist now`)];
  } catch (error) {
    if (!isQuorateError(error, 'denied')) throw error;
    return [
      failed(
        ROOT_TOKENS,
        'the token is not permitted to list and look up token accessors, so a stray root token would not be detected',
        'Grant the auth/token rules of the ceremony policy in ceremonies/init.yaml.',
      ),
    ];
  }
}
