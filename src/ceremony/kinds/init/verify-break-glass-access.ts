import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import { apiCall, readPath } from '../../../vault/api/node-vault-commands.ts';
import type { VaultResponse, PeerSession } from '../../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { recordAuditHmacs, recordResponseAuditHmacs } from '../../../record/audit/audit-hmacs.ts';
import type { RecordLine, RecordEventByName } from '../../../record/events.ts';
import { getResponseData } from '../../../vault/responses/parse.ts';
import { generateOtp } from '../../root-generation/otp.ts';
import { listRootTokens } from '../../root-generation/root-token-inventory.ts';
import { requestKeyOperationStart } from '../../../ceremony-protocol/operations/rekey-and-generate-root-responses.ts';
import { formatCancelCommand } from '../../../ceremony-protocol/operations/rekey-and-generate-root-client.ts';

/**
 * Verifies that the session can start a root key rotation (recovery key rotation with auto-unseal) and a root token
 * generation, by starting and cancelling both and confirming that neither is still in progress. OpenBao allows neither
 * without a token (2.7.2: attempt 403, legacy paths 405), so this must pass before the last root token is revoked.
 * @throws QuorateError `no-way-back` if either cannot be started, `server-error` if either cannot be cancelled.
 */
export async function verifyBreakGlassAccess(
  run: CeremonyContext,
  session: PeerSession,
  recoverySeal: boolean,
): Promise<void> {
  const purpose = recoverySeal ? 'rotate-recovery-key' : 'rotate-root-key';
  await startAndCancel(run, session, {
    what: recoverySeal ? 'a rotation of the recovery key' : 'a rotation of the root key',
    purpose,
    path: readPath('readRotationStatus', { operation: await session.peer.endpoint(purpose) }),
    // Require verification, so that even a rotation that reached its threshold would change nothing.
    body: () => ({ secret_shares: 1, secret_threshold: 1, require_verification: true }),
  });
  const attemptPath = readPath('readRootAttempt', { operation: await session.peer.endpoint('generate-root') });
  const before = await readOperationStatus(session, attemptPath);
  const otpLength = Number(before['otp_length']);
  const otp = generateOtp(Number.isInteger(otpLength) && otpLength > 0 ? otpLength : 26);
  try {
    await startAndCancel(run, session, {
      what: 'the generation of a root token',
      purpose: 'generate-root',
      path: attemptPath,
      body: () => ({ otp }),
    });
  } finally {
    otp.wipe();
  }
}

/** Reports whether the record shows that both a rotation and a root generation were started and cancelled. */
export function isBreakGlassVerified(events: readonly RecordLine[]): boolean {
  const requests = events.flatMap((one) =>
    one.event === 'capability.proved' && one.started && one.cancelled ? [one.request] : [],
  );
  const hasRootGeneration = requests.some((request) => request.includes('/generate-root'));
  return hasRootGeneration && requests.some((request) => !request.includes('/generate-root'));
}

interface AccessProbe {
  readonly what: string;
  readonly purpose: RecordEventByName<'capability.testing'>['purpose'];
  readonly path: string;
  readonly body: () => unknown;
}

const readNonce = ({ nonce }: Readonly<Record<string, unknown>>): string =>
  typeof nonce === 'string' ? nonce : 'NONCE';

async function startAndCancel(
  run: CeremonyContext,
  session: PeerSession,
  { what, purpose, path, body }: AccessProbe,
): Promise<void> {
  const before = await readOperationStatus(session, path);
  if (
    before['started'] === true &&
    wasBreakGlassTestInterrupted(run.events, { purpose, path }) &&
    before['progress'] === 0
  ) {
    await cancel(session, path, before);
    await run.record({
      event: 'note',
      text: `cancelled ${what}, which this ceremony had started before it was interrupted`,
    });
  } else if (before['started'] === true) {
    throw new QuorateError('no-way-back', `cannot test ${what}: one is already in progress`, {
      hint: `Find out who started it. Resume this ceremony when it has finished, or cancel it: ${formatCancelCommand(session.peer, path, readNonce(before))}`,
    });
  }
  await run.record({ event: 'capability.testing', purpose });
  let requestError: QuorateError | undefined;
  const startResponse = await requestKeyOperationStart(session, path, body()).catch((error: unknown) => {
    if (!isQuorateError(error)) throw error;
    requestError = error;
    return undefined;
  });
  const status =
    startResponse === undefined ? await readOperationStatus(session, path) : getResponseData(startResponse);
  const ok = startResponse?.status === 200 && status['started'] === true;
  const nonce = ok && typeof status['nonce'] === 'string' ? status['nonce'] : undefined;
  // Cancel even if the start seems to have failed: a lost or malformed response may hide a running operation.
  const cancelResponse = await cancel(session, path, status);
  const after = await readOperationStatus(session, path);
  const isCancelled = after['started'] !== true;
  // Use this session for the audit HMACs: a new cluster may have no other credentials.
  if (nonce !== undefined && startResponse !== undefined) {
    await recordAuditHmacs(run, { nonce }, () => session.at(session.peer));
    await recordResponseAuditHmacs(run, session, { purpose, nonce, replyText: startResponse.text });
  }
  await run.record({
    event: 'capability.proved',
    what,
    request: `PUT and DELETE ${path}`,
    started: ok,
    cancelled: isCancelled,
    nonce,
  });
  if (!isCancelled) {
    throw new QuorateError(
      'server-error',
      `${what} was started as a test and could not be cancelled (${cancelResponse.status})`,
      {
        hint: `Cancel the test operation with a token that has permission: ${formatCancelCommand(session.peer, path, readNonce(after))}`,
      },
    );
  }
  if (requestError !== undefined) throw requestError;
  if (!ok) {
    throw new QuorateError(
      'no-way-back',
      `the ceremony token cannot start ${what} (${startResponse === undefined ? 'no response' : `status ${startResponse.status}`})`,
      {
        hint: `Grant create, read, update and delete on ${path} in the ceremony token's policy, then resume. The root token was not revoked.`,
      },
    );
  }
}

/** Reports whether the ceremony was interrupted between starting this test operation and recording the result. */
export function wasBreakGlassTestInterrupted(
  events: readonly RecordLine[],
  { purpose, path }: Pick<AccessProbe, 'purpose' | 'path'>,
): boolean {
  const startIndex = events.findLastIndex((one) => one.event === 'capability.testing' && one.purpose === purpose);
  return (
    startIndex > events.findLastIndex((one) => one.event === 'capability.proved' && one.request.endsWith(` ${path}`))
  );
}

/** Cancels the operation. Vault 1.20 and later need the nonce to cancel a rekey; other servers ignore it. */
async function cancel(
  session: PeerSession,
  path: string,
  status: Readonly<Record<string, unknown>>,
): Promise<VaultResponse> {
  const { nonce } = status;
  return session.request('DELETE', path, typeof nonce === 'string' && nonce !== '' ? { nonce } : undefined);
}

async function readOperationStatus(session: PeerSession, path: string): Promise<Readonly<Record<string, unknown>>> {
  const response = await session.request('GET', path);
  if (response.status === 200) return getResponseData(response);
  throw new QuorateError('no-way-back', `the ceremony token cannot read ${path} (status ${response.status})`, {
    hint: `Grant create, read, update and delete on ${path} in the ceremony token's policy, then resume. The root token was not revoked.`,
  });
}

/**
 * Revokes the session's token and verifies the revocation with a lookup, which also resolves a lost response.
 * @throws QuorateError `server-error` if the token is, or may be, still valid.
 */
export async function revokeTokenAndVerify(
  run: CeremonyContext,
  session: PeerSession,
  accessor: string,
): Promise<void> {
  let requestError: QuorateError | undefined;
  try {
    await session.request(...apiCall('tokenRevokeSelf'), {}, { signal: run.signal });
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    requestError = error;
  }
  const lookup = await session.request(...apiCall('tokenLookupSelf'));
  if (lookup.status !== 403) {
    throw new QuorateError(
      'server-error',
      `the root token may still be valid (lookup-self returned ${lookup.status})`,
      {
        hint: 'Resume the ceremony: it revokes the root token again, and verifies the revocation.',
      },
    );
  }
  await run.record({
    event: 'token.revoked',
    accessor,
    proof: `GET auth/token/lookup-self returns 403${requestError === undefined ? '' : ' (the response to the revocation was lost)'}`,
  });
}

/**
 * Counts the remaining root tokens.
 * @returns undefined if the session is not permitted to list or look up accessors.
 */
export async function countRootTokens(session: PeerSession): Promise<number | undefined> {
  try {
    return (await listRootTokens(session)).length;
  } catch (error) {
    if (isQuorateError(error, 'denied')) return undefined;
    throw error;
  }
}
