import { expect, it } from 'vitest';
import type { RecordEvent } from '../../../../src/record/events.ts';
import { wasBreakGlassTestInterrupted } from '../../../../src/ceremony/kinds/init/verify-break-glass-access.ts';

const ROTATION = { purpose: 'rotate-root-key', path: 'sys/rekey/init' } as const;
const GENERATION = { purpose: 'generate-root', path: 'sys/generate-root/attempt' } as const;
type Operation = typeof ROTATION | typeof GENERATION;

const start = ({ purpose }: Operation): RecordEvent => ({ event: 'capability.testing', purpose });
const finish = ({ path }: Operation): RecordEvent => ({
  event: 'capability.proved',
  what: 'any description',
  request: `PUT and DELETE ${path}`,
  started: true,
  cancelled: true,
});

it.each([
  ['no test', [], false],
  ['a test without a result', [start(GENERATION)], true],
  ['a finished test', [start(GENERATION), finish(GENERATION)], false],
  ['an interrupted test of another operation', [start(ROTATION)], false],
  [
    'an interrupted test and a later test of another operation',
    [start(GENERATION), start(ROTATION), finish(ROTATION)],
    true,
  ],
])('decides whether a running root token generation is its own after %s', (_name, events, expected) => {
  const lines = events.map((event, seq) => ({ ...event, seq, time: '2027-01-12T10:00:00.000Z', prev: 'none' }));
  expect(wasBreakGlassTestInterrupted(lines, GENERATION)).toBe(expected);
});
