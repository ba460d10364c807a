import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import { readPath } from '../../vault/api/commands.ts';
import type { Reply, Session } from '../../vault/peer.ts';
import { refusal } from '../../vault/refusal.ts';
import type { Run } from '../kind.ts';
import { payloadOf } from '../../vault/responses.ts';
import { isTaken, type OperationStatus, readStatus, requestStart } from '../quorum/answers.ts';
import { cancelOperation } from '../quorum/server-operation.ts';
import { isOwn, recordStart } from '../quorum/started.ts';
import { recordReplyHashes } from '../record/audit/hashes.ts';

/** `generate-root-token/attempt` (OpenBao) or `generate-root/attempt` (Vault). */
export interface AttemptStatus extends OperationStatus {
  readonly otpLength: number;
}

/** @throws QuorateError `denied`, `server-unsupported`, `sealed`, `server-error`. */
export async function readAttempt(session: Session): Promise<AttemptStatus> {
  const path = await attemptPath(session);
  return statusOf(session, path, await session.request('GET', path));
}

/**
 * Starts an attempt with our own one-time pad. When the reply is lost, what it may have started is cancelled: it could be
 * somebody else's, with their pad, and shares given to it would give them a root token. One that has shares is theirs,
 * and left alone.
 * @throws QuorateError `ceremony-locked` when one runs already; `denied`, `server-error`; the fault of a lost reply.
 */
export async function startAttempt(run: Run, session: Session, otp: Secret): Promise<AttemptStatus> {
  const path = await attemptPath(session);
  const reply = await recordStart(run, 'root-token', async () => {
    const answer = await requestStart(session, path, { otp }).catch(async (error: unknown) => {
      if (!isQuorateError(error)) throw error;
      const { started, nonce, progress } = await readAttempt(session);
      if (started && isOwn(run.events, nonce, progress)) await cancelAttempt(session, nonce);
      throw error;
    });
    if (isTaken(answer)) throw foreign();
    return answer;
  });
  const status = statusOf(session, path, reply);
  const { otp: other, pgp_fingerprint: key } = payloadOf(reply);
  const ours = status.started && status.nonce !== '' && (other ?? '') === '' && (key ?? '') === '';
  await run.record({
    event: 'request',
    peer: session.peer.name,
    request: `PUT ${path}`,
    expected: { started: true },
    actual: { started: status.started, nonce: status.nonce, required: status.required },
  });
  if (ours) {
    await recordReplyHashes(run, session, { purpose: 'generate-root', nonce: status.nonce, replyText: reply.text });
    return status;
  }
  await cancelAttempt(session, status.nonce);
  throw new QuorateError(
    'server-response',
    `${session.peer.name} did not start the root token generation as requested`,
  );
}

/** As `cancelOperation`. */
export async function cancelAttempt(session: Session, nonce: string): Promise<boolean> {
  return (await cancelOperation(session, await attemptPath(session), nonce)) !== undefined;
}

export function foreign(status?: AttemptStatus): QuorateError {
  const which = status === undefined ? '' : ` (nonce ${status.nonce}, ${status.progress} shares submitted)`;
  return new QuorateError('ceremony-locked', `another root token generation is in progress${which}`, {
    hint: 'Find out who started it: a share submitted now would count towards their token. Cancel it, then resume.',
  });
}

async function attemptPath(session: Session): Promise<string> {
  return readPath('readRootAttempt', { operation: await session.peer.endpoint('generate-root') });
}

function statusOf(session: Session, path: string, reply: Reply): AttemptStatus {
  if (reply.status === 403) {
    throw new QuorateError('denied', `permission denied on ${path}`, {
      hint: `Grant the token's policy create, read, update and delete on ${path}.`,
    });
  }
  // Never for a login: OpenBao 2.5.3 to 2.5.5 has this path alone, and closes it unless a listener is told otherwise.
  if (reply.status === 405) {
    throw new QuorateError('server-unsupported', `${path} is disabled on the server`, {
      hint: 'Upgrade to OpenBao 2.6 or later, which supports authenticated root token generation. Until then, disable_unauthed_generate_root_endpoints = false enables the path for every client of a listener.',
    });
  }
  if (reply.status !== 200) throw refusal(session.peer.name, path, reply);
  const { otp_length: length } = payloadOf(reply);
  return { ...readStatus(reply), otpLength: typeof length === 'number' ? length : 26 };
}
