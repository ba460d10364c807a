import type { CommandContext } from '../../cli/command-context.ts';
import { parseDuration } from '../../core/duration.ts';
import { EXIT, type ExitStatus, QuorateError } from '../../core/errors.ts';
import { formatCount } from '../../core/text-layout.ts';
import type { AuditEntryWithTimestamp } from '../../vault/audit/parser.ts';
import {
  describeAuditLogGaps,
  describeLogsWithoutAuditEntries,
  type AuditLogSummary,
  openAuditLogsFromArguments,
  readAuditLogs,
  UNREADABLE_LOG_HINT,
} from '../../vault/audit/read.ts';
import { formatAlertJson, formatAlertReport } from '../alert-format.ts';
import { loadCeremonyRecordMatcher } from '../match-ceremony-records.ts';
import { findDeletedLogs } from '../deleted-logs.ts';
import type { Alert } from '../finding.ts';
import { createMissingLogFinding } from '../missing-log-alerts.ts';
import { type WatcherOptions, AuditLogWatcher } from '../watcher.ts';

interface Settings {
  readonly since?: string | undefined;
  readonly manual?: string | undefined;
  /** The folder of the ceremony records. */
  readonly records?: string | undefined;
}

/**
 * `quorate watch --once`: evaluates logs. Exits 0 only if they have entries, are fully understood and raise no alert.
 */
export async function scanAuditLogsOnce(
  context: CommandContext,
  files: readonly string[],
  watcherOptions: Omit<WatcherOptions, 'tell'>,
  { since, manual, records }: Settings,
): Promise<ExitStatus> {
  const from = since === undefined ? undefined : parseSince(since, Date.now());
  const { warn } = context.output;
  const ceremonies = records === undefined ? undefined : await loadCeremonyRecordMatcher(records, warn);
  const resolved: Alert[] = [];
  let evaluatedCount = 0;
  const watcher = new AuditLogWatcher({
    ...watcherOptions,
    isRecorded: (finding, entry) => ceremonies?.explain(finding, entry) === true,
    tell: (alert) => {
      if (alert.state === 'resolved') resolved.push(alert);
    },
  });
  const inputs = openAuditLogsFromArguments(files, context);
  const evaluate = (timed: AuditEntryWithTimestamp, log: string): void => {
    if (from !== undefined && timed.at < from) return;
    evaluatedCount += 1;
    watcher.see(timed, { log });
  };
  const logs = await context.output.progress(
    'reading the audit logs',
    () => readAuditLogs(inputs, evaluate, context.signal),
    { terminalOnly: true },
  );
  watcher.finish();
  for (const log of findDeletedLogs(logs.map(({ name }) => name)).keys()) {
    watcher.report(createMissingLogFinding(log, 'deleted', Date.now()));
  }
  const alerts = [...resolved, ...watcher.open].toSorted((a, b) => a.first - b.first);
  assertReadableAuditLogs(alerts, logs);
  printScanResult(context, alerts, logs, manual);
  if (evaluatedCount === 0)
    context.output.warn(`nothing was evaluated: there is no audit entry${sinceText(from)}. ${EMPTY_LOG_HINT}`);
  const gaps = logs.flatMap(describeAuditLogGaps);
  if (gaps.length > 0) warn(`${gaps.join('. ')}. ${UNREADABLE_LOG_HINT}`);
  return alerts.length > 0 || evaluatedCount === 0 || gaps.length > 0 ? EXIT.unverified : EXIT.done;
}

/** A server that is in use always writes audit entries. */
const EMPTY_LOG_HINT = 'Check that the server writes to this audit log, and that its audit device is enabled.';

const sinceText = (from: number | undefined): string =>
  from === undefined ? '' : ` since ${new Date(from).toISOString().slice(0, 19)}Z`;

/**
 * Parses `--since`, a duration such as `24h` or a date, into milliseconds since 1970.
 * @throws QuorateError `usage`.
 */
function parseSince(text: string, now: number): number {
  const seconds = parseDuration(text);
  const at =
    seconds === undefined ? Date.parse(/^\d{4}-\d\d-\d\d(?:T|$)/.test(text) ? text : '') : now - seconds * 1000;
  if (Number.isNaN(at))
    throw new QuorateError('usage', '--since must be a duration or a time, such as 24h or 2026-12-24T08:00:00Z');
  return at;
}

/**
 * Rejects files that are not audit logs, in which finding nothing proves nothing.
 * @throws QuorateError `file-invalid`.
 */
function assertReadableAuditLogs(alerts: readonly Alert[], logs: readonly AuditLogSummary[]): void {
  const truncated = logs.find(({ isTruncated = false }) => isTruncated);
  if (truncated !== undefined) {
    throw new QuorateError('file-invalid', `${truncated.name} cannot be decompressed: it is corrupt or truncated`, {
      hint: 'Use another copy of the log, or decompress the readable part into a file and pass that file.',
    });
  }
  const hasOnlyServerLogs = alerts.length === 0 && logs.every(({ isOfServer }) => isOfServer);
  const invalidLog = logs.find(
    ({ lines, evaluated, isOfServer }) => hasOnlyServerLogs || (lines > 0 && evaluated === 0 && !isOfServer),
  );
  if (invalidLog === undefined) return;
  throw new QuorateError('file-invalid', `${invalidLog.name} contains no readable audit entry`, {
    hint: `Pass the audit device's file_path; the server log is not enough. ${UNREADABLE_LOG_HINT}`,
  });
}

function printScanResult(
  { output }: CommandContext,
  alerts: readonly Alert[],
  logs: readonly AuditLogSummary[],
  manual: string | undefined,
): void {
  const total = (count: 'lines' | 'evaluated' | 'ignored' | 'unreadable'): number =>
    logs.reduce((sum, log) => sum + log[count], 0);
  const lines = total('lines');
  const others = `${total('ignored')} not audit entries, ${total('unreadable')} not understood`;
  output.result({ alerts: alerts.map((alert) => formatAlertJson(alert, manual)), logs }, () => [
    ...formatAlertReport(alerts, output.paint),
    `${formatCount(alerts.length, 'alert', 'alerts')} in ${formatCount(lines, 'line', 'lines')} of ${formatCount(logs.length, 'log', 'logs')}`,
    ...(total('evaluated') === lines ? [] : [`Lines: ${total('evaluated')} evaluated, ${others}`]),
    ...describeLogsWithoutAuditEntries(logs),
  ]);
}
