import * as v from 'valibot';
import { storageLocationSchema, storagePathSchema } from './storage-location.ts';

/** Schema of a node's `backup` section in `quorate.yaml`: the custodians, and the folders for the copies. */

const custodian = v.strictObject({
  name: v.pipe(
    v.string(),
    v.maxLength(80),
    v.transform((name) => name.normalize('NFC')),
    v.regex(/^[\p{L}\p{N}][\p{L}\p{N}\p{M} .'@_-]*$/u, "expected a name of letters, digits, spaces and . ' @ _ -"),
  ),
  pgp: v.strictObject({
    file: storagePathSchema,
    fingerprint: v.pipe(
      v.string(),
      v.transform((text) => text.replace(/\s+/g, '').toUpperCase()),
      v.regex(/^[0-9A-F]{40}$/, 'expected the full fingerprint: 40 hexadecimal digits'),
    ),
  }),
  /** The key that signs this custodian's drills and remote receipts. */
  ssh: v.optional(
    v.strictObject({
      fingerprint: v.pipe(
        v.string(),
        v.regex(/^SHA256:[A-Za-z0-9+/]{43}$/, 'expected a fingerprint as printed by ssh-keygen -l: SHA256:...'),
      ),
    }),
  ),
});

const MAX_CUSTODIANS = 32;
const MAX_COPIES = 8;

export const walletBackupSchema = v.pipe(
  v.strictObject({
    /** With 1, a single custodian and a copy of the backup would be enough to read the share. */
    threshold: v.pipe(v.number(), v.integer(), v.minValue(2)),
    custodians: v.pipe(v.array(custodian), v.maxLength(MAX_CUSTODIANS)),
    /** Folders that are neither on the node nor in its cluster. Without any, `shares backup --to` names them. */
    copies: v.optional(v.pipe(v.array(storageLocationSchema), v.maxLength(MAX_COPIES)), []),
  }),
  v.check(
    ({ threshold, custodians }) => threshold <= custodians.length,
    'the threshold is larger than the number of custodians',
  ),
  v.check(
    ({ custodians }) => areDistinct(custodians.flatMap(listCustodianIdentifiers)),
    'two custodians have the same name or the same key',
  ),
);

export type WalletBackupConfig = v.InferOutput<typeof walletBackupSchema>;
export type BackupCustodian = v.InferOutput<typeof custodian>;

/** The values by which two entries are recognised as one person: the name, and each key. */
export function listCustodianIdentifiers({ name, pgp, ssh }: BackupCustodian): string[] {
  return [slugifyCustodianName(name), pgp.fingerprint, ...(ssh === undefined ? [] : [ssh.fingerprint])];
}

/** A custodian's name in file names: `Ann Example` is `ann-example`. */
export function slugifyCustodianName(name: string): string {
  return name
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\p{M}]+/gu, '-')
    .replaceAll(/^-|-$/g, '');
}

function areDistinct(values: readonly string[]): boolean {
  return new Set(values).size === values.length;
}
