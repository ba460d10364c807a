import { omitUndefined } from '../../core/omit-undefined.ts';
import { ResponseFieldReader, isRecord } from './field-reader.ts';
import type { ServerProduct } from '../cluster/server-product.ts';
import type { HealthStatus, LeaderStatus, SealStatus } from '../cluster/peer.ts';
import { sanitiseServerLines } from './sanitise.ts';

const UUID = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i;

/** The unvalidated fields of a response, or of a part of it. */
export type ResponseFields = Readonly<Record<string, unknown>>;

/**
 * Returns `.data`, the body itself if it has no envelope, or null if there is no data. Some endpoints
 * (`sys/key-status`) return both forms at once; `.data` then takes precedence.
 */
export function unwrapResponseData(body: unknown): unknown {
  if (isRecord(body) && ('data' in body || 'request_id' in body)) return body['data'] ?? null;
  return body;
}

/** Returns a response's data, or an empty object if it has none. */
export function getResponseData(reply: { readonly body: unknown } | undefined): ResponseFields {
  const found = unwrapResponseData(reply?.body);
  return isRecord(found) ? found : {};
}

/** Returns a response's `auth` or `wrap_info` section, or an empty object if it has none. */
export function getResponseSection({ body }: { readonly body: unknown }, part: 'auth' | 'wrap_info'): ResponseFields {
  const found = isRecord(body) ? body[part] : undefined;
  return isRecord(found) ? found : {};
}

/** Returns a reply's warnings, cleaned for display. */
export const getResponseWarnings = ({ body }: { readonly body: unknown }): readonly string[] =>
  sanitiseServerLines(isRecord(body) ? body['warnings'] : undefined);

/** Returns the keys of a LIST response. */
export function getListKeys(reply: { readonly body: unknown } | undefined): readonly string[] {
  const { keys } = getResponseData(reply);
  return Array.isArray(keys) ? keys.map(String) : [];
}

/** @throws QuorateError `server-response`. */
export function parseSealStatus(name: string, body: unknown, flavour: ServerProduct): SealStatus {
  const it = new ResponseFieldReader(unwrapResponseData(body));
  const clusterName = it.label('cluster_name');
  const clusterId = it.label('cluster_id', UUID);
  const status = {
    version: it.label('version') ?? '',
    type: it.text('type'),
    initialised: it.flag('initialized'),
    sealed: it.flag('sealed'),
    shares: it.count('n'),
    threshold: it.count('t'),
    progress: it.count('progress'),
    nonce: it.text('nonce'),
    migration: it.flagIfAny('migration'),
    recoverySeal: it.flagIfAny('recovery_seal'),
    storageType: it.label('storage_type', /^[a-z][\w-]{0,40}$/) ?? '',
    ...(it.claim('removed_from_cluster') === true ? { removed: true as const } : {}),
    ...omitUndefined({ clusterName, clusterId }),
  };
  it.settle(name, 'sys/seal-status');
  return { flavour, ...status };
}

/** `localTime` in milliseconds. @throws QuorateError `server-response`. */
export function parseHealthStatus(name: string, status: number, body: unknown, localTime: number): HealthStatus {
  const it = new ResponseFieldReader(unwrapResponseData(body));
  const seconds = it.measure('server_time_utc');
  const health = {
    status,
    initialised: it.flag('initialized'),
    sealed: it.flag('sealed'),
    standby: it.flag('standby'),
    localTime,
    ...omitUndefined({
      serverTime: seconds === undefined ? undefined : seconds * 1000,
      enterprise: it.claim('enterprise'),
      reachesLeader: it.claim('ha_connection_healthy'),
    }),
  };
  it.settle(name, 'sys/health');
  return health;
}

/** @throws QuorateError `server-response`. */
export function parseLeaderStatus(name: string, body: unknown): LeaderStatus {
  const it = new ResponseFieldReader(unwrapResponseData(body));
  const leaderAddress = it.label('leader_address');
  const activeTime = it.timestamp('active_time');
  const haEnabled = it.flag('ha_enabled');
  const elected = it.flagIfAny('is_self');
  // Between its election and the start of service, a leader reports the zero time (both servers).
  const serves = activeTime?.startsWith('0001-') !== true;
  const appliedIndex = it.measure('raft_applied_index');
  const committedIndex = it.measure('raft_committed_index');
  const leader = {
    haEnabled,
    isSelf: !haEnabled || (elected && serves),
    ...(elected && serves && activeTime !== undefined ? { activeTime } : {}),
    ...omitUndefined({ leaderAddress, appliedIndex, committedIndex }),
  };
  it.settle(name, 'sys/leader');
  return leader;
}

/**
 * Extracts the base64 shares (recovery shares with auto-unseal) and the root token. Returns undefined if the body is
 * not an init response.
 */
export function parseInitResponse(
  body: unknown,
): { readonly shares: readonly string[]; readonly rootToken: string } | undefined {
  const it = new ResponseFieldReader(unwrapResponseData(body));
  const unseal = it.textsIfAny('keys_base64');
  const recovery = it.textsIfAny('recovery_keys_base64');
  const rootToken = it.text('root_token');
  return it.sound ? { shares: recovery.length > 0 ? recovery : unseal, rootToken } : undefined;
}

/** @throws QuorateError `server-response`. */
export function parseListResponse(name: string, path: string, body: unknown): readonly string[] {
  const it = new ResponseFieldReader(unwrapResponseData(body));
  const keys = it.texts('keys');
  it.settle(name, path);
  return keys;
}

/** Parses a login response. Returns undefined if it has no token, as when the server requires MFA. */
export function parseAuthResponse(
  body: unknown,
): { readonly token: string; readonly accessor: string; readonly policies: readonly string[] } | undefined {
  const it = new ResponseFieldReader(isRecord(body) ? body['auth'] : undefined);
  const token = it.text('client_token');
  const [accessor, policies] = [it.textIfAny('accessor') ?? '', it.textsIfAny('policies')];
  return it.sound && token !== '' ? { token, accessor, policies } : undefined;
}

/**
 * Parses the data of `auth/token/lookup-self`.
 * @throws QuorateError `server-response`.
 */
export function parseTokenLookup(
  name: string,
  data: unknown,
): { readonly accessor: string; readonly policies: readonly string[] } {
  const it = new ResponseFieldReader(data);
  const accessor = it.textIfAny('accessor') ?? '';
  const policies = [...it.textsIfAny('policies'), ...it.textsIfAny('identity_policies')];
  it.settle(name, 'auth/token/lookup-self');
  return { accessor, policies: [...new Set(policies)] };
}
