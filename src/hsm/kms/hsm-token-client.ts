import { realpathSync } from 'node:fs';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { createPinAttemptHistory, type PinAttemptHistory } from './pin-lockout-guard.ts';
import { formatHsmTokenAndKeyName, type HsmTokenSettings } from './configuration.ts';
import type { HsmWorkerMethodName, HsmWorkerMethods } from './thread.ts';
import { HsmTokenWorker, type HsmWorkerScript } from './hsm-token-worker.ts';

/** After these the token is asked once more by a library that was initialised again: it may be back, or be another one. */
const REINITIALISE_ON_ERRORS = new Set([
  'hsm-session-lost',
  'hsm-token-missing',
  'hsm-token-uninitialised',
  'hsm-failed',
  'hsm-key-missing',
  'hsm-decryption-failed',
]);

/** Time-outs after which an answer is taken to be lost. */
const MAX_SILENT_TIMEOUTS = 3;

/**
 * A token, asked through a thread of its own, so that a library that hangs stops neither the server's other calls nor the
 * other tokens. A thread whose answer is lost is given up, and so is one that would have to end the sessions of others to
 * see its token again: a process takes its place, which can be ended whatever its library does.
 */
export class HsmTokenClient {
  readonly settings: HsmTokenSettings;
  /** `hsm-a/seal` */
  readonly name: string;
  readonly #program: HsmWorkerScript;
  readonly #timeout: number;
  readonly #neighbours: LibraryThreads;
  #line: HsmTokenWorker | undefined;
  /** What asks the token next; a thread is only where it begins. */
  #kind: 'thread' | 'process' = 'thread';
  /** Counts how often the library was initialised again, here or by another process. */
  #renewals = 0;
  #pins: PinAttemptHistory = createPinAttemptHistory();
  #closed = false;

  /** @param timeout ms for one operation. */
  constructor(settings: HsmTokenSettings, program: HsmWorkerScript, timeout: number) {
    this.settings = settings;
    this.name = formatHsmTokenAndKeyName(settings);
    this.#program = program;
    this.#timeout = timeout;
    this.#neighbours = getLibraryThreads(settings.lib);
  }

  /** Loads and initialises the library, no more. @throws QuorateError */
  async load(): Promise<void> {
    await this.#neighbours.startInTurn(() => this.#answering().ask('load', {}));
  }

  /**
   * Asks the token; where it may help, once more after the library was initialised again.
   * @throws QuorateError what the token or its library said; `hsm-failed` when it does not answer in time.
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
      // Somebody else may have done that meanwhile.
      if (renewals === this.#renewals) await this.#renew();
      return this.#answering().ask(operation, details);
    }
  }

  close(): void {
    this.#closed = true;
    this.#leave();
  }

  /** @throws QuorateError `hsm-failed` while an answer is overdue that may still come. */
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

  /** Has the library initialised again, where that disturbs nobody else; else another process is to load it. */
  async #renew(): Promise<void> {
    this.#renewals += 1;
    const line = this.#line;
    if (line === undefined) return;
    // Where that fails, the next answer says why.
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
    const kind = isOwnLibrary(this.settings.lib) ? this.#kind : 'process';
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
 * The threads of this process that use one PKCS#11 library. It has one state for all of them: who finalises it, as must be
 * done to see tokens that came back, ends the sessions of the others.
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

  /** Whether nobody uses the library but `thread`. */
  areOnly(thread: object): boolean {
    return this.#threads.size === 1 && this.#threads.has(thread);
  }

  /**
   * Starts the library for one after the other: it need not bear to be initialised by two threads at once, and SoftHSM
   * does not. Once that hangs (`hsm-failed`) nobody else is kept waiting; each call then starts it where it has to.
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

/** Those of the library at `path`. */
function getLibraryThreads(path: string): LibraryThreads {
  const real = resolveLibraryPath(path);
  const found = libraries.get(real) ?? new LibraryThreads();
  libraries.set(real, found);
  return found;
}

/** The library that the threads of this process may load. */
let own: string | undefined;

/**
 * Whether a thread of this process may load the library at `path`: the first one only, as it stays until the process ends.
 * Two vendors' libraries bring two copies of the same code, and crash each other, mostly at the end (openCryptoki 3.8
 * beside SoftHSM 2.6).
 */
function isOwnLibrary(path: string): boolean {
  own ??= resolveLibraryPath(path);
  return own === resolveLibraryPath(path);
}

/** Where a library is, for whoever wants to know whether two paths are one. */
export function resolveLibraryPath(path: string): string {
  try {
    return realpathSync(path);
  } catch {
    return path;
  }
}
