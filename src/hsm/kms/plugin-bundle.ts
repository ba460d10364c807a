import { closeSync, fstatSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';

/** The sizes in bytes of the parts that bin/build-kms.ts appends, in this order, to the single-file plugin. */
export interface PluginBundleLayout {
  /** pkcs11js's compiled addon. */
  readonly addon: number;
  /** The code of an HSM token's thread. */
  readonly thread: number;
  /** The code of the main thread. */
  readonly main: number;
}

/** The argument with which the plugin only loads its addon, from the folder that the next argument names. */
export const PKCS11_SELF_TEST_ARGUMENT = 'check-addon';
/** The plugin's responses to `PKCS11_SELF_TEST_ARGUMENT`, on standard output. */
export const PKCS11_SELF_TEST_RESULTS = { loaded: 'addon loaded', refused: 'addon refused' } as const;

/** The running plugin file, from which the worker threads' code and addon are read. */
export class PluginBundle {
  readonly file: string;
  readonly #lengths: PluginBundleLayout;
  #threadCode: string | undefined;
  #unpacked = 0;

  constructor(file: string, lengths: PluginBundleLayout) {
    this.file = file;
    this.#lengths = lengths;
  }

  /** Returns the JavaScript (ASCII) for an HSM token's thread. */
  threadCode(): string {
    const { thread, main } = this.#lengths;
    return (this.#threadCode ??= this.#read(thread, thread + main).toString('latin1'));
  }

  /**
   * Writes a new copy of the addon into `folder`. Call `done` to remove it once it is loaded.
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

  /**
   * Reports whether this Node can load the addon.
   * @throws QuorateError `file-invalid` if it cannot be written into `folder`.
   */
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

  #read(length: number, offsetFromEnd: number): Buffer {
    const file = openSync(this.file, 'r');
    try {
      const bytes = Buffer.allocUnsafeSlow(length);
      readSync(file, bytes, 0, length, fstatSync(file).size - offsetFromEnd);
      return bytes;
    } finally {
      closeSync(file);
    }
  }
}

/** Creates the error for an unpacked addon at `path` that an HSM token's thread cannot load. */
export function createAddonLoadError(path: string): QuorateError {
  return new QuorateError(
    'program-missing',
    `the PKCS#11 addon of quorate-kms cannot be loaded from ${dirname(path)}: if that folder is mounted noexec, set TMPDIR to another folder in the plugin stanza's env setting`,
  );
}

/** Creates the error for an unwritable temporary folder, including the remedy. */
export function createTempFolderError(folder: string, error: unknown): QuorateError {
  const code = (error as NodeJS.ErrnoException).code ?? 'unknown error';
  const fix = "set TMPDIR to another folder in the plugin stanza's env setting";
  return new QuorateError(
    'file-invalid',
    code === 'ENOSPC' || code === 'EDQUOT'
      ? `the disk with ${folder} is full (${code}): free some space, or ${fix}`
      : `cannot write to ${folder} (${code}): ${fix}`,
  );
}
