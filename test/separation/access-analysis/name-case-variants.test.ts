import { expect, it } from 'vitest';
import { listNameCaseVariants } from '../../../src/separation/access-analysis/name-case-variants.ts';

it.each([
  ['team-ops-1', 'team-opS-1'],
  ['team-иван', 'team-иваН'],
  // The upper case of ß is SS, which is another name.
  ['team-groß', 'team-grOß'],
])('varies the case of %s and preserves its prefix', (name, variant) => {
  expect(listNameCaseVariants(name)).toContain(variant);
});
