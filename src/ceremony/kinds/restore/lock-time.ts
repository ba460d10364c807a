import { isRecord } from '../../../vault/fields.ts';
import type { Session } from '../../../vault/peer.ts';
import { payloadOf } from '../../../vault/responses.ts';
import { success } from '../../../vault/session.ts';
import { LOCK_PLACE } from '../../lock.ts';

const REQUEST_TIMEOUT_MS = 10_000;

/**
 * Returns when the ceremony lock's entry was last written, by the server's clock; undefined if there is none.
 * @throws QuorateError `denied`, `sealed`, `server-error`.
 */
export async function readLockTime(session: Session): Promise<string | undefined> {
  const path = `${LOCK_PLACE.mount}/data/${LOCK_PLACE.path}`;
  const reply = await session.inNamespace('').request('GET', path, undefined, { timeout: REQUEST_TIMEOUT_MS });
  if (reply.status === 404) return undefined;
  const { metadata } = payloadOf(success(session.peer.name, 'GET', path, reply));
  const time = isRecord(metadata) ? metadata['created_time'] : undefined;
  return typeof time === 'string' ? time : undefined;
}
