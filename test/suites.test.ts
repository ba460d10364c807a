import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, vi } from 'vitest';
import { FULL_ONLY, ON_BOTH_SERVERS, SAMPLED, selectCiFiles } from './ci-suite.ts';
import { LONG_FILES } from './longest-first.ts';
import { missingFor, NEEDS_BY_PATH } from './needs.ts';
import { sample } from './sample.ts';
import { readTracked, ROOT, trackedFiles } from './structure/source-tree.ts';
import { filesFor, MAIN, REAL_FILES, serversOf, THROUGH_EDGE } from './suites.ts';

/** Asks vitest which files it runs, as "PROJECT FILE", with the options of these `tests` lines of test/run. */
async function listRuns(names: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string[]> {
  const lists = names.map(async (name) => {
    const options = new RegExp(`^ +tests ${name} (--project.*)$`, 'm').exec(readTracked('test/run'))?.[1];
    const args = options!.replaceAll("'", '').split(' ');
    const { stdout } = await promisify(execFile)(
      process.execPath,
      ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly', ...args, '--json'],
      { cwd: ROOT, env: { PATH: process.env['PATH'], ...env } },
    );
    const runs = JSON.parse(stdout) as { file: string; projectName: string }[];
    return runs.map(({ file, projectName }) => `${projectName} ${relative(ROOT, file)}`);
  });
  return (await Promise.all(lists)).flat();
}

describe('the suites', () => {
  it('run every test file with --full, and each real one once on each of its servers', async () => {
    const runs = await listRuns(['unit', 'main', 'extended']);
    const isTestFile = (path: string): boolean =>
      /\.(?:test|spec)\.\w+$/.test(path) ||
      (path.endsWith('.ts') && /^(?:describe|it|test)(?:On)?[.(]/m.test(readTracked(path)));
    const files = new Set(runs.map((run) => run.split(' ')[1]));
    expect(trackedFiles().filter((path) => isTestFile(path) && !files.has(path))).toEqual([]);
    const expected = REAL_FILES.flatMap((file) => {
      const servers = serversOf(file);
      return (servers.length === 0 ? ['openbao'] : servers).map((server) => `${server} ${file}`);
    });
    const onServers = runs.filter((run) => !/^(?:unit|edge)/.test(run)).map((run) => run.replace(/^main/, 'openbao'));
    expect(onServers.toSorted()).toEqual(expected.toSorted());
    expect(REAL_FILES.length).toBeGreaterThan(100);
  });

  it('play every case of a sweep, except in the suite of each commit', () => {
    expect(sample('sweep', [3, 1, 2], 1)).toEqual([3, 1, 2]);
  });

  it('list only paths that exist', () => {
    const starts = [...LONG_FILES, ...NEEDS_BY_PATH.flatMap(([paths]) => paths)];
    const tests = trackedFiles().filter((path) => path.endsWith('.test.ts'));
    expect(starts.filter((start) => !tests.some((path) => path.startsWith(`test/${start}`)))).toEqual([]);
    const listed = [...ON_BOTH_SERVERS, ...SAMPLED, ...FULL_ONLY];
    expect(listed.filter((file, index) => !REAL_FILES.includes(file) || listed.indexOf(file) < index)).toEqual([]);
  });

  it('name only files that run on OpenBao for npm test', () => {
    expect(filesFor('openbao')).toEqual(expect.arrayContaining(MAIN));
  });

  it('select only tests that exist for the edges', () => {
    const stale = [...THROUGH_EDGE].flatMap(([file, titles]) =>
      titles.filter((title) => !readFileSync(file, 'utf8').includes(`it('${title}`)),
    );
    expect(stale).toEqual([]);
  });

  it('give a reason for each file that leaves OpenBao or Vault 2 out', () => {
    const partial = REAL_FILES.filter((file) => {
      const servers = serversOf(file);
      return servers.length > 0 && !(servers.includes('openbao') && servers.includes('vault'));
    });
    expect(partial.length).toBeGreaterThan(0);
    expect(partial.filter((file) => !/^.*\(.+\)\n/.test(readFileSync(file, 'utf8')))).toEqual([]);
  });

  it('name the packages of the programs that a file needs and PATH lacks', () => {
    vi.stubEnv('PATH', '');
    try {
      expect(missingFor('test/hsm/keys.real.test.ts', undefined)).toContain('the Debian packages softhsm2 and opensc');
      expect(missingFor('test/vault/http/tls.real.test.ts', undefined)).toEqual([]);
    } finally {
      vi.unstubAllEnvs();
    }
  });
});

describe('the suite of each commit', () => {
  const selections = Array.from({ length: 200 }, (_, seed) => selectCiFiles(seed));
  const listFiles = (selection: (typeof selections)[number]): string[] => Object.values(selection).flat();
  const toRuns = (selection: (typeof selections)[number]): string[] =>
    Object.entries(selection).flatMap(([project, files]) => files.map((file) => `${project} ${file}`));

  it('is the selection of its seed', async () => {
    const runs = await listRuns(['ci'], { QUORATE_TEST_SAMPLE: '1', QUORATE_TEST_SEED: '7' });
    expect(runs.toSorted()).toEqual(toRuns(selectCiFiles(7)).toSorted());
    expect(new Set(selections.map((selection) => toRuns(selection).join())).size).toBe(selections.length);
  });

  it('runs every file that is not listed as sampled or full-only, and the main jobs on both servers', () => {
    const always = REAL_FILES.filter((file) => ![...SAMPLED, ...FULL_ONLY, ...MAIN].includes(file));
    const mainOnVault = MAIN.filter((file) => serversOf(file).includes('vault'));
    for (const selection of selections) {
      const files = new Set(listFiles(selection));
      expect(always.filter((file) => !files.has(file))).toEqual([]);
      expect(selection['vault']).toEqual(expect.arrayContaining(mainOnVault));
    }
  });

  it('has real tests of each feature, whatever the seed', () => {
    const features = new Set(trackedFiles().flatMap((path) => /^src\/([^/]+)\/commands\//.exec(path)?.[1] ?? []));
    const always = REAL_FILES.filter((file) => ![...SAMPLED, ...FULL_ONLY].includes(file));
    expect([...features].filter((name) => !always.some((file) => file.startsWith(`test/${name}/`)))).toEqual([]);
    expect(features.size).toBeGreaterThan(8);
  });

  it('reaches every other file on OpenBao and on Vault 2 as the seed changes', () => {
    const reached = new Set(selections.flatMap(toRuns));
    const missed = (['openbao', 'vault'] as const).flatMap((server) =>
      filesFor(server).filter((file) => ![...FULL_ONLY, ...MAIN].includes(file) && !reached.has(`${server} ${file}`)),
    );
    expect(missed).toEqual([]);
    expect(selections.flatMap(listFiles).filter((file) => FULL_ONLY.includes(file))).toEqual([]);
  });
});
