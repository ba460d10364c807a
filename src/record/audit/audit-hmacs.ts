import { setTimeout as sleep } from 'node:timers/promises';
import { rethrowUnlessQuorateError } from '../../core/errors.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { RecordEvent, RecordLine } from '../events.ts';
import { allowsUnauthenticatedAccess } from '../../vault/auth/unauthenticated-access.ts';
import { isLegacyKeyShareEndpoint, type ProductSpecificEndpointName } from '../../vault/cluster/server-product.ts';
import { fetchAuditHashes, type AuditHashes, AUDIT_HASH_TIMEOUT_MS } from '../../vault/audit/hmacs.ts';

/** A value that the record stores in plaintext and an audit device logs as an HMAC. */
type AuditHashInput = { readonly nonce: string } | { readonly accessor: string };

/**
 * Returns the nonce or root token accessor that an event attributes to this ceremony. Audit logs contain it as an HMAC.
 * Unseal requests are not logged, so their nonces are ignored.
 */
export function extractAuditHmacInput(event: RecordEvent): AuditHashInput | undefined {
  switch (event.event) {
    case 'request': {
      const { started, nonce } = event.actual;
      const isStart = /^PUT \S+\/(?:init|attempt)$/.test(event.request) && started === true;
      return isStart && typeof nonce === 'string' && nonce !== '' ? { nonce } : undefined;
    }
    case 'share.accepted':
      return event.nonce === undefined || event.request.endsWith('/unseal') ? undefined : { nonce: event.nonce };
    case 'capability.proved':
      return event.nonce === undefined ? undefined : { nonce: event.nonce };
    case 'token.revoked':
      return event.accessor === 'unknown' ? undefined : { accessor: event.accessor };
    default:
      return undefined;
  }
}

interface RecordWriter {
  readonly events: readonly RecordLine[];
  record(event: RecordEvent): Promise<void>;
}

/**
 * Records the audit devices' HMACs of a nonce or accessor, once per value, so that `grep` can find the requests years
 * later, even if a re-enabled device has a new salt. A failure is noted in the record and does not stop the ceremony.
 * @param openSession returns a session on an unsealed server; this function closes it.
 */
export async function recordAuditHmacs(
  run: RecordWriter,
  input: AuditHashInput,
  openSession: () => PeerSession | Promise<PeerSession>,
): Promise<void> {
  const isRecorded = run.events.some(
    (one) =>
      one.event === 'audit.hashes' &&
      one.of === undefined &&
      ('nonce' in input ? one.nonce === input.nonce : one.accessor !== undefined && one.accessor === input.accessor),
  );
  if (isRecorded) return;
  const hashes = await fetchWithTimeout(openSession, (session) =>
    fetchAuditHashes(session, 'nonce' in input ? input.nonce : input.accessor),
  );
  await run.record({ event: 'audit.hashes', ...input, ...hashes });
}

/**
 * Records the HMACs of the response that started an operation, if the server logs them in place of the nonce. Vault 2.0
 * and later does so for operations that need a token. Like `recordAuditHmacs`, it never stops a ceremony.
 */
export async function recordResponseAuditHmacs(
  run: RecordWriter,
  session: PeerSession,
  {
    purpose,
    nonce,
    replyText,
  }: { readonly purpose: ProductSpecificEndpointName; readonly nonce: string; readonly replyText: string },
): Promise<void> {
  const { peer } = session;
  if (!isLegacyKeyShareEndpoint(await peer.endpoint(purpose))) return;
  const hashes = await fetchWithTimeout(
    () => session.at(peer),
    async (copy) =>
      (await allowsUnauthenticatedAccess(peer, purpose)) ? undefined : fetchAuditHashes(copy, replyText),
  );
  if (hashes !== undefined) await run.record({ event: 'audit.hashes', nonce, of: 'reply', ...hashes });
}

async function fetchWithTimeout<T>(
  openSession: () => PeerSession | Promise<PeerSession>,
  request: (session: PeerSession) => Promise<T>,
): Promise<T | AuditHashes> {
  const fetchResult = async (): Promise<T | AuditHashes> => {
    let session: PeerSession | undefined;
    try {
      session = await openSession();
      return await request(session);
    } catch (error) {
      rethrowUnlessQuorateError(error);
      if (error.code === 'denied') return { hashes: {}, missing: 'denied' };
      return { hashes: {}, missing: error.code === 'token-missing' ? 'no login' : 'no answer' };
    } finally {
      session?.close();
    }
  };
  const timeout = sleep<AuditHashes>(AUDIT_HASH_TIMEOUT_MS, { hashes: {}, missing: 'no answer' }, { ref: false });
  return Promise.race([fetchResult(), timeout]);
}
