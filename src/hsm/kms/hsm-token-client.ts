import { realpathSync } from 'node:fs';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { createPinAttemptHistory, type PinAttemptHistory } from './pin-lockout-guard.ts';
import { formatHsmTokenAndKeyName, type HsmTokenSettings } from './configuration.ts';
import type { HsmWorkerMethodName, HsmWorkerMethods } from './thread.ts';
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
  readonly #timeout: number;
  readonly #neighbours: LibraryThreads;
  #line: HsmTokenWorker | undefined;
  /** The kind of the next worker. Only the first can be a thread. */
  #kind: 'thread' | 'process' = 'thread';
  /** The number of times the library was reinitialised or its worker replaced. */
  #renewals = 0;
  #pins: PinAttemptHistory = createPinAttemptHistory();
  #closed = false;

  /** @param timeout for one operation, in milliseconds. */
  constructor(settings: HsmTokenSettings, program: HsmWorkerScript, timeout: number) {
    this.settings = settings;
    this.name = formatHsmTokenAndKeyName(settings);
    this.#program = program;
    this.#timeout = timeout;
    this.#neighbours = getLibraryThreads(settings.lib);
  }

  /**
   * Loads and initialises the library, without opening a session.
   * @throws QuorateError
   */
  async load(): Promise<void> {
    await this.#neighbours.startInTurn(() => this.#answering().ask('load', {}));
  }

  /**
   * Calls the HSM token. After an error in `REINITIALISE_ON_ERRORS`, reinitialises the library and retries once.
   * @throws QuorateError from the token or its library; `hsm-failed` on timeout.
   */
  async ask<O extends HsmWorkerMethodName>(
    operation: O,
    details: HsmWorkerMethods[O]['ask'],
  ): Promise<HsmWorkerMethods[O]['answer']> {
    const line = this.#answering();
    const renewals = this.#renewals;
    try {
      return await line.ask(operation, details);
    } catch (error) {
      if (!isQuorateError(error) || !REINITIALISE_ON_ERRORS.has(error.code) || line.isMute) throw error;
      // A concurrent call may already have reinitialised it.
      if (renewals === this.#renewals) await this.#renew();
      return this.#answering().ask(operation, details);
    }
  }

  close(): void {
    this.#closed = true;
    this.#leave();
  }

  /**
   * Returns a responsive worker, starting one if needed.
   * @throws QuorateError `hsm-failed` while an overdue response may still arrive.
   */
  #answering(): HsmTokenWorker {
    const silence = this.#line?.silence;
    if (silence !== undefined) {
      if (silence <= MAX_SILENT_TIMEOUTS * this.#timeout) {
        const seconds = Math.round(silence / 1000).toString();
        throw new QuorateError('hsm-failed', `its library hangs, and has not responded for ${seconds} s`);
      }
      this.#leave();
    }
    return (this.#line ??= this.#start());
  }

  /**
   * Reinitialises the library if no other thread uses it. Otherwise drops the worker, so that a new process loads it.
   */
  async #renew(): Promise<void> {
    this.#renewals += 1;
    const line = this.#line;
    if (line === undefined) return;
    // If this fails, the next call reports the cause.
    if (line.isProcess || this.#neighbours.areOnly(line)) await line.ask('reinitialise', {}).catch(() => undefined);
    else this.#leave();
  }

  #leave(): void {
    void this.#line?.end();
    this.#line = undefined;
  }

  #start(): HsmTokenWorker {
    if (this.#closed) throw new QuorateError('hsm-failed', 'the seal is closed');
    const data = { settings: this.settings, pins: this.#pins, timeout: this.#timeout };
    const kind = canLoadInProcess(this.settings.lib) ? this.#kind : 'process';
    const line = new HsmTokenWorker(kind, this.#program, data, {
      learnt: (pins) => {
        if (this.#line === line) this.#pins = pins;
      },
      ended: () => {
        this.#neighbours.leave(line);
        if (this.#line === line) this.#line = undefined;
      },
    });
    if (!line.isProcess) this.#neighbours.join(line);
    this.#kind = 'process';
    return line;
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
  const real = resolveLibraryPath(path);
  const found = libraries.get(real) ?? new LibraryThreads();
  libraries.set(real, found);
  return found;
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
