import { rethrowUnexpected, isQuorateError, type QuorateError } from '../../../core/errors.ts';
import type { Peer } from '../../../vault/cluster/peer.ts';
import { allowsUnauthenticatedAccess } from '../../../vault/auth/unauthenticated-access.ts';
import { failedCheck, type PreflightFinding, preflightNotice, passedCheck } from '../../preflight/findings.ts';
import type { PreflightContext } from '../../engine/ceremony-kind.ts';
import { FAILOVER_ERROR_CODES, withPeerSession } from '../../../ceremony-protocol/cluster/active-node.ts';
import { readCeremonyLock } from '../../cluster/ceremony-lock.ts';
import { diffPlanAgainstServer } from '../../plan/diff-against-server.ts';
import type { RootTokenPlan } from '../../../ceremony-protocol/scripts/root-token-plan-schema.ts';
import {
  explainEnablingUnauthenticatedAccess,
  findUnauthenticatedSession,
  UNAUTHENTICATED_CHECK_CODE,
} from '../../root-generation/unauthenticated-endpoints.ts';

const DEFERRED_CHECKS_NOTICE =
  'Not checked without authentication: the ceremony lock, rotations in progress, the existing root tokens, and the plan against ' +
  'the server. The lock, the root tokens and the plan are checked with the root token, before the plan is applied.';

/**
 * Runs the preflight of a root-token ceremony whose credentials are missing, rejected or lack ceremony permissions.
 * @returns undefined if the ceremony should use its credentials.
 */
export async function runUnauthenticatedPreflight(
  run: PreflightContext,
  active: Peer,
  plan: RootTokenPlan,
): Promise<readonly PreflightFinding[] | undefined> {
  const problem = await tryLogin(run, active);
  if (problem === undefined) return undefined;
  const { error, isLoggedIn } = problem;
  const failLoginCheck = (hint: string): PreflightFinding[] | undefined =>
    isLoggedIn ? undefined : [failedCheck('login', error.message, hint)];
  const loginHint = error.hint ?? 'Correct the auth settings in quorate.yaml.';
  if (FAILOVER_ERROR_CODES.has(error.code) || error.code === 'rate-limited') return failLoginCheck(loginHint);
  const session = await findUnauthenticatedSession(run, active);
  if (session === undefined) {
    const enableHint = `${await explainEnablingUnauthenticatedAccess(active)} Then run this command again.`;
    const noAccessFinding = failedCheck(
      'login',
      'no peer allows unauthenticated root token generation',
      `If you cannot log in at all: ${enableHint}`,
    );
    return isLoggedIn ? undefined : [failedCheck('login', error.message, loginHint), noAccessFinding];
  }
  if (run.remote !== undefined && !(await allowsUnauthenticatedAccess(active, 'generate-root', run.signal))) {
    return failLoginCheck(
      'Omit --remote: on this server, remote custodians need tickets (Vault tokens for one operation), and issuing them requires authentication.',
    );
  }
  return [
    passedCheck(UNAUTHENTICATED_CHECK_CODE, `${session.peer.name} allows unauthenticated root token generation`),
    preflightNotice(UNAUTHENTICATED_CHECK_CODE, `This ceremony runs without authentication: ${error.message}`),
    preflightNotice(UNAUTHENTICATED_CHECK_CODE, DEFERRED_CHECKS_NOTICE),
    ...(await diffPlanAgainstServer(session, plan)),
  ];
}

/**
 * Tests the login.
 * @returns the error if the login fails or cannot read the ceremony lock, otherwise undefined.
 */
async function tryLogin(
  run: PreflightContext,
  active: Peer,
): Promise<{ readonly error: QuorateError; readonly isLoggedIn: boolean } | undefined> {
  try {
    return await withPeerSession(run, active, (session) =>
      readCeremonyLock(session).then(
        () => undefined,
        // The authenticated preflight reports all other errors.
        (error: unknown) => {
          rethrowUnexpected(error);
          return isQuorateError(error, 'denied') ? { error, isLoggedIn: true } : undefined;
        },
      ),
    );
  } catch (error) {
    rethrowUnexpected(error);
    return { error, isLoggedIn: false };
  }
}
