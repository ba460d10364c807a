import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import { readPath } from '../../vault/api/node-vault-commands.ts';
import type { VaultResponse, PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import {
  isKeyOperationAlreadyInProgress,
  type RekeyOrGenerateRootStatus,
  parseRekeyOrGenerateRootStatus,
  requestKeyOperationStart,
} from '../quorum/rekey-and-generate-root-responses.ts';
import { cancelKeyOperation } from '../quorum/rekey-and-generate-root-client.ts';
import { wasKeyOperationStartedByCeremony, recordKeyOperationStart } from '../quorum/start-rekey-or-generate-root.ts';
import { recordResponseAuditHmacs } from '../record/audit/audit-hmacs.ts';

/** The status of `generate-root-token/attempt` (OpenBao) or `generate-root/attempt` (Vault). */
export interface RootGenerationStatus extends RekeyOrGenerateRootStatus {
  readonly otpLength: number;
}

/** @throws QuorateError `denied`, `server-unsupported`, `sealed`, `server-error`. */
export async function readRootGenerationStatus(session: PeerSession): Promise<RootGenerationStatus> {
  const path = await attemptPath(session);
  return parseAttemptStatus(session, path, await session.request('GET', path));
}

/**
 * Starts an attempt with a locally generated OTP. If the response is lost, cancels the attempt that is then in
 * progress: it could be another client's, who would receive the root token. An attempt that already has shares belongs
 * to another client, and is left alone.
 * @throws QuorateError `ceremony-locked` if one is already in progress; `denied`, `server-error`; the transport error
 * if the response is lost.
 */
export async function startRootGeneration(
  run: CeremonyContext,
  session: PeerSession,
  otp: Secret,
): Promise<RootGenerationStatus> {
  const path = await attemptPath(session);
  const response = await recordKeyOperationStart(run, 'root-token', async () => {
    const startResponse = await requestKeyOperationStart(session, path, { otp }).catch(async (error: unknown) => {
      if (!isQuorateError(error)) throw error;
      const { started, nonce, progress } = await readRootGenerationStatus(session);
      if (started && wasKeyOperationStartedByCeremony(run.events, nonce, progress))
        await cancelRootGeneration(session, nonce);
      throw error;
    });
    if (isKeyOperationAlreadyInProgress(startResponse)) throw createRootGenerationConflictError();
    return startResponse;
  });
  const status = parseAttemptStatus(session, path, response);
  const { otp: serverOtp, pgp_fingerprint: pgpFingerprint } = getResponseData(response);
  const isAsRequested =
    status.started && status.nonce !== '' && (serverOtp ?? '') === '' && (pgpFingerprint ?? '') === '';
  await run.record({
    event: 'request',
    peer: session.peer.name,
    request: `PUT ${path}`,
    expected: { started: true },
    actual: { started: status.started, nonce: status.nonce, required: status.required },
  });
  if (isAsRequested) {
    await recordResponseAuditHmacs(run, session, {
      purpose: 'generate-root',
      nonce: status.nonce,
      replyText: response.text,
    });
    return status;
  }
  await cancelRootGeneration(session, status.nonce);
  throw new QuorateError(
    'server-response',
    `${session.peer.name} did not start the root token generation as requested`,
  );
}

/** Cancels the attempt with this nonce, as `cancelKeyOperation` does. Returns false if it was already gone. */
export async function cancelRootGeneration(session: PeerSession, nonce: string): Promise<boolean> {
  return (await cancelKeyOperation(session, await attemptPath(session), nonce)) !== undefined;
}

export function createRootGenerationConflictError(status?: RootGenerationStatus): QuorateError {
  const details = status === undefined ? '' : ` (nonce ${status.nonce}, ${status.progress} shares submitted)`;
  return new QuorateError('ceremony-locked', `another root token generation is in progress${details}`, {
    hint: "Find out who started that attempt: a share submitted now would count towards that person's root token. Cancel the attempt, then resume.",
  });
}

async function attemptPath(session: PeerSession): Promise<string> {
  return readPath('readRootAttempt', { operation: await session.peer.endpoint('generate-root') });
}

function parseAttemptStatus(session: PeerSession, path: string, response: VaultResponse): RootGenerationStatus {
  if (response.status === 403) {
    throw new QuorateError('denied', `permission denied on ${path}`, {
      hint: `Grant the token's policy create, read, update and delete on ${path}.`,
    });
  }
  // Not an authentication error: OpenBao 2.5.3 to 2.5.5 have only this path, and disable it unless a listener enables
  // it.
  if (response.status === 405) {
    throw new QuorateError('server-unsupported', `${path} is disabled on the server`, {
      hint: 'Upgrade to OpenBao 2.6 or later, which supports authenticated root token generation. Until then, disable_unauthed_generate_root_endpoints = false enables the path for every client of a listener.',
    });
  }
  if (response.status !== 200) throw toResponseError(session.peer.name, path, response);
  const { otp_length: otpLength } = getResponseData(response);
  return { ...parseRekeyOrGenerateRootStatus(response), otpLength: typeof otpLength === 'number' ? otpLength : 26 };
}
