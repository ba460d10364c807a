import { formatDuration } from '../core/duration.ts';
import { EXIT, isQuorateError } from '../core/errors.ts';
import type { VaultRequestOptions } from '../vault/cluster/peer.ts';
import {
  isTokenRejected,
  type RenewalResult,
  renewOwnToken,
  requestTokenLookupSelf,
} from '../vault/auth/token-lifecycle.ts';
import { revokeAndWipeLeaseToken, type LeaseOwnerToken } from './child-token.ts';
import type { CredentialState, CredentialHeldByProgram, CredentialLifetime, RevocationResult } from './credential.ts';
import type { IdempotencyKey } from './idempotency.ts';
import { type LeaseRenewalErrorMapper, type Lease, lookUpLease, renewLease } from './lease.ts';
import type { LeasedSecretSource } from './leased-secret.ts';
import type { AutoRenewedToken } from './login.ts';
import type { CredentialProviderContext } from './credential-provider-context.ts';
import { TokenOrLeaseRenewer } from './token-and-lease-renewer.ts';
import {
  awaitLeaseRevoked,
  describeRevocation,
  type ConfirmedLeaseRevocation,
  revokeLease,
  type LeaseRevocationFailure,
} from './revoke.ts';

/** Describes an engine's secrets for `createLeaseIssuer`. */
export interface LeasedSecretsEngine<T extends { readonly lease: Lease }> extends LeasedSecretSource<T> {
  /** The role or path, for messages. */
  readonly name: string;
  readonly key: IdempotencyKey | undefined;
  /** The token role that quorate's setup creates for this secret. */
  readonly tokenRole?: string;
  /** True if the secret may have no lease, so that a token that cannot revoke one may request it. */
  readonly isLeaseOptional?: boolean;
  readonly explainRenewal?: LeaseRenewalErrorMapper;
  readonly isRefusal?: (message: string) => boolean;
}

type LeaseDelivery = Omit<CredentialHeldByProgram, 'lifetime' | 'check' | 'revoke'>;

/** Tolerance for comparing expiry times: the server caps a lease at its token's TTL, in whole seconds. */
export const LEASE_TTL_ROUNDING_MS = 2_000;
const RECHECK_TIMEOUT_MS = 5_000;

/** A leased secret that is renewed together with its token and its login. */
export class ActiveLease<T extends { readonly lease: Lease }> implements CredentialLifetime {
  readonly secret: T;
  readonly token: LeaseOwnerToken;
  readonly ttlMs: number;
  /** The time of issuance, in RFC 3339 format. */
  readonly issued = new Date().toISOString();
  readonly #engine: LeasedSecretsEngine<T>;
  readonly #context: CredentialProviderContext;
  readonly #login: AutoRenewedToken;
  readonly #leaseRenewer: TokenOrLeaseRenewer;
  readonly #tokenRenewer: TokenOrLeaseRenewer;

  /** Takes ownership of `token` and `login`. */
  constructor(
    engine: LeasedSecretsEngine<T>,
    context: CredentialProviderContext,
    secret: T,
    token: LeaseOwnerToken,
    login: AutoRenewedToken,
  ) {
    this.secret = secret;
    this.token = token;
    this.#engine = engine;
    this.#context = context;
    this.#login = login;
    const { lease } = secret;
    const neverRenew = { firstDelayMs: Infinity };
    this.#tokenRenewer = new TokenOrLeaseRenewer({
      subject: `the token for ${engine.name}`,
      expiresAt: Date.now() + token.ttlMs,
      ...(token.renewable ? {} : neverRenew),
      renew: (options) => renewOwnToken(token.session, token.ttlMs, options),
      warn: context.warn,
    });
    this.#leaseRenewer = new TokenOrLeaseRenewer({
      subject: `the lease of ${engine.name}`,
      expiresAt: lease.id === '' ? Infinity : lease.expires,
      ...(lease.renewable && token.renewalObstacle === undefined ? {} : neverRenew),
      renew: (options) => this.#renewLease(options),
      warn: context.warn,
    });
    this.ttlMs = this.expiresAt - Date.now();
  }

  get expiresAt(): number {
    return Math.min(this.#leaseRenewer.expiresAt, this.#tokenRenewer.expiresAt, this.#login.expiresAt);
  }

  get renewals(): number {
    return this.#leaseRenewer.renewals;
  }

  readonly renew = async (): Promise<void> => {
    await Promise.all([this.#leaseRenewer.renew(), this.#tokenRenewer.renew()]);
  };

  /** Warns if the secret is already known to expire at a fixed time. */
  warnOfExpiry(): void {
    const { lease } = this.secret;
    const obstacle = this.token.renewalObstacle ?? (lease.renewable ? undefined : 'its role does not allow renewal');
    const loginExpiry = this.#login.expiresAt;
    const [expiresAt, reason] =
      obstacle === undefined || loginExpiry < lease.expires + LEASE_TTL_ROUNDING_MS
        ? [loginExpiry, "quorate's own Vault token cannot be renewed, and the credential expires with it"]
        : [lease.expires, obstacle];
    if (expiresAt === Infinity) return;
    this.#context.warn(`the credential expires in ${formatDuration((expiresAt - Date.now()) / 1000)}: ${reason}`);
  }

  /** Completes the credential that `describe` returns, and revokes the lease if that fails. */
  async provide(
    describe: () => LeaseDelivery | Promise<LeaseDelivery>,
    revoke: CredentialHeldByProgram['revoke'],
  ): Promise<CredentialHeldByProgram> {
    try {
      return { ...(await describe()), lifetime: this, check: (signal) => this.#check(signal), revoke };
    } catch (error) {
      const { state, left } = await revoke({ isLast: false });
      if (state === 'failed') for (const line of left) this.#context.warn(line);
      throw error;
    }
  }

  /** Detects that an operator revoked the lease, or that a parent token expired or was revoked. */
  async #check(signal: AbortSignal): Promise<CredentialState> {
    // A token that cannot renew leases may not look them up either, or would spend its limited uses on the lookup.
    if (this.token.renewalObstacle !== undefined) return 'current';
    try {
      const state = await lookUpLease(this.#context.login.session, this.secret.lease.id, { signal });
      return state === undefined || state.ttl < 0 ? 'revoked' : 'current';
    } catch (error) {
      if (!isQuorateError(error) || error.exit !== EXIT.denied) throw error;
      // No available token may look up the lease. Check the lease's token instead: the lease is revoked with it.
      return isTokenRejected(await requestTokenLookupSelf(this.token.session, { signal })) ? 'revoked' : 'current';
    }
  }

  stopRenewing(): void {
    this.#leaseRenewer.stop();
    this.#tokenRenewer.stop();
  }

  /** Revokes the lease. If the policies deny that, revokes the lease's token instead. Throws only on a bug. */
  async revokeLease(): Promise<ConfirmedLeaseRevocation | LeaseRevocationFailure> {
    this.stopRenewing();
    const { login, revokeTimeoutMs: timeoutMs, warn } = this.#context;
    const { id } = this.secret.lease;
    const outcome = await revokeLease([this.token.session, login.session], id, {
      timeoutMs,
      isRefusal: this.#engine.isRefusal,
      onError: ({ message }) => {
        warn(`the lease is not revoked yet: ${message}`);
      },
    });
    if ('at' in outcome || outcome.why !== 'denied' || (await this.token.revoke?.()) !== true) return outcome;
    return awaitLeaseRevoked(login.session, id, timeoutMs);
  }

  /**
   * Revokes the lease's token, and releases the login.
   * @param clearsKey whether to destroy the idempotency key's entry too.
   * @returns `kept` if the lease belonged to the login itself.
   */
  async release(clearsKey: boolean): Promise<'gone' | 'kept' | 'unknown'> {
    this.stopRenewing();
    const [isTokenRevoked] = await Promise.all([
      revokeAndWipeLeaseToken(this.token),
      clearsKey ? this.#engine.key?.clear() : undefined,
    ]);
    await this.#login.release();
    return this.token.revoke === undefined ? 'kept' : isTokenRevoked ? 'gone' : 'unknown';
  }

  /**
   * Adds a `recheck` to a failed revocation, which retries it at the end of the run.
   * @param describeRevoked builds the result if the retry succeeds.
   */
  withRecheck(
    revocation: RevocationResult,
    describeRevoked: (outcome: ConfirmedLeaseRevocation) => RevocationResult,
  ): RevocationResult {
    const [{ session }, { id }] = [this.#context.login, this.secret.lease];
    const recheck = async (): Promise<RevocationResult> => {
      const outcome = await revokeLease([session], id, { timeoutMs: RECHECK_TIMEOUT_MS });
      return 'at' in outcome ? describeRevoked(outcome) : revocation;
    };
    return { ...revocation, recheck };
  }

  /**
   * Revokes the lease and its token, for an engine whose secret has no further check.
   * @param outlivesLease true if the backend accepts the secret until it expires, whatever happens to the lease.
   */
  async revoke(isLast: boolean, subject: string, facts: object, outlivesLease: boolean): Promise<RevocationResult> {
    const outcome = await this.revokeLease();
    await this.release(isLast && 'at' in outcome);
    const { lease } = this.secret;
    const expiresAt = outlivesLease ? lease.expires : Math.max(lease.expires, this.#leaseRenewer.expiresAt);
    const credential = { subject, facts: { lease: lease.id, ...facts }, expiresAt };
    const describeRevoked = (): RevocationResult => {
      const result = !outlivesLease || (expiresAt < Date.now() ? 'expired' : 'expires');
      return describeRevocation(credential, { result });
    };
    return 'at' in outcome
      ? describeRevoked()
      : this.withRecheck(describeRevocation(credential, outcome), describeRevoked);
  }

  async #renewLease(options: VaultRequestOptions): Promise<RenewalResult> {
    const { id, ttl } = this.secret.lease;
    try {
      const { lease, capped } = await renewLease(this.token.session, id, ttl, options, this.#engine.explainRenewal);
      return { ttlMs: lease.ttl * 1000, isFinal: capped || !lease.renewable };
    } catch (error) {
      if (isQuorateError(error, 'lease-unknown')) return { ttlMs: 0, isFinal: true };
      if (isQuorateError(error, 'lease-limit')) {
        return { ttlMs: this.#leaseRenewer.expiresAt - Date.now(), isFinal: true };
      }
      // The token may have expired or been revoked, and the lease with it.
      if (isQuorateError(error, 'denied')) await Promise.all([this.#tokenRenewer.renew(), this.#login.renewer.renew()]);
      throw error;
    }
  }
}
