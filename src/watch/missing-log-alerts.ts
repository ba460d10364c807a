import { UNREADABLE_LOG_HINT } from '../vault/audit/read.ts';
import type { WatchFinding } from './finding.ts';
import type { AlertRuleTemplate } from './rule.ts';

/* Findings about a log itself. */

export const MISSING_LOG_ADVICE: AlertRuleTemplate = {
  rule: 'audit-log-missing',
  severity: 'critical',
  why: "The server's requests are not being written to a readable audit log.",
  next: 'Send SIGHUP to the server, so that it reopens the file, and find out who removed it. For a Vault standby that was never active, create the file empty.',
};
const AUDIT_GAP_ADVICE: AlertRuleTemplate = {
  rule: 'audit-gap',
  severity: 'critical',
  why: 'The requests in the missing or unreadable lines were not evaluated. An attacker may have altered the log to hide them.',
  next: 'Find out who changed or removed the file. Other copies, on the log host or in a backup, may have the lines.',
  quiet: 3600,
};

export function createMissingLogFinding(log: string, state: 'missing' | 'deleted' | 'ended', at: number): WatchFinding {
  const finding = { ...MISSING_LOG_ADVICE, subject: log, at };
  if (state === 'missing') return { ...finding, what: `there is no ${log}` };
  if (state === 'deleted') {
    return {
      ...finding,
      what: `${log} was deleted; the server may still be writing to the deleted file`,
      releasedWhat: `${log} was deleted; the server may write on into it`,
    };
  }
  const next =
    'Restart the command that pipes the audit log to quorate watch, and check the missed period with quorate watch --once.';
  return { ...finding, what: `${log} has ended`, next };
}

export const createLostLogLinesFinding = (log: string, at: number): WatchFinding => ({
  ...AUDIT_GAP_ADVICE,
  // Each loss is a separate alert.
  subject: `${log} ${at}`,
  what: `lines of ${log} were removed before they could be read`,
  releasedWhat: `lines of ${log} are gone that were not read yet`,
  at,
});

export const createUnreadableLogLinesFinding = (log: string, count: number, at: number): WatchFinding => ({
  ...AUDIT_GAP_ADVICE,
  subject: `${log} damaged`,
  what: `${log} has damaged lines: ${count}`,
  next: `${UNREADABLE_LOG_HINT} If no collector is at fault, find out who changed the file. Run quorate watch --once to locate the first damaged line.`,
  at,
});
