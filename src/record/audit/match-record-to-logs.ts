import { omitUndefined } from '../../core/omit-undefined.ts';
import { type AuditedRequest, type AuditedKeyOperation, groupRequestsByKeyOperation } from './requests-in-audit-log.ts';
import {
  matchesAuditedRequest,
  isRequestAfterCeremonyEnd,
  isWithinTimeWindow,
  type RecordedRequest,
  type RecordedCeremony,
} from './requests-in-ceremony-record.ts';
import { CLOCK_TOLERANCE_MS } from '../../vault/audit/hmacs.ts';
import type { UnplannedRequest } from './root-token-requests.ts';

/**
 * `found`: matched by nonce, or by path and time if the request has none. `unsure`: matched by time at best, because
 * the nonce's HMAC is unknown. `not logged`: the server does not log such requests.
 */
type MatchState = 'found' | 'unsure' | 'missing' | 'not logged';

interface MatchedRequest {
  /** The line's sequence number in the record. */
  readonly seq: number;
  readonly peer: string;
  readonly request: string;
  readonly state: MatchState;
  /** The time of the request, by the server's clock. */
  readonly time?: string;
}

/** The time span and the completeness of one log. */
export interface AuditLogCoverage {
  readonly file: string;
  readonly lines: number;
  /** The times of the first and last entry, as the server wrote them; absent if the log has no entries. */
  readonly from?: string;
  readonly to?: string;
  /** The number of lines that could not be parsed. */
  readonly unread: number;
  /** Whether the log is a compressed file that is corrupt or truncated. */
  readonly cut: boolean;
}

/** A key operation in the logs that does not belong to the ceremony. */
export interface KeyOperationOutsideCeremony {
  readonly kind: string;
  readonly from: string;
  readonly to: string;
  readonly calls: number;
  /** Absent if shares were submitted and the log does not show the result (Vault 2). */
  readonly completed?: boolean;
  readonly who?: string;
  readonly address?: string;
  /** Whether the operation happened while the ceremony was in progress. */
  readonly meanwhile: boolean;
  /** The other ceremony that the operation belongs to, according to that ceremony's record. */
  readonly ceremony?: string;
}

export interface AuditCorrelation {
  readonly logs: readonly AuditLogCoverage[];
  readonly calls: readonly MatchedRequest[];
  readonly others: readonly KeyOperationOutsideCeremony[];
  /** Set for a root token ceremony. */
  readonly unplanned?: readonly UnplannedRequest[];
}

const formatIsoTime = (at: number): string => new Date(at).toISOString();

interface Match {
  readonly state: MatchState;
  readonly call?: AuditedRequest;
}

/** Finds each of a ceremony's requests in the logs. Each log entry matches at most one request. */
function matchRequests(
  ceremony: RecordedCeremony,
  logged: readonly AuditedRequest[],
): ReadonlyMap<RecordedRequest, Match> {
  const used = new Set<AuditedRequest>();
  const matches = new Map<RecordedRequest, Match>();
  const mayBeOpaque = !ranBeforeVault2Upgrade(ceremony, logged);
  for (const recorded of ceremony.calls) {
    const text = recorded.nonce ?? recorded.accessor ?? '';
    const texts = ceremony.texts.get(text);
    const unhashed = ceremony.unhashed.has(text);
    const candidates = logged.filter((call) => !used.has(call) && matchesAuditedRequest(recorded, call));
    const belongsToOperation = (call: AuditedRequest): boolean =>
      texts === undefined ||
      (recorded.nonce === undefined ? call.accessors : call.nonces).some((one) => texts.includes(one));
    const exactMatch = candidates.find(belongsToOperation);
    // An HMAC that the record lacks stays unknown even if a server supplied one later: the log may come from a
    // different audit device.
    const isHmacUnknown = (call: AuditedRequest): boolean =>
      call.opaque ? mayBeOpaque && ceremony.loggedByReply.get(text)?.hashed !== true : unhashed;
    const timeMatch = candidates.find(
      (call) => isHmacUnknown(call) && isWithinTimeWindow(call, recorded.after, recorded.at),
    );
    const call = exactMatch ?? timeMatch;
    if (call === undefined) {
      matches.set(recorded, classifyUnmatchedRequest(ceremony, recorded, logged, belongsToOperation));
      continue;
    }
    used.add(call);
    matches.set(recorded, { state: exactMatch === undefined ? 'unsure' : 'found', call });
  }
  return matches;
}

/**
 * Reports whether the logs contain the write of the ceremony's nonce to the lock, with no start in Vault 2 format
 * before it. If so, the ceremony ran before an upgrade, and entries in that format belong to later operations.
 */
function ranBeforeVault2Upgrade({ texts, from }: RecordedCeremony, logged: readonly AuditedRequest[]): boolean {
  const loggedValues = new Set([...texts.values()].flat());
  const lockWrite = logged.find(({ nonces, opaque }) => !opaque && nonces.some((nonce) => loggedValues.has(nonce)));
  return (
    lockWrite !== undefined &&
    !logged.some(({ opaque, at }) => opaque && at >= from - CLOCK_TOLERANCE_MS && at <= lockWrite.at)
  );
}

const REKEY_PATH = /^sys\/rekey(?:-recovery-key)?\/(?:init|update|verify)$/;

/**
 * Classifies a request that is in no log. Vault does not log the requests of an unauthenticated rotation, and all
 * rotations are unauthenticated before 2.0. The write of the nonce to the ceremony lock is logged, but the trial
 * rotation of an init has no lock.
 */
function classifyUnmatchedRequest(
  ceremony: RecordedCeremony,
  { request, nonce, isTrial }: RecordedRequest,
  logged: readonly AuditedRequest[],
  belongsToOperation: (call: AuditedRequest) => boolean,
): Match {
  if (!REKEY_PATH.test(request.split(' ')[1] ?? '') || ceremony.loggedByReply.has(nonce ?? ''))
    return { state: 'missing' };
  // Only during the ceremony: a log may span the upgrade to Vault 2.
  const logsRotations = logged.some(
    ({ path, at }) => REKEY_PATH.test(path) && at >= ceremony.from && at <= ceremony.to,
  );
  if (logsRotations) return { state: 'missing' };
  if (!request.endsWith('/init') || nonce === undefined || isTrial === true) return { state: 'not logged' };
  const lock = logged.find(belongsToOperation);
  if (lock !== undefined) return { state: 'found', call: lock };
  return { state: ceremony.unhashed.has(nonce) ? 'unsure' : 'missing' };
}

/** Matches a ceremony against the logged requests, and lists the key operations that do not belong to it. */
export function correlateWithAuditLogs(
  ceremony: RecordedCeremony,
  logged: readonly AuditedRequest[],
  records: readonly RecordedCeremony[],
): Omit<AuditCorrelation, 'logs'> {
  const ownMatches = matchRequests(ceremony, logged);
  const otherOperations = groupRequestsByKeyOperation(logged).filter(
    (operation) => !isOperationOfCeremony(ceremony, ownMatches, operation),
  );
  const matches = otherOperations.length === 0 ? [] : records.map((one) => [one, matchRequests(one, logged)] as const);
  return {
    calls: [...ownMatches].map(([{ seq, peer, request, accessor }, { state, call }]) => ({
      seq,
      peer,
      // Only the log shows which of the two endpoints revoked the token.
      request: accessor === undefined || call === undefined ? request : `POST ${call.path}`,
      state,
      ...(call === undefined ? {} : { time: formatIsoTime(call.at) }),
    })),
    others: otherOperations.map((operation) => {
      const owner = matches.find(([one, otherMatches]) => isOperationOfCeremony(one, otherMatches, operation))?.[0];
      return {
        ...summariseOperation(operation),
        meanwhile: operation.calls.some((call) => isWithinTimeWindow(call, ceremony.from, ceremony.to)),
        ...(owner === undefined ? {} : { ceremony: owner.id }),
      };
    }),
  };
}

function isOperationOfCeremony(
  ceremony: RecordedCeremony,
  matches: ReadonlyMap<RecordedRequest, Match>,
  { calls }: AuditedKeyOperation,
): boolean {
  const { texts, unanswered } = ceremony;
  if (calls.some((call) => call.opaque && isRequestAfterCeremonyEnd(ceremony, call))) return false;
  const loggedValues = new Set([...texts.values()].flat());
  const matchedCalls = new Set([...matches.values()].map(({ call }) => call));
  if (calls.some((call) => matchedCalls.has(call) || call.nonces.some((nonce) => loggedValues.has(nonce)))) return true;
  // Match an operation that was started but received no share.
  const [only, ...more] = calls;
  const started = only !== undefined && more.length === 0 && /\/(?:init|attempt)$/.test(only.path);
  return started && unanswered.some(({ after, at }) => isWithinTimeWindow(only, after, at));
}

const SHARE_OPERATION_PATH = /\/(?:init|attempt|update|verify|unseal)$/;

function summariseOperation({
  kind,
  calls,
}: AuditedKeyOperation): Omit<KeyOperationOutsideCeremony, 'meanwhile' | 'ceremony'> {
  const who = calls.find((call) => call.who !== undefined)?.who;
  const address = calls.find(({ from }) => from !== undefined)?.from;
  const completed = calls.some((call) => call.completed || !SHARE_OPERATION_PATH.test(call.path));
  const isResultHidden = calls.some(({ opaque, path }) => opaque && /\/(?:update|verify)$/.test(path));
  return {
    kind,
    from: formatIsoTime(calls[0]?.at ?? 0),
    to: formatIsoTime(calls.at(-1)?.at ?? 0),
    calls: calls.length,
    ...omitUndefined({ completed: !completed && isResultHidden ? undefined : completed, who, address }),
  };
}
