import { slugifyCustodianName } from '../../config/wallet-backup.ts';
import { QuorateError } from '../../core/errors.ts';
import { decodeHex, encodeSecretHex } from '../../core/hex.ts';
import type { OpenPgp } from '../../core/openpgp/openpgp.ts';
import type { Secret } from '../../core/secret.ts';
import { combineShares, splitSecret } from '../../core/shamir.ts';
import { tryConvertToUtf8, trimWhitespaceBytes } from '../../core/text-encoding.ts';
import { assertShareMatchesHeaderHash, sha256 } from '../shares/envelope.ts';
import {
  invalidBackupError,
  type BackupManifest,
  type BackupManifestCustodian,
  BACKUP_SHARES_FILE,
} from './manifest.ts';

/*
 * A backup's passphrase is 32 random bytes in hexadecimal. A piece is one Shamir share of these bytes, as a line of 66
 * hexadecimal digits: 32 values, and then the x-coordinate.
 */

export const BACKUP_PASSPHRASE_BYTES = 32;

/** Splits the passphrase bytes into Shamir shares. The caller wipes the pieces. */
export async function splitPassphrase(bytes: Uint8Array, count: number, threshold: number): Promise<Secret[]> {
  return (await splitSecret(bytes, count, threshold)).map((share) => {
    try {
      return encodeSecretHex(share, '\n');
    } finally {
      share.fill(0);
    }
  });
}

/** Decodes a piece that a person typed or saved. Returns undefined if the text is not a piece. */
function decodePiece(piece: Secret): Uint8Array | undefined {
  const text = piece.expose(tryConvertToUtf8);
  try {
    return decodeHex(trimWhitespaceBytes(text), BACKUP_PASSPHRASE_BYTES + 1);
  } finally {
    text.fill(0);
  }
}

/** @throws QuorateError `share-owner` if the manifest has no custodian with that name. */
export function findBackupCustodian({ custodians }: BackupManifest, name: string): BackupManifestCustodian {
  const custodian = custodians.find(
    (one) => slugifyCustodianName(one.name) === slugifyCustodianName(name.normalize('NFC')),
  );
  if (custodian !== undefined) return custodian;
  throw new QuorateError('share-owner', 'this backup has no custodian with that name', {
    hint: `Its custodians are ${custodians.map((one) => one.name).join(', ')}.`,
  });
}

/**
 * Finds a piece in the manifest.
 * @returns its custodian, and its x-coordinate in hexadecimal.
 * @throws QuorateError `share-invalid`, `share-unknown`; `share-owner` when it is not the piece of `expectedCustodian`.
 */
export function identifyPassphrasePieceOwner(
  manifest: BackupManifest,
  piece: Secret,
  expectedCustodian?: string,
): { readonly custodian: BackupManifestCustodian; readonly x: string } {
  const subject = expectedCustodian === undefined ? 'the input' : `${expectedCustodian}'s input`;
  const bytes = decodePiece(piece);
  if (bytes === undefined) {
    throw new QuorateError('share-invalid', `${subject} is not a valid piece of the backup passphrase`, {
      hint: "A piece of the backup passphrase has 66 hexadecimal digits. Use the custodian's file from the backup's pieces folder.",
    });
  }
  const line = encodeSecretHex(bytes, '\n');
  const x = (bytes.at(-1) ?? 0).toString(16).padStart(2, '0');
  const hash = line.expose(sha256);
  line.wipe();
  bytes.fill(0);
  const custodian = manifest.custodians.find((one) => one.piece === hash);
  if (custodian === undefined) {
    const { node, epoch } = manifest.header;
    throw new QuorateError(
      'share-unknown',
      `${subject} does not belong to this backup of ${node} (key share epoch ${epoch})`,
      {
        hint: "Each backup has different passphrase pieces. Use the file from this backup's pieces folder.",
      },
    );
  }
  if (expectedCustodian === undefined || custodian.name === expectedCustodian) return { custodian, x };
  throw new QuorateError('share-owner', `${subject} is ${custodian.name}'s backup piece, not ${expectedCustodian}'s`);
}

/**
 * Decrypts `shares.pgp` with a threshold of distinct pieces.
 * @returns the salt and the share, which match the manifest's header. The caller wipes them.
 * @throws QuorateError `backup-invalid`, `share-invalid`.
 */
export async function decryptBackup(
  openpgp: Pick<OpenPgp, 'decryptWithPassphrase'>,
  manifest: BackupManifest,
  shares: Uint8Array,
  pieces: readonly Secret[],
): Promise<Uint8Array> {
  const decoded = pieces.flatMap((piece) => decodePiece(piece) ?? []);
  const bytes = await combineShares(decoded).finally(() => {
    for (const one of decoded) one.fill(0);
  });
  const passphrase = encodeSecretHex(bytes);
  bytes.fill(0);
  const salted = await openpgp.decryptWithPassphrase(shares, passphrase).finally(() => {
    passphrase.wipe();
  });
  if (salted === undefined)
    throw invalidBackupError(
      `cannot decrypt ${BACKUP_SHARES_FILE} with the custodians' pieces of the backup passphrase`,
      'Use the backup of another key share version (epoch).',
    );
  try {
    assertShareMatchesHeaderHash(salted, manifest.header);
    return salted;
  } catch (error) {
    salted.fill(0);
    throw error;
  }
}
