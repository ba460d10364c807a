import { verificationFinding, type RecordVerificationFinding } from '../verification-finding.ts';
import { type RecordLine, getCeremonyOpenedEvent } from '../events.ts';
import { formatCount } from '../../core/text-layout.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import type { AuditEntryWithTimestamp } from '../../vault/audit/parser.ts';
import { type AuditLogInput, readAuditLogs } from '../../vault/audit/read.ts';
import { isRekeyFromServerLog } from '../../vault/audit/server-log.ts';
import {
  type AuditedRequest,
  DeduplicatedAuditLogRequests,
  classifyKeyOperationPath,
} from './requests-in-audit-log.ts';
import { isWithinTimeWindow, type RecordedCeremony, summariseRecordForAudit } from './requests-in-ceremony-record.ts';
import {
  type AuditCorrelation,
  type AuditLogCoverage,
  type KeyOperationOutsideCeremony,
  correlateWithAuditLogs,
} from './match-record-to-logs.ts';
import { CLOCK_TOLERANCE_MS, type AuditHashes } from '../../vault/audit/hmacs.ts';
import type { RecordedScript } from '../verify-script.ts';
import { RootTokenRequests, type UnplannedRequest } from './root-token-requests.ts';

export interface AuditVerificationOptions {
  readonly lines: readonly RecordLine[];
  readonly logs: readonly AuditLogInput[];
  /** For a root token ceremony: its plan, and the logs once more, or undefined if one can be read only once. */
  readonly rootToken?:
    | { readonly plan: RecordedScript['plan']; reopenLogs(): readonly AuditLogInput[] | undefined }
    | undefined;
  /** Returns the other known ceremonies, which may explain the remaining log entries. */
  readonly others: () => Promise<readonly RecordedCeremony[]>;
  /** Fetches the audit devices' HMACs of a value from a server. Used if the record has none. */
  readonly ask?: (text: string) => Promise<AuditHashes>;
  readonly signal?: AbortSignal | undefined;
}

export interface AuditVerificationResult {
  readonly findings: readonly RecordVerificationFinding[];
  readonly audit: AuditCorrelation;
}

/**
 * Compares a ceremony's record with its servers' audit logs: checks that they contain its requests, and lists any other
 * key operations.
 * @throws QuorateError as `readAuditLogs`, and any error from `ask` and `others`.
 */
export async function verifyAgainstAuditLogs(options: AuditVerificationOptions): Promise<AuditVerificationResult> {
  const [ceremony, missingReason] = await fetchMissingHmacs(summariseRecordForAudit(options.lines), options.ask);
  const isRelevant = createRequestFilter(ceremony);
  // Keep key operations from any time. Other requests in the record may be routine, so keep them only during the
  // ceremony.
  const logged = new DeduplicatedAuditLogRequests(
    (call) =>
      classifyKeyOperationPath(call.path) !== undefined ||
      (isWithinTimeWindow(call, ceremony.from, ceremony.to) && isRelevant(call)),
  );
  const tokenRequests = new RootTokenRequests();
  const add = ({ entry }: AuditEntryWithTimestamp, file: string): void => {
    // A rekey in a server log has no audit entry to compare with.
    if (!isRekeyFromServerLog(entry)) logged.add(entry, file);
    if (options.rootToken !== undefined) tokenRequests.add(entry);
  };
  const logs = (await readAuditLogs(options.logs, add, options.signal)).map(
    ({ name, lines, from, to, unreadable, isTruncated = false, isOfServer }): AuditLogCoverage => ({
      file: name,
      lines,
      ...(isOfServer ? {} : omitUndefined({ from, to })),
      unread: unreadable,
      cut: isTruncated,
    }),
  );
  const calls = logged.sorted();
  const others = await options.others();
  const correlation = correlateWithAuditLogs(ceremony, calls, others);
  const { unplanned, findings: tokenFindings } = await checkRootTokenUse(
    options,
    tokenRequests,
    ceremony,
    correlation.calls,
  );
  const audit = { logs, ...correlation, ...omitUndefined({ unplanned }) };
  const hasNoOtherRecords = others.length === 0;
  const findings = [
    ...logs.flatMap(checkLogReadable),
    ...checkLogCoverage(ceremony, logs),
    ...checkRequestsLogged(
      ceremony,
      audit,
      missingReason,
      calls.some((call) => call.opaque && isWithinTimeWindow(call, ceremony.from, ceremony.to)),
    ),
    ...tokenFindings,
    ...noteConcurrentCeremonies(audit.others),
    ...audit.others.flatMap((one) =>
      one.ceremony === undefined ? [describeUnrecordedOperation(one, hasNoOtherRecords)] : [],
    ),
  ];
  return { audit, findings: findings.map(([severity, text]) => verificationFinding('audit-log', severity, text)) };
}

type AuditFinding = readonly [severity: RecordVerificationFinding['severity'], text: string];

/** Adds HMACs from a server for the values that have none in the record. */
async function fetchMissingHmacs(
  ceremony: RecordedCeremony,
  fetchHmacs: AuditVerificationOptions['ask'],
): Promise<readonly [RecordedCeremony, missing: AuditHashes['missing']]> {
  const texts = new Map(ceremony.texts);
  let missing: AuditHashes['missing'];
  for (const [text, hashes] of texts) {
    if (hashes.length > 1 || fetchHmacs === undefined) continue;
    const response = await fetchHmacs(text);
    texts.set(text, [text, ...Object.values(response.hashes)]);
    missing ??= response.missing;
  }
  return [{ ...ceremony, texts }, missing];
}

/** Returns a predicate for requests that have one of the ceremony's paths, nonces or tokens. */
function createRequestFilter({ calls, texts }: RecordedCeremony): (call: AuditedRequest) => boolean {
  // A root token's revocation is identified by its accessor.
  const paths = calls.flatMap(({ request, accessor }) => (accessor === undefined ? (request.split(' ')[1] ?? []) : []));
  const loggedValues = new Set([...texts.values()].flat());
  return ({ path, nonces, accessors }) =>
    paths.some((one) => path.includes(one)) || [...nonces, ...accessors].some((text) => loggedValues.has(text));
}

const formatUtcTime = (at: number | string): string =>
  `${new Date(at).toISOString().slice(0, 19).replace('T', ' ')} UTC`;
const formatTimeRange = (from: number, to: number): string =>
  `${formatUtcTime(from).replace(' UTC', '')} to ${formatUtcTime(to)}`;

function checkLogReadable({ file, from, unread, cut }: AuditLogCoverage): AuditFinding[] {
  return [
    ...(from === undefined ? [['unchecked', `${file} contains no audit log entries`] as const] : []),
    ...(unread === 0
      ? []
      : [['unchecked', `${file}: ${formatCount(unread, 'line', 'lines')} cannot be read`] as const]),
    ...(cut ? [['unchecked', `${file} is corrupt or truncated`] as const] : []),
  ];
}

/** Ceremonies that start with sealed or uninitialised servers, which log nothing. */
const KINDS_STARTING_UNAUDITED = new Set(['init', 'unseal', 'recover', 'restore-snapshot']);

function checkLogCoverage(
  { kind, from, to, peers, calls }: RecordedCeremony,
  logs: readonly AuditLogCoverage[],
): AuditFinding[] {
  const spans = logs
    .flatMap((log) => (log.from === undefined || log.to === undefined ? [] : [[log.from, log.to].map(Date.parse)]))
    .sort(([a = 0], [b = 0]) => a - b);
  const [begin, end] = [spans[0]?.[0], Math.max(...spans.map(([, last = 0]) => last))];
  if (begin === undefined) return [];
  const first = KINDS_STARTING_UNAUDITED.has(kind) ? (calls[0]?.at ?? to) : from;
  const last = calls.at(-1)?.at ?? from;
  const findings: AuditFinding[] = [];
  if (begin > first + CLOCK_TOLERANCE_MS) {
    findings.push([
      'unchecked',
      `the logs begin at ${formatUtcTime(begin)}, but the ceremony began at ${formatUtcTime(from)}`,
    ]);
  }
  if (end < last - CLOCK_TOLERANCE_MS) {
    findings.push([
      'unchecked',
      `the logs end at ${formatUtcTime(end)}, but the ceremony ended at ${formatUtcTime(to)}`,
    ]);
  }
  let coveredUntil = begin;
  for (const [start = 0, stop = 0] of spans) {
    if (start > coveredUntil + CLOCK_TOLERANCE_MS && start > first && coveredUntil < last) {
      findings.push(['unchecked', `no log covers ${formatTimeRange(coveredUntil, start)}: check for a missing file`]);
    }
    coveredUntil = Math.max(coveredUntil, stop);
  }
  if (findings.length === 0) findings.push(['ok', `the logs cover the ceremony: ${formatTimeRange(begin, end)}`]);
  if (logs.length < peers.size) {
    const [servers, files] = [formatCount(peers.size, 'server', 'servers'), formatCount(logs.length, 'log', 'logs')];
    findings.push([
      'note',
      `${servers} took part, but only ${files} ${logs.length === 1 ? 'was' : 'were'} given: each server writes a separate log`,
    ]);
  }
  return findings;
}

function checkRequestsLogged(
  { calls: recorded }: RecordedCeremony,
  { calls }: AuditCorrelation,
  missingReason: AuditHashes['missing'],
  isVault2: boolean,
): AuditFinding[] {
  if (recorded.length === 0)
    return [['note', 'the ceremony made no request that appears in audit logs: unsealing is not audited']];
  const withState = (state: string): typeof calls => calls.filter((call) => call.state === state);
  const [found, unsure, missing, notLogged] = ['found', 'unsure', 'missing', 'not logged'].map(withState) as [
    typeof calls,
    typeof calls,
    typeof calls,
    typeof calls,
  ];
  const findings: AuditFinding[] = [];
  const logged = calls.length - notLogged.length;
  if (found.length > 0 && found.length === logged) {
    findings.push([
      'ok',
      `${found.length === 1 ? "the ceremony's only request is" : `all ${found.length} requests are`} in the logs`,
    ]);
  } else if (logged > 0) {
    findings.push(['note', `${found.length} of ${logged} requests are in the logs`]);
  }
  for (const { seq, request } of missing)
    findings.push(['error', `missing from the logs: ${request} (line ${seq} of the record)`]);
  if (unsure.length > 0) {
    const why = missingReason === undefined ? '' : ` The server did not return the HMACs: ${missingReason}.`;
    const cause = isVault2
      ? 'Vault 2 logs an HMAC of the response instead of the nonce. The record does not contain that HMAC, so requests are matched by path and time only'
      : `the audit logs contain nonces only as HMACs, which the record lacks.${why} Use --cluster to get them from a server that still has the audit device that wrote the logs`;
    findings.push([
      'unchecked',
      `${formatCount(unsure.length, 'request', 'requests')} cannot be attributed to this ceremony with certainty: ${cause}`,
    ]);
  }
  if (notLogged.length > 0) {
    findings.push([
      'note',
      `${formatCount(notLogged.length, 'request is', 'requests are')} of a kind that HashiCorp Vault does not write to its audit log`,
    ]);
  }
  return findings;
}

/** Lists the requests of the ceremony's root token, and of tokens made from it, that are not in the reviewed plan. */
async function checkRootTokenUse(
  { rootToken, lines, signal }: AuditVerificationOptions,
  requests: RootTokenRequests,
  ceremony: RecordedCeremony,
  calls: AuditCorrelation['calls'],
): Promise<{ readonly unplanned?: readonly UnplannedRequest[]; readonly findings: readonly AuditFinding[] }> {
  if (rootToken === undefined) return { findings: [] };
  // By the server's clock if possible, so that a root token from just before or after the ceremony is not mistaken for it.
  const times = calls.flatMap(({ request, time }) =>
    time !== undefined && request.includes('generate-root') ? [Date.parse(time)] : [],
  );
  const window = times.length > 1 ? { from: Math.min(...times), to: Math.max(...times, ceremony.to) + 1000 } : ceremony;
  const findings: AuditFinding[] = [];
  while (requests.followCreatedTokens(window)) {
    const logs = rootToken.reopenLogs();
    if (logs === undefined) {
      findings.push([
        'unchecked',
        'the root token created other tokens: pass the logs as files to list their requests',
      ]);
      break;
    }
    await readAuditLogs(
      logs,
      ({ entry }) => {
        requests.add(entry);
      },
      signal,
    );
  }
  const { namespace } = getCeremonyOpenedEvent(lines);
  const unplanned = requests.listUnplanned(window, rootToken.plan, namespace === undefined ? '' : `${namespace}/`);
  for (const { time, operation, path, namespace: prefix, token } of unplanned) {
    const user = token === 'root' ? 'the root token' : 'a token made from the root token';
    findings.push([
      'error',
      `not in the plan: ${sanitiseClientText(`${operation} ${prefix}${path}`)}, by ${user}, ${formatUtcTime(time)}`,
    ]);
  }
  if (findings.length > 0) return { unplanned, findings };
  const finding: AuditFinding = requests.hasRequests(window)
    ? ['ok', "the root token made only the plan's requests; the logs do not show the values that it wrote"]
    : ['unchecked', "the logs contain no request of the ceremony's root token"];
  return { unplanned, findings: [finding] };
}

/** Notes the concurrent ceremonies that explain other log entries. Their records are not verified here. */
function noteConcurrentCeremonies(others: readonly KeyOperationOutsideCeremony[]): AuditFinding[] {
  const concurrent = others.filter((one) => one.meanwhile);
  const ids = [...new Set(concurrent.flatMap(({ ceremony }) => ceremony ?? []))];
  if (ids.length === 0) return [];
  return [['note', `other log entries belong to concurrent ceremonies; verify their records too: ${ids.join(', ')}`]];
}

function describeUnrecordedOperation(operation: KeyOperationOutsideCeremony, hasNoOtherRecords: boolean): AuditFinding {
  const who = operation.who === undefined ? '' : ` by ${sanitiseClientText(operation.who)}`;
  const address = operation.address === undefined ? '' : ` from ${sanitiseClientText(operation.address)}`;
  const result = operation.completed === true ? 'completed' : 'not completed';
  const outcome = operation.completed === undefined ? 'result not logged' : result;
  const description = `${operation.kind}, ${formatUtcTime(operation.from)}${who}${address}, ${formatCount(operation.calls, 'request', 'requests')}, ${outcome}`;
  if (operation.meanwhile) return ['error', `operation without a ceremony record: ${description}`];
  // Without other records to compare with, an unknown operation outside the ceremony is only a note.
  return [
    hasNoOtherRecords ? 'note' : 'unchecked',
    `operation before or after this ceremony, with no matching record in the records folder: ${description}`,
  ];
}

/** Sanitises and truncates a client-controlled string. */
function sanitiseClientText(text: string): string {
  return text.replaceAll(/\p{Cc}|\p{Cf}/gu, '?').slice(0, 100);
}
