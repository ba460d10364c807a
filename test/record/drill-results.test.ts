import { expect, it } from 'vitest';
import { summariseDrill } from '../../src/record/drill-results.ts';
import type { RecordLine } from '../../src/record/events.ts';

const readLegacy = (givers: string): readonly string[] | undefined =>
  summariseDrill([{ event: 'check', code: 'drill', ok: true, facts: { givers } } as unknown as RecordLine]).drill
    ?.proved;

it("reads the custodians from an earlier release's record", () => {
  expect(readLegacy('Alice, Bo')).toEqual(['Alice', 'Bo']);
});

it('ignores the last name of a list that an earlier release has cut', () => {
  const whole = ['A', 'B', 'C', 'D', 'E'].map((letter) => letter.repeat(75));
  const cut = [...whole, 'Alice Example'].join(', ').slice(0, 390);
  expect(cut.endsWith(', Alice')).toBe(true);
  expect(readLegacy(cut)).toEqual(whole);
});
