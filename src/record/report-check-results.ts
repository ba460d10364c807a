import { renderDefinitionList, type Html, safeHtml, renderHtmlTable, renderNoWrapHtmlSpan } from '../core/html.ts';
import {
  isCeremonyComplete,
  type RecordEventName,
  type RecordLineByEventName,
  filterRecordLines,
  type RecordLine,
} from './events.ts';
import { formatTimeOfDay, renderFieldValue } from './report-events.ts';

type Checks = readonly RecordLineByEventName<'check'>[];

/** Bookkeeping events that do not count as actions: a check before them can still be a closing check. */
const BOOKKEEPING_EVENTS = new Set<RecordEventName>([
  'check',
  'step.started',
  'step.done',
  'step.skipped',
  'peer',
  'participant',
  'roster',
  'lock',
  'note',
  'destroyed',
  'audit.hashes',
  'ceremony.closed',
]);

/**
 * Divides the checks by time. Opening checks precede the first step. Closing checks belong to the last step that has
 * checks, and follow the last action; a ceremony that is not complete has none.
 */
export function groupChecksByPhase(lines: readonly RecordLine[]): Record<'opening' | 'during' | 'closing', Checks> {
  const checks = filterRecordLines(lines, 'check');
  const start = filterRecordLines(lines, 'step.started')[0]?.seq ?? Infinity;
  const lastAction = lines.findLast(({ event }) => !BOOKKEEPING_EVENTS.has(event))?.seq ?? 0;
  const isComplete = isCeremonyComplete(lines);
  const isClosing = ({ seq, step }: RecordLineByEventName<'check'>): boolean =>
    isComplete && seq > lastAction && step === checks.at(-1)?.step;
  const later = checks.filter(({ seq }) => seq > start);
  return {
    opening: checks.filter(({ seq }) => seq < start),
    during: later.filter((check) => !isClosing(check)),
    closing: later.filter((check) => isClosing(check)),
  };
}

export function renderChecksTable(checks: Checks): Html | undefined {
  const rows = checks.map((line) => [
    line.ok ? safeHtml`<span class="good">ok</span>` : safeHtml`<span class="bad">FAIL</span>`,
    line.finding,
    renderNoWrapHtmlSpan(line.code),
    line.step,
    formatTimeOfDay(line.time),
  ]);
  const details = checks.map((line) =>
    renderDefinitionList([
      ['measured', renderFieldValue(line.facts)],
      ['fix', line.mend],
      ['accepted', line.accepted],
    ]),
  );
  return rows.length === 0 ? undefined : renderHtmlTable(['result', 'finding', 'check', 'step', 'UTC'], rows, details);
}
