import { rethrowUnlessQuorateError } from '../../core/errors.ts';
import { apiCall, endpointPath } from '../api/node-vault-commands.ts';
import type { VaultRequestOptions, ClusterSession, VaultResponse, PeerSession } from '../cluster/peer.ts';
import { isInvalidTokenResponse, toResponseError } from '../responses/errors.ts';
import { type ResponseFields, getResponseSection, getResponseData } from '../responses/parse.ts';

/** The part of a cluster session that credentials use. */
export type VaultTokenSession = Pick<ClusterSession, 'request' | 'atOthers' | 'withToken' | 'close'>;

type Requester = Pick<PeerSession, 'request'>;

const LOOKUP_PATH = endpointPath('tokenLookupSelf');
const RENEW_PATH = endpointPath('tokenRenewSelf');
const REVOKE_TIMEOUT_MS = 5_000;

/** Sends `lookup-self`, and returns the reply whatever its status. */
export const requestTokenLookupSelf = (session: Requester, options?: VaultRequestOptions): Promise<VaultResponse> =>
  session.request(...apiCall('tokenLookupSelf'), undefined, options);

/**
 * Returns the properties of the session's token.
 * @throws QuorateError as `toResponseError`.
 */
export async function lookUpOwnToken(session: Requester, options?: VaultRequestOptions): Promise<ResponseFields> {
  const response = await requestTokenLookupSelf(session, options);
  if (response.status !== 200) throw toResponseError('the server', `GET ${LOOKUP_PATH}`, response);
  return getResponseData(response);
}

/** Reports whether a looked-up token expires. The TTL alone cannot tell: it is also 0 in a token's last second. */
export const hasTokenExpiry = (token: ResponseFields): boolean =>
  Number(token['ttl'] ?? 0) !== 0 || typeof token['expire_time'] === 'string';

export const isRootToken = ({ policies }: ResponseFields): boolean =>
  Array.isArray(policies) && policies.includes('root');

/** Whether the server itself rejected the token. A proxy's denial has no error text. */
export const isTokenRejected = (response: VaultResponse): boolean =>
  response.errors.length > 0 && isInvalidTokenResponse(response);

/**
 * Whether a `lookup-self` reply describes another token than the one that was sent. Vault Agent and Vault Proxy put their
 * auto-auth token on every request with `use_auto_auth_token = "force"`, and remove its accessor from the reply
 * (OpenBao 2.7.2, Vault 2.0.1).
 */
export function isTokenReplacedByVaultAgent(response: VaultResponse, accessor?: string): boolean {
  const actual = getResponseData(response)['accessor'];
  return response.status === 200 && (actual === undefined || (accessor !== undefined && actual !== accessor));
}

/** The result of a renewal. */
export interface RenewalResult {
  /** 0 if the token or lease no longer exists; Infinity if it never expires. */
  readonly ttlMs: number;
  /** Whether further renewals cannot extend it. */
  readonly isFinal: boolean;
}

/**
 * Renews the session's token, by `incrementMs` or by its own TTL.
 * @throws QuorateError `denied` if the token can neither renew itself nor look itself up; as `toResponseError`.
 */
export async function renewOwnToken(
  session: Requester,
  incrementMs?: number,
  options?: VaultRequestOptions,
): Promise<RenewalResult> {
  const body = incrementMs === undefined ? {} : { increment: `${Math.ceil(incrementMs / 1000)}s` };
  const response = await session.request(...apiCall('tokenRenewSelf'), body, { ...options, repeatable: true });
  // In a token's last second, both servers answer with status 500.
  const isPastMaximum = response.errors.some((line) => line.includes('past the max TTL'));
  if (isPastMaximum || isTokenRejected(response)) return { ttlMs: 0, isFinal: true };
  if (response.status === 400 || (response.status === 403 && response.errors.length > 0)) {
    const token = await lookUpOwnToken(session, options);
    return { ttlMs: hasTokenExpiry(token) ? Number(token['ttl'] ?? 0) * 1000 : Infinity, isFinal: true };
  }
  if (response.status !== 200) throw toResponseError('the server', `POST ${RENEW_PATH}`, response);
  const ttlMs = Number(getResponseSection(response, 'auth')['lease_duration'] ?? 0) * 1000;
  // The server rounds to whole seconds.
  return { ttlMs, isFinal: incrementMs !== undefined && ttlMs < incrementMs - 1000 };
}

/**
 * `revoked`: the server accepted the token before, and rejects it now. `rejected`: the server rejected it from the start.
 * `substituted`: an agent replaces the token, so nothing was revoked. `valid`: the server still accepts it.
 */
export type TokenRevocationResult = 'revoked' | 'rejected' | 'substituted' | 'valid';

/**
 * Revokes a token that quorate created, and checks the result. It first checks which token the server sees, because
 * `revoke-self` through an agent could revoke the agent's token, and every other client's leases with it.
 * @throws QuorateError if the server does not answer.
 */
export async function revokeOwnToken(
  session: Requester,
  accessor?: string,
  options?: VaultRequestOptions,
): Promise<TokenRevocationResult> {
  const requestOptions = { timeout: REVOKE_TIMEOUT_MS, ...options };
  const before = await requestTokenLookupSelf(session, requestOptions);
  if (isTokenRejected(before)) return 'rejected';
  if (isTokenReplacedByVaultAgent(before, accessor)) return 'substituted';
  if (before.status !== 200 && before.status !== 403) throw toResponseError('the server', `GET ${LOOKUP_PATH}`, before);
  // If the response is lost, the following lookup determines the outcome.
  await session
    .request(...apiCall('tokenRevokeSelf'), {}, { ...requestOptions, repeatable: true })
    .catch(rethrowUnlessQuorateError);
  return isTokenRejected(await requestTokenLookupSelf(session, requestOptions)) ? 'revoked' : 'valid';
}

/** Runs `revokeOwnToken`. @returns whether the server is known to reject the token now. Throws only bugs. */
export async function tryRevokeOwnToken(session: Requester, accessor?: string): Promise<boolean> {
  try {
    return ['revoked', 'rejected'].includes(await revokeOwnToken(session, accessor));
  } catch (error) {
    rethrowUnlessQuorateError(error);
    return false;
  }
}
