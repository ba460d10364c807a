import { omitUndefined } from '../../core/omit-undefined.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { SharePromptOptions } from '../shares/share-prompt.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { readPath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { parseTokenLookup } from '../../vault/responses/parse.ts';
import {
  type ActiveNodeSession,
  withActiveNodeChangeDetection,
  FAILOVER_ERROR_CODES,
} from '../../ceremony-protocol/cluster/active-node.ts';
import { storeNonceInCeremonyLock, createUninterruptibleContext } from '../cluster/ceremony-lock-steps.ts';
import { recordAuditHmacs } from '../../record/audit/audit-hmacs.ts';
import { collectShares } from '../quorum/collect-shares.ts';
import { RekeyOrGenerateRootClient } from '../../ceremony-protocol/operations/rekey-and-generate-root-client.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import { wasKeyOperationStartedByCeremony } from '../quorum/start-rekey-or-generate-root.ts';
import { cancelRootGeneration, createRootGenerationConflictError, startRootGeneration } from './attempt.ts';
import { type ActiveRootToken, revokeRootToken, revokeOrphanedRootTokens } from './revoke.ts';
import { confirmCancelOperation } from '../rotation/cancel-stale-rekey-or-generate-root.ts';
import { decodeRootToken, generateOtp } from './otp.ts';
import {
  getPreexistingRootTokenAccessors,
  mayHaveUnrevokedRootToken,
  recordFinalGenerateRootShare,
  recordRootTokensAccountedFor,
} from './root-token-inventory.ts';
import { isRunningWithoutToken } from './unauthenticated-endpoints.ts';
import {
  type RootGenerationStatus,
  readRootGenerationStatus,
} from '../../ceremony-protocol/operations/root-generation-status.ts';

/** A cluster whose leader changes more often than this is too unstable for a ceremony. */
const MAX_RESTARTS = 5;

/**
 * Collects shares and generates a root token. Starts over from a clean state if the leader or the attempt changes, or
 * the last response is lost. On failure, cancels the attempt and revokes any token that it generated. The caller
 * revokes the token with `revokeRootToken`.
 * @throws QuorateError `ceremony-interrupted` if no further share is entered; `ceremony-locked` if another client is
 * generating a token or holds the lock; `leader-changed` after too many restarts; `outcome-unknown`.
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
  if (!isRunningWithoutToken(run)) await storeNonceInCeremonyLock(run, leadership, nonce);
  run.people.say(`Generating a root token on ${leadership.peer.name}. Nonce: ${nonce}`);
  return collect(run, leadership, nonce, options);
}

async function tryOnce(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  options: SharePromptOptions,
): Promise<ActiveRootToken | Restart> {
  const { session } = leadership;
  const existing = await readRootGenerationStatus(session);
  if (existing.started) await cancelLeftoverRootGeneration(run, session, existing);
  const otp = generateOtp(existing.otpLength);
  let nonce: string | undefined;
  try {
    const attempt = await startRootGeneration(run, session, otp).catch(toRestartOrThrow);
    if ('why' in attempt) return attempt;
    nonce = attempt.nonce;
    const result = await announceAndCollect(run, leadership, nonce, options).catch(toRestartOrThrow);
    if ('why' in result) {
      await cleanUpAttempt(run, leadership, nonce, false);
      return result;
    }
    return await decodeAndVerifyToken(run, leadership, result.encoded, otp);
  } catch (error) {
    if (nonce !== undefined) await cleanUpAttempt(run, leadership, nonce, true);
    throw error;
  } finally {
    otp.wipe();
  }
}

/**
 * Cancels an attempt that this session did not start, and that must therefore receive no shares. Asks first unless it
 * is this ceremony's: it may be another operator's, or an earlier ceremony's that reappeared when its peer became
 * leader again.
 * @throws QuorateError `ceremony-locked` if the cancellation is not confirmed; `server-error` if it fails.
 */
export async function cancelLeftoverRootGeneration(
  run: CeremonyContext,
  session: PeerSession,
  existing: RootGenerationStatus,
): Promise<void> {
  const isOwnAttempt = wasKeyOperationStartedByCeremony(run.events, existing.nonce, existing.progress);
  if (!isOwnAttempt) {
    const pending = { peer: session.peer, what: 'a root token generation', ...existing };
    if (!(await confirmCancelOperation(run, pending))) throw createRootGenerationConflictError(existing);
  }
  await cancelRootGeneration(session, existing.nonce);
  const description = isOwnAttempt
    ? "this ceremony's own attempt"
    : 'an attempt started outside this ceremony (the administrator confirmed the cancellation)';
  await run.record({ event: 'note', text: `cancelled ${description} with nonce ${existing.nonce}` });
  if (isOwnAttempt) await run.record({ event: 'operation.gone', peer: session.peer.name, nonce: existing.nonce });
}

/** Collects shares until there is a token, or the attempt is gone. */
async function collect(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  nonce: string,
  { roster, unlistedShare }: SharePromptOptions,
): Promise<{ readonly encoded: string } | Restart> {
  const operation = await RekeyOrGenerateRootClient.on(leadership.session, 'generate-root', { nonce, leadership });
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

/** Decodes the token, verifies that it has the root policy, and records its accessor. */
async function decodeAndVerifyToken(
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
    return toRestartOrThrow(error);
  }
  const session = leadership.peer.session(token);
  token.wipe();
  try {
    const { accessor, policies } = parseTokenLookup(session.peer.name, await session.read(readPath('tokenLookupSelf')));
    if (accessor === '' || !policies.includes('root')) {
      throw new QuorateError('server-response', 'the generated token does not have the root policy');
    }
    await run.record({ event: 'note', text: `generated a root token with accessor ${accessor}` });
    // Record the HMACs now rather than at revocation, so that audit log monitoring can already attribute the token.
    await recordAuditHmacs(run, { accessor }, () => session.at(session.peer));
    return { session, accessor };
  } catch (error) {
    // The accessor is not known for certain, so the token revokes itself, or is found later by listing accessors.
    await revokeRootToken(run, { session, accessor: undefined }).catch(() => undefined);
    throw error;
  }
}

/** Cancels the attempt, even after Ctrl-C. With `revokeOrphans`, also revokes any token that the last share generated. */
async function cleanUpAttempt(
  context: CeremonyContext,
  leadership: ActiveNodeSession,
  nonce: string,
  revokeOrphans: boolean,
): Promise<void> {
  const run = createUninterruptibleContext(context);
  try {
    const cancelled = await cancelRootGeneration(leadership.session, nonce);
    // A peer that is no longer the leader forwards the request, so its own attempt may remain.
    const isStillLeader = await leadership.check(run).then(() => true, falseOnQuorateError);
    if (isStillLeader) await run.record({ event: 'operation.gone', peer: leadership.session.peer.name, nonce });
    // An attempt that was still in progress generated no token. If root tokens were counted, their list is better
    // evidence.
    const hasNoBaseline =
      mayHaveUnrevokedRootToken(run) &&
      (getPreexistingRootTokenAccessors(run) === undefined || isRunningWithoutToken(run));
    if (cancelled && isStillLeader && hasNoBaseline) await recordRootTokensAccountedFor(run);
    if (revokeOrphans) await revokeOrphanedRootTokens(run);
  } catch (error) {
    // The original error is more useful, and a resume repeats the clean-up.
    if (!isQuorateError(error)) throw error;
    run.people.say(`Cleanup failed: ${error.message}. Resume the ceremony to retry it.`);
  }
}

/** Maps a failed leadership check to false, and rethrows unexpected errors. */
function falseOnQuorateError(error: unknown): false {
  if (!isQuorateError(error)) throw error;
  return false;
}

/** Converts an error that a new attempt on the current leader may fix into a `Restart`. Rethrows other errors. */
function toRestartOrThrow(error: unknown): Restart {
  if (!isQuorateError(error)) throw error;
  if (FAILOVER_ERROR_CODES.has(error.code) || error.code === 'server-response') return { why: error.message };
  throw error;
}

async function reportRestart(run: CeremonyContext, reason: string): Promise<void> {
  await run.record({
    event: 'exception',
    expected: 'the active node does not change during root token generation',
    happened: reason,
    decision: 'restarted with a new nonce; all shares are submitted again',
    by: 'quorate',
  });
  run.people.say(`${reason}. The shares submitted so far no longer count. Restarting with a new nonce.`);
}
