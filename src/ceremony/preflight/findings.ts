import { type ErrorCode, type DocumentIssue, QuorateError } from '../../core/errors.ts';
import { formatCount } from '../../core/text-layout.ts';
import { findRecordedChecks, type RecordLine, type RecordEventByName } from '../../record/events.ts';
import type { CeremonyRecorder } from '../../record/recorder.ts';
import { type Finding as CheckFinding, isErrorFinding } from '../../core/diagnostic-finding.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';

/**
 * Returns the checks overridden in any session of the record, with their reasons, so that a resume does not ask again.
 */
export function readOverriddenChecks(lines: readonly RecordLine[]): ReadonlyMap<string, string> {
  return new Map(
    lines.flatMap((one) => (one.event === 'check' && one.accepted !== undefined ? [[one.code, one.accepted]] : [])),
  );
}

/** Reports whether this check failed and was accepted with a recorded reason. */
export function isFailedCheckOverridden({ events }: { readonly events: readonly RecordLine[] }, code: string): boolean {
  return findRecordedChecks(events, code).some(({ ok, accepted }) => !ok && accepted !== undefined);
}

/**
 * Records every finding.
 * @returns the failed findings that were not accepted.
 */
export async function recordFindings(
  recorder: CeremonyRecorder,
  findings: readonly PreflightFinding[],
  accepted: ReadonlyMap<string, string>,
): Promise<readonly PreflightFinding[]> {
  for (const finding of findings) {
    if (finding.severity === 'note') {
      await recorder.append({ event: 'note', text: finding.message });
      continue;
    }
    const reason = isErrorFinding(finding) ? accepted.get(finding.code) : undefined;
    await recorder.append({ event: 'check', ...serialisePreflightFinding(finding), accepted: reason });
  }
  return findings.filter(isErrorFinding).filter(({ code }) => !accepted.has(code));
}

/** Formats failed findings for a ceremony that has already started and continues despite them. */
export function formatFailedFindings(failed: readonly PreflightFinding[]): readonly string[] {
  if (failed.length === 0) return [];
  return [
    ...failed.map(formatFinding),
    'The ceremony continues unless a step depends on these checks. If the files that the ceremony script refers to have moved, use --script-folder.',
  ];
}

function formatFinding({ code, message, fix }: PreflightFinding): string {
  return `${code}: ${message}${fix === undefined ? '' : `. ${fix}`}`;
}

/** Converts findings to error details, each with its fix. */
export const findingsToErrorDetails = (failures: readonly PreflightFinding[]): readonly DocumentIssue[] =>
  failures.map((one) => ({ message: formatFinding(one) }));

/** Builds the error for findings that stop a ceremony. */
export function preflightFailedError(failures: readonly PreflightFinding[]): QuorateError {
  return new QuorateError(
    failures.find(({ error }) => error !== undefined)?.error ?? 'preflight-failed',
    `${formatCount(failures.length, 'check', 'checks')} failed; nothing was changed`,
    {
      faults: findingsToErrorDetails(failures),
      hint: 'Fix these problems and try again. In an emergency, start again with --accept CODE --reason TEXT; the reason is recorded.',
    },
  );
}

/** The result of a check before a ceremony starts. An error stops the ceremony unless it is accepted. */
export interface PreflightFinding extends CheckFinding {
  readonly severity: 'ok' | 'note' | 'error';
  /** The error code to stop with, in place of `preflight-failed`. */
  readonly error?: ErrorCode;
  /** Set if the fix is that custodians enroll their shares. */
  readonly needsEnrollment?: true;
}

/** Converts a finding to the fields that records and the JSON output store. */
export function serialisePreflightFinding(
  finding: PreflightFinding,
): Pick<RecordEventByName<'check'>, 'code' | 'ok' | 'finding' | 'mend'> {
  const { code, message, fix } = finding;
  return { code, ok: !isErrorFinding(finding), finding: message, ...omitUndefined({ mend: fix }) };
}

/** Fits the record's length limit. */
const MAX_FINDING_CHARS = 390;

export const passedCheck = (code: string, message: string): PreflightFinding => ({
  code,
  severity: 'ok',
  message: message.slice(0, MAX_FINDING_CHARS),
});

export const preflightNotice = (code: string, message: string): PreflightFinding => ({
  ...passedCheck(code, message),
  severity: 'note',
});

export const failedCheck = (code: string, message: string, fix: string): PreflightFinding => ({
  code,
  severity: 'error',
  message: message.slice(0, MAX_FINDING_CHARS),
  fix,
});
