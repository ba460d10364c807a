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
export interface RekeyOrGenerateRootStatus {
  readonly started: boolean;
  readonly nonce: string;
  /** The number of new shares. */
  readonly shares: number;
  readonly threshold: number;
  readonly progress: number;
  /** The number of shares needed to complete the operation. */
  readonly required: number;
  /** The fingerprints of the OpenPGP keys to which the new shares are encrypted, in upper case. */
  readonly recipients: readonly string[];
  readonly requiresVerification: boolean;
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

export function parseRekeyOrGenerateRootStatus(response: VaultResponse): RekeyOrGenerateRootStatus {
  const data = getResponseData(response);
  return {
    started: data['started'] === true,
    nonce: toText(data['nonce']),
    shares: toInteger(data['n']),
    threshold: toInteger(data['t']),
    progress: toInteger(data['progress']),
    // A verification requires the new threshold.
    required: toInteger(data['required'] ?? data['t']),
    recipients: toTextList(data['pgp_fingerprints']).map((one) => one.toUpperCase()),
    requiresVerification: data['verification_required'] === true,
    verificationNonce: toText(data['verification_nonce']),
  };
}

/**
 * Fetches the status of the operation at `path`.
 * @returns undefined if none is in progress.
 * @throws QuorateError `denied`, `sealed`, `server-error` (also if the seal has no shares of this kind).
 */
export async function fetchRekeyOrGenerateRootStatus(
  session: PeerSession,
  path: string,
  timeout?: number,
): Promise<RekeyOrGenerateRootStatus | undefined> {
  const response = await session.request('GET', path, undefined, omitUndefined({ timeout }));
  if (response.status === 400 && hasErrorText(response, NO_OPERATION_ERRORS)) return undefined;
  if (response.status !== 200) throw toResponseError(session.peer.name, `GET ${path}`, response);
  const status = parseRekeyOrGenerateRootStatus(response);
  return status.started ? status : undefined;
}

/** The response to starting an operation. It contains no secret, because quorate always supplies the OTP. */
export interface RekeyOrGenerateRootStartResponse extends VaultResponse {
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
): Promise<RekeyOrGenerateRootStartResponse> {
  let text = '';
  const onRaw = (bytes: Uint8Array): void => {
    text = new TextDecoder().decode(bytes);
  };
  return { ...(await session.request('PUT', path, body, { onRaw })), text };
}

/** Reports whether a start failed because another operation is in progress (Vault: `rekey already in progress`). */
export function isKeyOperationAlreadyInProgress(response: VaultResponse): boolean {
  return response.status === 400 && hasErrorText(response, ['already in progress']);
}

/**
 * Classifies the response to a submitted share.
 * @throws QuorateError `denied` for a 403, in which case the share was not counted; `AutoUnsealError` if the seal
 * failed, in which case the operation had no effect.
 */
export function parseShareResponse(peer: string, response: VaultResponse): ShareSubmissionResponse {
  const { status } = response;
  if (status === 200) {
    const data = getResponseData(response);
    return data['complete'] === true
      ? { kind: 'complete', made: parseOperationResult(data) }
      : { kind: 'counted', progress: toInteger(data['progress']) };
  }
  if (status === 403) throw toResponseError(peer, 'the share submission', response);
  const sealFailure = findAutoUnsealError(peer, response);
  if (sealFailure !== undefined) throw sealFailure;
  // OpenBao and Vault both use 400 and 500 for client errors.
  if (status === 400 || status === 500) {
    if (hasErrorText(response, ['already been provided'])) return { kind: 'again' };
    if (hasErrorText(response, ['verification must be performed'])) return { kind: 'ended' };
    if (hasErrorText(response, NO_OPERATION_ERRORS) || hasErrorText(response, ['incorrect nonce supplied']))
      return { kind: 'gone' };
    if (hasErrorText(response, WRONG_SHARES_ERRORS)) return { kind: 'wrong set' };
  }
  return {
    kind: 'unclear',
    code: status === 503 ? 'sealed' : 'server-error',
    why: `status ${status}${formatServerErrors(response)}`,
  };
}

function parseOperationResult(data: Readonly<Record<string, unknown>>): QuorumOperationResult {
  const encoded = toText(data['encoded_token']) || toText(data['encoded_root_token']);
  if (encoded !== '') return { encoded };
  return {
    issued: {
      shares: toTextList(data['keys_base64']),
      fingerprints: toTextList(data['pgp_fingerprints']).map((one) => one.toLowerCase()),
      verificationNonce: toText(data['verification_nonce']),
    },
  };
}

function formatServerErrors({ errors }: VaultResponse): string {
  return errors.length === 0 ? '' : `: ${errors.join('; ')}`;
}

function hasErrorText(response: VaultResponse, parts: readonly string[]): boolean {
  return response.errors.some((line) => parts.some((part) => line.toLowerCase().includes(part)));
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
