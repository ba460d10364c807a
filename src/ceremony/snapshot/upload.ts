import { stat } from 'node:fs/promises';
import { QuorateError } from '../../core/errors.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import { endpointPath } from '../../vault/api/commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { readFileChunks } from './inspect.ts';

/** Restores a snapshot that the server's current seal cannot verify. */
export const FORCE_RESTORE_API_PATH = endpointPath('forceRestoreSnapshot');

/** The default `http_read_timeout` of both servers is 30 s. A client that is cut off may not get to read why. */
const NEAR_READ_TIMEOUT_MS = 25_000;

/**
 * Sends a snapshot to be restored. The server answers when it begins to apply it.
 * @throws QuorateError `record-invalid` if the file no longer has the digest; as `Session.upload`.
 */
export async function uploadSnapshot(
  { signal }: Pick<CeremonyContext, 'signal'>,
  session: PeerSession,
  apiPath: string,
  { path, digest }: { readonly path: string; readonly digest: string },
): Promise<void> {
  const { size } = await stat(path).catch((error: unknown) => {
    throw toFileError(path, error);
  });
  const sent = await session.inNamespace('').upload(apiPath, { size, chunks: () => readFileChunks(path) }, { signal });
  if (`sha256:${sent.sha256}` === digest) return;
  throw new QuorateError('record-invalid', 'the snapshot file changed between verification and upload', {
    hint: `Do not use the data that ${session.peer.name} holds now. Find the right file, and restore it.`,
  });
}

/** Whether the listener's `http_read_timeout` ended an upload that failed after `elapsedMs`. */
export function didUploadTimeOut({ code, message }: QuorateError, elapsedMs: number): boolean {
  // As OpenBao 2.7.2 and HashiCorp Vault 1.14.0 say it; where the connection breaks first, nobody reads that.
  if (/i\/o timeout|failed to read request body/.test(message)) return true;
  return code === 'server-unreachable' && elapsedMs > NEAR_READ_TIMEOUT_MS;
}
