import { randomFillSync } from 'node:crypto';
import type { WalletBackupConfig, BackupCustodian } from '../../config/wallet-backup.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { encodeSecretHex } from '../../core/hex.ts';
import type { OpenPgp, PgpPublicKeyInfo } from '../../core/openpgp/openpgp.ts';
import { sha256 } from '../shares/envelope.ts';
import type { ShareEpochState, Wallet } from '../shares/share-version-state.ts';
import { withDecryptedShare } from '../shares/stored-share.ts';
import { hashBackupCustodianList } from '../shares/wallet-from-config.ts';
import type { MpcNode } from '../shares/mpc-node-types.ts';
import { signNodeStatement } from '../shares/sign-and-parse-status-statement.ts';
import {
  BACKUP_FORMAT,
  type BackupManifest,
  type BackupManifestCustodian,
  parseBackupManifest,
  getPassphrasePiecePath,
  renderBackupManifest,
  BACKUP_SHARES_FILE,
  type SignedBackupManifest,
  verifyBackupManifest,
} from './manifest.ts';
import { decryptBackup, BACKUP_PASSPHRASE_BYTES, splitPassphrase } from './passphrase-pieces.ts';

/** A backup in memory. Every file is encrypted. */
export interface ShareBackup {
  readonly signed: SignedBackupManifest;
  /** `shares.pgp` and the pieces, by their path in the backup's folder. */
  readonly files: ReadonlyMap<string, Uint8Array>;
}

export interface ShareBackupDependencies {
  readonly openpgp: Pick<
    OpenPgp,
    'checkPublicKey' | 'encryptToKey' | 'encryptWithPassphrase' | 'decryptWithPassphrase'
  >;
  /** Reads a custodian's public key, by the path in quorate.yaml. */
  readonly readKey: (file: string) => Promise<Uint8Array>;
}

/**
 * Encrypts the node's share of a committed epoch with a new passphrase, which is kept only as the custodians' pieces.
 * Tests the result by decrypting it with a threshold of the pieces.
 * @throws QuorateError `key-unusable`, and as `withDecryptedShare`.
 */
export async function createShareBackup(
  wallet: Wallet,
  node: MpcNode,
  epoch: ShareEpochState,
  config: WalletBackupConfig,
  dependencies: ShareBackupDependencies,
): Promise<ShareBackup> {
  const { openpgp } = dependencies;
  const keys = await loadCustodianKeys(config, dependencies);
  const passphraseBytes = randomFillSync(new Uint8Array(BACKUP_PASSPHRASE_BYTES));
  const passphrase = encodeSecretHex(passphraseBytes);
  const pieces = await splitPassphrase(passphraseBytes, keys.length, config.threshold).finally(() =>
    passphraseBytes.fill(0),
  );
  try {
    const { header, shares } = await withDecryptedShare(wallet, node, epoch, async (decrypted) => ({
      header: decrypted.header,
      shares: await openpgp.encryptWithPassphrase(decrypted.salted, passphrase),
    }));
    const files = new Map([[BACKUP_SHARES_FILE, shares]]);
    const custodians: BackupManifestCustodian[] = [];
    for (const [index, piece] of pieces.entries()) {
      const { custodian, key } = keys[index] as (typeof keys)[number];
      const encrypted = new TextEncoder().encode(await piece.expose((bytes) => openpgp.encryptToKey(bytes, key)));
      files.set(getPassphrasePiecePath(custodian.name), encrypted);
      const ssh = omitUndefined({ ssh: custodian.ssh?.fingerprint });
      custodians.push({
        name: custodian.name,
        pgp: key.fingerprint,
        ...ssh,
        encrypted: sha256(encrypted),
        piece: piece.expose(sha256),
      });
    }
    const manifest: BackupManifest = {
      format: BACKUP_FORMAT,
      created: new Date().toISOString(),
      header,
      shares: sha256(shares),
      threshold: config.threshold,
      custodians,
      madeFor: hashBackupCustodianList(config),
      statements: [...epoch.record],
    };
    (await decryptBackup(openpgp, manifest, shares, pieces.slice(-config.threshold))).fill(0);
    const { text, signature } = await signNodeStatement(
      BACKUP_FORMAT,
      renderBackupManifest(manifest),
      node.name,
      node.keys.signer,
    );
    const signed = parseBackupManifest(text, signature);
    verifyBackupManifest(wallet, signed);
    return { signed, files };
  } finally {
    passphrase.wipe();
    for (const piece of pieces) piece.wipe();
  }
}

/** @throws QuorateError `key-unusable` for a key that cannot be used, or is not the pinned one; `file-missing`. */
export async function loadCustodianKeys(
  { custodians }: WalletBackupConfig,
  { openpgp, readKey }: ShareBackupDependencies,
): Promise<readonly { readonly custodian: BackupCustodian; readonly key: PgpPublicKeyInfo }[]> {
  const options = { now: new Date(), minimumValidityDays: 0 };
  return Promise.all(
    custodians.map(async (custodian) => {
      const { name, pgp } = custodian;
      const key = await openpgp.checkPublicKey(await readKey(pgp.file), options).catch((error: unknown) => {
        if (!isQuorateError(error, 'key-unusable')) throw error;
        throw new QuorateError('key-unusable', `cannot use ${name}'s OpenPGP key ${pgp.file}: ${error.message}`, {
          hint: error.hint,
        });
      });
      if (key.fingerprint === pgp.fingerprint) return { custodian, key };
      throw new QuorateError(
        'key-unusable',
        `${pgp.file} does not contain the key that quorate.yaml pins for ${name}`,
        {
          hint: `The file's key has the fingerprint ${key.fingerprint}. Ask ${name} which fingerprint is correct.`,
        },
      );
    }),
  );
}
