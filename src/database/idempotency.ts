import { QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import { createChildToken, discardToken, MAX_TOKEN_TTL_MS } from '../credentials/child-token.ts';
import { IdempotencyKey } from '../credentials/idempotency.ts';
import { unknownLease } from '../credentials/lease.ts';
import {
  CLAIM_WAIT_MS,
  issueLeasedSecret,
  type LeaseSource,
  openStoredToken,
  revokeClaim,
} from '../credentials/leased-secret.ts';
import type { Revoked, RevokeLimits } from '../credentials/revoke.ts';
import type { Caller } from './caller.ts';
import { type Credential, issue, revoke } from './lease.ts';
import { tokenRoleFor } from './token-role.ts';

interface KeyedRole {
  readonly mount: string;
  readonly role: string;
  readonly key: string;
}

/** `db creds`, `db revoke` and `exec --db` share this entry. */
export const databaseKey = (caller: Caller, { mount, role, key }: KeyedRole): IdempotencyKey =>
  IdempotencyKey.at(caller, [mount, role, key]);

export const databaseSource = (mount: string, role: string): LeaseSource<Credential> => ({
  request: (session, options) => issue(session, mount, role, options),
  serialize: ({ username, password }) => ({ username, password: password.exposeText() }),
  deserialize: ({ username, password }, lease) =>
    typeof username === 'string' && typeof password === 'string'
      ? { username, password: Secret.fromText(password), lease }
      : undefined,
});

/** Returns the key's credential while it is valid, or else a new one. @throws QuorateError as `issueLeasedSecret`. */
export async function issueForKey(
  caller: Caller,
  request: KeyedRole & { readonly signal: AbortSignal; readonly say: (text: string) => void },
): Promise<Credential> {
  const { mount, role, signal, say } = request;
  const { secret, token, isRestored } = await issueLeasedSecret(databaseSource(mount, role), {
    session: caller,
    key: databaseKey(caller, request),
    // No process stays to renew the token.
    createToken: () => createChildToken(caller, { tokenRole: tokenRoleFor(role), ttlMs: MAX_TOKEN_TTL_MS }, { signal }),
    options: { signal },
  });
  await token?.close();
  if (isRestored) say('Reusing the credential already issued for this idempotency key.');
  return secret;
}

interface EndRequest extends KeyedRole, RevokeLimits {
  readonly signal: AbortSignal;
  readonly claimWaitMs?: number;
}

/** The lease is null if a job died before storing it. Its token is revoked then, and the server revokes the lease. */
export interface EndedKey extends Revoked {
  readonly lease: string | null;
}

/**
 * Revokes a key's credential and token, and destroys the stored copy. Waits for a job that is requesting the credential.
 * @throws QuorateError `lease-unknown` if the key has none, `lease-unrevoked`, `idempotency-busy`, `usage`, `cancelled`.
 */
export async function endKey(caller: Caller, request: EndRequest): Promise<EndedKey> {
  const key = databaseKey(caller, request);
  const stored = await key.read(request.claimWaitMs ?? CLAIM_WAIT_MS, request.signal);
  const lease = stored?.content['lease'];
  let ended: EndedKey;
  if (stored?.state === 'claimed') {
    await revokeClaim(caller, stored.content);
    ended = { lease: null, at: new Date().toISOString(), tries: 1 };
  } else if (stored !== undefined && typeof lease === 'string') {
    ended = { lease, ...(await revoke(caller, lease, request)) };
    const token = openStoredToken(caller, stored.content);
    if (token !== undefined) await discardToken(token);
  } else {
    throw unknownLease('for this idempotency key');
  }
  if ((await key.write('ended')) !== undefined) return ended;
  throw new QuorateError(
    'idempotency-busy',
    'the credential was revoked, but another job is using this idempotency key',
    {
      hint: 'Run the command again once that job is done.',
    },
  );
}
