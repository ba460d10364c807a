import { isQuorateError, QuorateError, rethrowUnlessQuorateError } from '../core/errors.ts';
import { retry } from '../core/retry.ts';
import { apiCall } from '../vault/api/node-vault-commands.ts';
import type { VaultRequestOptions } from '../vault/cluster/peer.ts';
import type { VaultRequester } from '../vault/kv/check-and-set.ts';
import type { RevocationResult } from './credential.ts';
import { leaseRequestError, lookUpLease } from './lease.ts';

export interface RevokeRetryOptions {
  /** The total timeout for all attempts. */
  readonly timeoutMs: number;
  readonly onError?: ((error: QuorateError) => void) | undefined;
}

/** Limits each request, because a backend that hangs may respond to the next attempt. */
const MAX_REQUEST_MS = 15_000;
const MIN_REQUEST_MS = 1_000;

/** Returns the timeout for one request of a revocation, whose total timeout may be 0 or too long for a timer. */
export const clampRequestTimeoutMs = (remainingMs: number): number =>
  Math.min(MAX_REQUEST_MS, Math.max(MIN_REQUEST_MS, remainingMs));

/**
 * Retries a revocation until it is verified, fails permanently, or times out. Throws only on a bug.
 * @param attempt revokes and verifies; throws QuorateError if the revocation is not confirmed.
 */
export async function revokeAndVerify<T>(
  attempt: (options: VaultRequestOptions) => Promise<T>,
  { timeoutMs, onError }: RevokeRetryOptions,
  isFinal: (error: QuorateError) => boolean = ({ code }) => code === 'denied',
): Promise<{ readonly result: T; readonly tries: number } | { readonly error: QuorateError }> {
  let tries = 0;
  try {
    const result = await retry(
      (remainingMs) => {
        tries += 1;
        return attempt({ timeout: clampRequestTimeoutMs(remainingMs), repeatable: true });
      },
      { timeoutMs, firstDelayMs: 250, maxDelayMs: 5_000, retryError: (error) => !isFinal(error), onError },
    );
    return { result, tries };
  } catch (error) {
    rethrowUnlessQuorateError(error);
    return { error };
  }
}

/** A credential that expires by itself if its revocation fails. */
interface ExpiringCredential {
  /** For messages, such as `the token for payments`. */
  readonly subject: string;
  readonly facts?: RevocationResult['facts'];
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
}

/** The values of `revoked` in a receipt, except `unknown`. */
export type ReportedRevocationStatus = true | 'expired' | 'expires' | 'not-allowed';

/** Describes the outcome of `revokeAndVerify` for the receipt. */
export function describeRevocation(
  credential: ExpiringCredential,
  outcome: { readonly result: ReportedRevocationStatus } | { readonly error: QuorateError },
): RevocationResult {
  const { subject, facts, expiresAt } = credential;
  const expires = new Date(expiresAt).toISOString();
  if ('error' in outcome) {
    return {
      state: 'failed',
      facts: { ...facts, expires, revoked: 'unknown' },
      left: [`could not confirm that ${subject} is revoked: ${outcome.error.message}. It expires at ${expires}`],
    };
  }
  const receiptFacts = { ...facts, expires, revoked: outcome.result };
  if (outcome.result === true || outcome.result === 'expired')
    return { state: 'proved', facts: receiptFacts, left: [] };
  return {
    state: 'expires',
    facts: receiptFacts,
    left: [`${subject} cannot be revoked, and is valid until ${expires}`],
  };
}

export interface ConfirmedLeaseRevocation {
  /** RFC 3339, by the local clock. */
  readonly at: string;
  readonly tries: number;
}

export interface LeaseRevocationFailure {
  /** `refused`: the backend keeps refusing. `denied`: no token may revoke the lease. `late`: the timeout expired. */
  readonly why: 'refused' | 'denied' | 'late';
  readonly error: QuorateError;
}

export interface LeaseRevokeOptions extends RevokeRetryOptions {
  /** Reports whether a backend error is permanent. */
  readonly isRefusal?: ((message: string) => boolean) | undefined;
}

const MAX_REFUSALS = 2;
const QUEUE_TIMEOUT_MS = 2_000;

/**
 * Revokes a lease synchronously, and verifies that the server no longer has it. Throws only on a bug.
 * @param sessions are tried in order, because the lease's token may already be invalid, and the lease with it.
 */
export async function revokeLease(
  sessions: readonly VaultRequester[],
  id: string,
  { timeoutMs, onError, isRefusal = () => false }: LeaseRevokeOptions,
): Promise<ConfirmedLeaseRevocation | LeaseRevocationFailure> {
  let refusals = 0;
  let lastSession: VaultRequester | undefined;
  const attempt = async (options: VaultRequestOptions): Promise<void> => {
    for (const session of sessions) {
      lastSession = session;
      try {
        await revokeLeaseOnce(session, id, options);
        return;
      } catch (error) {
        if (!isQuorateError(error, 'denied') || session === sessions.at(-1)) throw error;
      }
    }
    throw new QuorateError('bug', 'no token was supplied to revoke the lease');
  };
  const report = (error: QuorateError): void => {
    if (refusals === 0) onError?.(error);
  };
  const outcome = await revokeAndVerify(attempt, { timeoutMs, onError: report }, ({ code, message }) => {
    refusals = isRefusal(message) ? refusals + 1 : 0;
    return code === 'denied' || refusals === MAX_REFUSALS;
  });
  if ('result' in outcome) return { at: new Date().toISOString(), tries: outcome.tries };
  const { error } = outcome;
  if (error.code === 'server-error') {
    // Queue an asynchronous revocation. The server retries it for some minutes, and lists the lease as overdue.
    const options = { timeout: QUEUE_TIMEOUT_MS, repeatable: true };
    await lastSession
      ?.request(...apiCall('revokeLease'), { lease_id: id, sync: false }, options)
      .catch(rethrowUnlessQuorateError);
  }
  return { why: error.code === 'denied' ? 'denied' : refusals > 0 ? 'refused' : 'late', error };
}

async function revokeLeaseOnce(session: VaultRequester, id: string, options: VaultRequestOptions): Promise<void> {
  const response = await session.request(...apiCall('revokeLease'), { lease_id: id, sync: true }, options);
  // The lookup decides the outcome, regardless of the revocation's response.
  if ((await lookUpLease(session, id, options)) === undefined) return;
  if (response.status >= 400) throw leaseRequestError('revoke', response);
  throw new QuorateError('server-error', 'the server accepted the revocation, but still has the lease');
}

/** The server revokes a token's leases in the background, and backs off for longer than this after a failure. */
const BACKGROUND_REVOCATION_MS = 10_000;

/** Waits until the server has revoked the lease of a revoked token. Throws only on a bug. */
export async function awaitLeaseRevoked(
  session: VaultRequester,
  id: string,
  timeoutMs: number,
): Promise<ConfirmedLeaseRevocation | LeaseRevocationFailure> {
  const outcome = await revokeAndVerify(
    async (options) => {
      if ((await lookUpLease(session, id, options)) === undefined) return;
      const message = "the lease's token was revoked, but the server is still trying to revoke the lease";
      throw new QuorateError('server-error', message);
    },
    { timeoutMs: Math.min(timeoutMs, BACKGROUND_REVOCATION_MS) },
  );
  if ('result' in outcome) return { at: new Date().toISOString(), tries: outcome.tries };
  return { why: outcome.error.code === 'denied' ? 'denied' : 'late', error: outcome.error };
}
