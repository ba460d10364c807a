import { parentPort, workerData } from 'node:worker_threads';
import { type ErrorCode, isQuorateError, QuorateError } from '../../core/errors.ts';
import type { HsmKeyInSlot, HsmEncryptedDataKeyShare } from './envelope.ts';
import { type PinAttemptHistory, PinLockoutGuard } from './pin-lockout-guard.ts';
import { collectGarbageWhenIdle } from './idle-garbage-collection.ts';
import type { HsmTokenSettings } from './configuration.ts';
import { HsmTokenSession } from './hsm-token-session.ts';

/** What a token's thread is asked, and what each answer is. */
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
/** What a thread says unasked, also before a login that never ends. */
export interface PinAttemptHistoryMessage {
  readonly pins: PinAttemptHistory;
}

/** What a thread is started with. */
export interface HsmWorkerStartupData {
  readonly settings: HsmTokenSettings;
  /** What those before it have learnt. */
  readonly pins: PinAttemptHistory;
  /** Where the compiled addon waits; bin/build-kms.ts has it loaded from there. */
  readonly addon: string;
}

/** The body of a token's thread: answers one request after the other. */
function serveToken(): void {
  const port = parentPort;
  if (port === null) throw new QuorateError('bug', 'a token is served in a thread of its own');
  const { settings, pins } = workerData as HsmWorkerStartupData;
  const memory = new PinLockoutGuard(pins, (known) => {
    port.postMessage({ pins: known } satisfies PinAttemptHistoryMessage);
  });
  const token = new HsmTokenSession(settings, process.env, memory);
  const worked = collectGarbageWhenIdle();
  port.on('message', (request: HsmWorkerRequest) => {
    port.postMessage(reply(token, request));
    worked();
  });
}

function reply(token: HsmTokenSession, request: HsmWorkerRequest): HsmWorkerReply {
  const { id } = request;
  try {
    return { id, answer: perform(token, request) };
  } catch (error) {
    // Nothing but words of our own leaves the thread.
    const failure = isQuorateError(error)
      ? { code: error.code, message: error.message }
      : {
          code: 'bug' as const,
          message: `an unexpected error (${error instanceof Error ? error.name : typeof error})`,
        };
    return { id, failure };
  }
}

function perform(token: HsmTokenSession, request: HsmWorkerRequest): HsmWorkerMethods[HsmWorkerMethodName]['answer'] {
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

/* The program of a token's thread. It is separate from the main thread's, so that none holds in memory what it never runs. */

serveToken();
