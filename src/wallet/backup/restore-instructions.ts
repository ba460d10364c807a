import { type BackupManifest, BACKUP_MANIFEST_FILE, PASSPHRASE_PIECES_FOLDER, BACKUP_SHARES_FILE } from './manifest.ts';

/** A script that is stored with each backup, so that it can be decrypted without quorate. */

export const COMBINE_PASSPHRASE_PIECES_SCRIPT = `# Reads the decrypted pieces, one per line, and prints the passphrase of ${BACKUP_SHARES_FILE}.
# Shamir's secret sharing over GF(2^8) with the AES polynomial.
# The last byte of each piece is its x coordinate.
import sys
def mul(a, b):
    return 0 if b == 0 else (a if b & 1 else 0) ^ mul((a << 1) ^ (0x11B if a & 0x80 else 0), b >> 1)
def div(a, b):
    return next(q for q in range(256) if mul(q, b) == a)
pieces = {bytes.fromhex(line) for line in sys.stdin.read().split()}
secret = bytes(32)
for p in pieces:
    weight = 1
    for q in pieces - {p}:
        weight = mul(weight, div(q[-1], q[-1] ^ p[-1]))
    secret = bytes(s ^ mul(y, weight) for s, y in zip(secret, p))
print(secret.hex())
`;

export function renderRestoreInstructions({ header, threshold, custodians }: BackupManifest): string {
  return `Backup of the key share of ${header.node}, wallet ${header.wallet}, epoch ${header.epoch}

${threshold} of these custodians are required to decrypt this backup:
${custodians.map(({ name }) => `  ${name}`).join('\n')}

With quorate, on the node:

  quorate shares restore ${header.wallet} --node ${header.node} --backup THIS-FOLDER

Without quorate, on an offline machine with GnuPG and Python 3. Work in a copy
of this folder in memory (/dev/shm). Each custodian decrypts their own piece:

  gpg --decrypt ${PASSPHRASE_PIECES_FOLDER}/NAME.pgp >> pieces.txt

Then, with the pieces of ${threshold} custodians:

  python3 combine.py < pieces.txt | gpg --batch --pinentry-mode loopback \\
    --passphrase-fd 0 --output salted --decrypt ${BACKUP_SHARES_FILE}
  echo '${header.hash}  salted' |
    sha256sum --check
  tail -c +33 salted > share

The file "share" holds the bytes that the node stored. Its scheme, index and
commitment are under "header" in ${BACKUP_MANIFEST_FILE}. It only works with the other
nodes' shares of epoch ${header.epoch}.
`;
}
