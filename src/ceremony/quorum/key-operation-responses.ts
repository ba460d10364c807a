import { omitUndefined } from '../../core/omit-undefined.ts';
import type { VaultResponse, PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import { findAutoUnsealError } from '../../vault/responses/auto-unseal-error.ts';
import type { ShareSubmissionResponse, QuorumOperationResult } from './share-submission-types.ts';

/**
 * Parsers for responses to rotations and root token generations. Errors are classified by both status and text, because
 * the status alone does not identify the cause. The texts contain Go formatting artefacts, so they are matched by
 * substring (observed on OpenBao 2.7.2, Vault 1.14.0).
 */

/** The status of a key operation. If none is in progress, `started` is false and `nonce` is empty. */
export interface KeyOperationStatus {
  readonly started: boolean;
  readonly nonce: string;
  /** The number of new shares. */
  readonly shares: number;
  readonly threshold: number;
  readonly progress: number;
  /** The number of shares needed to complete the operation. */
  readonly required: number;
  /** Set once enough current shares were submitted and the new shares await verification. */
  readonly verificationNonce: string;
}

const NO_OPERATION_ERRORS = [
  'no rotation in progress',
  'no rotation configuration found',
  'no barrier rekey in progress',
  'no recovery rekey in progress',
  'no rekey in progress',
  'no rekey configuration found',
  'no root generation in progress',
];
const WRONG_SHARES_ERRORS = [
  'message authentication failed',
  'duplicate part detected',
  'all parts must be the same length',
  'does not match submitted values',
  'incorrect key shares supplied',
  'root key does not match',
  'invalid key',
  'root generation aborted',
];

export function parseKeyOperationStatus(reply: VaultResponse): KeyOperationStatus {
  const it = getResponseData(reply);
  return {
    started: it['started'] === true,
    nonce: toText(it['nonce']),
    shares: toInteger(it['n']),
    threshold: toInteger(it['t']),
    progress: toInteger(it['progress']),
    // A verification requires the new threshold.
    required: toInteger(it['required'] ?? it['t']),
    verificationNonce: toText(it['verification_nonce']),
  };
}

/**
 * Fetches the status of the operation at `path`.
 * @returns undefined if none is in progress.
 * @throws QuorateError `denied`, `sealed`, `server-error` (also if the seal has no shares of this kind).
 */
export async function fetchKeyOperationStatus(
  session: PeerSession,
  path: string,
  timeout?: number,
): Promise<KeyOperationStatus | undefined> {
  const reply = await session.request('GET', path, undefined, omitUndefined({ timeout }));
  if (reply.status === 400 && hasErrorText(reply, NO_OPERATION_ERRORS)) return undefined;
  if (reply.status !== 200) throw toResponseError(session.peer.name, `GET ${path}`, reply);
  const status = parseKeyOperationStatus(reply);
  return status.started ? status : undefined;
}

/** The response to starting an operation. It contains no secret, because quorate always supplies the OTP. */
export interface KeyOperationStartResponse extends VaultResponse {
  /** The body, byte for byte, for `recordResponseAuditHmacs`. */
  readonly text: string;
}

/**
 * Sends the request that starts an operation.
 * @throws QuorateError as `PeerSession.request`.
 */
export async function requestKeyOperationStart(
  session: PeerSession,
  path: string,
  body: unknown,
): Promise<KeyOperationStartResponse> {
  let text = '';
  const onRaw = (bytes: Uint8Array): void => {
    text = new TextDecoder().decode(bytes);
  };
  return { ...(await session.request('PUT', path, body, { onRaw })), text };
}

/** Reports whether a start failed because another operation is in progress (Vault: `rekey already in progress`). */
export function isKeyOperationAlreadyInProgress(reply: VaultResponse): boolean {
  return reply.status === 400 && hasErrorText(reply, ['already in progress']);
}

/**
 * Classifies the response to a submitted share.
 * @throws QuorateError `denied` for a 403, in which case the share was not counted; `AutoUnsealError` if the seal
 * failed, in which case the operation had no effect.
 */
export function parseShareResponse(peer: string, reply: VaultResponse): ShareSubmissionResponse {
  const { status } = reply;
  if (status === 200) {
    const it = getResponseData(reply);
    return it['complete'] === true
      ? { kind: 'complete', made: parseOperationResult(it) }
      : { kind: 'counted', progress: toInteger(it['progress']) };
  }
  if (status === 403) throw toResponseError(peer, 'the share submission', reply);
  const sealFailure = findAutoUnsealError(peer, reply);
  if (sealFailure !== undefined) throw sealFailure;
  // OpenBao and Vault both use 400 and 500 for client errors.
  if (status === 400 || status === 500) {
    if (hasErrorText(reply, ['already been provided'])) return { kind: 'again' };
    if (hasErrorText(reply, ['verification must be performed'])) return { kind: 'ended' };
    if (hasErrorText(reply, NO_OPERATION_ERRORS) || hasErrorText(reply, ['incorrect nonce supplied']))
      return { kind: 'gone' };
    if (hasErrorText(reply, WRONG_SHARES_ERRORS)) return { kind: 'wrong set' };
  }
  return {
    kind: 'unclear',
    code: status === 503 ? 'sealed' : 'server-error',
    why: `status ${status}${formatServerErrors(reply)}`,
  };
}

function parseOperationResult(it: Readonly<Record<string, unknown>>): QuorumOperationResult {
  const encoded = toText(it['encoded_token']) || toText(it['encoded_root_token']);
  if (encoded !== '') return { encoded };
  return {
    issued: {
      shares: toTextList(it['keys_base64']),
      fingerprints: toTextList(it['pgp_fingerprints']).map((one) => one.toLowerCase()),
      verificationNonce: toText(it['verification_nonce']),
    },
  };
}

function formatServerErrors({ errors }: VaultResponse): string {
  return errors.length === 0 ? '' : `: ${errors.join('; ')}`;
}

function hasErrorText(reply: VaultResponse, parts: readonly string[]): boolean {
  return reply.errors.some((line) => parts.some((part) => line.toLowerCase().includes(part)));
}

function toInteger(value: unknown): number {
  return typeof value === 'number' && Number.isInteger(value) ? value : 0;
}

function toText(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

function toTextList(value: unknown): readonly string[] {
  return Array.isArray(value) ? value.map(toText) : [];
}
