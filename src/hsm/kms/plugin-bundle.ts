import { closeSync, fstatSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';

/** What bin/build-kms.ts puts into the one-file program: how many bytes each part has. They stand at its end, in this order. */
export interface PluginBundleLayout {
  /** pkcs11js's compiled addon. */
  readonly addon: number;
  /** The program of a token's thread. */
  readonly thread: number;
  /** The program of the main thread. */
  readonly main: number;
}

/** The argument with which the plugin only loads its addon, from the folder that the next argument names. */
export const CHECK_ADDON_ARGUMENT = 'check-addon';
/** The plugin's answers to `CHECK_ADDON_ARGUMENT`, on standard output. */
export const ADDON_CHECK_RESULTS = { loaded: 'addon loaded', refused: 'addon refused' } as const;

/** The file that this process runs, of which a thread needs other parts than the main thread. */
export class PluginBundle {
  readonly file: string;
  readonly #lengths: PluginBundleLayout;
  #threadCode: string | undefined;
  #unpacked = 0;

  constructor(file: string, lengths: PluginBundleLayout) {
    this.file = file;
    this.#lengths = lengths;
  }

  /** JavaScript for a token's thread; ASCII. */
  threadCode(): string {
    const { thread, main } = this.#lengths;
    return (this.#threadCode ??= this.#read(thread, thread + main).toString('latin1'));
  }

  /**
   * Writes the addon into `folder`, at each call. `done` removes that: once it is loaded, it is not needed any more.
   * @throws QuorateError `file-invalid`.
   */
  unpackAddon(folder: string): { readonly path: string; readonly done: () => void } {
    const { addon, thread, main } = this.#lengths;
    const path = join(folder, `pkcs11-${(this.#unpacked += 1)}.node`);
    const done = (): void => {
      rmSync(path, { force: true });
    };
    try {
      writeFileSync(path, this.#read(addon, addon + thread + main), { mode: 0o700, flag: 'wx' });
    } catch (error) {
      done();
      throw createTempFolderError(dirname(folder), error);
    }
    return { path, done };
  }

  /** Whether this Node can load the addon. @throws QuorateError `file-invalid` if it cannot be written into `folder`. */
  canLoadAddon(folder: string): boolean {
    const { path, done } = this.unpackAddon(folder);
    try {
      process.dlopen({ exports: {} }, path);
      return true;
    } catch {
      return false;
    } finally {
      done();
    }
  }

  #read(length: number, beforeEnd: number): Buffer {
    const file = openSync(this.file, 'r');
    try {
      const bytes = Buffer.allocUnsafeSlow(length);
      readSync(file, bytes, 0, length, fstatSync(file).size - beforeEnd);
      return bytes;
    } finally {
      closeSync(file);
    }
  }
}

/** What a token's thread says when the addon that waits at `path` does not load. */
export function createAddonLoadError(path: string): QuorateError {
  return new QuorateError(
    'program-missing',
    `the compiled part of quorate-kms cannot be loaded from ${dirname(path)}: if that is mounted noexec, set TMPDIR to another folder, in env of the plugin stanza`,
  );
}

/** Why nothing can be written into a folder for temporary files, and what helps. */
export function createTempFolderError(folder: string, error: unknown): QuorateError {
  const code = (error as NodeJS.ErrnoException).code ?? 'unknown error';
  const elsewhere = 'set TMPDIR to another folder, in env of the plugin stanza';
  return new QuorateError(
    'file-invalid',
    code === 'ENOSPC' || code === 'EDQUOT'
      ? `the disk with ${folder} is full (${code}): free some space, or ${elsewhere}`
      : `cannot write to ${folder} (${code}): ${elsewhere}`,
  );
}
