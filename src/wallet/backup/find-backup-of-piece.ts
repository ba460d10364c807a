import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { SignedBackupManifest } from './manifest.ts';
import { identifyPassphrasePieceOwner } from './passphrase-pieces.ts';

/**
 * Returns the backup whose manifest lists a piece.
 * @throws QuorateError `share-invalid`, `share-unknown`.
 */
export function findBackupOfPiece<T extends { readonly signed: SignedBackupManifest }>(
  backups: readonly T[],
  piece: Secret,
): T {
  for (const backup of backups) {
    try {
      identifyPassphrasePieceOwner(backup.signed.manifest, piece);
      return backup;
    } catch (error) {
      if (backups.length === 1 || !isQuorateError(error, 'share-unknown')) throw error;
    }
  }
  throw new QuorateError('share-unknown', 'the input does not belong to any of the backups that are being restored', {
    hint: 'Each backup has different passphrase pieces. Use a file from the pieces folder of the newest backup.',
  });
}
