import { omitUndefined } from '../../core/omit-undefined.ts';
import { mayContainSecret } from '../../core/secret-detection.ts';
import type { VaultRequestOptions, PeerSession } from '../cluster/peer.ts';
import { getResponseData } from '../responses/parse.ts';
import { apiCall } from '../api/node-vault-commands.ts';

/** Generous enough for a busy server, because a record without HMACs can never be matched to the logs. */
export const AUDIT_HASH_TIMEOUT_MS = 10_000;

/** The tolerance when a recorded time is compared with an audit log: clocks differ, and recording follows the response. */
export const CLOCK_TOLERANCE_MS = 60_000;

export const AUDIT_HMAC_PATTERN = /^hmac-sha256:[0-9a-f]{64}$/;

/** The HMACs that the audit devices log in place of a value, by device name, and the reason if any are missing. */
export interface AuditHashes {
  readonly hashes: Readonly<Record<string, string>>;
  readonly missing?: 'no audit device' | 'no login' | 'denied' | 'no answer' | undefined;
}

/**
 * Requests the HMAC of `text` from every audit device.
 * @throws QuorateError as `PeerSession.request`.
 */
export async function fetchAuditHashes(
  session: PeerSession,
  text: string,
  options: VaultRequestOptions = { timeout: AUDIT_HASH_TIMEOUT_MS },
): Promise<AuditHashes> {
  const root = session.inNamespace('');
  const listResponse = await root.request(...apiCall('audits'), undefined, options);
  if (listResponse.status !== 200) return { hashes: {}, missing: listResponse.status === 403 ? 'denied' : 'no answer' };
  const devices = Object.keys(getResponseData(listResponse)).map((name) => name.replace(/\/$/, ''));
  const hashes: Record<string, string> = {};
  let missing: AuditHashes['missing'] = devices.length === 0 ? 'no audit device' : undefined;
  for (const [index, device] of devices.entries()) {
    const response = await root.request(...apiCall('auditHash', { device }), { input: text }, options);
    const { hash } = getResponseData(response);
    // Records reject names that look like secrets.
    const name = mayContainSecret(device) ? `device ${index + 1}` : device;
    if (response.status === 200 && typeof hash === 'string' && AUDIT_HMAC_PATTERN.test(hash)) hashes[name] = hash;
    else missing = response.status === 403 ? 'denied' : 'no answer';
  }
  return { hashes, ...omitUndefined({ missing }) };
}
