import { facts, type Html, markup, table, unbroken } from '../../core/html.ts';
import { type EventName, type LineOf, linesOf, type RecordLine } from './events.ts';
import { clock, shown } from './report-events.ts';

type Checks = readonly LineOf<'check'>[];

/** Events that only wind a ceremony up, so that a check before them is still a closing check. */
const WINDING_UP = new Set<EventName>([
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
export function divideChecks(lines: readonly RecordLine[]): Record<'opening' | 'during' | 'closing', Checks> {
  const checks = linesOf(lines, 'check');
  const start = linesOf(lines, 'step.started')[0]?.seq ?? Infinity;
  const lastAction = lines.findLast(({ event }) => !WINDING_UP.has(event))?.seq ?? 0;
  const isComplete = lines.at(-1)?.event === 'ceremony.closed';
  const isClosing = ({ seq, step }: LineOf<'check'>): boolean =>
    isComplete && seq > lastAction && step === checks.at(-1)?.step;
  const later = checks.filter(({ seq }) => seq > start);
  return {
    opening: checks.filter(({ seq }) => seq < start),
    during: later.filter((check) => !isClosing(check)),
    closing: later.filter((check) => isClosing(check)),
  };
}

export function checksTable(checks: Checks): Html | undefined {
  const rows = checks.map((line) => [
    line.ok ? markup`<span class="good">ok</span>` : markup`<span class="bad">FAIL</span>`,
    line.finding,
    unbroken(line.code),
    line.step,
    clock(line.time),
  ]);
  const details = checks.map((line) =>
    facts([
      ['measured', shown(line.facts)],
      ['fix', line.mend],
      ['accepted', line.accepted],
    ]),
  );
  return rows.length === 0 ? undefined : table(['result', 'finding', 'check', 'step', 'UTC'], rows, details);
}
