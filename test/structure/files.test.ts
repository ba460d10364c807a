import { describe, expect, it } from 'vitest';
import { parse, trackedFiles } from './source-tree.ts';

const files = trackedFiles().filter((path) => /^(src|test)\/.*\.ts$/.test(path));

describe('source files', () => {
  it('export only what they define', () => {
    // Tests may name the files that they are about in one place, but not pass on all that is in a file.
    const reExports = (path: string): boolean =>
      parse(path).module.staticExports.some(({ entries }) =>
        entries.some(
          ({ moduleRequest, importName }) =>
            moduleRequest !== null && !(path.startsWith('test/') && importName.kind === 'Name'),
        ),
      );
    // The entry point of the public library is the one file that users import.
    expect(trackedFiles().filter((path) => path.endsWith('.ts') && reExports(path))).toEqual([
      'src/wallet/library/node.ts',
    ]);
  });

  it('have tests in the folder that mirrors theirs', () => {
    const known = new Set([
      'support',
      'structure',
      'bench',
      'faults',
      'packaging',
      'scenarios',
      'action',
      'drivers',
      'released',
    ]);
    const folders = new Set(files.filter((path) => path.startsWith('src/')).map((path) => path.split('/')[1]));
    const strays = files
      .filter((path) => /^test\/[^/]+\//.test(path))
      .map((path) => path.split('/')[1] ?? '')
      .filter((folder) => !known.has(folder) && !folders.has(folder));
    expect([...new Set(strays)]).toEqual([]);
  });
});
