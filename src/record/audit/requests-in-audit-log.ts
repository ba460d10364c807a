import { omitUndefined } from '../../core/omit-undefined.ts';
import { type AuditEntry, isRefusedRequest, formatClientName } from '../../vault/audit/entry.ts';
import { isRecord } from '../../vault/responses/field-reader.ts';
import { AuditedKeyOperationTracker } from './rekey-and-generate-root-tracker.ts';

/** Ceremonies write their nonce to this entry. Vault 1 does not log the rotation's own requests. */
const LOCK_ENTRY_NAME = 'ceremony-lock';

/** A request as it appears in a server's audit log. */
export interface AuditedRequest {
  readonly id: string;
  /** Unix time in milliseconds, by the server's clock. */
  readonly at: number;
  readonly path: string;
  readonly operation: string;
  /** The request's namespace; empty for the root. */
  readonly namespace: string;
  /**
   * Nonces of the request's key operation, or the nonce that it writes to the ceremony lock. They are HMACs, or
   * plaintext if the device writes raw entries.
   */
  readonly nonces: readonly string[];
  /**
   * Whether Vault 2 logged the response as one HMAC, without any request field. `nonces` then holds the HMAC of the
   * start's response, both for the start and for the shares that `AuditedKeyOperationTracker` assigns to it.
   */
  readonly opaque: boolean;
  /** Accessors of the token that made the request and of the token that it revokes, in the same form as `nonces`. */
  readonly accessors: readonly string[];
  /** Whether the log has a response. Requests that stop the server's work, such as a seal, have none. */
  readonly answered: boolean;
  readonly refused: boolean;
  /** Whether the request submitted the last required share. */
  readonly completed: boolean;
  readonly who?: string;
  readonly from?: string;
}

/**
 * Parses an audit entry; returns undefined for read-only requests. A request that a standby forwards counts as refused,
 * because the active node logs it too.
 */
export function parseAuditedRequest(entry: AuditEntry): AuditedRequest | undefined {
  const { request, response, type } = entry;
  const { id } = request;
  if (id === undefined || ['read', 'list', 'help'].includes(request.operation)) return undefined;
  const requestData = request.data ?? {};
  const { said, hashedReply } = parseLoggedResponse(response?.data ?? {});
  const refused = isRefusedRequest(entry) || said['errors'] !== undefined;
  const who = formatClientName(entry);
  return {
    id,
    at: Date.parse(entry.time),
    path: request.path,
    operation: request.operation,
    namespace: (request.namespace?.path ?? '').replace(/\/$/, ''),
    nonces: collectUniqueStrings(
      requestData['nonce'],
      OPERATION_START_PATH.test(request.path) && !refused ? hashedReply : undefined,
      ...(entry.operationStart ?? []),
      request.path.endsWith(`/${LOCK_ENTRY_NAME}`)
        ? (requestData['data'] as Readonly<Record<string, unknown>> | undefined)?.['nonce']
        : undefined,
      // A finished operation has empty nonces, and the HMAC of an empty string would link all such operations.
      said['sealed'] === false ? undefined : said['nonce'],
      said['complete'] === true && said['verification_required'] === true ? said['verification_nonce'] : undefined,
    ),
    opaque: hashedReply !== undefined,
    accessors: collectUniqueStrings(
      entry.auth?.accessor,
      request.path.startsWith('auth/token/') ? requestData['accessor'] : undefined,
    ),
    answered: type === 'response',
    refused,
    completed: said['complete'] === true || said['sealed'] === false,
    ...omitUndefined({ who, from: request.remote_address }),
  };
}

const OPERATION_START_PATH = /\/(?:init|attempt)$/;

type Fields = Readonly<Record<string, unknown>>;

/**
 * Returns the fields of a logged response. Vault logs responses to rekeys and root token generations as one string: an
 * HMAC, or JSON on a device with `log_raw`. Vault 1 puts the errors of such requests in the body, with no `error`
 * field.
 */
function parseLoggedResponse(data: Fields): { readonly said: Fields; readonly hashedReply?: string } {
  const body = data['http_raw_body'] ?? data['http_raw_body_error'];
  if (typeof body !== 'string') return { said: data };
  if (body.startsWith('hmac-')) return { said: {}, hashedReply: body };
  try {
    const parsed: unknown = JSON.parse(body);
    return { said: isRecord(parsed) ? parsed : {} };
  } catch {
    return { said: {} };
  }
}

function collectUniqueStrings(...values: readonly unknown[]): readonly string[] {
  return [...new Set(values.filter((one): one is string => typeof one === 'string' && one !== ''))];
}

const KEY_OPERATION_KINDS: readonly (readonly [RegExp, string])[] = [
  [/^sys\/(?:rotate\/root|rekey)\/(?:init|update|verify)$/, 'rotation of the root key, or drill'],
  [/^sys\/(?:rotate\/recovery|rekey-recovery-key)\/(?:init|update|verify)$/, 'rotation of the recovery key, or drill'],
  [/^sys\/(?:replication\/.+\/)?generate-[a-z-]+\/(?:attempt|update)$/, 'generation of a root token'],
  [/^sys\/rotate\/root$/, 'new root key under the same shares'],
  [/^sys\/(?:namespaces\/.+\/)?seal$/, 'seal'],
  [/^sys\/namespaces\/.+\/unseal$/, 'unseal of a namespace'],
  [/^sys\/storage\/raft\/snapshot(?:-force)?$/, 'restored snapshot'],
];

/** Returns the kind of key operation, seal or snapshot restore that a write to `path` belongs to, if any. */
export function classifyKeyOperationPath(path: string): string | undefined {
  return KEY_OPERATION_KINDS.find(([pattern]) => pattern.test(path))?.[1];
}

/**
 * Merges the entries of all logs into requests. A request has two entries per log, and each device uses its own HMAC
 * salt.
 */
export class DeduplicatedAuditLogRequests {
  readonly #byId = new Map<string, AuditedRequest>();
  /** The first log that contains each request, by request id. */
  readonly #logs = new Map<string, string>();
  readonly #isRelevant: (call: AuditedRequest) => boolean;

  constructor(isRelevant: (call: AuditedRequest) => boolean) {
    this.#isRelevant = isRelevant;
  }

  add(entry: AuditEntry, log: string): void {
    const call = parseAuditedRequest(entry);
    if (call === undefined || !this.#isRelevant(call)) return;
    const existing = this.#byId.get(call.id);
    if (existing === undefined) this.#logs.set(call.id, log);
    this.#byId.set(call.id, existing === undefined ? call : mergeRequests(existing, call));
  }

  /** Returns the requests in chronological order. */
  sorted(): readonly AuditedRequest[] {
    const tracker = new AuditedKeyOperationTracker();
    return [...this.#byId.values()]
      .sort((a, b) => a.at - b.at)
      .map((call) => {
        const start = tracker.track(call, this.#logs.get(call.id) ?? '');
        return start === undefined ? call : { ...call, nonces: collectUniqueStrings(...call.nonces, ...start) };
      });
  }
}

function mergeRequests(one: AuditedRequest, other: AuditedRequest): AuditedRequest {
  return {
    ...other,
    ...one,
    nonces: collectUniqueStrings(...one.nonces, ...other.nonces),
    accessors: collectUniqueStrings(...one.accessors, ...other.accessors),
    opaque: one.opaque || other.opaque,
    answered: one.answered || other.answered,
    refused: one.refused || other.refused,
    completed: one.completed || other.completed,
  };
}

/** The requests of one key operation, in order. */
export interface AuditedKeyOperation {
  readonly kind: string;
  readonly calls: readonly AuditedRequest[];
}

/** Groups requests into key operations by their nonces. Cancellations are ignored, because they grant no access. */
export function groupRequestsByKeyOperation(calls: readonly AuditedRequest[]): readonly AuditedKeyOperation[] {
  const groups = new Map<string, Set<AuditedRequest>>();
  for (const call of calls) {
    const tookEffect = call.answered || call.path.endsWith('/seal');
    if (!tookEffect || call.refused || call.operation === 'delete' || classifyKeyOperationPath(call.path) === undefined)
      continue;
    const group = new Set([...call.nonces.flatMap((nonce) => [...(groups.get(nonce) ?? [])]), call]);
    for (const { id, nonces } of group) for (const key of [id, ...nonces]) groups.set(key, group);
  }
  return [...new Set(groups.values())].map((group) => {
    const [first, ...rest] = group;
    return {
      kind: classifyKeyOperationPath(first?.path ?? '') ?? '',
      calls: first === undefined ? [] : [first, ...rest],
    };
  });
}
