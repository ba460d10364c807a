// Servers: none
import { beforeAll, describe, expect, it } from 'vitest';
import { connect, isInstalled, type Seen } from './connect.ts';
import { type Program, PROGRAMS, type SqlEngine } from './programs.ts';
import { type Pair, placeOf, startPair } from './servers.ts';
import { manualRows, rowOf, writeRows } from './table.ts';

/** Those of one language that are given the login in the same ways run together. */
function together(programs: readonly Program[]): readonly (readonly Program[])[] {
  const kindOf = ({ runs, options }: Program): string => [runs, ...options].join();
  return [...new Set(programs.map(kindOf))].map((kind) => programs.filter((one) => kindOf(one) === kind));
}

describe.each(['postgresql', 'mysql'] as const)('%s', (engine: SqlEngine) => {
  /** What came of `sslmode=require`, by the program's name. */
  const seen = new Map<string, Seen['login']>();
  let pair: Pair | undefined;
  beforeAll(async () => {
    pair = await startPair(engine);
  });

  for (const programs of together(PROGRAMS[engine].filter(isInstalled))) {
    it(programs.map(({ name }) => name).join(', '), { concurrent: true }, async () => {
      if (pair === undefined) throw new Error('the servers exist only while tests run');
      const [{ options, as }] = programs as readonly [Program];
      for (const [index, way] of options.entries()) {
        const right = placeOf(engine, pair.right, way);
        const checked = { tls: 'verify-full', caFile: pair.caFile } as const;
        const targets = [
          { ...right, ...checked },
          { ...placeOf(engine, pair.wrong, way), ...checked },
          { ...right, tls: 'disable' as const },
          { ...right, tls: 'require' as const },
        ].slice(0, as !== undefined ? 1 : index > 0 ? 2 : 4);
        const outcomes = await connect(programs, way, targets);
        for (const [number, [good, misnamed, plain, required]] of outcomes.entries()) {
          const name = programs[number]?.name ?? '';
          const what = `${name} ${way}`;
          expect(good?.login, `${what}: ${good?.said ?? ''}`).toBe('encrypted');
          if (misnamed !== undefined) expect(misnamed.login, `${what}, at a server with another name`).toBe('refused');
          if (plain !== undefined) expect(plain.login, `${what}: ${plain.said}`).not.toBe('refused');
          if (required !== undefined) seen.set(name, required.login);
        }
      }
    });
  }

  // To write what was seen into the manual: npm run drivers
  it('is in the manual as it was seen', () => {
    const manual = manualRows(engine);
    // What is not installed here stays as somebody else saw it.
    const rows = PROGRAMS[engine].map((program) => {
      const login = isInstalled(program) ? seen.get(program.as ?? program.name) : undefined;
      return login === undefined
        ? (manual.find(([name]) => name === program.name) ?? [program.name])
        : rowOf(program, login);
    });
    if (process.env['QUORATE_DRIVERS'] === 'write') writeRows(engine, rows);
    expect(manualRows(engine)).toEqual(rows);
  });
});
