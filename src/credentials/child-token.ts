import { isQuorateError, QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import { apiCall, endpointPath } from '../vault/api/node-vault-commands.ts';
import type { VaultRequestOptions, VaultResponse } from '../vault/cluster/peer.ts';
import { isInvalidTokenResponse, toResponseError } from '../vault/responses/errors.ts';
import { getResponseSection, getResponseData } from '../vault/responses/parse.ts';
import {
  hasTokenExpiry,
  isRootToken,
  isTokenReplacedByVaultAgent,
  lookUpOwnToken,
  requestTokenLookupSelf,
  type VaultTokenSession,
  tryRevokeOwnToken,
} from '../vault/auth/token-lifecycle.ts';
import type { JobVaultLogin, AutoRenewedToken } from './login.ts';

/** The token that owns a lease. The server revokes the lease when the token expires or is revoked. */
export interface LeaseOwnerToken {
  readonly session: VaultTokenSession;
  /** Present for a child token, which an idempotency key stores. */
  readonly secret?: Secret;
  /** The TTL after creation and after each renewal. Infinity for a login token, which is renewed separately. */
  readonly ttlMs: number;
  readonly renewable: boolean;
  /** The reason why the token cannot renew leases, if it cannot. */
  readonly renewalObstacle?: string | undefined;
  /**
   * Revokes the token and reports whether that is confirmed. Present only if the token is dedicated to this lease.
   * Throws only on a bug.
   */
  readonly revoke?: () => Promise<boolean>;
  /** Wipes the token from memory without revoking it. */
  close(): Promise<void>;
}

/** The default maximum TTL of a token. The server shortens it to its own limit. */
export const MAX_TOKEN_TTL_MS = 32 * 24 * 3_600_000;

export interface ChildTokenRequest {
  /** A token role to try first, whose policy has the same name. */
  readonly tokenRole: string | undefined;
  readonly ttlMs: number;
}

/** Wraps a child token, and takes ownership of `secret`. */
export function createChildTokenHandle(
  parent: VaultTokenSession,
  secret: Secret,
  ttlMs: number,
  accessor?: string,
): LeaseOwnerToken {
  const session = parent.withToken(secret);
  let isRevoked = false;
  return {
    session,
    secret,
    ttlMs,
    renewable: true,
    revoke: async () => (isRevoked ||= await tryRevokeOwnToken(session, accessor)),
    close() {
      session.close();
      secret.wipe();
      return Promise.resolve();
    },
  };
}

/** `forbidden`: the parent may not create this token. `substituted`: an agent replaces every token with its own. */
type ChildTokenFailure = 'forbidden' | 'substituted';

/** Requests a child token. The request is safe to retry: a token whose response is lost owns no leases and expires. */
async function requestChild(
  parent: VaultTokenSession,
  { tokenRole, ttlMs }: ChildTokenRequest,
  options: VaultRequestOptions,
): Promise<LeaseOwnerToken | ChildTokenFailure> {
  const [method, path] =
    tokenRole === undefined ? apiCall('tokenCreate') : apiCall('tokenCreateRole', { role_name: tokenRole });
  // Without a role, the child inherits the parent's policies, including `default`, which lets it renew itself.
  const policies = tokenRole === undefined ? {} : { no_default_policy: true, policies: [tokenRole] };
  const body = { ttl: `${Math.ceil(ttlMs / 1000)}s`, renewable: true, display_name: 'quorate-db', ...policies };
  const response = await parent.request(method, path, body, { ...options, repeatable: true });
  if (isForbidden(response)) return 'forbidden';
  if (response.status !== 200) throw toResponseError('the server', `POST ${path}`, response);
  const { client_token: text, lease_duration: seconds = 0, accessor } = getResponseSection(response, 'auth');
  if (typeof text !== 'string')
    throw new QuorateError('server-response', `the response from ${path} contains no token`);
  const child = createChildTokenHandle(parent, Secret.fromText(text), Number(seconds) * 1000, String(accessor));
  try {
    if (!isTokenReplacedByVaultAgent(await requestTokenLookupSelf(child.session, options), String(accessor)))
      return child;
  } catch (error) {
    await revokeAndWipeLeaseToken(child);
    throw error;
  }
  await child.close();
  // The token is wiped and owns no leases, so it can be left to expire if a policy or the edge denies the revocation.
  await parent
    .request(...apiCall('tokenRevokeAccessor'), { accessor }, { ...options, repeatable: true })
    .catch((error: unknown) => {
      if (!isQuorateError(error, 'edge-refused')) throw error;
    });
  return 'substituted';
}

/** Batch tokens and tokens with a use limit cannot have children (OpenBao 2.7.2, Vault 1.14.0). */
const isForbidden = (response: VaultResponse): boolean =>
  (response.status === 403 && !isInvalidTokenResponse(response)) ||
  (response.status === 400 &&
    response.errors.some((line) => /unknown role|batch tokens cannot create|restricted use token cannot/i.test(line)));

/**
 * Revokes a token if it is dedicated to one lease, and wipes it.
 * @returns whether the revocation is confirmed.
 */
export async function revokeAndWipeLeaseToken(token: LeaseOwnerToken): Promise<boolean> {
  const isRevoked = (await token.revoke?.()) ?? false;
  await token.close();
  return isRevoked;
}

/**
 * Revokes a token that the server issued but quorate does not use.
 * @returns whether the revocation is confirmed.
 */
export function revokeUnusedIssuedToken(
  parent: VaultTokenSession,
  { token, accessor }: { readonly token: string; readonly accessor: string },
): Promise<boolean> {
  return revokeAndWipeLeaseToken(createChildTokenHandle(parent, Secret.fromText(token), 0, accessor));
}

/**
 * Creates a child token, with the token role or else with the parent's policies.
 * @throws QuorateError `denied`, `server-error`, `sealed`; `usage` for a root token, or if a Vault Agent forces its own
 * token.
 */
export async function createChildToken(
  parent: VaultTokenSession,
  request: ChildTokenRequest,
  options: VaultRequestOptions,
): Promise<LeaseOwnerToken> {
  let child = await requestChild(parent, request, options);
  if (child === 'forbidden') {
    if (isRootToken(await lookUpOwnToken(parent, options))) {
      throw new QuorateError('usage', 'a root token cannot be used: its child token would also have root privileges', {
        hint: 'Log in with a role that may read the credentials, such as those that quorate db setup creates.',
      });
    }
    child = await requestChild(parent, { ...request, tokenRole: undefined }, options);
  }
  if (child === 'substituted') throw createAgentOverridesTokenError('an idempotency key');
  if (child !== 'forbidden') return child;
  throw new QuorateError('denied', 'this token may not create a child token', {
    hint: 'Use a service token without a use limit, with: path "auth/token/create" { capabilities = ["update"] }',
  });
}

export function createAgentOverridesTokenError(feature: string): QuorateError {
  return new QuorateError(
    'usage',
    `${feature} needs a separate token, but a Vault Agent or Proxy replaces every token with its own`,
    {
      hint: 'Set use_auto_auth_token = true instead of "force" in the configuration of the agent or proxy.',
    },
  );
}

interface SelectRequest extends ChildTokenRequest {
  readonly login: AutoRenewedToken;
  readonly jobLogin: JobVaultLogin;
}

/** Enough uses to request the credential, look up its target and revoke it. */
const MIN_TOKEN_USES = 6;

/**
 * Selects the token that will own a lease. In order of preference: a child token, the login token if it may revoke
 * leases, or the token of a second login.
 * @returns undefined if no token could revoke the lease.
 * @throws QuorateError `denied`, or a request's error.
 */
export async function selectLeaseOwnerToken(
  request: SelectRequest,
  options: VaultRequestOptions,
): Promise<LeaseOwnerToken | undefined> {
  const { login, jobLogin, tokenRole, ttlMs } = request;
  const explainDenial = (error: unknown): never => {
    // A token that quorate has just created has neither expired nor been revoked.
    throw isQuorateError(error, 'denied') && login.own ? tokenBoundCidrError() : error;
  };
  let child =
    tokenRole === undefined ? 'forbidden' : await requestChild(login.session, request, options).catch(explainDenial);
  if (typeof child !== 'string') return child;

  const { may, uses, isBatch, isRoot, finalExpiry } = await inspectToken(login.session, options);
  // A renewal would be refused, or would consume one of the token's uses.
  if (finalExpiry !== undefined) login.renewer.stop(finalExpiry);
  let renewalObstacle = may('renewLease') ? undefined : 'the token may not renew leases (sys/leases/renew)';
  if (uses > 0) renewalObstacle = 'the token has a limited number of uses (token_num_uses)';

  if (child === 'forbidden' && uses === 0 && !isBatch && !isRoot && may('tokenCreate')) {
    const renewable = may('tokenRenewSelf');
    const requestWithoutRole = { tokenRole: undefined, ttlMs: renewable ? ttlMs : MAX_TOKEN_TTL_MS };
    child = await requestChild(login.session, requestWithoutRole, options);
    if (typeof child !== 'string') return { ...child, renewable, renewalObstacle };
  }
  if (may('revokeLease')) {
    if (uses > 0 && uses < MIN_TOKEN_USES) throw tooFewUsesError(uses);
    return { ...useLoginTokenAsLeaseOwner(login.session), renewalObstacle };
  }
  if (!login.own || isBatch || child === 'substituted') return undefined;
  const secondLogin = await jobLogin.logInAgain(options.signal).catch((error: unknown) => {
    // A secret ID may be valid for one login only.
    if (!isQuorateError(error, 'denied')) throw error;
  });
  if (secondLogin === undefined) return undefined;
  if (finalExpiry !== undefined) secondLogin.renewer.stop(finalExpiry);
  return {
    ...useLoginTokenAsLeaseOwner(secondLogin.session),
    renewalObstacle,
    revoke: () => tryRevokeOwnToken(secondLogin.session, secondLogin.accessor),
    close: () => secondLogin.release(),
  };
}

export const useLoginTokenAsLeaseOwner = (session: VaultTokenSession): LeaseOwnerToken => ({
  session,
  ttlMs: Infinity,
  renewable: false,
  close: () => Promise.resolve(),
});

const CHECKED_ENDPOINTS = ['tokenCreate', 'tokenRenewSelf', 'renewLease', 'revokeLease'] as const;
type CheckedEndpoint = (typeof CHECKED_ENDPOINTS)[number];

interface TokenAbilities {
  readonly may: (name: CheckedEndpoint) => boolean;
  /** The remaining uses; 0 means no limit. */
  readonly uses: number;
  readonly isBatch: boolean;
  readonly isRoot: boolean;
  /** The expiry in milliseconds since 1970, if the token expires and cannot be renewed. */
  readonly finalExpiry: number | undefined;
}

async function inspectToken(session: VaultTokenSession, options: VaultRequestOptions): Promise<TokenAbilities> {
  const paths = CHECKED_ENDPOINTS.map((name) => endpointPath(name));
  const [token, response] = await Promise.all([
    lookUpOwnToken(session, options),
    session.request(...apiCall('capabilitiesSelf'), { paths }, { ...options, repeatable: true }),
  ]);
  const may = (name: CheckedEndpoint): boolean => {
    const capabilities = getResponseData(response)[endpointPath(name)];
    // A token that cannot query its capabilities probably lacks the default policy, which also allows renew-self.
    if (response.status !== 200 || !Array.isArray(capabilities)) return name !== 'tokenRenewSelf';
    return ['update', 'create', 'root'].some((capability) => capabilities.includes(capability));
  };
  const [seconds, uses] = [Number(token['ttl'] ?? 0), Number(token['num_uses'] ?? 0)];
  const isFinal = hasTokenExpiry(token) && (token['renewable'] !== true || uses > 0 || !may('tokenRenewSelf'));
  return {
    may,
    uses,
    isBatch: token['type'] === 'batch',
    isRoot: isRootToken(token),
    finalExpiry: isFinal ? Date.now() + seconds * 1000 : undefined,
  };
}

function tokenBoundCidrError(): QuorateError {
  return new QuorateError('denied', 'the login succeeded, but its token is not accepted from this address', {
    hint: "The role's token_bound_cidrs excludes this address. Run the command from an allowed network, or add this network to the role.",
  });
}

function tooFewUsesError(uses: number): QuorateError {
  return new QuorateError('denied', `the token has only ${uses} uses left`, {
    hint: `quorate needs a token with at least ${MIN_TOKEN_USES} uses. Raise token_num_uses on the auth role, or set it to 0 (no limit).`,
  });
}
