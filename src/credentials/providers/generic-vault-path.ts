import { isDeepStrictEqual } from 'node:util';
import { QuorateError } from '../../core/errors.ts';
import { isRecord } from '../../vault/responses/field-reader.ts';
import type { VaultRequestOptions, VaultResponse } from '../../vault/cluster/peer.ts';
import { isUnmountedPathResponse, toResponseError } from '../../vault/responses/errors.ts';
import {
  type ResponseFields,
  getResponseData,
  parseAuthResponse,
  getResponseWarnings,
} from '../../vault/responses/parse.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';
import type { VaultTokenSession } from '../../vault/auth/token-lifecycle.ts';
import type { VaultRequester } from '../../vault/kv/check-and-set.ts';
import { revokeUnusedIssuedToken } from '../child-token.ts';
import {
  type CredentialHeldByProgram,
  computeLifetimeFromExpiry,
  NO_EXPIRY,
  type CredentialProvider,
  type RevocationResult,
} from '../credential.ts';
import { IdempotencyKey } from '../idempotency.ts';
import { type Lease, requestLease } from '../lease.ts';
import { createLeaseIssuer } from '../lease-issuer.ts';
import type { CredentialProviderContext } from '../credential-provider-context.ts';
import { describeRevocation } from '../revoke.ts';
import type { SecretFieldSelector } from '../parse-secret-references.ts';
import { missingCapabilityHint } from './secrets-engine-errors.ts';
import {
  createSecretFieldExporter,
  toSecretFields,
  type SelectedSecretFields,
  selectSecretFields,
} from './secret-fields.ts';

/** A request to an arbitrary Vault path, and the response fields to pass to the program. */
export interface VaultPathCredentialSpec {
  readonly operation: 'read' | 'write';
  readonly path: string;
  /** The query of a read, or the body of a write. */
  readonly parameters: Readonly<Record<string, string>>;
  readonly selectors: readonly SecretFieldSelector[];
  readonly isWatched: boolean;
}

/** Groups selectors by path and parameters: an access key and its secret key must come from one request. */
export function groupSecretSelectorsByPath(
  operation: VaultPathCredentialSpec['operation'],
  selectors: readonly SecretFieldSelector[],
  isWatched: boolean,
): readonly VaultPathCredentialSpec[] {
  return [...Map.groupBy(selectors, ({ path }) => path)].map(([target, group]) => {
    const [path = '', ...query] = target.split('?');
    // In a query, + encodes a space, but here it is more likely part of a base64 value.
    const entries = [...new URLSearchParams(query.join('?').replaceAll('+', '%2B'))];
    const parameters = Object.fromEntries(entries);
    if (Object.keys(parameters).length < entries.length || group.some(({ version }) => version !== undefined)) {
      throw new QuorateError(
        'usage',
        `--${operation} ${path} has a repeated parameter, or an unsupported version setting`,
        {
          hint: 'Separate the values of a list with commas. Use --kv for versions of KV secrets.',
        },
      );
    }
    // Strip the query: messages include the path, and parameters may be confidential.
    return { operation, path, parameters, selectors: group.map((selector) => ({ ...selector, path })), isWatched };
  });
}

interface PathSecret {
  readonly lease: Lease;
  readonly data: ResponseFields;
}

/** AWS clients would send the caller's session token together with the new keys. */
const AWS_SESSION_VARIABLES = ['AWS_SESSION_TOKEN', 'AWS_SECURITY_TOKEN'];
/** The time until a static role's next rotation, which differs in every response. */
const COUNTDOWN_FIELD = 'ttl';

/** Provides response fields from any Vault path. Renews and revokes a lease, and follows a static role's rotations. */
export function createVaultPathCredentialProvider(
  spec: VaultPathCredentialSpec,
  context: CredentialProviderContext,
): CredentialProvider {
  const { operation, path, parameters, selectors } = spec;
  const { session } = context.login;
  const { idempotencyKey } = context;
  const exportFields = createSecretFieldExporter(context.folder);
  const select = (data: ResponseFields): SelectedSecretFields =>
    selectSecretFields(selectors, new Map(), () => toSecretFields(data));
  const method = operation === 'read' ? 'GET' : 'POST';

  const readData = (response: VaultResponse): ResponseFields => {
    // Drop null fields, such as the session token of an IAM user.
    const data = Object.fromEntries(Object.entries(getResponseData(response)).filter(([, value]) => value !== null));
    if (response.status === 200 && Object.keys(data).length > 0) return data;
    if (response.status < 300) throw new QuorateError('server-response', `the response from ${path} contains no data`);
    throw toResponseError('the server', `${method} ${path}`, response, explainRefusal(spec, response));
  };
  const reported = new Set<string>();
  const request = async (requester: VaultRequester, options: VaultRequestOptions): Promise<PathSecret> => {
    const [call, query] = operation === 'read' ? [{}, { query: parameters }] : [{ body: parameters }, {}];
    // Each token has its own cubbyhole.
    const sender = path.startsWith('cubbyhole/') ? session : requester;
    const { reply, lease } = await requestLease(
      sender,
      { method, path, role: path, ...call },
      { ...options, ...query },
    );
    await assertNoToken(session, path, reply);
    // A mistyped parameter causes only a warning, and the default may be a far longer TTL.
    for (const warning of getResponseWarnings(reply).filter((text) => !reported.has(text))) {
      context.warn(`${path}: ${warning}`);
      reported.add(warning);
    }
    return { lease, data: readData(reply) };
  };
  const names = [operation, path, JSON.stringify(Object.entries(parameters).toSorted())];
  const issue = createLeaseIssuer<PathSecret>(
    {
      name: path,
      key: idempotencyKey === undefined ? undefined : IdempotencyKey.at(session, [...names, idempotencyKey]),
      isLeaseOptional: true,
      isRepeatable: operation === 'read',
      request,
      // A secret without a lease is never restored, so it is not stored either.
      serialize: ({ lease, data }) => (lease.id === '' ? {} : { data }),
      deserialize: ({ data }, lease) => (isRecord(data) ? { lease, data } : undefined),
    },
    context,
  );

  const buildChangeCheck = (data: ResponseFields): Pick<CredentialHeldByProgram, 'check' | 'changesAt'> => {
    const isStaticRole = 'last_vault_rotation' in data;
    if (operation === 'write' || !(isStaticRole || spec.isWatched)) return {};
    const selectStableFields = (fields: ResponseFields): SelectedSecretFields =>
      select(isStaticRole ? { ...fields, [COUNTDOWN_FIELD]: 0 } : fields);
    return {
      changesAt: isStaticRole ? Date.now() + Number(data[COUNTDOWN_FIELD] ?? Infinity) * 1000 : undefined,
      async check(signal) {
        const currentData = readData(await session.request('GET', path, undefined, { signal, query: parameters }));
        if (isDeepStrictEqual(selectStableFields(currentData), selectStableFields(data))) return 'current';
        // A rotation invalidates the old password.
        return isStaticRole ? 'revoked' : 'changed';
      },
    };
  };

  return async (options) => {
    const active = await issue(options);
    const { lease, data } = active.secret;
    const describe = async () => {
      const delivery = await exportFields(select(data));
      const overriddenBy = delivery.variables.has('AWS_ACCESS_KEY_ID') ? AWS_SESSION_VARIABLES : [];
      return { kind: 'path', name: path, ...delivery, overriddenBy } as const;
    };
    if (lease.id !== '') {
      // Revoking the lease of an AWS STS credential does not invalidate it.
      const outlivesLease = [data['session_token'], data['security_token']].some(Boolean);
      return active.provide(describe, ({ isLast }) =>
        active.revoke(isLast, `the lease ${lease.id}`, {}, outlivesLease),
      );
    }
    await active.release(true);
    // The PKI engine returns this field, in seconds since 1970.
    const { expiration } = operation === 'write' ? data : {};
    const lifetime = typeof expiration === 'number' ? computeLifetimeFromExpiry(expiration * 1000) : NO_EXPIRY;
    const revoke = (): Promise<RevocationResult> => Promise.resolve(describeUnleased(spec, lifetime.expiresAt));
    return { ...(await describe()), lifetime, ...buildChangeCheck(data), revoke };
  };
}

/**
 * Describes a result without a lease. A read returns a stored secret, as with KV, but a write may have created a
 * credential that cannot be revoked.
 */
function describeUnleased({ operation, path }: VaultPathCredentialSpec, expiresAt: number): RevocationResult {
  const facts = { revoked: 'no-lease' };
  if (operation === 'read') return { state: 'proved', facts, left: [] };
  const subject = `the result of ${path}`;
  if (expiresAt === Infinity)
    return { state: 'expires', facts, left: [`${subject} has no lease, so quorate cannot revoke it`] };
  return describeRevocation({ subject, expiresAt }, { result: expiresAt < Date.now() ? 'expired' : 'expires' });
}

/**
 * Rejects a response that contains a token, and revokes the token if the request created it.
 * @throws QuorateError `usage`.
 */
async function assertNoToken(parent: VaultTokenSession, path: string, response: VaultResponse): Promise<void> {
  const auth = parseAuthResponse(response.body);
  if (auth === undefined) return;
  // A path such as renew-self returns the caller's token, which quorate must not revoke.
  const isCreated = /^auth\/token\/create|^auth\/.+\/login(?:\/|$)/.test(path);
  const isRevoked = isCreated && (await revokeUnusedIssuedToken(parent, auth));
  const tokenStatus = isRevoked ? 'The token was revoked.' : `The token is still valid. Accessor: ${auth.accessor}.`;
  throw new QuorateError('usage', `${path} returns a token instead of a secret`, {
    hint: `${tokenStatus} To give the program a Vault token, use --transit or --keep-token.`,
  });
}

function explainRefusal({ operation, path }: VaultPathCredentialSpec, response: VaultResponse): string {
  if (response.status === 403) return missingCapabilityHint(path, operation === 'read' ? 'read' : 'update');
  if (isUnmountedPathResponse(response)) {
    return `No secrets engine is mounted at that path. List the mounts with ${getVaultCliName()} secrets list.`;
  }
  return `Check the role's name. ${getVaultCliName()} path-help ${path} shows the operations (--read or --write) and parameters.`;
}
