import { omitUndefined } from '../../../core/omit-undefined.ts';
import { type AuditEntry, isRefusedRequest, formatClientName } from '../../../vault/audit/entry.ts';
import { isRecord } from '../../../vault/responses/field-reader.ts';
import { AuditedKeyOperationTracker } from './key-operation-tracker.ts';

/** Ceremonies tell their nonce there: Vault 1 logs no call of a rotation itself. */
const LOCK = 'ceremony-lock';

/** A call to a server, as its audit log has it. */
export interface AuditedRequest {
  readonly id: string;
  /** Milliseconds since 1970, by the server's clock. */
  readonly at: number;
  readonly path: string;
  readonly operation: string;
  /** The namespace that it was made in; empty for the root. */
  readonly namespace: string;
  /** Nonces of the quorum operation that it is part of, or that the ceremony lock is told of: HMACs, or in clear where the device writes raw entries. */
  readonly nonces: readonly string[];
  /**
   * Vault 2 logged the reply as one HMAC, and no field of the request. The HMAC of the reply to a start stands in `nonces`,
   * for the start and for the shares that `AuditedKeyOperationTracker` assigns to it.
   */
  readonly opaque: boolean;
  /** The accessor of the token that it was made with, or that it revokes, in the same way. */
  readonly accessors: readonly string[];
  /** The server has answered that it did it. Calls that end its work, such as a seal, have no answer. */
  readonly answered: boolean;
  readonly refused: boolean;
  /** It gave the last share that was needed. */
  readonly completed: boolean;
  readonly who?: string;
  readonly from?: string;
}

/** Undefined for what only reads. What a standby hands on counts as refused: the log of the leader has it too. */
export function parseAuditedRequest(entry: AuditEntry): AuditedRequest | undefined {
  const { request, response, type } = entry;
  const { id } = request;
  if (id === undefined || ['read', 'list', 'help'].includes(request.operation)) return undefined;
  const given = request.data ?? {};
  const { said, hashedReply } = parseLoggedResponse(response?.data ?? {});
  const refused = isRefusedRequest(entry) || said['errors'] !== undefined;
  const who = formatClientName(entry);
  return {
    id,
    at: Date.parse(entry.time),
    path: request.path,
    operation: request.operation,
    namespace: (request.namespace?.path ?? '').replace(/\/$/, ''),
    nonces: texts(
      given['nonce'],
      START.test(request.path) && !refused ? hashedReply : undefined,
      ...(entry.operationStart ?? []),
      request.path.endsWith(`/${LOCK}`)
        ? (given['data'] as Readonly<Record<string, unknown>> | undefined)?.['nonce']
        : undefined,
      // Of an operation that is over they are empty, and the HMAC of nothing would tie all of them together.
      said['sealed'] === false ? undefined : said['nonce'],
      said['complete'] === true && said['verification_required'] === true ? said['verification_nonce'] : undefined,
    ),
    opaque: hashedReply !== undefined,
    accessors: texts(entry.auth?.accessor, request.path.startsWith('auth/token/') ? given['accessor'] : undefined),
    answered: type === 'response',
    refused,
    completed: said['complete'] === true || said['sealed'] === false,
    ...omitUndefined({ who, from: request.remote_address }),
  };
}

const START = /\/(?:init|attempt)$/;

type Fields = Readonly<Record<string, unknown>>;

/**
 * The fields of a logged reply. Vault logs the replies to rekeys and root token generations as one text: an HMAC, or JSON
 * on a device with `log_raw`. Vault 1 has the errors of such calls in the body, and no `error` beside it.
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

function texts(...values: readonly unknown[]): readonly string[] {
  return [...new Set(values.filter((one): one is string => typeof one === 'string' && one !== ''))];
}

const KINDS: readonly (readonly [RegExp, string])[] = [
  [/^sys\/(?:rotate\/root|rekey)\/(?:init|update|verify)$/, 'rotation of the root key, or drill'],
  [/^sys\/(?:rotate\/recovery|rekey-recovery-key)\/(?:init|update|verify)$/, 'rotation of the recovery key, or drill'],
  [/^sys\/(?:replication\/.+\/)?generate-[a-z-]+\/(?:attempt|update)$/, 'generation of a root token'],
  [/^sys\/rotate\/root$/, 'new root key under the same shares'],
  [/^sys\/(?:namespaces\/.+\/)?seal$/, 'seal'],
  [/^sys\/namespaces\/.+\/unseal$/, 'unseal of a namespace'],
  [/^sys\/storage\/raft\/snapshot(?:-force)?$/, 'restored snapshot'],
];

/** What people do together, or what undoes it, by the path of a call that changes something. */
export function classifyKeyOperationPath(path: string): string | undefined {
  return KINDS.find(([pattern]) => pattern.test(path))?.[1];
}

/** Calls from the entries of all logs: a call has two in each, and those of two devices have HMACs with different salts. */
export class DeduplicatedAuditLogRequests {
  readonly #byId = new Map<string, AuditedRequest>();
  /** The first log that has each call. */
  readonly #logs = new Map<string, string>();
  readonly #matters: (call: AuditedRequest) => boolean;

  constructor(matters: (call: AuditedRequest) => boolean) {
    this.#matters = matters;
  }

  add(entry: AuditEntry, log: string): void {
    const call = parseAuditedRequest(entry);
    if (call === undefined || !this.#matters(call)) return;
    const known = this.#byId.get(call.id);
    if (known === undefined) this.#logs.set(call.id, log);
    this.#byId.set(call.id, known === undefined ? call : mergeRequests(known, call));
  }

  /** In the order of their times. */
  sorted(): readonly AuditedRequest[] {
    const tracker = new AuditedKeyOperationTracker();
    return [...this.#byId.values()]
      .sort((a, b) => a.at - b.at)
      .map((call) => {
        const start = tracker.track(call, this.#logs.get(call.id) ?? '');
        return start === undefined ? call : { ...call, nonces: texts(...call.nonces, ...start) };
      });
  }
}

function mergeRequests(one: AuditedRequest, other: AuditedRequest): AuditedRequest {
  return {
    ...other,
    ...one,
    nonces: texts(...one.nonces, ...other.nonces),
    accessors: texts(...one.accessors, ...other.accessors),
    opaque: one.opaque || other.opaque,
    answered: one.answered || other.answered,
    refused: one.refused || other.refused,
    completed: one.completed || other.completed,
  };
}

/** The calls of one operation of a quorum, in their order. */
export interface AuditedKeyOperation {
  readonly kind: string;
  readonly calls: readonly AuditedRequest[];
}

/**
 * The quorum operations among these calls: those with one nonce belong together. Cancelling one gives nobody any power,
 * and is none.
 */
export function groupRequestsByKeyOperation(calls: readonly AuditedRequest[]): readonly AuditedKeyOperation[] {
  const groups = new Map<string, Set<AuditedRequest>>();
  for (const call of calls) {
    const took = call.answered || call.path.endsWith('/seal');
    if (!took || call.refused || call.operation === 'delete' || classifyKeyOperationPath(call.path) === undefined)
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
