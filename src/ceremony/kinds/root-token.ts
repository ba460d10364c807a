import { isQuorateError } from '../../core/errors.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { recordAndShowNote } from '../engine/manual-steps.ts';
import type { SharePromptOptions } from '../shares/share-prompt.ts';
import type { CeremonyKind, CeremonyContext, CeremonyStep } from '../engine/ceremony-kind.ts';
import { withLockReleaseOnError, acquireLockStep, releaseLockStep } from '../cluster/ceremony-lock-steps.ts';
import {
  requireActivePeer,
  waitForActivePeer,
  hasUnsealedStandby,
  withActivePeerSession,
} from '../../ceremony-protocol/cluster/active-node.ts';
import { applyRootTokenPlan, isRootTokenPlanApplied } from '../plan/apply-root-token-plan.ts';
import { listAuditDeviceNotices } from '../plan/audit-device-notices.ts';
import { diffPlanAgainstServer } from '../plan/diff-against-server.ts';
import type { RootTokenPlan } from '../../ceremony-protocol/scripts/root-token-plan-schema.ts';
import { findRecordedChecks } from '../../record/events.ts';
import {
  checkClockSkew,
  runAuthenticatedChecks,
  checkSingleLeader,
  checkPeersReachable,
  checkSameVersion,
} from '../preflight/common-checks.ts';
import { revokeUnexpectedRootTokens, revokeRootToken, revokeOrphanedRootTokens } from '../root-generation/revoke.ts';
import { cancelLeftoverRootGeneration, generateRootToken } from '../root-generation/generate.ts';
import { reportStaleRootGenerations } from '../root-generation/stale-attempts.ts';
import {
  getPreexistingRootTokenAccessors,
  mayHaveUnrevokedRootToken,
  recordPreexistingRootTokens,
  recordRootTokenCount,
  ROOT_TOKENS_CHECK_CODE,
  listRootTokens,
  wasFinalGenerateRootShareSubmitted,
} from '../root-generation/root-token-inventory.ts';
import {
  explainDisablingUnauthenticatedAccess,
  isRunningWithoutToken,
} from '../root-generation/unauthenticated-endpoints.ts';
import { failedCheck, type PreflightFinding, isFailedCheckOverridden, passedCheck } from '../preflight/findings.ts';
import { fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import { runUnauthenticatedPreflight } from './root-token/auth-preflight.ts';
import { comparePlanWithServer, planMismatchError } from './root-token/compare-plan-with-server.ts';
import {
  generateRootAndApplyPlan,
  isUnauthenticatedRootGenerationDone,
  recordServerTime,
  withUnauthenticatedSession,
} from './root-token/generate-without-login.ts';
import { isErrorFinding } from '../../core/diagnostic-finding.ts';
import { readRootGenerationStatus } from '../../ceremony-protocol/operations/root-generation-status.ts';
import { type RootTokenScript, ROOT_TOKEN_FORMAT } from '../../ceremony-protocol/scripts/root-token.ts';

const PLAN_APPLIED_CHECK = 'plan-applied';

/**
 * Generates a root token from a quorum of shares, applies one reviewed plan with it, and revokes it, even if the
 * ceremony fails. The number of root tokens is the same afterwards.
 */
export const rootTokenCeremony: CeremonyKind<RootTokenScript> = {
  ...ROOT_TOKEN_FORMAT,
  async preflight(script, run) {
    const statuses = await fetchClusterStatus(run);
    const generalFindings = [
      ...checkPeersReachable(statuses),
      ...checkSameVersion(statuses),
      ...checkClockSkew(statuses, run.policy),
      ...(await checkSingleLeader(run)),
      ...listAuditDeviceNotices(script.plan),
    ];
    if (generalFindings.filter(isErrorFinding).some(({ code }) => code === 'leader')) return generalFindings;
    // In a namespace, root generation always needs a token.
    const active = run.cluster.namespace === undefined ? await waitForActivePeer(run, hasUnsealedStandby) : undefined;
    const unauthenticatedFindings = active && (await runUnauthenticatedPreflight(run, active, script.plan));
    if (unauthenticatedFindings !== undefined) return [...generalFindings, ...unauthenticatedFindings];
    return [
      ...generalFindings,
      ...(await runAuthenticatedChecks(run, statuses, async (session) => [
        ...(await checkRootTokensCountable(session)),
        ...(await diffPlanAgainstServer(session, script.plan)),
      ])),
    ];
  },

  remoteNeeds: () => ({ usesRoster: true, operation: 'generate-root' }),

  steps: (script): readonly CeremonyStep[] => [
    withUnauthenticatedFallback(acquireLockStep, (run) =>
      recordAndShowNote(
        run,
        'This ceremony started without a token, so it takes the ceremony lock later, with the new root token.',
      ),
    ),
    withUnauthenticatedFallback(withLockReleaseOnError(countStep()), recordServerTime),
    withLockReleaseOnError(planStep(script)),
    withLockReleaseOnError(useRootTokenStep(script), canReleaseLock),
    withUnauthenticatedFallback(withLockReleaseOnError(compareStep(), canReleaseLock), finishUnauthenticated),
    withUnauthenticatedFallback(releaseLockStep, (run) =>
      recordAndShowNote(
        run,
        'This ceremony started without a token, so it held the ceremony lock only while the new root token was valid.',
      ),
    ),
  ],
};

/** Wraps a step that needs a token, so that `fallback` runs in an unauthenticated ceremony. */
function withUnauthenticatedFallback(step: CeremonyStep, fallback: CeremonyStep['run']): CeremonyStep {
  return {
    ...step,
    done: (run) => !isRunningWithoutToken(run) && step.done(run),
    run: (run) => (isRunningWithoutToken(run) ? fallback(run) : step.run(run)),
  };
}

async function finishUnauthenticated(run: CeremonyContext): Promise<void> {
  await recordAndShowNote(
    run,
    'The check for unexpected root tokens ran with the new root token, just before that token was revoked.',
  );
  await reportStaleRootGenerations(run);
  const advice = await explainDisablingUnauthenticatedAccess(await requireActivePeer(run));
  if (advice !== undefined) await recordAndShowNote(run, advice);
}

/** Records the accessors of the existing root tokens, so that a stray token can be detected later. */
function countStep(): CeremonyStep {
  return {
    id: 'count',
    title: 'count the existing root tokens by their accessors',
    who: 'administrator',
    done: (run) => getPreexistingRootTokenAccessors(run) !== undefined,
    async run(run) {
      if (wasFinalGenerateRootShareSubmitted(run)) {
        const text = 'skipped counting the existing root tokens: this ceremony may already have generated one';
        await run.record({ event: 'note', text });
        return;
      }
      try {
        await recordPreexistingRootTokens(
          run,
          await withActivePeerSession(run, (session) => listRootTokens(session, run.signal)),
        );
      } catch (error) {
        if (!isQuorateError(error, 'denied') || !isFailedCheckOverridden(run, ROOT_TOKENS_CHECK_CODE)) throw error;
        await run.record({
          event: 'note',
          text: 'root tokens are not counted: the ceremony token is not permitted to list them, and that check was overridden with --accept',
        });
      }
    },
  };
}

/** Shows the planned changes before any share is submitted, also after a resume. */
function planStep(script: RootTokenScript): CeremonyStep {
  return {
    id: 'plan',
    title: `compare the plan with the server: ${script.plan.length} actions`,
    who: 'administrator',
    done: (run) => isRootTokenPlanApplied(run, script.plan),
    async run(run) {
      const context = isRunningWithoutToken(run) ? withUnauthenticatedSession(run) : run;
      const mismatch = await withActivePeerSession(context, (session) =>
        comparePlanWithServer(run, session, script.plan),
      );
      if (mismatch !== undefined && !isFailedCheckOverridden(run, 'plan')) throw planMismatchError(mismatch);
    },
  };
}

/** Generates, uses and revokes the token in a single step, so that no pause can leave it valid. */
function useRootTokenStep(script: RootTokenScript): CeremonyStep {
  return {
    id: 'use',
    title: 'custodians submit their shares; apply the plan with the root token, revoke it, and verify the revocation',
    who: 'custodians',
    done: (run) => isRootTokenCleanedUp(run) && findRecordedChecks(run.events, PLAN_APPLIED_CHECK).some(({ ok }) => ok),
    run: (run) => usePlan(run, script),
  };
}

const isRootTokenCleanedUp = (run: CeremonyContext): boolean =>
  isRunningWithoutToken(run) ? isUnauthenticatedRootGenerationDone(run) : !mayHaveUnrevokedRootToken(run);

async function usePlan(
  run: CeremonyContext,
  { 'plan': actions, 'unlisted-share': allowsUnlistedShare }: RootTokenScript,
): Promise<void> {
  const options: SharePromptOptions = { roster: run.roster, unlistedShare: allowsUnlistedShare || 'doubted' };
  if (isRunningWithoutToken(run)) {
    if (!isRootTokenCleanedUp(run)) await generateRootAndApplyPlan(run, actions, options);
  } else if (isRootTokenPlanApplied(run, actions)) {
    // Only the revocation remains, which needs no shares and no new root token.
    await revokeOrphanedRootTokens(run);
  } else {
    await applyWithToken(run, actions, options);
  }
  await run.record({
    event: 'check',
    code: PLAN_APPLIED_CHECK,
    ok: true,
    finding: 'all actions of the plan were applied',
  });
}

async function applyWithToken(
  run: CeremonyContext,
  actions: RootTokenPlan,
  options: SharePromptOptions,
): Promise<void> {
  const token = await generateRootToken(run, options);
  let failure: { readonly error: unknown } | undefined;
  try {
    await applyRootTokenPlan(run, token.session, actions);
  } catch (error) {
    failure = { error };
  }
  await revokeRootToken(run, token);
  if (failure !== undefined) throw failure.error;
}

/**
 * Reports whether a stopped ceremony left no root token and no attempt on the active node, so that it can release its
 * lock. If so, also reports attempts on other peers that may become active again.
 */
async function canReleaseLock(run: CeremonyContext): Promise<boolean> {
  if (mayHaveUnrevokedRootToken(run) || isRunningWithoutToken(run)) return false;
  const { started } = await withActivePeerSession(run, readRootGenerationStatus);
  if (!started) await reportStaleRootGenerations(run);
  return !started;
}

/** Verifies that the number of root tokens is unchanged and that no root generation is in progress. */
function compareStep(): CeremonyStep {
  return {
    id: 'compare',
    title: 'verify that no root token generation is in progress, and no extra root token exists',
    who: 'administrator',
    done: () => false,
    async run(run) {
      await revokeOrphanedRootTokens(run);
      await withActivePeerSession(run, async (session) => {
        // This ceremony's attempt may remain on a peer that lost leadership and regained it.
        const status = await readRootGenerationStatus(session);
        if (status.started) await cancelLeftoverRootGeneration(run, session, status);
        const before = getPreexistingRootTokenAccessors(run);
        await recordRootTokenCount(
          run,
          before && { before: before.size, left: await revokeUnexpectedRootTokens(run, session, before) },
        );
      });
      await reportStaleRootGenerations(run);
    },
  };
}

async function checkRootTokensCountable(session: PeerSession): Promise<readonly PreflightFinding[]> {
  try {
    const { length } = await listRootTokens(session);
    return [passedCheck(ROOT_TOKENS_CHECK_CODE, `${length} root tokens exist now`)];
  } catch (error) {
    if (!isQuorateError(error, 'denied')) throw error;
    return [
      failedCheck(
        ROOT_TOKENS_CHECK_CODE,
        'the token is not permitted to list and look up token accessors, so a stray root token would not be detected',
        "Add the auth/token rules from the ceremony policy in ceremonies/init.yaml to this token's policy.",
      ),
    ];
  }
}
