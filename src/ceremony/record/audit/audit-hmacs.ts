import { setTimeout as sleep } from 'node:timers/promises';
import { rethrowUnlessQuorateError } from '../../../core/errors.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import type { RecordEvent, RecordLine } from '../events.ts';
import { allowsUnauthenticatedAccess } from '../../../vault/auth/unauthenticated-access.ts';
import { isLegacyKeyShareEndpoint, type ProductSpecificEndpointName } from '../../../vault/cluster/server-product.ts';
import { fetchAuditHashes, type AuditHashes, AUDIT_HASH_TIMEOUT_MS } from '../../../vault/audit/hmacs.ts';

/** What the log of an audit device has an HMAC of, where the record has the text itself. */
type AuditHashInput = { readonly nonce: string } | { readonly accessor: string };

/**
 * The operation, or the root token, that an event shows to be this ceremony's own: it stands in audit logs as an HMAC.
 * Whoever unseals a server leaves nothing in its log.
 */
export function extractAuditHmacInput(event: RecordEvent): AuditHashInput | undefined {
  switch (event.event) {
    case 'request': {
      const { started, nonce } = event.actual;
      const starts = /^PUT \S+\/(?:init|attempt)$/.test(event.request) && started === true;
      return starts && typeof nonce === 'string' && nonce !== '' ? { nonce } : undefined;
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

interface Recording {
  readonly events: readonly RecordLine[];
  record(event: RecordEvent): Promise<void>;
}

/**
 * Keeps in the record what audit devices write in place of a nonce or an accessor, once for each: with it `grep` finds the
 * calls in their logs years later, when a device that was enabled again has another salt. That it cannot be had is said in
 * the record, and stops nothing.
 * @param open a login on a server that is open; what it opens is closed.
 */
export async function recordAuditHmacs(
  run: Recording,
  text: AuditHashInput,
  open: () => PeerSession | Promise<PeerSession>,
): Promise<void> {
  const known = run.events.some(
    (one) =>
      one.event === 'audit.hashes' &&
      one.of === undefined &&
      ('nonce' in text ? one.nonce === text.nonce : one.accessor !== undefined && one.accessor === text.accessor),
  );
  if (known) return;
  const found = await fetchWithTimeout(open, (session) =>
    fetchAuditHashes(session, 'nonce' in text ? text.nonce : text.accessor),
  );
  await run.record({ event: 'audit.hashes', ...text, ...found });
}

/**
 * Records the HMACs of the reply that started an operation, where the server logs them in place of the nonce. Vault does
 * so for the operations that need a token, from 2.0 on. Like `recordAuditHmacs`, it never stops a ceremony.
 */
export async function recordResponseAuditHmacs(
  run: Recording,
  session: PeerSession,
  {
    purpose,
    nonce,
    replyText,
  }: { readonly purpose: ProductSpecificEndpointName; readonly nonce: string; readonly replyText: string },
): Promise<void> {
  const { peer } = session;
  if (!isLegacyKeyShareEndpoint(await peer.endpoint(purpose))) return;
  const found = await fetchWithTimeout(
    () => session.at(peer),
    async (copy) =>
      (await allowsUnauthenticatedAccess(peer, purpose)) ? undefined : fetchAuditHashes(copy, replyText),
  );
  if (found !== undefined) await run.record({ event: 'audit.hashes', nonce, of: 'reply', ...found });
}

async function fetchWithTimeout<T>(
  open: () => PeerSession | Promise<PeerSession>,
  ask: (session: PeerSession) => Promise<T>,
): Promise<T | AuditHashes> {
  const answer = async (): Promise<T | AuditHashes> => {
    let session: PeerSession | undefined;
    try {
      session = await open();
      return await ask(session);
    } catch (error) {
      rethrowUnlessQuorateError(error);
      if (error.code === 'denied') return { hashes: {}, missing: 'denied' };
      return { hashes: {}, missing: error.code === 'token-missing' ? 'no login' : 'no answer' };
    } finally {
      session?.close();
    }
  };
  const late = sleep<AuditHashes>(AUDIT_HASH_TIMEOUT_MS, { hashes: {}, missing: 'no answer' }, { ref: false });
  return Promise.race([answer(), late]);
}
