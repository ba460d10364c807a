import { expect, it } from 'vitest';
import { filterInvalidKvPaths } from '../../src/access/invalid-kv-policy-paths.ts';

const stores = [
  { mount: 'secret', isVersioned: true },
  { mount: 'old', isVersioned: false },
];

it.each([
  ['secret/app', 'secret/data/app'],
  ['secret/team/*', 'secret/data/team/*'],
  ['secret/database', 'secret/data/database'],
  ['secret/app*', 'secret/data/app*'],
  ['secret/data/app', undefined],
  ['secret/metadata', undefined],
  ['secret/+/app', undefined],
  ['secret/*', undefined],
  ['secret/da*', undefined],
  ['secret/', undefined],
  ['secrets/app', undefined],
  ['old/app', undefined],
  ['sys/health', undefined],
])('%s: the values are at %s', (path, values) => {
  expect(filterInvalidKvPaths([path], stores)).toEqual(values === undefined ? [] : [{ path, values }]);
});

it('one that is allowed in both forms is for stores of either version', () => {
  expect(filterInvalidKvPaths(['secret/app', 'secret/data/app'], stores)).toEqual([]);
});
