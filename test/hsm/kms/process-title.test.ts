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
    { missing: [], away: [] },
    { missing: ['hsm-c/seal'], away: [] },
    { missing: ['hsm-a/seal', 'hsm-c/seal'], away: ['hsm-c/seal'] },
  ]) {
    expect(parseProcessTitle(`${formatProcessTitle(PROGRAM, state)}\0\0`, PROGRAM)).toEqual(state);
  }
  expect(formatProcessTitle(PROGRAM, { missing: ['hsm-c/seal'], away: [] })).toBe(
    `quorate-kms ${PROGRAM}: degraded, stored without hsm-c/seal`,
  );
});

it('is not read from another program, nor steers a terminal', () => {
  expect(
    parseProcessTitle(formatProcessTitle(PROGRAM, { missing: [], away: [] }), '/other/quorate-kms'),
  ).toBeUndefined();
  expect(parseProcessTitle(`/usr/bin/node\0${PROGRAM}\0`, PROGRAM)).toBeUndefined();
  expect(formatProcessTitle(PROGRAM, { missing: ['a\u001b[2J'], away: [] })).not.toMatch(/\p{C}/u);
});

it('holds what all seals of a process say, until they are removed', () => {
  const told: SealHealth[] = [];
  const states = new SealHealthAggregator((state) => told.push(state));
  const [first, second] = [states.add('first'), states.add('second')];
  first({ missing: ['hsm-c/seal'], away: [] });
  second({ missing: ['hsm-c/seal', 'hsm-d/seal'], away: ['hsm-d/seal'] });
  first({ missing: [], away: ['hsm-c/seal'] });
  states.remove('second');
  // Late, as the answer of a token that hung.
  second({ missing: ['hsm-d/seal'], away: [] });
  expect(told).toEqual([
    { missing: ['hsm-c/seal'], away: [] },
    { missing: ['hsm-c/seal', 'hsm-d/seal'], away: ['hsm-d/seal'] },
    { missing: ['hsm-c/seal', 'hsm-d/seal'], away: ['hsm-c/seal', 'hsm-d/seal'] },
    { missing: [], away: ['hsm-c/seal'] },
  ]);
});
