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

/** The stored, encrypted content: first the request, later the key. Earlier versions stored the secret first. */
const storedRequestSchema = v.object({
  request: v.object({
    holder: v.string(),
    ttl: v.optional(v.number()),
    networks: v.array(v.string()),
    replaces: v.optional(v.object({ accessor: v.string(), until: v.number() })),
  }),
});
const storedSecretSchema = v.object({ secret: v.string() });

export interface ApiKeyIssueResult extends IssuedApiKey {
  /** Whether an earlier run issued this key. */
  readonly again: boolean;
  /** Whether this key replaces one from an earlier run that was revoked or has expired. */
  readonly afterEnded: boolean;
  /** Whether the key has been rotated since it was issued. */
  readonly replaced: boolean;
}

/** Result fields for a key that no earlier run can have issued. */
export const NEWLY_ISSUED_SECRET_ID_FLAGS = { again: false, afterEnded: false, replaced: false } as const;

/**
 * Returns the secret ID for an idempotency key: the earlier one while it is valid, otherwise a new one.
 *
 * The request is stored first, under a claim that the new key also carries. The first job to store its key by
 * check-and-set wins, and the others revoke theirs. The key of a job that crashed in between was never handed out, and
 * is found by its claim. No secret is registered twice, so a revoked one stays revoked.
 * @param buildRequest builds the request; called only if nothing is stored yet.
 * @throws QuorateError `usage` (no identity), `idempotency-busy`, and as `issueAppRoleSecretId`.
 */
export async function issueSecretIdIdempotently(
  session: ClusterSession,
  at: AuthRoleRef,
  buildRequest: () => Promise<ApiKeyRequest>,
  idempotencyKey: string,
): Promise<ApiKeyIssueResult> {
  let afterEnded = false;
  /** The ID of another job's claim, under which that job may have created a key too. */
  let sharedClaim: string | undefined;
  const createAttempt = (request: ApiKeyRequest, isShared: boolean): CredentialIssuanceAttempt<ApiKeyIssueResult> => ({
    content: { request },
    async issue(claim) {
      sharedClaim = isShared ? claim : undefined;
      return {
        ...(await issueAppRoleSecretId(session, at, request, { claim })),
        ...NEWLY_ISSUED_SECRET_ID_FLAGS,
        afterEnded,
      };
    },
  });
  const findStored = async (text: string): Promise<IssuedApiKey | undefined> => {
    const secret = Secret.fromText(text);
    const metadata = await lookUpSecretId(session, at, secret);
    if (metadata !== undefined) return { ...metadata, secret };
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
        if (!v.is(storedSecretSchema, content)) throw invalidStoredEntryError();
        const stored = await findStored(content.secret);
        afterEnded ||= stored === undefined;
        if (stored === undefined) return undefined;
        const replaced = (await listSecretIds(session, at)).some(({ replaces }) => replaces === stored.accessor);
        return { ...stored, again: true, afterEnded, replaced };
      },
      async takeOver(content) {
        if (!v.is(storedSecretSchema, content)) {
          if (!v.is(storedRequestSchema, content)) throw invalidStoredEntryError();
          return createAttempt(content.request, true);
        }
        // An earlier version of quorate crashed before it handed out the key.
        const stored = await findStored(content.secret);
        if (stored !== undefined) await discard(stored);
        return undefined;
      },
      claim: async () => createAttempt(await buildRequest(), false),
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

const invalidStoredEntryError = (): QuorateError =>
  new QuorateError('server-response', 'the entry stored for this idempotency key is not a secret ID');
