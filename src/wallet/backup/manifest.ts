import { join } from 'node:path';
import * as v from 'valibot';
import { slugifyCustodianName } from '../../config/wallet-backup.ts';
import { rethrowUnexpected, isQuorateError, QuorateError } from '../../core/errors.ts';
import { readFileWithLimit } from '../../core/files/files.ts';
import { tryConvertToUtf8 } from '../../core/text-encoding.ts';
import { sha256OfText, shareHeaderSchema, MAX_MPC_SHARE_BYTES, sha256 } from '../shares/envelope.ts';
import {
  type ShareEpochState,
  isSignedByNode,
  publishedShareStatusStatementSchema,
  computeWalletState,
  suggestRaisingLastEpoch,
  type Wallet,
} from '../shares/share-version-state.ts';
import { findCommittedShareHeader } from '../shares/stored-share.ts';
import { statementHashSchema } from '../shares/sign-and-parse-status-statement.ts';
import { MAX_RECORD_FILE_BYTES } from '../shares/record-size.ts';

export const BACKUP_FORMAT = 'quorate-backup/1';
export const BACKUP_MANIFEST_FILE = 'manifest.json';
export const BACKUP_SIGNATURE_FILE = 'manifest.sig';
export const BACKUP_SHARES_FILE = 'shares.pgp';
export const PASSPHRASE_PIECES_FOLDER = 'pieces';
export const getPassphrasePiecePath = (custodian: string): string =>
  `${PASSPHRASE_PIECES_FOLDER}/${slugifyCustodianName(custodian)}.pgp`;

const MAX_FILE_BYTES = MAX_MPC_SHARE_BYTES + (64 << 10);

const custodianSchema = v.strictObject({
  name: v.pipe(v.string(), v.regex(/^[^\p{C}]{1,80}$/u)),
  pgp: v.pipe(v.string(), v.regex(/^[0-9A-F]{40}$/)),
  ssh: v.exactOptional(v.pipe(v.string(), v.regex(/^SHA256:[A-Za-z0-9+/]{43}$/))),
  /** SHA-256 of the custodian's file, and of the line that it decrypts to. */
  encrypted: statementHashSchema,
  piece: statementHashSchema,
});

const manifestSchema = v.strictObject({
  format: v.literal(BACKUP_FORMAT),
  created: v.pipe(v.string(), v.isoTimestamp()),
  /** The share's header, with wallet, node, epoch, index and commitment. */
  header: shareHeaderSchema,
  /** SHA-256 of `shares.pgp`. */
  shares: statementHashSchema,
  threshold: v.pipe(v.number(), v.integer(), v.minValue(2)),
  custodians: v.array(custodianSchema),
  /** Hash of the threshold and custodians, as used in backup reports. */
  madeFor: statementHashSchema,
  /** The epoch's staged statements and commit record, in case every KV store is lost. */
  statements: v.array(publishedShareStatusStatementSchema),
});

export type BackupManifest = v.InferOutput<typeof manifestSchema>;
export type BackupManifestCustodian = BackupManifest['custodians'][number];

/** A manifest with its exact text. Its signature is not checked yet. */
export interface SignedBackupManifest {
  readonly manifest: BackupManifest;
  readonly text: string;
  readonly signature: string;
  /** SHA-256 of the text: the backup's identity. */
  readonly hash: string;
}

export function renderBackupManifest(manifest: BackupManifest): string {
  return `${JSON.stringify(v.parse(manifestSchema, manifest), undefined, 2)}\n`;
}

/** @throws QuorateError `backup-invalid`. */
export function parseBackupManifest(text: string, signature: string): SignedBackupManifest {
  const result = v.safeParse(v.pipe(v.string(), v.parseJson(), manifestSchema), text);
  if (!result.success) throw invalidBackupError(`${BACKUP_MANIFEST_FILE} is corrupt, or is not a backup manifest`);
  return { manifest: result.output, text, signature: signature.trim(), hash: sha256OfText(text) };
}

/** @throws QuorateError `file-missing` for a folder without a manifest, `backup-invalid`. */
export async function readBackupManifest(folder: string): Promise<SignedBackupManifest> {
  const text = await readFileWithLimit(join(folder, BACKUP_MANIFEST_FILE), MAX_RECORD_FILE_BYTES).catch(
    (error: unknown) => {
      if (!isQuorateError(error, 'file-missing')) throw error;
      throw new QuorateError('file-missing', `${folder} has no ${BACKUP_MANIFEST_FILE}`, {
        hint: 'Specify the folder of a single backup, named WALLET-NODE-epoch-N-ID.',
      });
    },
  );
  const decode = (bytes: Uint8Array): string => new TextDecoder().decode(normaliseTextFile(bytes));
  return parseBackupManifest(decode(text), decode(await readBackupFile(folder, BACKUP_SIGNATURE_FILE)));
}

/**
 * Verifies that the node's pinned key signed the manifest, and that all nodes committed the share in it.
 * @returns the epoch's state, computed from the manifest's statements.
 * @throws QuorateError `backup-invalid`.
 */
export function verifyBackupManifest(
  wallet: Wallet,
  { manifest, text, signature }: SignedBackupManifest,
): ShareEpochState {
  const { wallet: name, node, epoch, hash } = manifest.header;
  if (name !== wallet.name)
    throw invalidBackupError(`this backup belongs to the wallet ${name}`, 'Use the backup of this wallet.');
  const isSigned = (pinned: Wallet): boolean => isSignedByNode(pinned, BACKUP_FORMAT, { node, text, signature }, epoch);
  const findApprovedEpoch = (pinned: Wallet): ShareEpochState | undefined => {
    const state = isSigned(pinned) ? computeWalletState(pinned, manifest.statements).epochs.get(epoch) : undefined;
    return state !== undefined && findCommittedShareHeader(pinned, state, node)?.hash === hash ? state : undefined;
  };
  const epochState = findApprovedEpoch(wallet);
  if (epochState !== undefined) return epochState;
  const lastEpochHint = suggestRaisingLastEpoch(wallet, (pinned) => findApprovedEpoch(pinned)?.epoch ?? 0);
  if (lastEpochHint !== undefined)
    throw invalidBackupError(`the backup relies on a signing key that is not valid for epoch ${epoch}`, lastEpochHint);
  if (!isSigned(wallet)) {
    throw invalidBackupError(
      `the backup manifest was modified, or was not signed with one of ${node}'s keys in quorate.yaml`,
      'Use another copy. If the node has a new signing key, add the old key to former-signing-keys.',
    );
  }
  throw invalidBackupError(
    `the backup manifest does not prove that the MPC nodes in quorate.yaml approved this share (key share epoch ${epoch})`,
    'Use the version of quorate.yaml that was current when the backed-up share was created: it has the right MPC nodes and signing keys.',
  );
}

/** Reads a file of a backup, and compares it with its hash in the manifest. @throws QuorateError `backup-invalid`. */
export async function readBackupFile(folder: string, file: string, hash?: string): Promise<Uint8Array> {
  const bytes = await readFileWithLimit(join(folder, file), MAX_FILE_BYTES).catch((error: unknown) => {
    throw isQuorateError(error, 'file-missing') ? invalidBackupError(`${join(folder, file)} is missing`) : error;
  });
  if (hash === undefined || sha256(bytes) === hash) return bytes;
  const normalised = normaliseTextFile(bytes);
  if (sha256(normalised) === hash) return normalised;
  throw invalidBackupError(`${join(folder, file)} is corrupt: its checksum does not match the manifest`);
}

/** Returns the path and hash of each encrypted file of a backup. */
export function listEncryptedBackupFiles({
  shares,
  custodians,
}: BackupManifest): readonly (readonly [string, string])[] {
  return [
    [BACKUP_SHARES_FILE, shares],
    ...custodians.map(({ name, encrypted }) => [getPassphrasePiecePath(name), encrypted] as const),
  ];
}

/** Returns one message for each encrypted file of a backup that is missing, unreadable or corrupt. */
export async function findCorruptBackupFiles(folder: string, { manifest }: SignedBackupManifest): Promise<string[]> {
  const problems: string[] = [];
  for (const [file, hash] of listEncryptedBackupFiles(manifest)) {
    await readBackupFile(folder, file, hash).catch((error: unknown) => {
      rethrowUnexpected(error);
      problems.push(error.message);
    });
  }
  return problems;
}

/** Undoes changes that an archiver, mail program or editor made to a text file's encoding or line endings. */
export function normaliseTextFile(bytes: Uint8Array): Uint8Array {
  const text = new TextDecoder().decode(tryConvertToUtf8(bytes));
  return new TextEncoder().encode(`${text.replaceAll(/\r\n?/g, '\n').trimEnd()}\n`);
}

export function invalidBackupError(message: string, hint = 'Use another copy of the backup.'): QuorateError {
  return new QuorateError('backup-invalid', message, { hint });
}
