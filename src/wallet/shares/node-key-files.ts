import { generateKeyPairSync } from 'node:crypto';
import { promises } from 'node:fs';
import { join } from 'node:path';
import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { withFileLock } from '../../core/files/file-lock.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import {
  createFileAtomically,
  ignoreMissingFile,
  readSecretFile,
  readTextFile,
  replaceFile,
  syncFolder,
} from '../../core/files/files.ts';
import { type HpkeDecryptor, createDecryptorFromPem } from './hpke.ts';
import type { MpcNodeKeys, MpcNodeLocalState, MpcNodeStateFile } from './mpc-node-types.ts';
import { createAlwaysFailingSigner, type NodeSigner, createSignerFromPem } from './signing.ts';

/**
 * A node's home folder holds its signing key, and each wallet's epoch keys and state. It has mode 0700, is on the
 * node's own disk, and must not be in any backup that leaves the node. Its files:
 * signing.key, WALLET.epoch-N.key, WALLET.state.json, WALLET.commit.json, WALLET.lock.… (while the state is locked)
 */

/** How long to wait for another process to release the lock on a wallet's state. */
const STATE_LOCK_TIMEOUT_MS = 120_000;
const PKCS8 = { type: 'pkcs8', format: 'pem' } as const;
const SIGNING_KEY_FILE = 'signing.key';
/** Name of the systemd credential that holds the signing key. */
const SIGNING_KEY_CREDENTIAL = 'quorate-signing-key';

const stateSchema = v.strictObject({
  committed: v.pipe(v.number(), v.integer(), v.minValue(0)),
  decided: v.exactOptional(
    v.strictObject({ epoch: v.pipe(v.number(), v.integer(), v.minValue(1)), decision: v.string() }),
  ),
  signed: v.exactOptional(v.pipe(v.number(), v.integer(), v.minValue(1))),
  early: v.exactOptional(v.array(v.string())),
  booted: v.exactOptional(v.pipe(v.number(), v.integer(), v.minValue(1))),
});

/**
 * Generates the signing key, unless it exists.
 * @returns the signer, and whether the key is new.
 * @throws QuorateError `file-mode`, `key-unusable`, and file errors.
 */
export async function ensureSigningKeyFile(
  home: string,
  credentialsFolder?: string,
): Promise<{ readonly signer: NodeSigner; readonly made: boolean }> {
  const credentialSigner = await loadCredentialSigner(credentialsFolder);
  if (credentialSigner !== undefined) return { signer: credentialSigner, made: false };
  const pem = generateKeyPairSync('ed25519').privateKey.export(PKCS8).toString();
  try {
    await createFileAtomically(join(home, SIGNING_KEY_FILE), pem);
    return { signer: createSignerFromPem(pem), made: true };
  } catch (error) {
    if (!isQuorateError(error, 'file-exists')) throw error;
    const signer = await findSigner(home);
    if (signer === undefined) throw missingSigningKeyError(home);
    return { signer, made: false };
  }
}

/** A systemd credential takes precedence over the file in the node's folder. */
async function findSigner(home: string, credentialsFolder?: string): Promise<NodeSigner | undefined> {
  return (await loadCredentialSigner(credentialsFolder)) ?? loadSigner(join(home, SIGNING_KEY_FILE));
}

/** Returns the error for a node whose signing key is not in its folder. */
function missingSigningKeyError(home: string): QuorateError {
  return new QuorateError(
    'file-missing',
    `${join(home, SIGNING_KEY_FILE)} does not exist: this node has no signing key`,
    {
      hint:
        'Check --home. On a new MPC node, run quorate shares enroll. If only the signing key is lost, create a new one with that command. ' +
        'Then have an operator run quorate shares replace-key. To replace a lost machine, run quorate node recover.',
    },
  );
}

async function loadCredentialSigner(credentialsFolder = ''): Promise<NodeSigner | undefined> {
  return credentialsFolder === '' ? undefined : loadSigner(join(credentialsFolder, SIGNING_KEY_CREDENTIAL));
}

const loadSigner = (file: string): Promise<NodeSigner | undefined> => loadPrivateKey(file, createSignerFromPem);

/** Reads a private key file and parses it with `parse`. Returns undefined if the file does not exist. */
async function loadPrivateKey<T>(file: string, parse: (pem: string) => T): Promise<T | undefined> {
  const pem = await readSecretFile(file).catch((error: unknown) => {
    if (isQuorateError(error, 'file-missing')) return undefined;
    throw error;
  });
  try {
    return pem === undefined ? undefined : parse(pem.exposeText());
  } finally {
    pem?.wipe();
  }
}

/**
 * Opens the node's key files for one wallet.
 * @param credentialsFolder systemd's credentials folder, which may hold the signing key instead of `home`.
 * @throws QuorateError `file-mode`, `key-unusable`.
 */
export async function openNodeKeyFiles(home: string, wallet: string, credentialsFolder?: string): Promise<MpcNodeKeys> {
  const getEpochKeyPath = (epoch: number): string => join(home, `${wallet}.epoch-${epoch}.key`);
  const loadDecryptor = (epoch: number): Promise<HpkeDecryptor | undefined> =>
    loadPrivateKey(getEpochKeyPath(epoch), createDecryptorFromPem);
  return {
    signer: (await findSigner(home, credentialsFolder)) ?? createAlwaysFailingSigner(missingSigningKeyError(home)),
    opener: loadDecryptor,
    make: async (epoch) => {
      const pem = generateKeyPairSync('x25519').privateKey.export(PKCS8).toString();
      await createFileAtomically(getEpochKeyPath(epoch), pem).catch((error: unknown) => {
        if (!isQuorateError(error, 'file-exists')) throw error;
      });
      const decryptor = await loadDecryptor(epoch);
      if (decryptor === undefined)
        throw new QuorateError(
          'file-missing',
          `the key file ${getEpochKeyPath(epoch)} disappeared after it was created`,
        );
      return decryptor.key;
    },
    epochs: async () => {
      const names = await promises.readdir(home).catch((error: unknown) => {
        throw toFileError(home, error);
      });
      return names.flatMap((name) => {
        const number = /\.epoch-([1-9]\d*)\.key$/.exec(name)?.[1] ?? '';
        return name === `${wallet}.epoch-${number}.key` ? [Number(number)] : [];
      });
    },
    destroy: (epoch) => overwriteAndUnlink(getEpochKeyPath(epoch)),
  };
}

/** Opens the node's local state for one wallet. */
export function openNodeStateFile(home: string, wallet: string): MpcNodeStateFile {
  const file = join(home, `${wallet}.state.json`);
  const recordFile = join(home, `${wallet}.commit.json`);
  return {
    read: async () => {
      const text = await readTextFile(file).catch((error: unknown) => {
        if (isQuorateError(error, 'file-missing')) return undefined;
        throw error;
      });
      return text === undefined ? undefined : readState(file, text);
    },
    write: (state) => replaceFile(file, `${JSON.stringify(state)}\n`),
    readRecord: async () => {
      const { MAX_RECORD_FILE_BYTES } = await import('./record-size.ts');
      const text = await ignoreMissingFile(readTextFile(recordFile, MAX_RECORD_FILE_BYTES));
      const { publishedShareStatusStatementSchema } = await import('./share-version-state.ts');
      const result = v.safeParse(
        v.pipe(v.string(), v.parseJson(), v.array(publishedShareStatusStatementSchema)),
        text ?? '[]',
      );
      if (result.success) return result.output;
      throw new QuorateError(
        'file-invalid',
        `${recordFile} is not a valid commit record (the signed result of a share refresh)`,
        {
          hint: `Copy ${wallet}.commit.json from another MPC node, or restore a share backup, which contains the same data.`,
        },
      );
    },
    writeRecord: (record) => replaceFile(recordFile, `${JSON.stringify(record)}\n`),
    exclusively: (work) =>
      withFileLock(join(home, `${wallet}.lock`), { patience: STATE_LOCK_TIMEOUT_MS, busy: nodeBusyError }, work),
  };
}

function nodeBusyError(): QuorateError {
  return new QuorateError('node-busy', "another quorate process holds the lock on this node's state", {
    hint: 'Stop any hung quorate shares or quorate node boot process on this machine, and try again. Nothing is lost.',
  });
}

function readState(file: string, text: string): MpcNodeLocalState {
  const result = v.safeParse(v.pipe(v.string(), v.parseJson(), stateSchema), text);
  if (result.success) return result.output;
  throw new QuorateError('file-invalid', `${file} is not a valid node state file`, {
    hint: 'Do not delete the state file: without it, the node cannot detect whether its KV store was rolled back.',
  });
}

/** Overwrites a file with zeros, then deletes it. Copies in a journal, on an SSD or in a snapshot may remain. */
async function overwriteAndUnlink(file: string): Promise<void> {
  const handle = await promises.open(file, 'r+').catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new QuorateError('file-invalid', `${file}: ${(error as NodeJS.ErrnoException).code ?? 'cannot be opened'}`);
  });
  if (handle === undefined) return;
  try {
    const { size } = await handle.stat();
    await handle.write(new Uint8Array(size), 0, size, 0);
    await handle.sync();
  } finally {
    await handle.close();
  }
  await promises.unlink(file);
  await syncFolder(join(file, '..'));
}
