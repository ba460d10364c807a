import { type ErrorCode, type Fault, QuorateError } from '../core/errors.ts';
import { counted } from '../core/layout.ts';
import { checksOf, type RecordLine } from './record/events.ts';
import type { Recorder } from './record/recorder.ts';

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
  for (const { code, ok, finding, mend, notice: isNotice } of findings) {
    if (isNotice === true) {
      await recorder.append({ event: 'note', text: finding });
      continue;
    }
    const reason = ok ? undefined : accepted.get(code);
    await recorder.append({
      event: 'check',
      code,
      ok,
      finding,
      mend,
      accepted: reason,
    });
  }
  return findings.filter(({ ok, code }) => !ok && !accepted.has(code));
}

/** The findings for people, where a ceremony that has begun goes on with them. */
export function findingLines(failed: readonly Finding[]): readonly string[] {
  if (failed.length === 0) return [];
  return [
    ...failed.map(inWords),
    'The ceremony goes on, as far as it needs none of these. Where the files of the script are elsewhere now: --script-folder.',
  ];
}

function inWords({ code, finding, mend }: Finding): string {
  return `${code}: ${finding}${mend === undefined ? '' : `. ${mend}`}`;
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
      hint: 'Fix these and run it again. In an emergency begin anew with --accept CODE --reason TEXT, which the record keeps.',
    },
  );
}

/** One thing that was looked at before anybody acts. A finding that is not `ok` stops the ceremony unless accepted. */
export interface Finding {
  readonly code: string;
  readonly ok: boolean;
  readonly finding: string;
  readonly mend?: string;
  /** It stops nothing and proves nothing: people must know it before they begin. */
  readonly notice?: true;
  /** A code that says more than `preflight-failed`, where it is what stops the ceremony; others follow from it. */
  readonly error?: ErrorCode;
}

/** As long as the record takes it. */
const LONGEST = 390;

export const passed = (code: string, finding: string): Finding => ({
  code,
  ok: true,
  finding: finding.slice(0, LONGEST),
});

export const notice = (code: string, finding: string): Finding => ({ ...passed(code, finding), notice: true });

export const failed = (code: string, finding: string, mend: string): Finding => ({
  code,
  ok: false,
  finding: finding.slice(0, LONGEST),
  mend,
});
