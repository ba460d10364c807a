import { omitUndefined } from '../../core/omit-undefined.ts';
import { isCeremonyComplete, type RecordLine } from '../events.ts';
import { extractAuditHmacInput } from './audit-hmacs.ts';
import type { AuditedRequest } from './requests-in-audit-log.ts';
import { CLOCK_TOLERANCE_MS } from '../../vault/audit/hmacs.ts';

/** A state-changing request, as it appears in a ceremony's record. */
export interface RecordedRequest {
  /** The line's sequence number in the record. */
  readonly seq: number;
  readonly peer: string;
  /** Method and path, such as `PUT sys/rotate/root/init`. */
  readonly request: string;
  /** The request was made between `after` and `at`, in Unix milliseconds by the administrator's clock. */
  readonly after: number;
  readonly at: number;
  /** The nonce or accessor identifies the request in a log. Without either, it is matched by path and time. */
  readonly nonce?: string;
  readonly accessor?: string;
  /** Whether the operation was started only to test the token's capabilities, and cancelled immediately. */
  readonly isTrial?: boolean;
}

/** The parts of a record that are compared with audit logs. */
export interface RecordedCeremony {
  readonly id: string;
  readonly kind: string;
  /** Unix time in milliseconds. */
  readonly from: number;
  readonly to: number;
  readonly closed: boolean;
  readonly peers: ReadonlySet<string>;
  readonly calls: readonly RecordedRequest[];
  /** Time windows of snapshot downloads. */
  readonly snapshots: readonly Pick<RecordedRequest, 'after' | 'at'>[];
  /** Time windows in which a rotation deleted the server's backup of the new shares. */
  readonly backupDeletions: readonly Pick<RecordedRequest, 'after' | 'at'>[];
  /** Time windows of attempts to start an operation with no recorded response. The start may still be in the logs. */
  readonly unanswered: readonly Pick<RecordedRequest, 'after' | 'at'>[];
  /** The logged forms of each nonce or accessor: the plaintext, for devices that write raw entries, and its HMACs. */
  readonly texts: ReadonlyMap<string, readonly string[]>;
  /** The nonces and accessors for which the record has no HMAC. */
  readonly unhashed: ReadonlySet<string>;
  /**
   * Nonces of operations on Vault 2, which logs all their requests, with the start's response in place of the nonce.
   */
  readonly loggedByReply: ReadonlyMap<string, { readonly hashed: boolean }>;
  /** Nonces of all the ceremony's operations, including those that servers do not log. */
  readonly nonces: ReadonlySet<string>;
  /** The times at which the ceremony submitted a share to a sealed peer. */
  readonly unseals: readonly { readonly peer: string; readonly at: number }[];
}

export function summariseRecordForAudit(lines: readonly RecordLine[]): RecordedCeremony {
  const [first] = lines;
  const times = lines.map(({ time }) => Date.parse(time));
  const calls = lines.flatMap((line, index): RecordedRequest[] => {
    const call = extractRequest(line);
    if (call === undefined) return [];
    // A remote custodian submits a share long before it is recorded.
    const startIndex = line.event === 'share.accepted' ? 0 : index - 1;
    return [{ seq: line.seq, after: times[startIndex] ?? 0, at: times[index] ?? 0, ...call }];
  });
  const texts = new Map<string, readonly string[]>();
  for (const { nonce, accessor } of calls)
    for (const text of [nonce, accessor]) if (text !== undefined) texts.set(text, [text]);
  for (const line of lines) {
    const text = line.event === 'audit.hashes' ? (line.nonce ?? line.accessor) : undefined;
    if (line.event !== 'audit.hashes' || line.of === 'reply' || text === undefined) continue;
    texts.set(text, [...(texts.get(text) ?? [text]), ...Object.values(line.hashes)]);
  }
  const replies = collectResponseHmacs(lines);
  for (const [nonce, hashes] of replies) texts.set(nonce, [...(texts.get(nonce) ?? [nonce]), ...hashes]);
  return {
    ...(first?.event === 'ceremony.opened' ? { id: first.id, kind: first.kind } : { id: '', kind: '' }),
    from: times[0] ?? 0,
    to: times.at(-1) ?? 0,
    closed: isCeremonyComplete(lines),
    peers: new Set(lines.flatMap((line) => ('peer' in line && line.peer !== undefined ? [line.peer] : []))),
    calls,
    snapshots: lines.flatMap(({ event }, index) =>
      event === 'snapshot' ? [{ after: times[index - 1] ?? 0, at: times[index] ?? 0 }] : [],
    ),
    backupDeletions: lines.flatMap(({ event }, index) =>
      event === 'destroyed' && lines.some((line) => line.event === 'share.issued')
        ? [{ after: times[index - 1] ?? 0, at: times[index] ?? 0 }]
        : [],
    ),
    unanswered: lines.flatMap((line, index) => {
      if (line.event !== 'operation.starting') return [];
      const next = lines
        .slice(index + 1)
        .find((one) => one.event.startsWith('operation.') || extractAuditHmacInput(one) !== undefined);
      const answered = next !== undefined && extractAuditHmacInput(next) !== undefined;
      return answered ? [] : [{ after: times[index] ?? 0, at: times[index + 1] ?? times[index] ?? 0 }];
    }),
    texts,
    unhashed: new Set([...texts].flatMap(([text, loggedForms]) => (loggedForms.length === 1 ? [text] : []))),
    loggedByReply: new Map([...replies].map(([nonce, hashes]) => [nonce, { hashed: hashes.length > 0 }])),
    nonces: new Set(lines.flatMap((line) => extractNonce(line) ?? [])),
    unseals: lines.flatMap((line, index) =>
      line.event === 'share.accepted' && line.request.endsWith(' sys/unseal')
        ? [{ peer: line.peer, at: times[index] ?? 0 }]
        : [],
    ),
  };
}

/** Returns the HMACs of each operation's start on Vault 2, keyed by its nonce and by its verification nonces. */
function collectResponseHmacs(lines: readonly RecordLine[]): ReadonlyMap<string, readonly string[]> {
  const byNonce = new Map<string, readonly string[]>();
  let latest: readonly string[] | undefined;
  for (const line of lines) {
    if (line.event === 'operation.starting') latest = undefined;
    if (line.event === 'audit.hashes' && line.of === 'reply' && line.nonce !== undefined) {
      latest = Object.values(line.hashes);
      byNonce.set(line.nonce, latest);
    }
    const isVerification = line.event === 'share.accepted' && line.request.endsWith('/verify');
    if (isVerification && line.nonce !== undefined && latest !== undefined) byNonce.set(line.nonce, latest);
  }
  return byNonce;
}

function extractNonce(line: RecordLine): string | undefined {
  const nonce = line.event === 'request' ? line.actual['nonce'] : 'nonce' in line ? line.nonce : undefined;
  return typeof nonce === 'string' && nonce !== '' ? nonce : undefined;
}

/** Sealed and uninitialised servers write no audit log. */
const UNAUDITED_REQUEST = / sys\/(?:unseal|init)$/;

function extractRequest(line: RecordLine): Omit<RecordedRequest, 'seq' | 'after' | 'at'> | undefined {
  switch (line.event) {
    case 'write':
      return { peer: line.peer, request: line.request };
    case 'request': {
      const { peer, request, actual } = line;
      const { started, nonce, status } = actual;
      if (UNAUDITED_REQUEST.test(request)) return undefined;
      if (started === true && typeof nonce === 'string' && /\/(?:init|attempt)$/.test(request)) {
        return { peer, request, nonce };
      }
      return request.startsWith('POST ') && typeof status === 'number' && status >= 200 && status < 300
        ? { peer, request }
        : undefined;
    }
    case 'share.accepted': {
      const { peer, request, nonce } = line;
      return UNAUDITED_REQUEST.test(request) ? undefined : { peer, request, ...omitUndefined({ nonce }) };
    }
    case 'capability.proved': {
      const { request, nonce } = line;
      const path = request.split(' ').at(-1) ?? '';
      return nonce === undefined ? undefined : { peer: '', request: `PUT ${path}`, nonce, isTrial: true };
    }
    case 'token.revoked':
      return line.accessor === 'unknown'
        ? undefined
        : { peer: '', request: 'POST auth/token/revoke', accessor: line.accessor };
    default:
      return undefined;
  }
}

const AUDIT_OPERATIONS_BY_METHOD: Readonly<Record<string, readonly string[]>> = {
  POST: ['update', 'create'],
  PUT: ['update', 'create'],
  PATCH: ['patch'],
  DELETE: ['delete'],
};

/**
 * Reports whether a logged request can be the recorded one, by path, and by time if the record has no nonce or
 * accessor.
 */
export function matchesAuditedRequest(recorded: RecordedRequest, logged: AuditedRequest): boolean {
  const [method = '', path = ''] = recorded.request.split(' ');
  const paths = [logged.path, `${logged.namespace}/${logged.path}`];
  const { accessor, nonce, after, at } = recorded;
  if (logged.refused || AUDIT_OPERATIONS_BY_METHOD[method]?.includes(logged.operation) !== true) return false;
  if (accessor === undefined ? !paths.includes(path) : !logged.path.startsWith(path)) return false;
  return nonce !== undefined || accessor !== undefined || isWithinTimeWindow(logged, after, at);
}

/**
 * Reports whether a request came after the end of a ceremony. If so, a share that was assigned to an operation by its
 * position in the logs belongs to a later operation, whose start is in a missing log.
 */
export function isRequestAfterCeremonyEnd({ closed, to }: RecordedCeremony, { at }: AuditedRequest): boolean {
  return closed && at > to + CLOCK_TOLERANCE_MS;
}

export function isWithinTimeWindow({ at }: Pick<AuditedRequest, 'at'>, from: number, to: number): boolean {
  return at >= from - CLOCK_TOLERANCE_MS && at <= to + CLOCK_TOLERANCE_MS;
}
