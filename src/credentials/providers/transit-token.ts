import { QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import type { VaultRequestOptions, ClusterSession, VaultResponse } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { parseAuthResponse } from '../../vault/responses/parse.ts';
import {
  isTokenReplacedByVaultAgent,
  renewOwnToken,
  requestTokenLookupSelf,
  revokeOwnToken,
  type VaultTokenSession,
} from '../../vault/auth/token-lifecycle.ts';
import { revokeUnusedIssuedToken, createAgentOverridesTokenError } from '../child-token.ts';
import type { RevocationResult } from '../credential.ts';
import { describeRevocation, revokeAndVerify, type ReportedRevocationStatus } from '../revoke.ts';
import { missingCapabilityHint } from './secrets-engine-errors.ts';

/** A token that can use one transit key. */
export interface TransitToken {
  readonly secret: Secret;
  readonly session: ClusterSession;
  /** The expiry as of issuance, in milliseconds since 1970. */
  readonly expiresAt: number;
  /** Whether it has reached its maximum TTL. */
  readonly isFinal: boolean;
}

/** Returns the name of the policy and of the token role that `quorate access setup` creates for a key. */
export const transitTokenRoleName = (mount: string, key: string): string =>
  `quorate-key.${mount.replaceAll('/', '.')}.${key}`;

/** Short, because a token whose response is lost is never renewed or revoked. This makes the request safe to retry. */
const INITIAL_TTL = '30s';

export function wipeTransitToken({ secret, session }: Pick<TransitToken, 'secret' | 'session'>): void {
  session.close();
  secret.wipe();
}

/**
 * Renews a token to `ttlMs`.
 * @returns undefined if the server rejects the token.
 * @throws QuorateError `usage` if a Vault Agent forces its own token.
 */
export async function loadAndRenewTransitToken(
  parent: VaultTokenSession,
  text: string,
  ttlMs: number,
  options: VaultRequestOptions,
): Promise<TransitToken | undefined> {
  const secret = Secret.fromText(text);
  const session = parent.withToken(secret);
  let token: TransitToken | undefined;
  try {
    // The program would act with all of the agent's policies.
    if (isTokenReplacedByVaultAgent(await requestTokenLookupSelf(session, options)))
      throw createAgentOverridesTokenError('--transit');
    const sentAt = Date.now();
    const renewal = await renewOwnToken(session, ttlMs, options);
    if (renewal.ttlMs > 0) token = { secret, session, expiresAt: sentAt + renewal.ttlMs, isFinal: renewal.isFinal };
    return token;
  } finally {
    if (token === undefined) wipeTransitToken({ secret, session });
  }
}

/** @throws QuorateError `denied`, `preflight-failed` (the token role grants more), `server-response`; as `loadAndRenewTransitToken`. */
export async function createTransitToken(
  parent: VaultTokenSession,
  mount: string,
  key: string,
  ttlMs: number,
  options: VaultRequestOptions,
): Promise<TransitToken> {
  const role = transitTokenRoleName(mount, key);
  const [method, path] = apiCall('tokenCreateRole', { role_name: role });
  const body = { ttl: INITIAL_TTL, display_name: 'quorate-exec' };
  const response = await parent.request(method, path, body, { ...options, repeatable: true });
  if (response.status !== 200)
    throw toResponseError('the server', `POST ${path}`, response, explainRefusal(response, path));
  const auth = parseAuthResponse(response.body);
  if (auth === undefined) throw new QuorateError('server-response', `the response from ${path} contains no token`);
  try {
    const extraPolicies = auth.policies.filter((policy) => policy !== role);
    if (extraPolicies.length > 0) {
      throw new QuorateError(
        'preflight-failed',
        `the token for transit key ${key} has unexpected policies: ${extraPolicies.join(', ')}`,
        {
          hint: `The token role ${role} was changed. Restore it with quorate access setup.`,
        },
      );
    }
    const token = await loadAndRenewTransitToken(parent, auth.token, ttlMs, options);
    if (token !== undefined) return token;
    throw new QuorateError('denied', `the server issued a token for ${key}, but rejects it from this machine`, {
      hint: "The token is bound to the networks in the access setup file. Run the command from one of them, or add this machine's network.",
    });
  } catch (error) {
    await revokeUnusedIssuedToken(parent, auth);
    throw error;
  }
}

function explainRefusal({ errors }: VaultResponse, path: string): string {
  if (errors.some((line) => /unknown role/i.test(line))) {
    return 'Add the key under encryption-keys in the setup file, then run quorate access setup.';
  }
  if (errors.some((line) => /batch token|restricted use token/i.test(line))) {
    return 'Use an auth role that issues service tokens without a use limit: other tokens cannot create child tokens.';
  }
  return missingCapabilityHint(path, 'update');
}

/** Revokes the token, verifies the revocation, and wipes the token. Throws only on a bug. */
export async function revokeTransitToken(
  key: string,
  token: TransitToken,
  timeoutMs: number,
): Promise<RevocationResult> {
  const credential = { subject: `the token for ${key}`, expiresAt: token.expiresAt };
  let wasAccepted = false;
  const attempt = async (options: VaultRequestOptions): Promise<ReportedRevocationStatus> => {
    wasAccepted ||= (await requestTokenLookupSelf(token.session, options)).status === 200;
    const result = await revokeOwnToken(token.session, undefined, options);
    if (result === 'valid' || result === 'substituted')
      throw new QuorateError('server-error', 'the server still accepts the transit token after its revocation');
    if (wasAccepted) return true;
    if (Date.now() > token.expiresAt) return 'expired';
    // The server returns the same error for a valid token that is used from another network.
    throw new QuorateError('denied', 'the server no longer accepts the transit token from this machine');
  };
  const revocation = describeRevocation(credential, await revokeAndVerify(attempt, { timeoutMs }));
  wipeTransitToken(token);
  if (revocation.state !== 'failed') return revocation;
  const recheck = (): Promise<RevocationResult> =>
    Promise.resolve(
      Date.now() > credential.expiresAt ? describeRevocation(credential, { result: 'expired' }) : revocation,
    );
  return { ...revocation, recheck };
}
