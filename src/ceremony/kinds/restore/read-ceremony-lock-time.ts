import { isRecord } from '../../../vault/responses/field-reader.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import { getResponseData } from '../../../vault/responses/parse.ts';
import { requireSuccessStatus } from '../../../vault/cluster/peer-session.ts';
import { CEREMONY_LOCK_LOCATION } from '../../../ceremony-protocol/cluster/ceremony-lock-location.ts';

const REQUEST_TIMEOUT_MS = 10_000;

/**
 * Returns the time of the ceremony lock's last write, by the server's clock, or undefined if it has no entry.
 * @throws QuorateError `denied`, `sealed`, `server-error`.
 */
export async function readCeremonyLockTimestamp(session: PeerSession): Promise<string | undefined> {
  const path = `${CEREMONY_LOCK_LOCATION.mount}/data/${CEREMONY_LOCK_LOCATION.path}`;
  const response = await session.inNamespace('').request('GET', path, undefined, { timeout: REQUEST_TIMEOUT_MS });
  if (response.status === 404) return undefined;
  const { metadata } = getResponseData(requireSuccessStatus(session.peer.name, 'GET', path, response));
  const time = isRecord(metadata) ? metadata['created_time'] : undefined;
  return typeof time === 'string' ? time : undefined;
}
