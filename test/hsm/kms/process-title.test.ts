import { expect, it } from 'vitest';
import {
  SealHealthAggregator,
  parseProcessTitle,
  formatProcessTitle,
  type SealHealth,
} from '../../../src/hsm/kms/process-title.ts';

const PROGRAM = '/etc/openbao/plugins/quorate-kms';

it('says which tokens are missing, and is read back', () => {
  for (const state of [
    { missing: [], unreachable: [] },
    { missing: ['hsm-c/seal'], unreachable: [] },
    { missing: ['hsm-a/seal', 'hsm-c/seal'], unreachable: ['hsm-c/seal'] },
  ]) {
    expect(parseProcessTitle(`${formatProcessTitle(PROGRAM, state)}\0\0`, PROGRAM)).toEqual(state);
  }
  expect(formatProcessTitle(PROGRAM, { missing: ['hsm-c/seal'], unreachable: [] })).toBe(
    `quorate-kms ${PROGRAM}: degraded, stored without hsm-c/seal`,
  );
});

it('is not read from another program, nor steers a terminal', () => {
  expect(
    parseProcessTitle(formatProcessTitle(PROGRAM, { missing: [], unreachable: [] }), '/other/quorate-kms'),
  ).toBeUndefined();
  expect(parseProcessTitle(`/usr/bin/node\0${PROGRAM}\0`, PROGRAM)).toBeUndefined();
  expect(formatProcessTitle(PROGRAM, { missing: ['a\u001b[2J'], unreachable: [] })).not.toMatch(/\p{C}/u);
});

it('holds what all seals of a process say, until they are removed', () => {
  const told: SealHealth[] = [];
  const states = new SealHealthAggregator((state) => told.push(state));
  const [first, second] = [states.add('first'), states.add('second')];
  first({ missing: ['hsm-c/seal'], unreachable: [] });
  second({ missing: ['hsm-c/seal', 'hsm-d/seal'], unreachable: ['hsm-d/seal'] });
  first({ missing: [], unreachable: ['hsm-c/seal'] });
  states.remove('second');
  // Late, as the answer of a token that hung.
  second({ missing: ['hsm-d/seal'], unreachable: [] });
  expect(told).toEqual([
    { missing: ['hsm-c/seal'], unreachable: [] },
    { missing: ['hsm-c/seal', 'hsm-d/seal'], unreachable: ['hsm-d/seal'] },
    { missing: ['hsm-c/seal', 'hsm-d/seal'], unreachable: ['hsm-c/seal', 'hsm-d/seal'] },
    { missing: [], unreachable: ['hsm-c/seal'] },
  ]);
});
