import { readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { rethrowUnexpected } from '../../core/errors.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import type { PublishedShareStatusStatement, Wallet } from '../shares/share-version-state.ts';
import {
  BACKUP_MANIFEST_FILE,
  BACKUP_SHARES_FILE,
  findCorruptBackupFiles,
  readBackupFile,
  readBackupManifest,
  type SignedBackupManifest,
  verifyBackupManifest,
} from './manifest.ts';
import { isForFormerCustodians } from './outdated-backup.ts';

export interface UsableBackup {
  readonly folder: string;
  readonly signed: SignedBackupManifest;
}

interface BackupSearch {
  readonly newest: UsableBackup | undefined;
  /** The commit records in the verified manifests, including those of other nodes and of damaged backups. */
  readonly statements: readonly PublishedShareStatusStatement[];
  /** The node's unusable backups of epochs after `newest`, latest first. */
  readonly rejected: readonly { readonly epoch: number; readonly problem: string }[];
  /** One message for each folder that cannot be listed. */
  readonly unreadable: readonly string[];
}

/**
 * Finds a node's newest backup whose manifest and encrypted share are valid. Among the copies of one epoch, prefers one
 * for the current custodians, and then the least damaged one.
 * @param folders backups, or folders that contain backups.
 */
export async function findNewestBackup(
  wallet: Wallet,
  node: string,
  folders: readonly string[],
): Promise<BackupSearch> {
  const { candidates, unreadable } = await listCandidates(wallet, folders);
  const usable: (UsableBackup & { readonly epoch: number; readonly rank: number })[] = [];
  const statements: PublishedShareStatusStatement[] = [];
  const rejected: { epoch: number; problem: string }[] = [];
  for (const { folder, epoch, owner } of candidates.sort((a, b) => b.epoch - a.epoch)) {
    if (usable.some((one) => one.epoch > epoch)) break;
    try {
      const signed = await readBackupManifest(folder);
      const { manifest } = signed;
      statements.push(...verifyBackupManifest(wallet, signed).record);
      if (manifest.header.node !== node) continue;
      await readBackupFile(folder, BACKUP_SHARES_FILE, manifest.shares);
      const damaged = (await findCorruptBackupFiles(folder, signed)).length;
      const rank = damaged + (isForFormerCustodians(wallet, manifest) ? manifest.custodians.length + 1 : 0);
      usable.push({ folder, signed, epoch: manifest.header.epoch, rank });
    } catch (error) {
      rethrowUnexpected(error);
      if (owner === node) rejected.push({ epoch, problem: `${error.message}. ${error.hint ?? ''}`.trim() });
    }
  }
  const [newest] = usable.sort((a, b) => b.epoch - a.epoch || a.rank - b.rank);
  return { newest, statements, rejected: rejected.filter(({ epoch }) => epoch > (newest?.epoch ?? 0)), unreadable };
}

/** A folder that claims to be a backup of the wallet. Nothing about it is verified. */
interface Candidate {
  readonly folder: string;
  readonly owner: string;
  readonly epoch: number;
}

async function listCandidates(
  wallet: Wallet,
  folders: readonly string[],
): Promise<{ readonly candidates: Candidate[]; readonly unreadable: readonly string[] }> {
  const candidates: Candidate[] = [];
  const unreadable: string[] = [];
  for (const parent of new Set(folders)) {
    const names = await readdir(parent).catch((error: unknown): string[] => {
      unreadable.push(toFileError(parent, error).message);
      return [];
    });
    candidates.push(
      ...(names.includes(BACKUP_MANIFEST_FILE)
        ? await identifyByManifest(wallet, parent)
        : names.flatMap((name) => identifyByName(wallet, join(parent, name)))),
    );
  }
  return { candidates, unreadable };
}

function identifyByName(wallet: Wallet, folder: string): Candidate[] {
  const [, prefix, epoch] = /^(.+)-epoch-(\d+)-[0-9a-f-]+$/.exec(basename(folder)) ?? [];
  const owner = [...wallet.nodes.keys()].find((node) => prefix === `${wallet.name}-${node}`);
  return owner === undefined ? [] : [{ folder, owner, epoch: Number(epoch) }];
}

/** A backup that is named directly may have been renamed. */
async function identifyByManifest(wallet: Wallet, folder: string): Promise<Candidate[]> {
  try {
    const { header } = (await readBackupManifest(folder)).manifest;
    return header.wallet === wallet.name ? [{ folder, owner: header.node, epoch: header.epoch }] : [];
  } catch (error) {
    rethrowUnexpected(error);
    return identifyByName(wallet, folder);
  }
}
