import { describe, expect, it } from 'vitest';
import { INPUT_NAMES } from '../../action/inputs.ts';
import { importsOf, readTracked, trackedFiles } from '../structure/source-tree.ts';
import { ACTION } from './metadata.ts';
import { readFileCommands } from './runner.ts';

describe('the action', () => {
  it('declares exactly the inputs that its code reads', () => {
    expect(Object.keys(ACTION.inputs).toSorted()).toEqual(INPUT_NAMES.toSorted());
  });

  it('imports nothing outside its folder, so that it runs from a bare checkout', () => {
    const imports = trackedFiles()
      .filter((path) => path.startsWith('action/'))
      .flatMap(importsOf);
    expect(imports.length).toBeGreaterThan(10);
    expect(imports.filter(({ to }) => !to.startsWith('action/'))).toEqual([]);
  });

  it('has every input and output in the tables of its manual', () => {
    const cells = readTracked('docs/github-action.md').match(/^\|[^|]+/gm) ?? [];
    const names = Object.keys({ ...ACTION.inputs, ...ACTION.outputs });
    expect(names.filter((name) => !cells.some((cell) => cell.includes(`\`${name}\``)))).toEqual([]);
  });
});

describe('the simulated runner', () => {
  it("reads the runner's files", () => {
    expect(readFileCommands('A=b=c\nB<<X\none\n\nX=1\nX\nC=\n')).toEqual({ A: 'b=c', B: 'one\n\nX=1', C: '' });
    expect(() => readFileCommands('B<<X\none\n')).toThrow();
    expect(() => readFileCommands('nothing\n')).toThrow();
  });
});
