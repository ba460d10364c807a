import { randomBytes } from 'node:crypto';
import { mapConcurrent } from '../core/map-concurrent.ts';
import { omitUndefined } from '../core/omit-undefined.ts';
import { isQuorateError, isNoResponseError, QuorateError } from '../core/errors.ts';
import { Secret } from '../core/secret.ts';
import { apiCall, listPath } from '../vault/api/node-vault-commands.ts';
import type { ClusterSession, VaultResponse } from '../vault/cluster/peer.ts';
import { toResponseError } from '../vault/responses/errors.ts';
import { type ResponseFields, getResponseSection, getResponseData } from '../vault/responses/parse.ts';
import { pollUntil } from '../core/retry.ts';

/** Identifies an auth role. */
export interface AuthRoleRef {
  /** The auth method's mount path. */
  readonly mount: string;
  readonly role: string;
}

/** An API key's metadata from the server. Times are milliseconds since 1970. */
export interface ApiKey {
  /** Identifies the key for lookup and revocation. It cannot be used to log in. */
  readonly accessor: string;
  /** The key's owner; undefined if another tool issued the key. */
  readonly holder: string | undefined;
  /** An ID in the key's metadata, which the audit log shows at each login. */
  readonly id: string | undefined;
  /** The claim of the idempotency key under which the key was issued. No other key in use has it. */
  readonly claim?: string | undefined;
  readonly created: number;
  /** Undefined if the key never expires. */
  readonly expires: number | undefined;
  /** The key's original TTL in seconds; 0 for no expiry. */
  readonly ttl: number;
  readonly networks: readonly string[];
  /** The accessor of the key that this one replaces, and the end of the period in which both work. */
  readonly replaces: string | undefined;
  readonly overlapEnds: number | undefined;
  /** Time of the last use. Known only if the server counts the key's uses. */
  readonly used: number | undefined;
}

export interface ApiKeyRequest {
  readonly holder: string;
  /** Seconds; defaults to the role's TTL. */
  readonly ttl?: number | undefined;
  /** A subset of the role's networks; empty for all of them. */
  readonly networks: readonly string[];
  readonly replaces?: { readonly accessor: string; readonly until: number } | undefined;
}

/** A new key with its secret, which the caller wipes. */
export interface IssuedApiKey extends ApiKey {
  readonly secret: Secret;
}

type RequestSession = Pick<ClusterSession, 'request'>;

const toPathParameters = ({ mount, role }: AuthRoleRef): Record<'mount_point' | 'role_name', string> => ({
  mount_point: mount,
  role_name: role,
});
const HINT =
  'Check that the role exists and that your token may issue its keys; quorate access setup creates the role and the policy.';

const toPostError = (path: string, reply: VaultResponse): QuorateError =>
  toResponseError('the server', `POST ${path}`, reply, HINT);

export interface AuthRoleSettings {
  /** The role ID of an AppRole. It is not secret. */
  readonly roleId: string | undefined;
  /** Maximum TTLs, in seconds, of keys and of the tokens obtained with them; 0 for the server's default. */
  readonly keyTtlSeconds: number;
  readonly tokenTtlSeconds: number;
  /** The networks from which the role's keys work; empty if unrestricted. */
  readonly networks: readonly string[];
}

/** @throws QuorateError `denied`, `server-error`. */
export async function readAppRole(session: RequestSession, at: AuthRoleRef): Promise<AuthRoleSettings> {
  const [method, path] = apiCall('getApproleRole', toPathParameters(at));
  const role = await session.request(method, path);
  const id = await session.request(...apiCall('getApproleRoleId', toPathParameters(at)));
  for (const reply of [role, id])
    if (reply.status !== 200) throw toResponseError('the server', `GET ${path}`, reply, HINT);
  const {
    secret_id_ttl: keyTtlSeconds,
    token_max_ttl: tokenTtlSeconds,
    secret_id_bound_cidrs: networks,
  } = getResponseData(role);
  return {
    roleId: String(getResponseData(id)['role_id']),
    keyTtlSeconds: Number(keyTtlSeconds),
    tokenTtlSeconds: Number(tokenTtlSeconds),
    networks: Array.isArray(networks) ? networks.map(String) : [],
  };
}

/**
 * Lists a role's secret IDs, oldest first.
 * @throws QuorateError `denied`, `server-error`.
 */
export async function listSecretIds(session: ClusterSession, at: AuthRoleRef): Promise<readonly ApiKey[]> {
  const accessors = await session.list(listPath('approleSecretAccessors', toPathParameters(at)));
  const keys = await mapConcurrent(accessors, 8, (accessor) => lookUpSecretIdAccessor(session, at, accessor));
  return keys.filter((key) => key !== undefined).sort((one, other) => one.created - other.created);
}

/**
 * Looks up a secret ID by accessor. Returns undefined if it has expired or was revoked.
 * @throws QuorateError `denied`, `server-error`.
 */
export async function lookUpSecretIdAccessor(
  session: RequestSession,
  at: AuthRoleRef,
  accessor: string,
): Promise<ApiKey | undefined> {
  const [method, path] = apiCall('approleSecretAccessorLookup', toPathParameters(at));
  const reply = await session.request(method, path, { secret_id_accessor: accessor }, { repeatable: true });
  // A missing role also gives 404, but without this message.
  if (reply.status === 404 && String(getResponseData(reply)['error']).includes('failed to find accessor'))
    return undefined;
  if (reply.status !== 200) throw toPostError(path, reply);
  return parseApiKey(getResponseData(reply));
}

export async function lookUpSecretId(
  session: RequestSession,
  at: AuthRoleRef,
  secret: Secret,
): Promise<ApiKey | undefined> {
  const [method, path] = apiCall('approleSecretLookup', toPathParameters(at));
  const reply = await session.request(method, path, { secret_id: secret }, { repeatable: true });
  if (reply.status === 204) return undefined;
  if (reply.status !== 200) throw toPostError(path, reply);
  return parseApiKey(getResponseData(reply));
}

function parseApiKey(data: ResponseFields): ApiKey {
  const { metadata, cidr_list: networks } = data;
  const fields = (metadata ?? {}) as ResponseFields;
  // Metadata is untrusted: the key's issuer can write anything there.
  const readText = (name: string): string | undefined =>
    typeof fields[name] === 'string' ? fields[name].replaceAll(/\p{C}+/gu, ' ').slice(0, 100) : undefined;
  const parseTime = (value: unknown): number | undefined => {
    const at = Date.parse(String(value));
    // Go's zero time stands for never.
    return at > 0 ? at : undefined;
  };
  const created = parseTime(data['creation_time']) ?? 0;
  const used = parseTime(data['last_updated_time']);
  return {
    accessor: String(data['secret_id_accessor']),
    holder: readText('holder'),
    id: readText('key'),
    claim: readText('claim'),
    created,
    expires: parseTime(data['expiration_time']),
    ttl: Number(data['secret_id_ttl']),
    networks: Array.isArray(networks) ? networks.map(String) : [],
    replaces: readText('replaces'),
    overlapEnds: parseTime(readText('overlap-ends')),
    used: used !== undefined && used > created ? used : undefined,
  };
}

/** Builds a key's metadata, which is visible in lookups and audit logs. */
function buildKeyMetadata({ holder, replaces }: ApiKeyRequest, id: string, claim: string | undefined): string {
  return JSON.stringify({
    holder,
    key: id,
    ...omitUndefined({ claim }),
    ...(replaces === undefined
      ? {}
      : { 'replaces': replaces.accessor, 'overlap-ends': new Date(replaces.until).toISOString() }),
  });
}

const buildIssueRequestBody = (request: ApiKeyRequest, id: string, claim: string | undefined): ResponseFields => ({
  metadata: buildKeyMetadata(request, id, claim),
  ...(request.ttl === undefined ? {} : { ttl: request.ttl }),
  ...(request.networks.length === 0 ? {} : { cidr_list: request.networks, token_bound_cidrs: request.networks }),
});

/** Limits the attempts to issue a key when responses are lost. */
const MAX_ISSUE_ATTEMPTS = 3;

export interface SecretIdIssueOptions {
  /** Response-wraps the key with this TTL in seconds. The returned secret is then the wrapping token. */
  readonly wrap?: number | undefined;
  /** Stored in the metadata, so that a job that takes over from a crashed one can find that job's key. */
  readonly claim?: string | undefined;
}

/**
 * Issues a secret ID. Each secret is sent in one request only, so that a retry cannot restore a revoked key. If the
 * response is lost, the key is found by its metadata and revoked, and a new one is requested.
 * @throws QuorateError `denied`, `server-error`; `outcome-unknown` if it is unknown whether a key was issued.
 */
export async function issueAppRoleSecretId(
  session: ClusterSession,
  at: AuthRoleRef,
  request: ApiKeyRequest,
  { wrap, claim }: SecretIdIssueOptions = {},
): Promise<IssuedApiKey> {
  // The server generates a wrapped secret ID itself, so that quorate never sees it.
  const command = wrap === undefined ? 'createApproleCustomSecret' : 'getApproleRoleSecret';
  const [method, path] = apiCall(command, toPathParameters(at));
  const ids = new Set<string>();
  let failure: QuorateError | undefined;
  for (let attempt = 1; attempt <= MAX_ISSUE_ATTEMPTS; attempt += 1) {
    const id = randomBytes(8).toString('hex');
    ids.add(id);
    const customSecretId = wrap === undefined ? Secret.fromText(randomBytes(32).toString('base64url')) : undefined;
    try {
      const body = { ...buildIssueRequestBody(request, id, claim), ...omitUndefined({ secret_id: customSecretId }) };
      const reply = await session.request(method, path, body, omitUndefined({ wrapTtl: wrap }));
      if (reply.status === 200) {
        const { accessor, secret } = parseIssuedSecretId(path, reply, wrap !== undefined);
        const key = await lookUpSecretIdAccessor(session, at, accessor);
        if (key === undefined)
          throw new QuorateError('server-response', `cannot read back the secret ID that ${path} issued`);
        // An abandoned request may have been processed late.
        await revokeLostSecretIds(session, at, ids, id);
        return { ...key, secret: Secret.fromText(secret) };
      }
      failure = toPostError(path, reply);
      // After a 5xx, such as an audit device failure, the key may still have been issued.
      if (reply.status < 500) throw failure;
    } catch (error) {
      if (!isNoResponseError(error)) throw error;
      failure = new QuorateError('outcome-unknown', `no response to POST ${path} after several attempts`, {
        hint: 'No secret ID was issued. Check whether a proxy is closing connections.',
      });
    } finally {
      customSecretId?.wipe();
    }
    await revokeLostSecretIds(session, at, ids);
  }
  throw failure ?? new QuorateError('bug', 'no request for a secret ID was sent');
}

function parseIssuedSecretId(
  path: string,
  reply: VaultResponse,
  wrapped: boolean,
): { readonly accessor: string; readonly secret: string } {
  const { token, wrapped_accessor: wrappedAccessor } = getResponseSection(reply, 'wrap_info');
  const { secret_id: plain, secret_id_accessor: plainAccessor } = getResponseData(reply);
  const [secret, accessor] = wrapped ? [token, wrappedAccessor] : [plain, plainAccessor];
  if (typeof secret === 'string' && typeof accessor === 'string') return { accessor, secret };
  throw new QuorateError(
    'server-response',
    `the response from ${path} contains no ${wrapped ? 'wrapping token' : 'secret ID'}`,
  );
}

/**
 * Revokes the keys with these IDs, except `keptId`. Their responses were lost, so no client has them.
 * @throws QuorateError `outcome-unknown` if they may still exist.
 */
async function revokeLostSecretIds(
  session: ClusterSession,
  at: AuthRoleRef,
  ids: ReadonlySet<string>,
  keptId?: string,
): Promise<void> {
  const lost = [...ids].filter((id) => id !== keptId);
  if (lost.length === 0) return;
  try {
    await revokeMatchingSecretIds(session, at, ({ id }) => id !== undefined && lost.includes(id));
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    throw new QuorateError('outcome-unknown', `no response to the request for a secret ID of role ${at.role}`, {
      hint: `Run quorate access key list. If it shows a key with the id ${[...ids].join(' or ')}, revoke that key. Then try again.`,
    });
  }
}

/**
 * Revokes all of a role's keys that match `matches`.
 * @throws QuorateError as `listSecretIds` and `revokeSecretId`.
 */
export async function revokeMatchingSecretIds(
  session: ClusterSession,
  at: AuthRoleRef,
  matches: (key: ApiKey) => boolean,
): Promise<void> {
  for (const key of await listSecretIds(session, at)) if (matches(key)) await revokeSecretId(session, at, key.accessor);
}

/**
 * Revokes a secret ID and verifies that it no longer exists.
 * @returns whether it existed.
 * @throws QuorateError `denied`, `server-error`; `lease-unrevoked` if it remains valid.
 */
export async function revokeSecretId(session: RequestSession, at: AuthRoleRef, accessor: string): Promise<boolean> {
  if ((await lookUpSecretIdAccessor(session, at, accessor)) === undefined) return false;
  const [method, path] = apiCall('approleSecretAccessorDestroy', toPathParameters(at));
  const reply = await session.request(method, path, { secret_id_accessor: accessor }, { repeatable: true });
  if ((await lookUpSecretIdAccessor(session, at, accessor)) === undefined) return true;
  if (reply.status >= 300) throw toPostError(path, reply);
  throw new QuorateError(
    'lease-unrevoked',
    `the secret ID with accessor ${accessor} was revoked but still exists on the server`,
    {
      hint: 'Run the command again. Until then, the secret ID can still log in from its allowed networks.',
    },
  );
}

/**
 * Returns a new key's actual TTL in seconds if it is shorter than requested. Servers silently cap it at the auth
 * mount's maximum TTL, 32 days by default (OpenBao 2.7.2, Vault 1.14.0).
 */
export function getCappedTtlSeconds({ created, expires }: ApiKey, requestedTtl: number): number | undefined {
  if (expires === undefined || requestedTtl === 0) return undefined;
  const seconds = (expires - created) / 1000;
  return seconds < requestedTtl - 1 ? seconds : undefined;
}

/** Returns the keys that expire within `days` days. */
export function filterExpiringApiKeys(keys: readonly ApiKey[], days: number, now = Date.now()): readonly ApiKey[] {
  return keys.filter(({ expires }) => expires !== undefined && expires - now < days * 86_400_000);
}

/** Lists the replaced keys whose overlap period is over. */
export function listReplacedApiKeysToRevoke(keys: readonly ApiKey[], now = Date.now()): readonly ApiKey[] {
  const dueAccessors = new Set(
    keys.filter(({ overlapEnds }) => overlapEnds !== undefined && overlapEnds <= now).map(({ replaces }) => replaces),
  );
  return keys.filter(({ accessor }) => dueAccessors.has(accessor));
}

/** How long a standby may take to catch up with the active node, and how often it is polled. */
const REPLICATION_TIMEOUT_MS = 10_000;
const REPLICATION_POLL_INTERVAL_MS = 50;

/**
 * Waits until a new key works on every responding peer. A standby rejects the key until it has caught up with the
 * active node, about 100 ms later (OpenBao 2.7.2).
 * @returns the peers that still do not know the key after ten seconds.
 */
export async function awaitSecretIdReplication(
  session: ClusterSession,
  at: AuthRoleRef,
  { accessor }: ApiKey,
  signal: AbortSignal,
): Promise<readonly string[]> {
  const [method, path] = apiCall('approleSecretAccessorLookup', toPathParameters(at));
  const findLatePeers = async (): Promise<string[]> => {
    const options = { repeatable: true, timeout: REPLICATION_TIMEOUT_MS / 5, signal };
    const responses = await session.atOthers(method, path, { secret_id_accessor: accessor }, options);
    const latePeers = responses.filter(
      ({ reply }) => reply !== undefined && reply.status !== 200 && reply.status !== 503,
    );
    return latePeers.map(({ peer }) => peer.name);
  };
  return pollUntil(findLatePeers, (latePeers) => latePeers.length === 0 || signal.aborted, {
    timeoutMs: REPLICATION_TIMEOUT_MS,
    intervalMs: REPLICATION_POLL_INTERVAL_MS,
  });
}
