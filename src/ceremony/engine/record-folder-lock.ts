import { basename, dirname, join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { withFileLock, readLockState } from '../../core/files/file-lock.ts';

/**
 * Runs one session of the ceremony in `folder`, excluding other processes on this machine: two would write the same
 * record and submit shares to the same operation. The lock files are hidden and outside the folder, because an auditor
 * accounts for every file in it.
 * @throws QuorateError `ceremony-locked`; any error from `work`.
 */
export function withRecordFolderLock<T>(folder: string, work: () => Promise<T>): Promise<T> {
  return withFileLock(getRecordLockPath(folder), { patience: 0, busy: alreadyRunningError }, work);
}

/**
 * Reports whether a process on this machine is running the ceremony in `folder`, or the last such process was killed.
 */
export const readRecordFolderLockState = (folder: string): ReturnType<typeof readLockState> =>
  readLockState(getRecordLockPath(folder));

/** Returns the lock's path. The name must stay the same across releases, which may run side by side. */
const getRecordLockPath = (folder: string): string => join(dirname(folder), `.${basename(folder)}.sitting`);

function alreadyRunningError(): QuorateError {
  return new QuorateError('ceremony-locked', 'this ceremony is already running in another process on this machine', {
    hint: 'Continue in that process. If it was abandoned, stop it, then resume the ceremony.',
  });
}
