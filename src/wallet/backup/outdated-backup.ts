import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { rethrowUnexpected } from '../../core/errors.ts';
import type { Wallet } from '../shares/share-version-state.ts';
import { type BackupManifest, readBackupManifest, verifyBackupManifest } from './manifest.ts';

/** Reports whether quorate.yaml no longer lists the threshold and the custodians of a backup. */
export function isForFormerCustodians(wallet: Wallet, { header, madeFor }: BackupManifest): boolean {
  return wallet.backups?.get(header.node) !== madeFor;
}

/**
 * Looks in `folders` for a backup of a later epoch. Its manifest proves that all nodes have committed that epoch, so
 * no server is needed.
 */
export async function findLaterBackedUpEpoch(
  wallet: Wallet,
  epoch: number,
  folders: readonly string[],
): Promise<number | undefined> {
  const candidates: { readonly folder: string; readonly epoch: number }[] = [];
  for (const parent of new Set(folders)) {
    // Most machines have only some of the folders.
    for (const name of await readdir(parent).catch(() => [])) {
      const namedEpoch = Number(/-epoch-(\d+)-[0-9a-f-]+$/.exec(name)?.[1]);
      if (name.startsWith(`${wallet.name}-`) && namedEpoch > epoch)
        candidates.push({ folder: join(parent, name), epoch: namedEpoch });
    }
  }
  for (const { folder } of candidates.sort((a, b) => b.epoch - a.epoch)) {
    try {
      const verified = verifyBackupManifest(wallet, await readBackupManifest(folder));
      if (verified.epoch > epoch) return verified.epoch;
    } catch (error) {
      rethrowUnexpected(error);
    }
  }
  return undefined;
}
