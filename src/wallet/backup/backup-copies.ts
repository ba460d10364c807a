import { randomBytes } from 'node:crypto';
import { mkdir, readdir, realpath, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { WalletBackupConfig } from '../../config/wallet-backup.ts';
import type { StorageLocation } from '../../config/storage-location.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import { syncFolder, writeNewFile } from '../../core/files/files.ts';
import { sha256OfText } from '../shares/envelope.ts';
import type { BackupReport, ShareEpochState, Wallet } from '../shares/share-version-state.ts';
import { hashBackupCustodianList } from '../shares/wallet-from-config.ts';
import type { MpcNode } from '../shares/mpc-node-types.ts';
import { publishBackupReport } from '../shares/backup-reports.ts';
import { type ShareBackup, type ShareBackupDependencies, createShareBackup } from './create.ts';
import {
  listEncryptedBackupFiles,
  BACKUP_MANIFEST_FILE,
  PASSPHRASE_PIECES_FOLDER,
  readBackupFile,
  readBackupManifest,
  BACKUP_SIGNATURE_FILE,
  type SignedBackupManifest,
  verifyBackupManifest,
} from './manifest.ts';
import { COMBINE_PASSPHRASE_PIECES_SCRIPT, renderRestoreInstructions } from './restore-instructions.ts';

/** The folders and custodians of a node's backups. */
export interface BackupPlan extends ShareBackupDependencies {
  readonly config: WalletBackupConfig;
  /** The absolute paths of all copies. `listed` is the hash of a copy's entry in quorate.yaml. */
  readonly folders: readonly (StorageLocation & { readonly listed?: string })[];
  /** Returns the time of each custodian's last valid drill in a backup's folder. */
  readonly readDrills: (folder: string, signed: SignedBackupManifest) => Promise<ReadonlyMap<string, string>>;
  /** The node's home folder. The copies must survive its loss. */
  readonly home: string;
}

export interface BackupCopy {
  /** The folder of the backup itself. */
  readonly folder: string;
  readonly offDisk: boolean;
  readonly region?: string;
  readonly written: boolean;
}

/** A backup in a folder, or the reason why it is unusable. */
type FoundBackup = { readonly folder: string } & (
  | { readonly backup: ShareBackup }
  | { readonly problem: string; readonly hasOtherKeys?: true }
);

/**
 * Ensures that every folder of the plan holds the backup of a committed epoch, and reads each copy back. Copies an
 * existing backup rather than creating another, and never overwrites or deletes one. If a folder fails, the others
 * still get their copies, and the report is published before the error is thrown, even if it lists no copy.
 * @throws QuorateError `file-missing`, `file-invalid`, `backup-invalid`, `epoch-stale`, and as `createShareBackup`.
 */
export async function ensureBackupCopies(
  wallet: Wallet,
  node: MpcNode,
  epoch: ShareEpochState,
  plan: BackupPlan,
): Promise<{ readonly report: BackupReport; readonly copies: readonly BackupCopy[] }> {
  const failures: QuorateError[] = [];
  const recordFailure = (error: unknown): void => {
    rethrowUnexpected(error);
    failures.push(error);
  };
  const targets = [];
  for (const { folder, region, listed } of plan.folders) {
    try {
      const offDisk = await isOnSeparateFileSystem(folder, plan.home);
      targets.push({
        folder,
        offDisk,
        region,
        listed,
        found: await findBackups(wallet, node.name, epoch, plan.config, folder),
      });
    } catch (error) {
      recordFailure(error);
    }
  }
  const emptyReport: BackupReport = {
    wallet: wallet.name,
    epoch: epoch.epoch,
    time: new Date().toISOString(),
    commit: sha256OfText(epoch.commit ?? ''),
    custodians: hashBackupCustodianList(plan.config),
    copies: [],
    drills: [],
  };
  const reportNoCopy = async (error: unknown): Promise<never> => {
    rethrowUnexpected(error);
    await publishBackupReport(wallet, node, emptyReport);
    throw error;
  };
  if (targets.length === 0 && failures[0] !== undefined) return reportNoCopy(failures[0]);
  // A backup would let the program seal under a version number that another key already has.
  const rival = targets.flatMap(({ found }) => found).find((one) => 'hasOtherKeys' in one);
  if (rival !== undefined) {
    return reportNoCopy(
      new QuorateError('epoch-stale', `${rival.folder} holds other keys for epoch ${epoch.epoch} than ${node.name}`, {
        hint: "The node's disk and KV store are from an abandoned history. Restore their latest snapshots, or restore that backup to an empty home folder and KV store with quorate node recover.",
      }),
    );
  }
  const [existing] = targets.flatMap(({ found }) => found.filter((one) => 'backup' in one));
  const backup =
    existing?.backup ?? (await createShareBackup(wallet, node, epoch, plan.config, plan).catch(reportNoCopy));
  const { hash } = backup.signed;
  const copies: BackupCopy[] = [];
  const reportedCopies: BackupReport['copies'] = [];
  for (const { folder: parent, offDisk, region, listed, found } of targets) {
    try {
      const existingFolder = found.find((one) => 'backup' in one && one.backup.signed.hash === hash)?.folder;
      const folder = existingFolder ?? (await writeCopy(parent, backup));
      if (existingFolder === undefined) await readBackup(wallet, folder);
      copies.push({ folder, offDisk, ...omitUndefined({ region }), written: existingFolder === undefined });
      reportedCopies.push({ offDisk, ...omitUndefined({ region, listed }) });
    } catch (error) {
      recordFailure(error);
    }
  }
  const drills = await collectLastDrills(plan, copies, backup.signed);
  const report: BackupReport = { ...emptyReport, manifest: hash, copies: reportedCopies, drills };
  const [failure] = failures;
  if (failure === undefined) return { report, copies };
  if (copies.length === 0) return reportNoCopy(failure);
  await publishBackupReport(wallet, node, report);
  const verifiedNote = `The backup was verified in ${copies.map(({ folder }) => folder).join(', ')}.`;
  throw new QuorateError(failure.code, failure.message, { hint: `${verifiedNote} ${failure.hint ?? ''}` });
}

/** Returns each custodian's last valid drill in any of the copies. */
async function collectLastDrills(
  { readDrills }: BackupPlan,
  copies: readonly BackupCopy[],
  signed: SignedBackupManifest,
): Promise<BackupReport['drills']> {
  const last = new Map<string, string>();
  for (const { folder } of copies.filter(({ written }) => !written)) {
    for (const [custodian, time] of await readDrills(folder, signed)) {
      if (time > (last.get(custodian) ?? '')) last.set(custodian, time);
    }
  }
  return [...last].map(([custodian, time]) => ({ custodian, time }));
}

/** Reads and verifies all files of a node's backups of an epoch in `parent`. Skips backups for other custodians. */
export async function findBackups(
  wallet: Wallet,
  node: string,
  epoch: ShareEpochState,
  config: WalletBackupConfig,
  parent: string,
): Promise<FoundBackup[]> {
  const names = await readdir(parent).catch((error: unknown) => {
    throw toFileError(parent, error);
  });
  const found: FoundBackup[] = [];
  for (const name of names.filter((one) => one.startsWith(formatBackupPrefix(wallet.name, node, epoch.epoch))).sort()) {
    const folder = join(parent, name);
    try {
      const { backup, commit } = await readBackup(wallet, folder);
      const { header, madeFor } = backup.signed.manifest;
      if (commit === epoch.commit && header.node === node && madeFor === hashBackupCustodianList(config))
        found.push({ folder, backup });
      if (commit !== epoch.commit && header.node === node && wallet.kind === 'keyring')
        found.push({ folder, problem: 'it holds other keys for this epoch', hasOtherKeys: true });
    } catch (error) {
      rethrowUnexpected(error);
      found.push({ folder, problem: error.message });
    }
  }
  return found;
}

async function readBackup(
  wallet: Wallet,
  folder: string,
): Promise<{ readonly backup: ShareBackup; readonly commit: string | undefined }> {
  const signed = await readBackupManifest(folder);
  const { commit } = verifyBackupManifest(wallet, signed);
  const files = new Map<string, Uint8Array>();
  for (const [file, hash] of listEncryptedBackupFiles(signed.manifest)) {
    files.set(file, await readBackupFile(folder, file, hash));
  }
  return { backup: { signed, files }, commit };
}

const formatBackupPrefix = (wallet: string, node: string, epoch: number): string => `${wallet}-${node}-epoch-${epoch}-`;

/** Writes a copy under a temporary name and renames it, so that an interrupted write never looks like a backup. */
async function writeCopy(parent: string, { signed, files }: ShareBackup): Promise<string> {
  const { wallet, node, epoch } = signed.manifest.header;
  const name = `${formatBackupPrefix(wallet, node, epoch)}${signed.hash.slice(0, 8)}`;
  const suffix = randomBytes(3).toString('hex');
  const temporaryFolder = join(parent, `.${name}.${suffix}`);
  const allFiles = new Map<string, string | Uint8Array>([
    ...files,
    ['combine.py', COMBINE_PASSPHRASE_PIECES_SCRIPT],
    ['README.txt', renderRestoreInstructions(signed.manifest)],
    [BACKUP_SIGNATURE_FILE, `${signed.signature}\n`],
    [BACKUP_MANIFEST_FILE, signed.text],
  ]);
  try {
    await mkdir(join(temporaryFolder, PASSPHRASE_PIECES_FOLDER), { recursive: true, mode: 0o700 });
    for (const [file, data] of allFiles) await writeNewFile(join(temporaryFolder, file), data);
    // A damaged copy keeps its name, and stays for inspection.
    const folder = join(parent, (await readdir(parent)).includes(name) ? `${name}-${suffix}` : name);
    await rename(temporaryFolder, folder);
    await syncFolder(parent);
    return folder;
  } catch (error) {
    await rm(temporaryFolder, { recursive: true, force: true }).catch(() => undefined);
    throw toFileError(parent, error);
  }
}

/**
 * Reports whether a folder is on a different file system from the node's keys. Does not create a missing folder, which
 * usually means a failed mount.
 * @throws QuorateError `file-missing`; `policy` for a folder inside the node's home.
 */
export async function isOnSeparateFileSystem(folder: string, home: string): Promise<boolean> {
  const realFolder = await realpath(folder).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw toFileError(folder, error);
    throw new QuorateError('file-missing', `the backup folder ${folder} does not exist`, {
      hint: "Mount the backup folder's storage, or correct the path, and run quorate shares backup.",
    });
  });
  const realHome = await realpath(home);
  if (`${realFolder}/`.startsWith(`${realHome}/`)) {
    throw new QuorateError('policy', `the backup folder ${folder} is inside the node's home folder`, {
      hint: 'Use a folder on separate storage, so that the backup survives the loss of the node.',
    });
  }
  return (await stat(realFolder)).dev !== (await stat(realHome)).dev;
}
