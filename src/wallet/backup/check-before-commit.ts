import { mkdtemp, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { QuorateError, rethrowUnexpected } from '../../core/errors.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import { type BackupPlan, isOnSeparateFileSystem } from './backup-copies.ts';
import { loadCustodianKeys } from './create.ts';

/**
 * Checks all that a backup needs but the share: the custodians' keys, and a writable folder for each copy. After the
 * commit, a failure would leave the nodes on shares that have no backup.
 * @throws QuorateError `key-unusable`, `policy`, and file errors.
 */
export async function assertBackupPossible(plan: BackupPlan): Promise<void> {
  try {
    await loadCustodianKeys(plan.config, plan);
    for (const { folder } of plan.folders) {
      await isOnSeparateFileSystem(folder, plan.home);
      // Permissions do not show a read-only mount or a full disk.
      await mkdtemp(join(folder, '.quorate-'))
        .then(rmdir)
        .catch((error: unknown) => {
          throw toFileError(folder, error);
        });
    }
  } catch (error) {
    rethrowUnexpected(error);
    const fix =
      error.code === 'key-unusable'
        ? (error.hint ?? '')
        : "Mount the backup's storage, or correct the node's backup settings.";
    throw new QuorateError(
      error.code,
      `the new epoch is not committed, because it could not be backed up: ${error.message}`,
      {
        hint: `${fix} Then repeat a keyring command, or continue a wallet's refresh with quorate shares refresh WALLET --node NODE.`.trim(),
      },
    );
  }
}
