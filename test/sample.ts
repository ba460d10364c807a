import { hash } from 'node:crypto';

/** .ci/run derives the seed from the commit, so that successive commits test different cases. */
export const SEED = Number(process.env['QUORATE_TEST_SEED'] ?? 1);
if (!Number.isSafeInteger(SEED) || SEED < 0) throw new Error('QUORATE_TEST_SEED must be a whole number');

/** True in `npm run test:ci`. Every other run plays all cases. */
export const IS_SAMPLED = process.env['QUORATE_TEST_SAMPLE'] === '1';

/** Orders the cases by the seed. Sweeps with different names get independent orders. */
export function shuffle<T>(sweep: string, cases: readonly T[], seed = SEED): T[] {
  return cases
    .map((one, index) => ({ one, rank: hash('sha256', `${seed} ${sweep} ${index}`) }))
    .toSorted((a, b) => (a.rank < b.rank ? -1 : 1))
    .map(({ one }) => one);
}

/** Returns `count` cases of a sweep in their order, or all of them if the run is not sampled. */
export function sample<T>(sweep: string, cases: readonly T[], count = Math.ceil(cases.length / 4)): readonly T[] {
  if (!IS_SAMPLED) return cases;
  const drawn = shuffle(sweep, [...cases.keys()]).slice(0, count);
  return cases.filter((_, index) => drawn.includes(index));
}
