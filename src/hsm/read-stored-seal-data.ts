import { QuorateError } from '../core/errors.ts';
import { readRaftStorage } from '../vault/raft/bolt-storage.ts';
import { type BlobInfo, decodeBlobInfo } from './kms/protobuf-messages.ts';

/** The seal-encrypted data in a server's storage. */
export interface StoredSealData {
  /** The type of the seal that encrypted it: `shamir`, `quorate-kms`, `pkcs11`. */
  readonly type: string;
  /** The root key and the recovery key, encrypted. */
  readonly blobs: readonly BlobInfo[];
}

const SEAL_CONFIG_PATH = 'core/seal-config';
const STORED_KEY_PATHS = ['core/hsm/barrier-unseal-keys', 'core/recovery-key'];

/**
 * Reads the seal data from the Raft storage of an OpenBao server, which may be running.
 * @returns undefined if nothing is stored yet.
 * @throws QuorateError as `readRaftStorage`, and `file-invalid` if the data cannot be parsed.
 */
export async function readSealDataFromStorage(folder: string): Promise<StoredSealData | undefined> {
  const stored = await readRaftStorage(folder, [SEAL_CONFIG_PATH, ...STORED_KEY_PATHS]);
  const config = stored.get(SEAL_CONFIG_PATH);
  if (config === undefined) return undefined;
  try {
    const { type = 'shamir' } = JSON.parse(Buffer.from(config).toString()) as { readonly type?: string };
    // Blobs of other seals are neither readable nor needed here.
    if (type !== 'quorate-kms') return { type, blobs: [] };
    return { type, blobs: STORED_KEY_PATHS.flatMap((key) => stored.get(key) ?? []).map(decodeBlobInfo) };
  } catch {
    // The original error might quote the stored data.
    throw new QuorateError('file-invalid', "cannot parse the seal configuration in the server's storage");
  }
}
