import { constants } from 'node:fs';
import { open, unlink } from 'node:fs/promises';
import { toFileError } from './file-errors.ts';
import { createNewFile } from './files.ts';
import type { Secret } from '../secret.ts';

/** The destination of a credential. It is opened first, so that no credential is issued that cannot be delivered. */
export interface SecretSink {
  /** @throws QuorateError `file-invalid` if the disk is full or the reader has exited. */
  write(text: Secret): Promise<void>;
  /** Closes the sink. After a failure, removes any partial output. */
  end(failed: boolean): Promise<void>;
}

/**
 * Creates a sink that writes a new file with mode 0600.
 * @throws QuorateError `file-exists`, `file-missing`, `file-invalid`.
 */
export async function createFileSink(path: string): Promise<SecretSink> {
  const handle = await createNewFile(path);
  return {
    async write(text) {
      try {
        await text.expose((bytes) => handle.writeFile(bytes));
        await handle.sync();
      } catch (error) {
        throw toFileError(path, error);
      }
    },
    async end(failed) {
      await handle.close().catch(() => undefined);
      if (failed) await unlink(path).catch(() => undefined);
    },
  };
}

/**
 * Creates a sink that appends to an existing file, such as the one that GITHUB_ENV names.
 * @throws QuorateError `file-missing`, `file-invalid`.
 */
export async function createAppendSink(path: string): Promise<SecretSink> {
  const handle = await open(path, constants.O_WRONLY | constants.O_APPEND).catch((error: unknown) => {
    throw toFileError(path, error);
  });
  const { size } = await handle.stat();
  return {
    async write(text) {
      try {
        await text.expose((bytes) => handle.writeFile(bytes));
      } catch (error) {
        throw toFileError(path, error);
      }
    },
    async end(failed) {
      if (failed) await handle.truncate(size).catch(() => undefined);
      await handle.close().catch(() => undefined);
    },
  };
}
