import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import type { Peer, PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { withPeerSession } from '../../ceremony-protocol/cluster/active-node.ts';
import { findRecordedChecks, getCeremonyOpenedEvent, type RecordLine } from '../../record/events.ts';
import type { EncryptedCustodianTokens } from './remote-custodians-interface.ts';
import { renderUnwrappedCustodianToken } from '../../ceremony-protocol/tickets/unwrap-custodian-token.ts';
import { findCustodianTokenRoleProblem } from './custodian-token-role-check.ts';
import { loadCustodianTokenEncryptionKeys } from './custodian-token-encryption-keys.ts';
import {
  CUSTODIAN_TOKEN_ROLE,
  CUSTODIAN_TOKEN_TTL_SECONDS,
} from '../../ceremony-protocol/tickets/custodian-token-role.ts';
import { toAsciiRoleName } from '../../ceremony-protocol/tickets/custodian-token-policy-names.ts';

/** Issues tickets from the fixed token role. Each is sent inside the invitations, encrypted to its custodian's key. */

/** The code of the `check` event that records one issued ticket. */
export const TICKET_CHECK = 'ticket';
/** Tickets are replaced an hour before they expire, so that none expires while an invitation is being answered. */
const REISSUE_AFTER_MS = (CUSTODIAN_TOKEN_TTL_SECONDS - 3600) * 1000;
const REVOKE_TIMEOUT_MS = 5000;

export const shouldReissueCustodianTokens = ({ issuedAt }: EncryptedCustodianTokens): boolean =>
  Date.now() - issuedAt > REISSUE_AFTER_MS;

/**
 * Issues a ticket to every custodian whose public key is found.
 * @returns undefined if the cluster has no ticket role that this token may use; the preflight has reported that.
 * @throws QuorateError `denied` if the role or its policy differs from quorate's definition.
 */
export async function issueTokensToAllCustodians(
  run: CeremonyContext,
  active: Peer,
): Promise<EncryptedCustodianTokens | undefined> {
  return withPeerSession(run, active, async (session) => {
    const roleResponse = await session.request(...apiCall('getTokenRole', { role_name: CUSTODIAN_TOKEN_ROLE }));
    if (roleResponse.status !== 200) return undefined;
    const roleProblem = await findCustodianTokenRoleProblem(session, run.signal);
    if (roleProblem !== undefined) throw new QuorateError('denied', roleProblem.problem, { hint: roleProblem.fix });
    const { id: ceremony } = getCeremonyOpenedEvent(run.events);
    const issued: EncryptedCustodianTokens = { issuedAt: Date.now(), tickets: [] };
    for (const [holder, key] of await loadCustodianTokenEncryptionKeys(run)) {
      const { token, accessor } = await createToken(session, ceremony, holder);
      const finding = `a ticket (Vault token for submitting a share) was issued to ${holder}, encrypted to their OpenPGP key`;
      await run.record({ event: 'check', code: TICKET_CHECK, ok: true, finding, facts: { holder, accessor } });
      const plaintext = Buffer.from(renderUnwrappedCustodianToken({ ceremony, holder, token }));
      const ciphertext = await run.tools.encryptToKey(plaintext, key).finally(() => plaintext.fill(0));
      issued.tickets.push({ holder, ciphertext });
    }
    return issued;
  });
}

async function createToken(
  session: PeerSession,
  ceremony: string,
  holder: string,
): Promise<{ readonly token: string; readonly accessor: string }> {
  const [method, path] = apiCall('tokenCreateRole', { role_name: CUSTODIAN_TOKEN_ROLE });
  const response = await session.request(method, path, {
    policies: [CUSTODIAN_TOKEN_ROLE],
    ttl: `${CUSTODIAN_TOKEN_TTL_SECONDS}s`,
    display_name: toAsciiRoleName(holder),
    meta: { ceremony, custodian: holder },
  });
  if (response.status !== 200) throw toResponseError(session.peer.name, `POST ${path}`, response);
  const { client_token: token, accessor } = (response.body as { auth?: Record<string, unknown> } | null)?.auth ?? {};
  if (typeof token === 'string' && typeof accessor === 'string') return { token, accessor };
  throw new QuorateError('server-response', `${session.peer.name} returned no Vault token for the custodian ${holder}`);
}

/** Returns the accessors of all tickets in a record, including those of sessions that were killed. */
export function listCustodianTokenAccessors(events: readonly RecordLine[]): readonly string[] {
  return findRecordedChecks(events, TICKET_CHECK).map(({ facts }) => String(facts?.['accessor'] ?? ''));
}

/**
 * Revokes tickets and verifies each revocation with a lookup.
 * @returns the accessors not known to be revoked.
 */
export async function revokeCustodianTokensByAccessor(
  session: PeerSession,
  accessors: readonly string[],
): Promise<readonly string[]> {
  const unrevoked: string[] = [];
  const options = { timeout: REVOKE_TIMEOUT_MS, repeatable: true };
  for (const accessor of accessors) {
    try {
      await session.request(...apiCall('tokenRevokeAccessor'), { accessor }, options);
      const { errors } = await session.request(...apiCall('tokenLookupAccessor'), { accessor }, options);
      if (!errors.some((line) => /invalid accessor|bad token/.test(line))) unrevoked.push(accessor);
    } catch (error) {
      rethrowUnexpected(error);
      unrevoked.push(accessor);
    }
  }
  return unrevoked;
}
