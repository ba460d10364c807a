import { type ErrorCode, type Fault, QuorateError } from '../core/errors.ts';
import { counted } from '../core/layout.ts';
import { checksOf, type RecordLine, type EventOf } from './record/events.ts';
import type { Recorder } from './record/recorder.ts';
import { type Finding as CheckFinding, isErrorFinding } from '../core/finding.ts';
import { defined } from '../core/defined.ts';

/** What was accepted so far, by the record of all sessions: resuming does not ask for it again. */
export function acceptedIn(lines: readonly RecordLine[]): ReadonlyMap<string, string> {
  return new Map(
    lines.flatMap((one) => (one.event === 'check' && one.accepted !== undefined ? [[one.code, one.accepted]] : [])),
  );
}

/** Whether this finding failed, and was accepted with a reason that the record keeps. */
export function isAccepted({ events }: { readonly events: readonly RecordLine[] }, code: string): boolean {
  return checksOf(events, code).some(({ ok, accepted }) => !ok && accepted !== undefined);
}

/** Records every finding. @returns those that fail and were not accepted. */
export async function recordFindings(
  recorder: Recorder,
  findings: readonly Finding[],
  accepted: ReadonlyMap<string, string>,
): Promise<readonly Finding[]> {
  for (const finding of findings) {
    if (finding.severity === 'note') {
      await recorder.append({ event: 'note', text: finding.message });
      continue;
    }
    const reason = isErrorFinding(finding) ? accepted.get(finding.code) : undefined;
    await recorder.append({ event: 'check', ...toCheckFields(finding), accepted: reason });
  }
  return findings.filter(isErrorFinding).filter(({ code }) => !accepted.has(code));
}

/** The findings for people, where a ceremony that has begun goes on with them. */
export function findingLines(failed: readonly Finding[]): readonly string[] {
  if (failed.length === 0) return [];
  return [
    ...failed.map(inWords),
    "The ceremony continues unless a step depends on these checks. If the script's files have moved, use --script-folder.",
  ];
}

function inWords({ code, message, fix }: Finding): string {
  return `${code}: ${message}${fix === undefined ? '' : `. ${fix}`}`;
}

/** Findings as the faults of an error, each with its mend. */
export const faultsIn = (unfit: readonly Finding[]): readonly Fault[] =>
  unfit.map((one) => ({ message: inWords(one) }));

/** The error for findings that stop a ceremony. */
export function preflightFailed(unfit: readonly Finding[]): QuorateError {
  return new QuorateError(
    unfit.find(({ error }) => error !== undefined)?.error ?? 'preflight-failed',
    `${counted(unfit.length, 'check', 'checks')} failed; nothing was changed`,
    {
      faults: faultsIn(unfit),
      hint: 'Fix these problems and try again. In an emergency, start again with --accept CODE --reason TEXT; the reason is recorded.',
    },
  );
}

/** The result of a check before a ceremony starts. An error stops the ceremony unless it is accepted. */
export interface Finding extends CheckFinding {
  readonly severity: 'ok' | 'note' | 'error';
  /** The error code to stop with, in place of `preflight-failed`. */
  readonly error?: ErrorCode;
  /** Set if the fix is that custodians enroll their shares. */
  readonly needsEnrollment?: true;
}

/** Converts a finding to the fields that records and the JSON output store. */
export function toCheckFields(finding: Finding): Pick<EventOf<'check'>, 'code' | 'ok' | 'finding' | 'mend'> {
  const { code, message, fix } = finding;
  return { code, ok: !isErrorFinding(finding), finding: message, ...defined({ mend: fix }) };
}

/** As long as the record takes it. */
const LONGEST = 390;

export const passed = (code: string, message: string): Finding => ({
  code,
  severity: 'ok',
  message: message.slice(0, LONGEST),
});

export const notice = (code: string, message: string): Finding => ({ ...passed(code, message), severity: 'note' });

export const failed = (code: string, message: string, fix: string): Finding => ({
  code,
  severity: 'error',
  message: message.slice(0, LONGEST),
  fix,
});
