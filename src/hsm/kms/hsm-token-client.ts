import { realpathSync } from 'node:fs';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { createPinAttemptHistory, type PinAttemptHistory } from './pin-lockout-guard.ts';
import { formatHsmTokenAndKeyName, type HsmTokenSettings } from './configuration.ts';
import type { HsmWorkerMethodName, HsmWorkerMethods } from './hsm-worker-thread.ts';
import { HsmTokenWorker, type HsmWorkerScript } from './hsm-token-worker.ts';

/** Errors that are retried once after reinitialising the library, because the HSM token may be back or replaced. */
const REINITIALISE_ON_ERRORS = new Set([
  'hsm-session-lost',
  'hsm-token-missing',
  'hsm-token-uninitialised',
  'hsm-failed',
  'hsm-key-missing',
  'hsm-decryption-failed',
]);

/** The number of timeouts after which a response is considered lost. */
const MAX_SILENT_TIMEOUTS = 3;

/** A call was not sent, because an earlier call has timed out and its response may still arrive. */
export class OverdueResponseError extends QuorateError {
  constructor(overdueMs: number) {
    super('hsm-failed', `the PKCS#11 library has not responded for ${Math.round(overdueMs / 1000)} s`);
  }
}

/**
 * A client for one HSM token. It uses a dedicated thread, so that a hanging library blocks neither the server's other
 * calls nor the other tokens. The thread is replaced by a process, which can always be killed, if a response is lost or
 * if reinitialising the library would close other threads' sessions.
 */
export class HsmTokenClient {
  readonly settings: HsmTokenSettings;
  /** The HSM token and its key, such as `hsm-a/seal`. */
  readonly name: string;
  readonly #program: HsmWorkerScript;
  readonly #timeoutMs: number;
  readonly #libraryThreads: LibraryThreads;
  #worker: HsmTokenWorker | undefined;
  /** The kind of the next worker. Only the first can be a thread. */
  #kind: 'thread' | 'process' = 'thread';
  /** The number of times the library was reinitialised or its worker replaced. */
  #reinitialisations = 0;
  #pins: PinAttemptHistory = createPinAttemptHistory();
  #closed = false;

  /** @param timeoutMs for one operation, in milliseconds. */
  constructor(settings: HsmTokenSettings, program: HsmWorkerScript, timeoutMs: number) {
    this.settings = settings;
    this.name = formatHsmTokenAndKeyName(settings);
    this.#program = program;
    this.#timeoutMs = timeoutMs;
    this.#libraryThreads = getLibraryThreads(settings.lib);
  }

  /**
   * Loads and initialises the library, without opening a session.
   * @throws QuorateError
   */
  async load(): Promise<void> {
    await this.#libraryThreads.startInTurn(() => this.#getResponsiveWorker().ask('load', {}));
  }

  /**
   * Calls the HSM token. After an error in `REINITIALISE_ON_ERRORS`, reinitialises the library and retries once.
   * @throws QuorateError from the token or its library; `hsm-failed` on timeout.
   */
  async ask<O extends HsmWorkerMethodName>(
    operation: O,
    details: HsmWorkerMethods[O]['ask'],
  ): Promise<HsmWorkerMethods[O]['answer']> {
    const worker = this.#getResponsiveWorker();
    const reinitialisations = this.#reinitialisations;
    try {
      return await worker.ask(operation, details);
    } catch (error) {
      if (!isQuorateError(error) || !REINITIALISE_ON_ERRORS.has(error.code) || worker.isUnresponsive) throw error;
      // A concurrent call may already have reinitialised it.
      if (reinitialisations === this.#reinitialisations) await this.#reinitialise();
      return this.#getResponsiveWorker().ask(operation, details);
    }
  }

  close(): void {
    this.#closed = true;
    this.#dropWorker();
  }

  /**
   * Returns a responsive worker, starting one if needed.
   * @throws QuorateError `hsm-failed` while an overdue response may still arrive.
   */
  #getResponsiveWorker(): HsmTokenWorker {
    const overdueMs = this.#worker?.overdueMs;
    if (overdueMs !== undefined) {
      if (overdueMs <= MAX_SILENT_TIMEOUTS * this.#timeoutMs) {
        throw new OverdueResponseError(overdueMs);
      }
      this.#dropWorker();
    }
    return (this.#worker ??= this.#start());
  }

  /**
   * Reinitialises the library if no other thread uses it. Otherwise drops the worker, so that a new process loads it.
   */
  async #reinitialise(): Promise<void> {
    this.#reinitialisations += 1;
    const worker = this.#worker;
    if (worker === undefined) return;
    // If this fails, the next call reports the cause.
    if (worker.isProcess || this.#libraryThreads.areOnly(worker))
      await worker.ask('reinitialise', {}).catch(() => undefined);
    else this.#dropWorker();
  }

  #dropWorker(): void {
    void this.#worker?.end();
    this.#worker = undefined;
  }

  #start(): HsmTokenWorker {
    if (this.#closed)
      throw new QuorateError('hsm-failed', 'the seal plugin has already closed its connection to the HSM token');
    const data = { settings: this.settings, pins: this.#pins, timeoutMs: this.#timeoutMs };
    const kind = canLoadInProcess(this.settings.lib) ? this.#kind : 'process';
    const worker = new HsmTokenWorker(kind, this.#program, data, {
      onPinHistoryChange: (pins) => {
        if (this.#worker === worker) this.#pins = pins;
      },
      ended: () => {
        this.#libraryThreads.leave(worker);
        if (this.#worker === worker) this.#worker = undefined;
      },
    });
    if (!worker.isProcess) this.#libraryThreads.join(worker);
    this.#kind = 'process';
    return worker;
  }
}

/**
 * The threads of this process that use one PKCS#11 library. They share its state: finalising it, which is needed to see
 * reconnected HSM tokens, closes the sessions of all of them.
 */
class LibraryThreads {
  readonly #threads = new Set<object>();
  #starting: Promise<unknown> = Promise.resolve();

  join(thread: object): void {
    this.#threads.add(thread);
  }

  leave(thread: object): void {
    this.#threads.delete(thread);
  }

  /** Reports whether `thread` is the library's only user. */
  areOnly(thread: object): boolean {
    return this.#threads.size === 1 && this.#threads.has(thread);
  }

  /**
   * Serialises library initialisation, which need not be thread-safe, and is not in SoftHSM. Once an initialisation
   * hangs (`hsm-failed`), the queued ones fail at once; later calls initialise the library on demand.
   */
  startInTurn<T>(start: () => Promise<T>): Promise<T> {
    const started = this.#starting.then(start);
    this.#starting = started.catch((error: unknown) => {
      if (isQuorateError(error, 'hsm-failed')) throw error;
    });
    this.#starting.catch(() => undefined);
    return started;
  }
}

const libraries = new Map<string, LibraryThreads>();

/** Returns the threads that use the library at `path`. */
function getLibraryThreads(path: string): LibraryThreads {
  const realPath = resolveLibraryPath(path);
  const threads = libraries.get(realPath) ?? new LibraryThreads();
  libraries.set(realPath, threads);
  return threads;
}

/** The library that the threads of this process may load. */
let inProcessLibraryPath: string | undefined;

/**
 * Reports whether a thread of this process may load the library at `path`. Only the first library may be loaded,
 * because it stays until the process exits. Two vendors' libraries bring two copies of the same code and crash each
 * other, mostly at exit (openCryptoki 3.8 with SoftHSM 2.6).
 */
function canLoadInProcess(path: string): boolean {
  inProcessLibraryPath ??= resolveLibraryPath(path);
  return inProcessLibraryPath === resolveLibraryPath(path);
}

/** Resolves a library's real path, so that two paths can be compared. */
export function resolveLibraryPath(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path;
  }
}
