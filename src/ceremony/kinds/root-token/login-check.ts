import { assertFault, isQuorateError, type QuorateError } from '../../../core/errors.ts';
import type { Peer } from '../../../vault/peer.ts';
import { isOpenToAnybody } from '../../../vault/unauthenticated.ts';
import { failed, type Finding, notice, passed } from '../../findings.ts';
import type { PreflightRun } from '../../kind.ts';
import { START_AGAIN, withLogin } from '../../leadership.ts';
import { readLock } from '../../lock.ts';
import { planFindings } from '../../plan/diff.ts';
import type { Plan } from '../../plan/schema.ts';
import { adviseOnAllowing, findUnauthenticatedSession, WITHOUT_LOGIN } from '../../root-generation/unauthenticated.ts';

const UNCHECKED =
  'Not checked without authentication: the ceremony lock, rotations in progress, the existing root tokens, and the plan against ' +
  'the server. The lock, the root tokens and the plan are checked with the root token, before the plan is applied.';

/**
 * The preflight of a root-token ceremony whose login is missing, is refused, or is not a ceremony login.
 * @returns undefined if the ceremony is to use its login.
 */
export async function checkWithoutLogin(
  run: PreflightRun,
  active: Peer,
  plan: Plan,
): Promise<readonly Finding[] | undefined> {
  const problem = await tryLogin(run, active);
  if (problem === undefined) return undefined;
  const { error, isLoggedIn } = problem;
  const refuse = (hint: string): Finding[] | undefined =>
    isLoggedIn ? undefined : [failed('login', error.message, hint)];
  const fixLogin = error.hint ?? 'Correct the auth settings in quorate.yaml.';
  if (START_AGAIN.has(error.code) || error.code === 'rate-limited') return refuse(fixLogin);
  const session = await findUnauthenticatedSession(run, active);
  if (session === undefined) {
    const allow = `${await adviseOnAllowing(active)} Then run this command again.`;
    const closed = failed(
      'login',
      'no peer allows unauthenticated root token generation',
      `If you cannot log in at all: ${allow}`,
    );
    return isLoggedIn ? undefined : [failed('login', error.message, fixLogin), closed];
  }
  if (run.remote !== undefined && !(await isOpenToAnybody(active, 'generate-root', run.signal))) {
    return refuse('Omit --remote: on this server, remote custodians need tickets, and issuing tickets needs a token.');
  }
  return [
    passed(WITHOUT_LOGIN, `${session.peer.name} allows unauthenticated root token generation`),
    notice(WITHOUT_LOGIN, `This ceremony runs without authentication: ${error.message}`),
    notice(WITHOUT_LOGIN, UNCHECKED),
    ...(await planFindings(session, plan)),
  ];
}

/** @returns why the login fails or may not read the ceremony lock; undefined if it works. */
async function tryLogin(
  run: PreflightRun,
  active: Peer,
): Promise<{ readonly error: QuorateError; readonly isLoggedIn: boolean } | undefined> {
  try {
    return await withLogin(run, active, (session) =>
      readLock(session).then(
        () => undefined,
        // The preflight with a login reports all other errors.
        (error: unknown) => {
          assertFault(error);
          return isQuorateError(error, 'denied') ? { error, isLoggedIn: true } : undefined;
        },
      ),
    );
  } catch (error) {
    assertFault(error);
    return { error, isLoggedIn: false };
  }
}
