import * as v from 'valibot';
import { QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import type { ClusterSession } from '../vault/cluster/peer.ts';
import {
  type CredentialIssuanceAttempt,
  IdempotencyKey,
  issueCredentialIdempotently,
} from '../credentials/idempotency.ts';
import {
  revokeSecretId,
  revokeMatchingSecretIds,
  lookUpSecretId,
  type IssuedApiKey,
  issueAppRoleSecretId,
  type ApiKeyRequest,
  listSecretIds,
  type AuthRoleRef,
} from './secret-ids.ts';

const HINT = 'Run quorate access setup to create the mounts and policies that idempotency keys need.';

/** What is stored, encrypted: first what is asked for, then the key. Earlier versions chose the secret first. */
const claimed = v.object({
  request: v.object({
    holder: v.string(),
    ttl: v.optional(v.number()),
    networks: v.array(v.string()),
    replaces: v.optional(v.object({ accessor: v.string(), until: v.number() })),
  }),
});
const issued = v.object({ secret: v.string() });

export interface ApiKeyIssueResult extends IssuedApiKey {
  /** Whether an earlier run made it. */
  readonly again: boolean;
  /** Whether the key that an earlier run made was revoked or has expired, so that this is another one. */
  readonly afterEnded: boolean;
  /** Whether somebody has rotated it since. */
  readonly replaced: boolean;
}

/** Of a key that no earlier run can have made. */
export const NEWLY_ISSUED_API_KEY_FLAGS = { again: false, afterEnded: false, replaced: false } as const;

/**
 * The key that an idempotency key stands for: the earlier one while it lives, else a new one.
 *
 * What is asked for is stored first, under a claim that the new key carries too. Whoever stores their key first, by
 * check-and-set, has made the one that counts; everybody else revokes their own. A key of somebody who died in between was
 * given to nobody, and is found by its claim. No secret is ever registered twice, so one that was revoked stays so.
 * @param ask what is wanted; only called where there is nothing yet.
 * @throws QuorateError `usage` (no identity), `idempotency-busy`, and as `issueAppRoleSecretId`.
 */
export async function issueSecretIdIdempotently(
  session: ClusterSession,
  at: AuthRoleRef,
  ask: () => Promise<ApiKeyRequest>,
  idempotencyKey: string,
): Promise<ApiKeyIssueResult> {
  let afterEnded = false;
  /** The ID of another job's claim, under which that job may have created a key too. */
  let sharedClaim: string | undefined;
  const claimFor = (request: ApiKeyRequest, isShared: boolean): CredentialIssuanceAttempt<ApiKeyIssueResult> => ({
    content: { request },
    async issue(claim) {
      sharedClaim = isShared ? claim : undefined;
      return {
        ...(await issueAppRoleSecretId(session, at, request, { claim })),
        ...NEWLY_ISSUED_API_KEY_FLAGS,
        afterEnded,
      };
    },
  });
  const findStored = async (text: string): Promise<IssuedApiKey | undefined> => {
    const secret = Secret.fromText(text);
    const found = await lookUpSecretId(session, at, secret);
    if (found !== undefined) return { ...found, secret };
    secret.wipe();
    return undefined;
  };
  const discard = async ({ secret, accessor }: IssuedApiKey): Promise<void> => {
    secret.wipe();
    await revokeSecretId(session, at, accessor);
  };

  const key = await issueCredentialIdempotently<ApiKeyIssueResult>(
    IdempotencyKey.at(session, ['access', at.mount, at.role, idempotencyKey], HINT),
    {
      async restore(content) {
        if (!v.is(issued, content)) throw notASecretId();
        const stored = await findStored(content.secret);
        afterEnded ||= stored === undefined;
        if (stored === undefined) return undefined;
        const replaced = (await listSecretIds(session, at)).some(({ replaces }) => replaces === stored.accessor);
        return { ...stored, again: true, afterEnded, replaced };
      },
      async takeOver(content) {
        if (!v.is(issued, content)) {
          if (!v.is(claimed, content)) throw notASecretId();
          return claimFor(content.request, true);
        }
        // An earlier version of quorate died before it handed the key out.
        const stored = await findStored(content.secret);
        if (stored !== undefined) await discard(stored);
        return undefined;
      },
      claim: async () => claimFor(await ask(), false),
      serialize: ({ secret }) => ({ secret: secret.exposeText() }),
      discard,
    },
  );
  if (!key.again && sharedClaim !== undefined) {
    await revokeMatchingSecretIds(
      session,
      at,
      ({ claim, accessor }) => claim === sharedClaim && accessor !== key.accessor,
    );
  }
  return key;
}

const notASecretId = (): QuorateError =>
  new QuorateError('server-response', 'the entry stored for this idempotency key is not a secret ID');
