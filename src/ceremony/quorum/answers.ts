import { defined } from '../../core/defined.ts';
import type { Reply, Session } from '../../vault/peer.ts';
import { refusal } from '../../vault/refusal.ts';
import { payloadOf } from '../../vault/responses.ts';
import { findSealFailure } from '../../vault/seal-failure.ts';
import type { Answer, Made } from './operation.ts';

/**
 * What servers answer to rotations and to generations of root tokens, told apart by text and status together: the status
 * alone does not say whose fault it is, and the texts carry artefacts of Go, so they are matched in part (observed on
 * OpenBao 2.7.2, Vault 1.14.0).
 */

/** An operation under way, or idle (`started` false, `nonce` empty). */
export interface OperationStatus {
  readonly started: boolean;
  readonly nonce: string;
  /** Of the new shares. */
  readonly shares: number;
  readonly threshold: number;
  readonly progress: number;
  /** How many shares it takes. */
  readonly required: number;
  /** Not empty once today's shares were complete: the new ones wait to be verified. */
  readonly verificationNonce: string;
}

const GONE = [
  'no rotation in progress',
  'no rotation configuration found',
  'no barrier rekey in progress',
  'no recovery rekey in progress',
  'no rekey in progress',
  'no rekey configuration found',
  'no root generation in progress',
];
const WRONG_SET = [
  'message authentication failed',
  'duplicate part detected',
  'all parts must be the same length',
  'does not match submitted values',
  'incorrect key shares supplied',
  'root key does not match',
  'invalid key',
  'root generation aborted',
];

export function readStatus(reply: Reply): OperationStatus {
  const it = payloadOf(reply);
  return {
    started: it['started'] === true,
    nonce: text(it['nonce']),
    shares: whole(it['n']),
    threshold: whole(it['t']),
    progress: whole(it['progress']),
    // A verification takes as many as will be needed from then on.
    required: whole(it['required'] ?? it['t']),
    verificationNonce: text(it['verification_nonce']),
  };
}

/**
 * Asks for the operation that `path` tells of.
 * @returns undefined where the server says that there is none.
 * @throws QuorateError `denied`, `sealed`, `server-error` (also where the seal has no such shares).
 */
export async function lookAt(session: Session, path: string, timeout?: number): Promise<OperationStatus | undefined> {
  const reply = await session.request('GET', path, undefined, defined({ timeout }));
  if (reply.status === 400 && says(reply, GONE)) return undefined;
  if (reply.status !== 200) throw refusal(session.peer.name, `GET ${path}`, reply);
  const status = readStatus(reply);
  return status.started ? status : undefined;
}

/** The reply to the start of an operation. It holds no secret, as quorate always supplies the OTP. */
export interface StartReply extends Reply {
  /** The body, byte for byte, for `recordReplyHashes`. */
  readonly text: string;
}

/** @throws QuorateError as `Session.request`. */
export async function requestStart(session: Session, path: string, body: unknown): Promise<StartReply> {
  let text = '';
  const onRaw = (bytes: Uint8Array): void => {
    text = new TextDecoder().decode(bytes);
  };
  return { ...(await session.request('PUT', path, body, { onRaw })), text };
}

/** Whether a start was refused because another operation is under way; HashiCorp Vault: `rekey already in progress`. */
export function isTaken(reply: Reply): boolean {
  return reply.status === 400 && says(reply, ['already in progress']);
}

/** @throws QuorateError `denied`: then nothing was counted. A `SealFailure`: then the operation has had no effect. */
export function readAnswer(peer: string, reply: Reply): Answer {
  const { status } = reply;
  if (status === 200) {
    const it = payloadOf(reply);
    return it['complete'] === true
      ? { kind: 'complete', made: madeOf(it) }
      : { kind: 'counted', progress: whole(it['progress']) };
  }
  if (status === 403) throw refusal(peer, 'the share submission', reply);
  const sealFailure = findSealFailure(peer, reply);
  if (sealFailure !== undefined) throw sealFailure;
  // Both servers mix 400 and 500 for what callers do wrong.
  if (status === 400 || status === 500) {
    if (says(reply, ['already been provided'])) return { kind: 'again' };
    if (says(reply, ['verification must be performed'])) return { kind: 'ended' };
    if (says(reply, GONE) || says(reply, ['incorrect nonce supplied'])) return { kind: 'gone' };
    if (says(reply, WRONG_SET)) return { kind: 'wrong set' };
  }
  return {
    kind: 'unclear',
    code: status === 503 ? 'sealed' : 'server-error',
    why: `status ${status}${said(reply)}`,
  };
}

function madeOf(it: Readonly<Record<string, unknown>>): Made {
  const encoded = text(it['encoded_token']) || text(it['encoded_root_token']);
  if (encoded !== '') return { encoded };
  return {
    issued: {
      shares: texts(it['keys_base64']),
      fingerprints: texts(it['pgp_fingerprints']).map((one) => one.toLowerCase()),
      verificationNonce: text(it['verification_nonce']),
    },
  };
}

function said({ errors }: Reply): string {
  return errors.length === 0 ? '' : `: ${errors.join('; ')}`;
}

function says(reply: Reply, parts: readonly string[]): boolean {
  return reply.errors.some((line) => parts.some((part) => line.toLowerCase().includes(part)));
}

function whole(value: unknown): number {
  return typeof value === 'number' && Number.isInteger(value) ? value : 0;
}

function text(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

function texts(value: unknown): readonly string[] {
  return Array.isArray(value) ? value.map(text) : [];
}
