import { QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import { createChildToken, revokeAndWipeLeaseToken, MAX_TOKEN_TTL_MS } from '../credentials/child-token.ts';
import { IdempotencyKey } from '../credentials/idempotency.ts';
import { unknownLeaseError } from '../credentials/lease.ts';
import {
  IDEMPOTENCY_LOCK_WAIT_MS,
  issueLeasedSecret,
  type LeasedSecretSource,
  loadStoredChildToken,
  revokeTokenLeftByCrashedJob,
} from '../credentials/leased-secret.ts';
import type { ConfirmedLeaseRevocation, RevokeRetryOptions } from '../credentials/revoke.ts';
import type { VaultSession } from './vault-session.ts';
import { type DatabaseCredential, issueDatabaseCredential, revokeDatabaseLease } from './lease.ts';
import { databaseTokenRoleName } from './token-role.ts';

interface KeyedRole {
  readonly mount: string;
  readonly role: string;
  readonly key: string;
}

/** Returns the idempotency entry that `db creds`, `db revoke` and `exec --db` share. */
export const databaseIdempotencyKey = (session: VaultSession, { mount, role, key }: KeyedRole): IdempotencyKey =>
  IdempotencyKey.at(session, [mount, role, key]);

export const createDatabaseSecretSource = (mount: string, role: string): LeasedSecretSource<DatabaseCredential> => ({
  request: (session, options) => issueDatabaseCredential(session, mount, role, options),
  serialize: ({ username, password }) => ({ username, password: password.exposeText() }),
  deserialize: ({ username, password }, lease) =>
    typeof username === 'string' && typeof password === 'string'
      ? { username, password: Secret.fromText(password), lease }
      : undefined,
});

/** Returns the key's credential while it is valid, or else a new one. @throws QuorateError as `issueLeasedSecret`. */
export async function issueDatabaseCredentialIdempotently(
  session: VaultSession,
  request: KeyedRole & { readonly signal: AbortSignal; readonly say: (text: string) => void },
): Promise<DatabaseCredential> {
  const { mount, role, signal, say } = request;
  const { secret, token, isRestored } = await issueLeasedSecret(createDatabaseSecretSource(mount, role), {
    session,
    key: databaseIdempotencyKey(session, request),
    // The maximum TTL, because no process keeps running to renew the token.
    createToken: () =>
      createChildToken(session, { tokenRole: databaseTokenRoleName(role), ttlMs: MAX_TOKEN_TTL_MS }, { signal }),
    options: { signal },
  });
  await token?.close();
  if (isRestored) say('Reusing the credential already issued for this idempotency key.');
  return secret;
}

interface RevokeByKeyRequest extends KeyedRole, RevokeRetryOptions {
  readonly signal: AbortSignal;
  readonly claimWaitMs?: number;
}

/**
 * The lease is null if a job crashed before storing it. The job's token is then revoked, which also revokes the lease.
 */
export interface RevocationByIdempotencyKeyResult extends ConfirmedLeaseRevocation {
  readonly lease: string | null;
}

/**
 * Revokes a key's credential and token, and destroys the stored copy. Waits for a job that is requesting the credential.
 * @throws QuorateError `lease-unknown` if the key has none, `lease-unrevoked`, `idempotency-busy`, `usage`, `cancelled`.
 */
export async function revokeByIdempotencyKey(
  session: VaultSession,
  request: RevokeByKeyRequest,
): Promise<RevocationByIdempotencyKeyResult> {
  const key = databaseIdempotencyKey(session, request);
  const stored = await key.read(request.claimWaitMs ?? IDEMPOTENCY_LOCK_WAIT_MS, request.signal);
  const lease = stored?.content['lease'];
  let result: RevocationByIdempotencyKeyResult;
  if (stored?.state === 'claimed') {
    await revokeTokenLeftByCrashedJob(session, stored.content);
    result = { lease: null, at: new Date().toISOString(), tries: 1 };
  } else if (stored !== undefined && typeof lease === 'string') {
    result = { lease, ...(await revokeDatabaseLease(session, lease, request)) };
    const token = loadStoredChildToken(session, stored.content);
    if (token !== undefined) await revokeAndWipeLeaseToken(token);
  } else {
    throw unknownLeaseError('for this idempotency key');
  }
  if ((await key.write('ended')) !== undefined) return result;
  throw new QuorateError(
    'idempotency-busy',
    'the credential was revoked, but another job is using this idempotency key',
    {
      hint: 'Run the command again once that job is done.',
    },
  );
}
