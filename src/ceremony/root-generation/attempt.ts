import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import {
  isKeyOperationAlreadyInProgress,
  requestKeyOperationStart,
} from '../../ceremony-protocol/operations/rekey-and-generate-root-responses.ts';
import { cancelKeyOperation } from '../../ceremony-protocol/operations/rekey-and-generate-root-client.ts';
import { wasKeyOperationStartedByCeremony, recordKeyOperationStart } from '../quorum/start-rekey-or-generate-root.ts';
import { recordResponseAuditHmacs } from '../../record/audit/audit-hmacs.ts';
import {
  type RootGenerationStatus,
  getRootGenerationPath,
  readRootGenerationStatus,
  parseRootGenerationStatus,
} from '../../ceremony-protocol/operations/root-generation-status.ts';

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
  const path = await getRootGenerationPath(session);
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
  const status = parseRootGenerationStatus(session, path, response);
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
  return (await cancelKeyOperation(session, await getRootGenerationPath(session), nonce)) !== undefined;
}

export function createRootGenerationConflictError(status?: RootGenerationStatus): QuorateError {
  const details = status === undefined ? '' : ` (nonce ${status.nonce}, ${status.progress} shares submitted)`;
  return new QuorateError('ceremony-locked', `another root token generation is in progress${details}`, {
    hint: "Find out who started that attempt: a share submitted now would count towards that person's root token. Cancel the attempt, then resume.",
  });
}
