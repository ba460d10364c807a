import type { Finding } from '../core/diagnostic-finding.ts';
import { wrapWithHangingIndent, wrapLines } from '../core/text-layout.ts';
import type { TextColours } from './terminal/terminal.ts';

const INDENT = ' '.repeat(9);

/** Renders each finding as its severity and message, followed by the fix. */
export function renderFindings(findings: readonly Finding[], paint: TextColours): string[] {
  const labels = {
    ok: paint.good('ok     '),
    note: paint.dim('note   '),
    unchecked: paint.warn('skipped'),
    warning: paint.warn('warning'),
    error: paint.bad('ERROR  '),
  };
  return findings.flatMap(({ severity, code, subject = code, message, fix }) => {
    const fixLines = fix === undefined ? [] : wrapLines(fix, 80, INDENT);
    return [...wrapWithHangingIndent(`${labels[severity]}  `, `${subject}: ${message}`), ...fixLines];
  });
}
