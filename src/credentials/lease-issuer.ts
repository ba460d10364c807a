import { EXIT, isQuorateError, QuorateError, rethrowUnlessQuorateError } from '../core/errors.ts';
import type { VaultRequestOptions } from '../vault/cluster/peer.ts';
import { isTokenReplacedByVaultAgent, renewOwnToken, requestTokenLookupSelf } from '../vault/auth/token-lifecycle.ts';
import { ActiveLease, type LeasedSecretsEngine, LEASE_TTL_ROUNDING_MS } from './active-lease.ts';
import {
  createChildToken,
  type LeaseOwnerToken,
  useLoginTokenAsLeaseOwner,
  MAX_TOKEN_TTL_MS,
  selectLeaseOwnerToken,
  createAgentOverridesTokenError,
} from './child-token.ts';
import { type CredentialIssueOptions, OrphanedLeaseError } from './credential.ts';
import { type Lease, renewLease } from './lease.ts';
import { issueLeasedSecret } from './leased-secret.ts';
import type { JobVaultLogin, AutoRenewedToken } from './login.ts';
import { DEFAULT_TOKEN_TTL_MS, type CredentialProviderContext } from './credential-provider-context.ts';

/** Returns a function that issues the engine's next secret. It throws QuorateError as `issueLeasedSecret`. */
export function createLeaseIssuer<T extends { readonly lease: Lease }>(
  engine: LeasedSecretsEngine<T>,
  context: CredentialProviderContext,
): (options: CredentialIssueOptions) => Promise<ActiveLease<T>> {
  const { key, tokenRole } = engine;
  // With an idempotency key, the token must outlive this job so that a rerun can reuse the credential.
  const ttlMs = context.tokenTtlMs ?? (key === undefined ? DEFAULT_TOKEN_TTL_MS : MAX_TOKEN_TTL_MS);
  let lastLease: string | undefined;
  let lastLogin: AutoRenewedToken | undefined;

  return async ({ previous, ...options }) => {
    const login =
      previous === undefined
        ? context.login.current.retain()
        : await logInForReplacement(context.login, lastLogin, previous.expiresAt, options);
    const tokenState = { hasOwnToken: login.own };
    const createToken = async (): Promise<LeaseOwnerToken> => {
      if (key !== undefined && tokenRole !== undefined) {
        tokenState.hasOwnToken = true;
        return createChildToken(login.session, { tokenRole, ttlMs }, options);
      }
      const token = await selectLeaseOwnerToken({ login, jobLogin: context.login, tokenRole, ttlMs }, options);
      if (token === undefined && engine.isLeaseOptional !== true) throw cannotRevokeError(engine.name);
      tokenState.hasOwnToken ||= token?.revoke !== undefined;
      return token ?? useLoginTokenAsLeaseOwner(login.session);
    };
    try {
      const issuance = { session: context.login.session, key, createToken, replacing: lastLease, options };
      const issued = await issueLeasedSecret(engine, issuance);
      let { secret, token = useLoginTokenAsLeaseOwner(login.session) } = issued;
      [lastLease, lastLogin] = [secret.lease.id, login];
      if (issued.isRestored) {
        context.say('Reusing the credential already issued for this idempotency key.');
        token = await resumeToken(token, ttlMs, options);
        secret = { ...secret, lease: await resumeLease(token, secret.lease, options) };
      }
      if (previous === undefined && context.tokenTtlMs !== undefined && token.ttlMs > ttlMs + LEASE_TTL_ROUNDING_MS) {
        context.warn(
          `--token-ttl has no effect on ${engine.name}: it needs a non-root token that may create child tokens`,
        );
      }
      return new ActiveLease(engine, context, secret, token, login);
    } catch (error) {
      await login.release();
      if (tokenState.hasOwnToken || !isQuorateError(error, 'credential-reply-lost')) throw error;
      throw new OrphanedLeaseError(error.code, error.message, { hint: error.hint });
    }
  };
}

/** Renews a stored child token, which applies this run's `--token-ttl` to it. */
async function resumeToken(
  token: LeaseOwnerToken,
  ttlMs: number,
  options: VaultRequestOptions,
): Promise<LeaseOwnerToken> {
  if (token.secret === undefined) return token;
  try {
    if (isTokenReplacedByVaultAgent(await requestTokenLookupSelf(token.session, options)))
      throw createAgentOverridesTokenError('an idempotency key');
    const renewal = await renewOwnToken(token.session, ttlMs, options);
    return { ...token, ttlMs: renewal.ttlMs, renewable: !renewal.isFinal };
  } catch (error) {
    await token.close();
    throw error;
  }
}

/** Renews a stored lease, whose remaining time may be far shorter than the role's TTL. */
async function resumeLease({ session }: LeaseOwnerToken, lease: Lease, options: VaultRequestOptions): Promise<Lease> {
  if (!lease.renewable) return lease;
  try {
    return (await renewLease(session, lease.id, 0, options)).lease;
  } catch (error) {
    // The renewer retries, and reports the cause.
    rethrowUnlessQuorateError(error);
    return lease;
  }
}

/**
 * Logs in to issue a replacement credential. A lease expires with its token, so the token must outlive the old lease.
 * @param last the token of the old lease.
 */
async function logInForReplacement(
  jobLogin: JobVaultLogin,
  last: AutoRenewedToken | undefined,
  oldExpiry: number,
  options: VaultRequestOptions,
): Promise<AutoRenewedToken> {
  let denial: QuorateError | undefined;
  const login = await jobLogin.logInAgain(options.signal).catch((error: unknown) => {
    // A secret ID or an ID token may be single-use, while the Vault token from it can be renewed for much longer.
    if (!isQuorateError(error) || error.exit !== EXIT.denied) throw error;
    denial = error;
    return jobLogin.current.retain();
  });
  if (login.own && denial === undefined) return login;
  try {
    const { ttlMs, isFinal } = await login.renewToken(options);
    const expiresAt = Date.now() + ttlMs;
    // A token that expires at the same final time as `last` is taken to be the old lease's token.
    if (!isFinal && Math.abs(expiresAt - (last?.expiresAt ?? Infinity)) > LEASE_TTL_ROUNDING_MS) return login;
    login.renewer.stop(expiresAt);
    if (ttlMs > 0 && (oldExpiry === Infinity || expiresAt > oldExpiry + LEASE_TTL_ROUNDING_MS)) return login;
    throw (
      denial ??
      new QuorateError(
        'denied',
        "a new credential would not last longer, because quorate's Vault token expires no later than the current credential",
        {
          hint: 'Use --login so that quorate can log in again, or keep a fresh Vault token in the token file.',
        },
      )
    );
  } catch (error) {
    await login.release();
    throw error;
  }
}

function cannotRevokeError(name: string): QuorateError {
  return new QuorateError(
    'denied',
    `no credential was requested for ${name}, because this token would be unable to revoke it`,
    {
      hint: 'Add to the token\'s policy: path "sys/leases/revoke" { capabilities = ["update"] }. Also allow auth/token/create, so that the credential is revoked soon after a crash.',
    },
  );
}
