import type { ChildProcess } from 'node:child_process';
import type { Worker, WorkerOptions } from 'node:worker_threads';
import { QuorateError } from '../../core/errors.ts';
import type { PinAttemptHistory } from './pin-lockout-guard.ts';
import type {
  HsmWorkerMethodName,
  HsmWorkerMethods,
  PinAttemptHistoryMessage,
  HsmWorkerReply,
  HsmWorkerRequest,
  HsmWorkerStartupData,
} from './hsm-worker-thread.ts';

/** The minimum timeout for the first response, which includes starting a thread and loading the library. */
const LOAD_TIMEOUT_MS = 10_000;

export interface HsmWorkerScript {
  /** Returns the worker's JavaScript source. */
  readonly threadCode: () => string;
  /** Unpacks the compiled addon, which can be loaded until `done` is called. */
  readonly unpackAddon: () => { readonly path: string; readonly done: () => void };
}

interface PendingRequest {
  readonly settle: (reply: HsmWorkerReply) => void;
  readonly giveUp: () => void;
  /** The deadline in milliseconds since 1970; Infinity after `giveUp` has been called. */
  deadlineMs: number;
}

interface WorkerEvents {
  /** Called when the PIN attempt history changes. */
  readonly onPinHistoryChange: (pins: PinAttemptHistory) => void;
  readonly ended: () => void;
}

/** A thread or process that serves one HSM token. Each request has a timeout. */
export class HsmTokenWorker {
  readonly isProcess: boolean;
  readonly #host: TokenHost;
  readonly #timeoutMs: number;
  readonly #pending = new Map<number, PendingRequest>();
  #lastRequestId = 0;
  #hasResponded = false;
  #overdueSince: number | undefined;
  #hasExited = false;
  #timer: NodeJS.Timeout | undefined;
  /** The time at which the timer fires. */
  #timerDeadline = Infinity;

  /** @param timeoutMs for one operation. */
  constructor(
    kind: 'thread' | 'process',
    program: HsmWorkerScript,
    { timeoutMs, ...data }: Omit<HsmWorkerStartupData, 'addon'> & { readonly timeoutMs: number },
    { onPinHistoryChange, ended }: WorkerEvents,
  ) {
    this.isProcess = kind === 'process';
    this.#timeoutMs = timeoutMs;
    const addon = program.unpackAddon();
    const start = this.isProcess ? startProcess : startThread;
    this.#host = start(
      program.threadCode(),
      { ...data, addon: addon.path },
      (message: HsmWorkerReply | PinAttemptHistoryMessage) => {
        if ('pins' in message) {
          onPinHistoryChange(message.pins);
          return;
        }
        if (!this.#hasResponded) addon.done();
        this.#hasResponded = true;
        this.#overdueSince = undefined;
        this.#pending.get(message.id)?.settle(message);
      },
      () => {
        this.#hasExited = true;
        addon.done();
        ended();
        const failure = { code: 'hsm-failed', message: 'the worker thread exited unexpectedly' } as const;
        for (const [id, { settle }] of this.#pending) settle({ id, failure });
      },
    );
  }

  /** Milliseconds since an overdue request was sent; undefined if none is overdue. */
  get overdueMs(): number | undefined {
    return this.#overdueSince === undefined ? undefined : Date.now() - this.#overdueSince;
  }

  /** Whether the worker has exited or hangs, so that another request would be pointless. */
  get isUnresponsive(): boolean {
    return this.#hasExited || this.#overdueSince !== undefined;
  }

  /**
   * Sends a request.
   * @throws QuorateError from the HSM token or its library; `hsm-failed` on timeout.
   */
  ask<O extends HsmWorkerMethodName>(
    operation: O,
    details: HsmWorkerMethods[O]['ask'],
  ): Promise<HsmWorkerMethods[O]['answer']> {
    const timeoutMs = this.#hasResponded ? this.#timeoutMs : Math.max(this.#timeoutMs, LOAD_TIMEOUT_MS);
    return new Promise((resolve, reject) => {
      const id = (this.#lastRequestId += 1);
      const sentAt = Date.now();
      this.#pending.set(id, {
        deadlineMs: sentAt + timeoutMs,
        giveUp: () => {
          this.#overdueSince ??= sentAt;
          reject(
            new QuorateError('hsm-failed', `no response within ${timeoutMs / 1000} s: the PKCS#11 library is hanging`),
          );
        },
        settle: (reply) => {
          this.#pending.delete(id);
          if ('failure' in reply) reject(new QuorateError(reply.failure.code, reply.failure.message));
          else resolve(reply.answer);
        },
      });
      this.#host.post({ id, operation, ...details } as Parameters<TokenHost['post']>[0]);
      this.#scheduleTimeout(sentAt + timeoutMs);
    });
  }

  /** Releases the session, unless the worker hangs, and terminates the worker. */
  async end(): Promise<void> {
    if (this.#overdueSince === undefined) await this.ask('release', {}).catch(() => undefined);
    clearTimeout(this.#timer);
    this.#host.end(this.#overdueSince !== undefined);
  }

  /**
   * Ensures that the timeout timer fires by `deadline`. All requests share one timer, because most finish long before it.
   */
  #scheduleTimeout(deadline: number): void {
    if (deadline >= this.#timerDeadline) return;
    clearTimeout(this.#timer);
    this.#timerDeadline = deadline;
    this.#timer = setTimeout(() => {
      const now = Date.now();
      let next = Infinity;
      for (const pending of this.#pending.values()) {
        if (pending.deadlineMs > now) {
          next = Math.min(next, pending.deadlineMs);
        } else {
          pending.deadlineMs = Infinity;
          pending.giveUp();
        }
      }
      this.#timerDeadline = Infinity;
      this.#scheduleTimeout(next);
    }, deadline - Date.now());
    this.#timer.unref();
  }
}

/** The host of one HSM token's worker: a thread in this process or in a child process. */
interface TokenHost {
  post(request: HsmWorkerRequest): void;
  /**
   * Terminates the host. A thread that hangs in its library exits only if that call returns.
   * @param hangs whether the worker hangs.
   */
  end(hangs: boolean): void;
}

/**
 * Starts a host. The first callback receives each message; the second is called once when the host exits, for any
 * reason.
 */
type TokenHostStarter = (
  code: string,
  data: HsmWorkerStartupData,
  onMessage: (message: HsmWorkerReply | PinAttemptHistoryMessage) => void,
  ended: () => void,
) => TokenHost;

/** Threads hold little data. These limits keep their heaps well below the defaults, which suit a server's workers. */
const WORKER_RESOURCE_LIMITS = { maxYoungGenerationSizeMb: 2, maxOldGenerationSizeMb: 32, stackSizeMb: 2 };

/** The live threads, and whether each can be expected to exit. */
const threads = new Map<Worker, 'works' | 'hangs'>();

/** Reports whether threads would delay the process's exit. A thread that hangs in its library may never exit. */
export function readWorkerThreadState(): 'none' | 'some' | 'hanging' {
  if (threads.size === 0) return 'none';
  return [...threads.values()].includes('works') ? 'some' : 'hanging';
}

function workerOptions(workerData: HsmWorkerStartupData): WorkerOptions {
  return { eval: true, workerData, resourceLimits: WORKER_RESOURCE_LIMITS, trackUnmanagedFds: false };
}

/**
 * Starts a worker thread, which is cheap but cannot be terminated while it hangs.
 * @param code the worker's source.
 */
const startThread: TokenHostStarter = (code, data, onMessage, onExit) => {
  // Loaded lazily, so that it does not delay the handshake, which the server waits for.
  const { Worker } = process.getBuiltinModule('node:worker_threads');
  const worker = new Worker(code, workerOptions(data));
  threads.set(worker, 'works');
  worker.unref();
  worker.on('message', onMessage);
  // An error is followed by the exit event, which is handled below.
  worker.on('error', () => undefined);
  worker.on('exit', () => {
    threads.delete(worker);
    onExit();
  });
  return {
    post: (request) => {
      worker.postMessage(request);
    },
    end: (hangs) => {
      if (hangs) threads.set(worker, 'hangs');
      void worker.terminate();
    },
  };
};

/**
 * The child's main thread only relays messages, so that it can exit with this process even while its worker thread
 * hangs in the library.
 */
const RELAY_SCRIPT = `
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
  process.once('message', ({ code, options }) => {
    const worker = new (require('node:worker_threads').Worker)(code, options);
    worker.on('message', (message) => process.send(message));
    worker.on('error', () => undefined);
    worker.on('exit', () => process.kill(process.pid, 'SIGKILL'));
    process.on('message', (request) => worker.postMessage(request));
  });`;

/** Starts the worker in a child process, which loads a fresh copy of the library. */
const startProcess: TokenHostStarter = (code, data, onMessage, onExit) => {
  const { spawn } = process.getBuiltinModule('node:child_process');
  const flags = process.execArgv.slice(0, process.execArgv.indexOf('-e'));
  const child: ChildProcess = spawn(process.execPath, [...flags, '-e', RELAY_SCRIPT], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    serialization: 'advanced',
  });
  child.on('message', onMessage);
  let hasExited = false;
  const end = (): void => {
    if (hasExited) return;
    hasExited = true;
    onExit();
  };
  // The child could not be started, or is no longer reachable.
  child.on('error', end);
  child.on('exit', end);
  const send = (message: object): void => {
    if (child.connected) child.send(message, () => undefined);
  };
  send({ code, options: workerOptions(data) });
  child.unref();
  child.channel?.unref();
  return { post: send, end: () => void child.kill('SIGKILL') };
};
