import { rethrowUnexpected } from '../../core/errors.ts';
import { isFileSystemError } from '../../core/files/file-errors.ts';
import type { Unreadable } from './facts.ts';

/** Converts a failed read to a fact, so that one failure affects only the answers that need that read. */
export async function attemptRead<T>(read: () => Promise<T>): Promise<T | Unreadable> {
  try {
    return await read();
  } catch (error) {
    if (isFileSystemError(error)) return { problem: (error as Error).message };
    rethrowUnexpected(error);
    return { problem: error.message };
  }
}
