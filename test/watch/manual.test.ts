import { expect, it } from 'vitest';
import { BUILT_IN_WATCH_RULES } from '../../src/watch/validate-rules-and-exceptions.ts';
import { readTracked, trackedFiles } from '../structure/source-tree.ts';

it('the manual explains each rule, as alerts link to it', () => {
  const sources = trackedFiles().filter((path) => /^src\/watch\/.*\.ts$/.test(path));
  const rules = sources.flatMap((path) =>
    [...readTracked(path).matchAll(/\b(?:rule:|RULE =) '([a-z-]+)'/g)].map(([, name = '']) => name),
  );
  expect(new Set(rules)).toEqual(new Set(BUILT_IN_WATCH_RULES));
  const manual = readTracked('docs/watch.md');
  expect(rules.filter((name) => !manual.includes(`\n### ${name}\n`))).toEqual([]);
});
