import { QuorateError } from '../core/errors.ts';
import { readRaftStorage } from '../vault/raft/bolt-storage.ts';
import { type BlobInfo, decodeBlobInfo } from './kms/protobuf-messages.ts';

/** What a server has on its disk that only its seal opens. */
export interface StoredSealData {
  /** The type of the seal that it was put under: `shamir`, `quorate-kms`, `pkcs11`. */
  readonly type: string;
  /** The root key and the recovery key, encrypted. */
  readonly blobs: readonly BlobInfo[];
}

const CONFIG = 'core/seal-config';
const KEYS = ['core/hsm/barrier-unseal-keys', 'core/recovery-key'];

/**
 * Reads it from the Raft storage of an OpenBao server, which may be running.
 * @returns undefined where nothing is stored yet.
 * @throws QuorateError as `readRaftStorage`, and `file-invalid` when what is there is not understood.
 */
export async function readSealDataFromStorage(folder: string): Promise<StoredSealData | undefined> {
  const stored = await readRaftStorage(folder, [CONFIG, ...KEYS]);
  const config = stored.get(CONFIG);
  if (config === undefined) return undefined;
  try {
    const { type = 'shamir' } = JSON.parse(Buffer.from(config).toString()) as { readonly type?: string };
    // Other seals' are none that this could read, or need to.
    if (type !== 'quorate-kms') return { type, blobs: [] };
    return { type, blobs: KEYS.flatMap((key) => stored.get(key) ?? []).map(decodeBlobInfo) };
  } catch {
    // Whatever it was might quote what is stored.
    throw new QuorateError('file-invalid', "cannot parse the seal configuration in the server's storage");
  }
}
