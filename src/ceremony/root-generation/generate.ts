import { omitUndefined } from '../../core/omit-undefined.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { SharePromptOptions } from '../shares/share-prompt.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { readPath } from '../../vault/api/commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { parseTokenLookup } from '../../vault/responses/parse.ts';
import { type ActiveNodeSession, withActiveNodeChangeDetection, FAILOVER_ERROR_CODES } from '../cluster/active-node.ts';
import { storeNonceInCeremonyLock, createUninterruptibleContext } from '../cluster/ceremony-lock-steps.ts';
import { recordAuditHmacs } from '../record/audit/audit-hmacs.ts';
import { collectShares } from '../quorum/collect-shares.ts';
import { ServerKeyOperation } from '../quorum/key-operation-client.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import { wasKeyOperationStartedByCeremony } from '../quorum/started-key-operations.ts';
import {
  type RootGenerationStatus,
  cancelRootGeneration,
  createRootGenerationConflictError,
  readRootGenerationStatus,
  startRootGeneration,
} from './attempt.ts';
import { type ActiveRootToken, revokeRootToken, revokeOrphanedRootTokens } from './revoke.ts';
import { confirmCancelOperation } from '../rotation/cancel-stale-key-operations.ts';
import { decodeRootToken, generateOtp } from './otp.ts';
import {
  getPreexistingRootTokenAccessors,
  mayHaveUnrevokedRootToken,
  recordFinalGenerateRootShare,
  recordNoRootTokenLeft,
} from './root-token-inventory.ts';
import { isUnauthenticatedCeremony } from './unauthenticated-endpoints.ts';

/** A cluster whose leadership changes more often than this is not fit for a ceremony. */
const MAX_RESTARTS = 5;

/**
 * Custodians give their shares until a root token comes of them. It starts from a clean state, and starts over from
 * one whenever the leadership or the attempt changes or the last reply is lost; whatever stops it leaves no attempt
 * and no root token behind. The caller ends the token with `revokeRootToken`.
 * @throws QuorateError `ceremony-interrupted` when nobody gives another share; `ceremony-locked` when somebody else
 *   generates one or has taken the lock; `leader-changed` when it had to start over too often; `outcome-unknown`.
 */
export async function generateRootToken(run: CeremonyContext, options: SharePromptOptions): Promise<ActiveRootToken> {
  await revokeOrphanedRootTokens(run);
  for (let restarts = 0; restarts <= MAX_RESTARTS; restarts += 1) {
    const result = await withActiveNodeChangeDetection(run, (leadership) => tryOnce(run, leadership, options));
    if ('accessor' in result) return result;
    await reportRestart(run, result.why);
    await revokeOrphanedRootTokens(run);
  }
  throw new QuorateError('leader-changed', 'root token generation was restarted too many times', {
    hint: 'Check quorate status and the server logs. Resume the ceremony when the cluster is stable.',
  });
}

interface Restart {
  readonly why: string;
}

async function announceAndCollect(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  nonce: string,
  options: SharePromptOptions,
): ReturnType<typeof collect> {
  if (!isUnauthenticatedCeremony(run)) await storeNonceInCeremonyLock(run, leadership, nonce);
  run.people.say(`Generating a root token on ${leadership.peer.name}. Nonce: ${nonce}`);
  return collect(run, leadership, nonce, options);
}

async function tryOnce(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  options: SharePromptOptions,
): Promise<ActiveRootToken | Restart> {
  const { session } = leadership;
  const left = await readRootGenerationStatus(session);
  if (left.started) await cancelLeftoverRootGeneration(run, session, left);
  const otp = generateOtp(left.otpLength);
  let nonce: string | undefined;
  try {
    const attempt = await startRootGeneration(run, session, otp).catch(restartable);
    if ('why' in attempt) return attempt;
    nonce = attempt.nonce;
    const result = await announceAndCollect(run, leadership, nonce, options).catch(restartable);
    if ('why' in result) {
      await cleanUpAttempt(run, leadership, nonce, false);
      return result;
    }
    return await receive(run, leadership, result.encoded, otp);
  } catch (error) {
    if (nonce !== undefined) await cleanUpAttempt(run, leadership, nonce, true);
    throw error;
  } finally {
    otp.wipe();
  }
}

/**
 * Nothing is given to an attempt that this session has not started. One that is not of this ceremony may be somebody's
 * at work; or of an earlier ceremony, on a peer that stepped down in it and leads again: nobody sees it before.
 * @throws QuorateError `ceremony-locked` when it is somebody's; `server-error` when it is still there.
 */
export async function cancelLeftoverRootGeneration(
  run: CeremonyContext,
  session: PeerSession,
  left: RootGenerationStatus,
): Promise<void> {
  const own = wasKeyOperationStartedByCeremony(run.events, left.nonce, left.progress);
  if (!own) {
    const held = { peer: session.peer, what: 'a root token generation', ...left };
    if (!(await confirmCancelOperation(run, held))) throw createRootGenerationConflictError(left);
  }
  await cancelRootGeneration(session, left.nonce);
  const whose = own ? "this ceremony's own attempt" : 'an attempt started outside this ceremony, after confirmation,';
  await run.record({ event: 'note', text: `cancelled ${whose} with nonce ${left.nonce}` });
  if (own) await run.record({ event: 'operation.gone', peer: session.peer.name, nonce: left.nonce });
}

/** Collects shares until there is a token, or the attempt is gone. */
async function collect(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  nonce: string,
  { roster, unlistedShare }: SharePromptOptions,
): Promise<{ readonly encoded: string } | Restart> {
  const operation = await ServerKeyOperation.on(leadership.session, 'generate-root', { nonce, leadership });
  const set: ShareSet = { name: 'the shares', ...omitUndefined({ roster }) };
  const collected = await collectShares(run, operation, set, {
    task: () => ({ give: 'root-token', nonce }),
    unlistedShare,
    awaits: 'encoded',
    last: { sending: () => recordFinalGenerateRootShare(run) },
  });
  const encoded = collected.kind === 'complete' ? collected.made.encoded : undefined;
  return encoded === undefined
    ? {
        why: 'the root token generation ended without returning a token: the response was lost, or the attempt was cancelled',
      }
    : { encoded };
}

/** The token itself: decoded here, seen by the server as root, and named in the record by its accessor. */
async function receive(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  encoded: string,
  otp: Secret,
): Promise<ActiveRootToken | Restart> {
  const { flavour } = await leadership.peer.sealStatus();
  let token: Secret;
  try {
    token = decodeRootToken(encoded, otp, flavour);
  } catch (error) {
    return restartable(error);
  }
  const session = leadership.peer.session(token);
  token.wipe();
  try {
    const { accessor, policies } = parseTokenLookup(session.peer.name, await session.read(readPath('tokenLookupSelf')));
    if (accessor === '' || !policies.includes('root')) {
      throw new QuorateError('server-response', 'the generated token does not have the root policy');
    }
    await run.record({ event: 'note', text: `generated a root token with accessor ${accessor}` });
    // Now, and not when it is revoked: whoever watches the logs meanwhile knows whose it is.
    await recordAuditHmacs(run, { accessor }, () => session.at(session.peer));
    return { session, accessor };
  } catch (error) {
    // Its accessor is not known for sure: it goes by itself, or is swept by the list.
    await revokeRootToken(run, { session, accessor: undefined }).catch(() => undefined);
    throw error;
  }
}

/** Cancels the attempt, also after Ctrl-C; then sweeps what the last share may have made. */
async function cleanUpAttempt(
  interrupted: CeremonyContext,
  leadership: ActiveNodeSession,
  nonce: string,
  sweep: boolean,
): Promise<void> {
  const run = createUninterruptibleContext(interrupted);
  try {
    const cancelled = await cancelRootGeneration(leadership.session, nonce);
    // A peer that has stopped leading answers for another, and not for itself.
    const own = await leadership.check(run).then(() => true, isPassing);
    if (own) await run.record({ event: 'operation.gone', peer: leadership.session.peer.name, nonce });
    // It would have ended with the token. Where root tokens were counted, their list shows it better.
    const uncounted =
      mayHaveUnrevokedRootToken(run) &&
      (getPreexistingRootTokenAccessors(run) === undefined || isUnauthenticatedCeremony(run));
    if (cancelled && own && uncounted) await recordNoRootTokenLeft(run);
    if (sweep) await revokeOrphanedRootTokens(run);
  } catch (error) {
    // The error that led here says more; a resume cancels and sweeps again.
    if (!isQuorateError(error)) throw error;
    run.people.say(`Cleanup failed: ${error.message}. Resume the ceremony to retry it.`);
  }
}

/** The leadership is another one, or cannot be asked for. */
function isPassing(error: unknown): false {
  if (!isQuorateError(error)) throw error;
  return false;
}

/** Faults on the way, after which a new attempt on whoever leads then is the answer. */
function restartable(error: unknown): Restart {
  if (!isQuorateError(error)) throw error;
  if (FAILOVER_ERROR_CODES.has(error.code) || error.code === 'server-response') return { why: error.message };
  throw error;
}

async function reportRestart(run: CeremonyContext, why: string): Promise<void> {
  await run.record({
    event: 'exception',
    expected: 'root token generation completes without a leader change',
    happened: why,
    decision: 'restarted with a new nonce; all shares are submitted again',
    by: 'quorate',
  });
  run.people.say(`${why}. The shares submitted so far no longer count. Restarting with a new nonce.`);
}
