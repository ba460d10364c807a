import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { expandPath, resolveUserEnteredPath } from '../../../src/cli/terminal/expand-path.ts';
import { temporaryFolder } from '../../support/cluster.ts';

it.each([
  ['~', '/users-folder'],
  ['~/a.pgp ', '/users-folder/a.pgp'],
  ['a/~/b', 'a/~/b'],
  ['$HOME/a', '/users-folder/a'],
  ['"${HOME}/My Files/a"', '/users-folder/My Files/a'],
  ["'/My $HOME/a' ", '/My $HOME/a'],
  [String.raw`/My\ Files/a\ \(1\).pgp `, '/My Files/a (1).pgp'],
  [String.raw`'/O'\''Neill'`, "/O'Neill"],
  [String.raw`"a\"b\$HOME\c"`, String.raw`a"b$HOME\c`],
  ["~/'My Files'/a", '/users-folder/My Files/a'],
  ['$UNSET/$(id)', '$UNSET/$(id)'],
])('expands %s to %s', (typed, path) => {
  expect(expandPath(typed, { HOME: '/users-folder' })).toBe(path);
});

it('finds a file by its literal name first, and keeps a share number', async () => {
  const folder = await temporaryFolder();
  await writeFile(join(folder, "O'Neill 1.pgp"), '');
  const find = (text: string): string | undefined => resolveUserEnteredPath(text, folder, { HOME: folder });
  expect(find("O'Neill 1.pgp ")).toBe("O'Neill 1.pgp");
  expect(find(String.raw`~/O\'Neill\ 1.pgp#2`)).toBe(join(folder, "O'Neill 1.pgp#2"));
  expect(['', "''", '#2', '~/missing'].map(find)).toEqual([undefined, undefined, undefined, undefined]);
});
