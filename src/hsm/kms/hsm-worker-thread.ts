import { parentPort, workerData } from 'node:worker_threads';
import { type ErrorCode, isQuorateError, QuorateError } from '../../core/errors.ts';
import type { HsmKeyInSlot, HsmEncryptedDataKeyShare } from './envelope.ts';
import { type PinAttemptHistory, PinLockoutGuard } from './pin-lockout-guard.ts';
import { collectGarbageWhenIdle } from './free-memory-when-idle.ts';
import type { HsmTokenSettings } from './configuration.ts';
import { HsmTokenSession } from './hsm-token-session.ts';

/** The request and response types of an HSM token's thread. */
export interface HsmWorkerMethods {
  readonly load: { readonly ask: object; readonly answer: undefined };
  readonly prove: { readonly ask: object; readonly answer: HsmKeyInSlot };
  readonly release: { readonly ask: object; readonly answer: undefined };
  readonly reinitialise: { readonly ask: object; readonly answer: undefined };
  readonly wrap: {
    readonly ask: { readonly part: Uint8Array; readonly context: Uint8Array };
    readonly answer: HsmEncryptedDataKeyShare & HsmKeyInSlot;
  };
  readonly unwrap: {
    readonly ask: { readonly share: HsmEncryptedDataKeyShare; readonly context: Uint8Array };
    readonly answer: Uint8Array;
  };
}

export type HsmWorkerMethodName = keyof HsmWorkerMethods;
export type HsmWorkerRequest = {
  [O in HsmWorkerMethodName]: { readonly id: number; readonly operation: O } & HsmWorkerMethods[O]['ask'];
}[HsmWorkerMethodName];
export type HsmWorkerReply =
  | { readonly id: number; readonly answer: HsmWorkerMethods[HsmWorkerMethodName]['answer'] }
  | { readonly id: number; readonly failure: { readonly code: ErrorCode; readonly message: string } };
/** An unsolicited message from a thread. It is also sent before a login, which may never return. */
export interface PinAttemptHistoryMessage {
  readonly pins: PinAttemptHistory;
}

/** The data with which a thread is started. */
export interface HsmWorkerStartupData {
  readonly settings: HsmTokenSettings;
  /** The PIN attempts of earlier workers. */
  readonly pins: PinAttemptHistory;
  /** The path of the unpacked addon. bin/build-kms.ts makes the thread load it from there. */
  readonly addon: string;
}

/** Runs an HSM token's thread, which handles one request at a time. */
function serveToken(): void {
  const port = parentPort;
  if (port === null) throw new QuorateError('bug', 'the HSM token worker was started in the main thread');
  const { settings, pins } = workerData as HsmWorkerStartupData;
  const lockoutGuard = new PinLockoutGuard(pins, (history) => {
    port.postMessage({ pins: history } satisfies PinAttemptHistoryMessage);
  });
  const token = new HsmTokenSession(settings, process.env, lockoutGuard);
  const onActivity = collectGarbageWhenIdle();
  port.on('message', (request: HsmWorkerRequest) => {
    port.postMessage(handleRequest(token, request));
    onActivity();
  });
}

function handleRequest(token: HsmTokenSession, request: HsmWorkerRequest): HsmWorkerReply {
  const { id } = request;
  try {
    return { id, answer: dispatchRequest(token, request) };
  } catch (error) {
    // Only quorate's own messages leave the thread.
    const failure = isQuorateError(error)
      ? { code: error.code, message: error.message }
      : {
          code: 'bug' as const,
          message: `an unexpected error (${error instanceof Error ? error.name : typeof error})`,
        };
    return { id, failure };
  }
}

function dispatchRequest(
  token: HsmTokenSession,
  request: HsmWorkerRequest,
): HsmWorkerMethods[HsmWorkerMethodName]['answer'] {
  switch (request.operation) {
    case 'load':
      token.load();
      return undefined;
    case 'prove':
      return token.prove();
    case 'release':
      token.release();
      return undefined;
    case 'reinitialise':
      token.reinitialise();
      return undefined;
    case 'wrap':
      try {
        return token.wrap(request.part, request.context);
      } finally {
        request.part.fill(0);
      }
    case 'unwrap':
      return token.unwrap(request.share, request.context);
  }
}

/*
 * The entry point of an HSM token's thread. It is separate from the main thread's, so that neither keeps unused code in
 * memory.
 */

serveToken();
