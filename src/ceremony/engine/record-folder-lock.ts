import { basename, dirname, join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { withFileLock, readLockState } from '../../core/files/file-lock.ts';

/**
 * Runs one session of the ceremony in `folder`, while no other process of this machine runs one: both would write the
 * same record and give shares to the same operation. The files of the lock are hidden, and beside the folder, whose own
 * files an auditor counts.
 * @throws QuorateError `ceremony-locked`; whatever `work` throws.
 */
export function withRecordFolderLock<T>(folder: string, work: () => Promise<T>): Promise<T> {
  return withFileLock(getRecordLockPath(folder), { patience: 0, busy }, work);
}

/** Whether a process of this machine runs the ceremony in `folder`, or the last one that did was killed. */
export const readRecordFolderLockState = (folder: string): ReturnType<typeof readLockState> =>
  readLockState(getRecordLockPath(folder));

/** The name is that of all releases, which may run beside this one. */
const getRecordLockPath = (folder: string): string => join(dirname(folder), `.${basename(folder)}.sitting`);

function busy(): QuorateError {
  return new QuorateError('ceremony-locked', 'this ceremony is already running in another process on this machine', {
    hint: 'Continue in that process. If it was abandoned, stop it, then resume the ceremony.',
  });
}
