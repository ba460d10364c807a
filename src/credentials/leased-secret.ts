import { QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import type { VaultRequestOptions } from '../vault/cluster/peer.ts';
import type { ResponseFields } from '../vault/responses/parse.ts';
import type { VaultTokenSession } from '../vault/auth/token-lifecycle.ts';
import { revokeAndWipeLeaseToken, type LeaseOwnerToken, createChildTokenHandle } from './child-token.ts';
import { type IdempotencyKey, issueCredentialIdempotently } from './idempotency.ts';
import { type Lease, lookUpLease } from './lease.ts';
import { revokeLease } from './revoke.ts';

/** The engine-specific part of a secret that has a lease. */
export interface LeasedSecretSource<T extends { readonly lease: Lease }> {
  /** Sends the request with `requestLease`. @throws QuorateError. */
  request(session: VaultTokenSession, options: VaultRequestOptions): Promise<T>;
  /** Returns the fields that an idempotency entry stores besides `token` and `lease`. */
  serialize(secret: T): object;
  deserialize(content: ResponseFields, lease: Lease): T | undefined;
  /** False if the request may have effects that revoking its token does not undo. Default true. */
  readonly isRepeatable?: boolean;
}

export interface LeasedSecret<T> {
  readonly secret: T;
  /** Undefined for a stored secret that the login token owns. */
  readonly token: LeaseOwnerToken | undefined;
  /** Whether an earlier run issued it. */
  readonly isRestored: boolean;
}

interface LeaseIssuance {
  readonly session: VaultTokenSession;
  readonly key: IdempotencyKey | undefined;
  readonly createToken: () => Promise<LeaseOwnerToken>;
  /** The ID of a stored lease that is being replaced, and so must not be restored. */
  readonly replacing?: string | undefined;
  readonly options: VaultRequestOptions;
}

/** A job that holds a claim for longer than this is presumed to have crashed. */
export const IDEMPOTENCY_LOCK_WAIT_MS = 20_000;
const DISCARD_TIMEOUT_MS = 10_000;

/**
 * Issues a secret on a new token. The token is stored as the claim before the secret is requested, so after a crash or a
 * lost reply, revoking the token also revokes a secret that was never received.
 * @throws QuorateError as `issueCredentialIdempotently` and `source.request`.
 */
export function issueLeasedSecret<T extends { readonly lease: Lease }>(
  source: LeasedSecretSource<T>,
  { session, key, createToken, replacing, options }: LeaseIssuance,
): Promise<LeasedSecret<T>> {
  const serializeToken = (token: LeaseOwnerToken | undefined): object => ({ token: token?.secret?.exposeText() });
  return issueCredentialIdempotently<LeasedSecret<T>>(key, {
    signal: options.signal,
    claimWaitMs: IDEMPOTENCY_LOCK_WAIT_MS,
    async restore(content) {
      const { lease: id } = content;
      if (typeof id !== 'string' || id === '' || id === replacing) return undefined;
      const sentAt = Date.now();
      const state = await lookUpLease(session, id, options);
      const token = loadStoredChildToken(session, content);
      if (state !== undefined && state.ttl > 0) {
        const { ttl, renewable } = state;
        const secret = source.deserialize(content, { id, ttl, renewable, expires: sentAt + ttl * 1000 });
        if (secret !== undefined) return { secret, token, isRestored: true };
      }
      if (token !== undefined) await revokeAndWipeLeaseToken(token);
      return undefined;
    },
    async takeOver(content) {
      await revokeTokenLeftByCrashedJob(session, content);
      return undefined;
    },
    async claim() {
      const token = await createToken();
      return {
        content: key === undefined ? undefined : serializeToken(token),
        issue: async () => ({ secret: await source.request(token.session, options), token, isRestored: false }),
        abandon: async () => (await revokeAndWipeLeaseToken(token)) && source.isRepeatable !== false,
      };
    },
    serialize: ({ secret, token }) => ({
      ...serializeToken(token),
      ...source.serialize(secret),
      lease: secret.lease.id,
    }),
    async discard({ secret, token }) {
      const sessions = token === undefined ? [session] : [token.session, session];
      if (secret.lease.id !== '') await revokeLease(sessions, secret.lease.id, { timeoutMs: DISCARD_TIMEOUT_MS });
      if (token !== undefined) await revokeAndWipeLeaseToken(token);
    },
  });
}

/** Opens the child token of a stored entry, if it has one. Its TTL is not known. */
export function loadStoredChildToken(
  session: VaultTokenSession,
  { token }: ResponseFields,
): LeaseOwnerToken | undefined {
  return typeof token === 'string' ? createChildTokenHandle(session, Secret.fromText(token), Infinity) : undefined;
}

/**
 * Revokes the token in a crashed job's claim, and with it any secret that the job requested.
 * @throws QuorateError `idempotency-busy` if the revocation is not confirmed.
 */
export async function revokeTokenLeftByCrashedJob(session: VaultTokenSession, content: ResponseFields): Promise<void> {
  const token = loadStoredChildToken(session, content);
  if (token === undefined || (await revokeAndWipeLeaseToken(token))) return;
  throw new QuorateError(
    'idempotency-busy',
    'could not revoke the token of an unfinished job that used the same idempotency key',
    {
      hint: "Run the command again to retry. No new credential is issued until the unfinished job's token is revoked.",
    },
  );
}
