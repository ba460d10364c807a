import { join } from 'node:path';
import * as v from 'valibot';
import { pieceName } from '../../config/wallet-backup.ts';
import { assertFault, isQuorateError, QuorateError } from '../../core/errors.ts';
import { readBounded } from '../../core/files/files.ts';
import { utf8OrBytes } from '../../core/text.ts';
import { hashOf, headerSchema, MAX_SHARE_BYTES, sha256 } from '../shares/envelope.ts';
import { type EpochView, isSignedByNode, publishedSchema, viewOf, type Wallet } from '../shares/epochs.ts';
import { committedHeader } from '../shares/own-share.ts';
import { hashSchema } from '../shares/statement.ts';

export const BACKUP_FORMAT = 'quorate-backup/1';
export const MANIFEST_FILE = 'manifest.json';
export const SIGNATURE_FILE = 'manifest.sig';
export const SHARES_FILE = 'shares.pgp';
export const PIECES_FOLDER = 'pieces';
export const pieceFile = (custodian: string): string => `${PIECES_FOLDER}/${pieceName(custodian)}.pgp`;

const MAX_MANIFEST_BYTES = 2 << 20;
const MAX_FILE_BYTES = MAX_SHARE_BYTES + (64 << 10);

const custodianSchema = v.strictObject({
  name: v.pipe(v.string(), v.regex(/^[^\p{C}]{1,80}$/u)),
  pgp: v.pipe(v.string(), v.regex(/^[0-9A-F]{40}$/)),
  ssh: v.exactOptional(v.pipe(v.string(), v.regex(/^SHA256:[A-Za-z0-9+/]{43}$/))),
  /** SHA-256 of the custodian's file, and of the line that it decrypts to. */
  encrypted: hashSchema,
  piece: hashSchema,
});

const manifestSchema = v.strictObject({
  format: v.literal(BACKUP_FORMAT),
  created: v.pipe(v.string(), v.isoTimestamp()),
  /** The share's header, with wallet, node, epoch, index and commitment. */
  header: headerSchema,
  /** SHA-256 of `shares.pgp`. */
  shares: hashSchema,
  threshold: v.pipe(v.number(), v.integer(), v.minValue(2)),
  custodians: v.array(custodianSchema),
  /** The hash of the custodians, as statements name them. */
  madeFor: hashSchema,
  /** The staged shares and the commit record of the epoch, for the case that every store is lost. */
  statements: v.array(publishedSchema),
});

export type Manifest = v.InferOutput<typeof manifestSchema>;
export type ManifestCustodian = Manifest['custodians'][number];

/** A manifest with its exact text. Its signature is not checked yet. */
export interface SignedManifest {
  readonly manifest: Manifest;
  readonly text: string;
  readonly signature: string;
  /** SHA-256 of the text: the backup's identity. */
  readonly hash: string;
}

export function renderManifest(manifest: Manifest): string {
  return `${JSON.stringify(v.parse(manifestSchema, manifest), undefined, 2)}\n`;
}

/** @throws QuorateError `backup-invalid`. */
export function parseManifest(text: string, signature: string): SignedManifest {
  const result = v.safeParse(v.pipe(v.string(), v.parseJson(), manifestSchema), text);
  if (!result.success) throw invalidBackup(`${MANIFEST_FILE} is corrupt, or is not a backup manifest`);
  return { manifest: result.output, text, signature: signature.trim(), hash: hashOf(text) };
}

/** @throws QuorateError `file-missing` for a folder without a manifest, `backup-invalid`. */
export async function readManifest(folder: string): Promise<SignedManifest> {
  const text = await readBounded(join(folder, MANIFEST_FILE), MAX_MANIFEST_BYTES).catch((error: unknown) => {
    if (!isQuorateError(error, 'file-missing')) throw error;
    throw new QuorateError('file-missing', `${folder} has no ${MANIFEST_FILE}`, {
      hint: 'Specify the folder of a single backup, named WALLET-NODE-epoch-N-ID.',
    });
  });
  const decode = (bytes: Uint8Array): string => new TextDecoder().decode(asWritten(bytes));
  return parseManifest(decode(text), decode(await readBackupFile(folder, SIGNATURE_FILE)));
}

/**
 * Checks that the node's pinned key signed the manifest, and that all nodes committed the share in it.
 * @returns the epoch as the manifest's statements describe it.
 * @throws QuorateError `backup-invalid`.
 */
export function verifyManifest(wallet: Wallet, { manifest, text, signature }: SignedManifest): EpochView {
  const { wallet: name, node, epoch, hash } = manifest.header;
  if (name !== wallet.name)
    throw invalidBackup(`this backup belongs to the wallet ${name}`, 'Use the backup of this wallet.');
  if (!isSignedByNode(wallet, BACKUP_FORMAT, { node, text, signature }, epoch)) {
    throw invalidBackup(
      `the backup manifest was modified, or was not signed with one of ${node}'s keys in quorate.yaml`,
      'Use another copy. If the node has a new signing key, add the old key to former-signing-keys.',
    );
  }
  const view = viewOf(wallet, manifest.statements).epochs.get(epoch);
  if (view !== undefined && committedHeader(wallet, view, node)?.hash === hash) return view;
  throw invalidBackup(
    `the backup manifest has no commit record for epoch ${epoch} signed by the nodes in quorate.yaml`,
    'Use the quorate.yaml with the nodes and signing keys of that epoch.',
  );
}

/** Reads a file of a backup, and compares it with its hash in the manifest. @throws QuorateError `backup-invalid`. */
export async function readBackupFile(folder: string, file: string, hash?: string): Promise<Uint8Array> {
  const bytes = await readBounded(join(folder, file), MAX_FILE_BYTES).catch((error: unknown) => {
    throw isQuorateError(error, 'file-missing') ? invalidBackup(`${join(folder, file)} is missing`) : error;
  });
  if (hash === undefined || sha256(bytes) === hash) return bytes;
  const normalised = asWritten(bytes);
  if (sha256(normalised) === hash) return normalised;
  throw invalidBackup(`${join(folder, file)} is corrupt: its checksum does not match the manifest`);
}

/** The path and the hash of each encrypted file of a backup. */
export function listEncryptedFiles({ shares, custodians }: Manifest): readonly (readonly [string, string])[] {
  return [[SHARES_FILE, shares], ...custodians.map(({ name, encrypted }) => [pieceFile(name), encrypted] as const)];
}

/** The problems of the encrypted files in a backup's folder, one message for each. */
export async function findDamage(folder: string, { manifest }: SignedManifest): Promise<string[]> {
  const problems: string[] = [];
  for (const [file, hash] of listEncryptedFiles(manifest)) {
    await readBackupFile(folder, file, hash).catch((error: unknown) => {
      assertFault(error);
      problems.push(error.message);
    });
  }
  return problems;
}

/** A text file as quorate wrote it, after an archiver, mail program or editor has changed its encoding or line ends. */
export function asWritten(bytes: Uint8Array): Uint8Array {
  const text = new TextDecoder().decode(utf8OrBytes(bytes));
  return new TextEncoder().encode(`${text.replaceAll(/\r\n?/g, '\n').trimEnd()}\n`);
}

export function invalidBackup(message: string, hint = 'Use another copy of the backup.'): QuorateError {
  return new QuorateError('backup-invalid', message, { hint });
}
