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
} from './thread.ts';

/** ms for the first answer, which takes a thread to start, and a library to load. */
const LOAD_TIMEOUT_MS = 10_000;

export interface HsmWorkerScript {
  /** JavaScript. */
  readonly threadCode: () => string;
  /** The compiled addon, ready to be loaded, until `done`. */
  readonly unpackAddon: () => { readonly path: string; readonly done: () => void };
}

interface Waiting {
  readonly settle: (reply: HsmWorkerReply) => void;
  readonly giveUp: () => void;
  /** When, in ms since 1970; never again once that has been done. */
  limit: number;
}

interface LineEvents {
  /** What is known of the PINs has changed. */
  readonly learnt: (pins: PinAttemptHistory) => void;
  readonly ended: () => void;
}

/** A thread or process that asks one token: requests, each with a time-out, and their answers. */
export class HsmTokenWorker {
  readonly isProcess: boolean;
  readonly #host: TokenHost;
  readonly #timeout: number;
  readonly #waiting = new Map<number, Waiting>();
  #next = 0;
  #answered = false;
  #silentSince: number | undefined;
  #hasEnded = false;
  #timer: NodeJS.Timeout | undefined;
  /** When that fires. */
  #watched = Infinity;

  /** @param timeout ms for one operation. */
  constructor(
    kind: 'thread' | 'process',
    program: HsmWorkerScript,
    { timeout, ...data }: Omit<HsmWorkerStartupData, 'addon'> & { readonly timeout: number },
    { learnt, ended }: LineEvents,
  ) {
    this.isProcess = kind === 'process';
    this.#timeout = timeout;
    const addon = program.unpackAddon();
    const start = this.isProcess ? startProcess : startThread;
    this.#host = start(
      program.threadCode(),
      { ...data, addon: addon.path },
      (message: HsmWorkerReply | PinAttemptHistoryMessage) => {
        if ('pins' in message) {
          learnt(message.pins);
          return;
        }
        if (!this.#answered) addon.done();
        this.#answered = true;
        this.#silentSince = undefined;
        this.#waiting.get(message.id)?.settle(message);
      },
      () => {
        this.#hasEnded = true;
        addon.done();
        ended();
        const failure = { code: 'hsm-failed', message: 'its thread has terminated unexpectedly' } as const;
        for (const [id, { settle }] of this.#waiting) settle({ id, failure });
      },
    );
  }

  /** For how many ms an answer is overdue; undefined where none is. */
  get silence(): number | undefined {
    return this.#silentSince === undefined ? undefined : Date.now() - this.#silentSince;
  }

  /** Whether there is no use in asking it again now. */
  get isMute(): boolean {
    return this.#hasEnded || this.#silentSince !== undefined;
  }

  /** @throws QuorateError what the token or its library said; `hsm-failed` when there is no answer in time. */
  ask<O extends HsmWorkerMethodName>(
    operation: O,
    details: HsmWorkerMethods[O]['ask'],
  ): Promise<HsmWorkerMethods[O]['answer']> {
    const timeout = this.#answered ? this.#timeout : Math.max(this.#timeout, LOAD_TIMEOUT_MS);
    return new Promise((resolve, reject) => {
      const id = (this.#next += 1);
      const asked = Date.now();
      this.#waiting.set(id, {
        limit: asked + timeout,
        giveUp: () => {
          this.#silentSince ??= asked;
          reject(new QuorateError('hsm-failed', `no response within ${timeout / 1000} s: its library hangs`));
        },
        settle: (reply) => {
          this.#waiting.delete(id);
          if ('failure' in reply) reject(new QuorateError(reply.failure.code, reply.failure.message));
          else resolve(reply.answer);
        },
      });
      this.#host.post({ id, operation, ...details } as Parameters<TokenHost['post']>[0]);
      this.#watchUntil(asked + timeout);
    });
  }

  /** Lets go of the session, where that still can be done, and ends. */
  async end(): Promise<void> {
    if (this.#silentSince === undefined) await this.ask('release', {}).catch(() => undefined);
    clearTimeout(this.#timer);
    this.#host.end(this.#silentSince !== undefined);
  }

  /** Sees to it that whoever waits until `limit` is given up then: one timer for all, as most are answered long before. */
  #watchUntil(limit: number): void {
    if (limit >= this.#watched) return;
    clearTimeout(this.#timer);
    this.#watched = limit;
    this.#timer = setTimeout(() => {
      const now = Date.now();
      let next = Infinity;
      for (const waiting of this.#waiting.values()) {
        if (waiting.limit > now) {
          next = Math.min(next, waiting.limit);
        } else {
          waiting.limit = Infinity;
          waiting.giveUp();
        }
      }
      this.#watched = Infinity;
      this.#watchUntil(next);
    }, limit - Date.now());
    this.#timer.unref();
  }
}

/** What runs the program of one token: a thread of this process, or a thread of a process of its own. */
interface TokenHost {
  post(request: HsmWorkerRequest): void;
  /** Ends it at once; a thread that hangs in its library, when that comes back, if ever. @param hangs whether it does. */
  end(hangs: boolean): void;
}

/** @param said is given each message. @param ended is called once, when it has ended, by itself or not. */
type Start = (
  code: string,
  data: HsmWorkerStartupData,
  said: (message: HsmWorkerReply | PinAttemptHistoryMessage) => void,
  ended: () => void,
) => TokenHost;

/** Threads hold little; the bounds keep their heaps from growing to what a server's worker would be allowed. */
const HEAP = { maxYoungGenerationSizeMb: 2, maxOldGenerationSizeMb: 32, stackSizeMb: 2 };

/** Those that have not ended, and whether it is of use to wait until they do. */
const threads = new Map<Worker, 'works' | 'hangs'>();

/** What would hold up the end of the process: a thread that hangs in its library may never end. */
export function readWorkerThreadState(): 'none' | 'some' | 'hanging' {
  if (threads.size === 0) return 'none';
  return [...threads.values()].includes('works') ? 'some' : 'hanging';
}

function workerOptions(workerData: HsmWorkerStartupData): WorkerOptions {
  return { eval: true, workerData, resourceLimits: HEAP, trackUnmanagedFds: false };
}

/** Takes little memory and time, but cannot be ended while it hangs. @param code the program. */
const startThread: Start = (code, data, said, ended) => {
  // Loaded only now: the server waits for the handshake, and for this it does not.
  const { Worker } = process.getBuiltinModule('node:worker_threads');
  const worker = new Worker(code, workerOptions(data));
  threads.set(worker, 'works');
  worker.unref();
  worker.on('message', said);
  // It ends then, which is what counts.
  worker.on('error', () => undefined);
  worker.on('exit', () => {
    threads.delete(worker);
    ended();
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
 * All that the process does itself is to pass messages on, so that it can end when this one does, even while its thread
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

/** The same in a process of its own, with the library as it is when it has just been loaded. */
const startProcess: Start = (code, data, said, ended) => {
  const { spawn } = process.getBuiltinModule('node:child_process');
  const flags = process.execArgv.slice(0, process.execArgv.indexOf('-e'));
  const child: ChildProcess = spawn(process.execPath, [...flags, '-e', RELAY_SCRIPT], {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    serialization: 'advanced',
  });
  child.on('message', said);
  let over = false;
  const end = (): void => {
    if (over) return;
    over = true;
    ended();
  };
  // It cannot be started, or not be reached any more.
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
