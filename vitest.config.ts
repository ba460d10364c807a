import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { selectCiFiles } from './test/ci-suite.ts';
import { LongestFirst } from './test/longest-first.ts';
import { IS_SAMPLED, SEED } from './test/sample.ts';
import type { ServerName } from './test/servers.ts';
import { edgeFilesFor, filesFor, isMain } from './test/suites.ts';

// What V8 made of a file is kept for the workers of later files, and for the programs that tests run from the source.
process.env['NODE_COMPILE_CACHE'] ??= join(import.meta.dirname, '.setup/compile-cache');

const ciFiles = IS_SAMPLED ? selectCiFiles(SEED) : undefined;

/** A project that starts real servers and programs (test/support). */
function realProject(
  name: string,
  server: ServerName,
  include: string[],
  edge?: string,
): TestProjectInlineConfiguration {
  return {
    test: {
      name,
      include: ciFiles === undefined ? include : [...(ciFiles[name] ?? [])],
      env: { QUORATE_TEST_SERVER: server, QUORATE_TEST_EDGE: edge ?? '' },
      setupFiles: ['test/support/each-file.ts', ...(edge === undefined ? [] : ['test/support/through-edge.ts'])],
      runner: 'test/skipping-runner.ts',
      // Only a test that hangs gets that far, also on a machine that is several times slower.
      testTimeout: 600_000,
      hookTimeout: 600_000,
      pool: 'forks',
      isolate: false,
      // Three quarters of their time they wait, for elections and leases: two cores are enough for eight.
      maxWorkers: 8,
      // After the unit tests, so that nothing fast waits behind a server, or disturbs one.
      sequence: { groupOrder: 1 },
    },
  };
}

export default defineConfig({
  test: {
    sequence: { sequencer: LongestFirst },
    globalSetup: 'test/support/seeds.ts',
    projects: [
      {
        test: {
          name: 'unit',
          include: ['test/**/*.test.ts'],
          exclude: ['test/**/*.real.test.ts'],
          setupFiles: 'test/support/each-file.ts',
          // A worker runs many files, and keeps the modules that they import.
          isolate: false,
          // Ceremonies wait for a third of their time, also without a server.
          maxWorkers: Math.ceil(availableParallelism() * 1.5),
          testTimeout: 120_000,
        },
      },
      realProject('main', 'openbao', filesFor('openbao').filter(isMain)),
      realProject(
        'openbao',
        'openbao',
        filesFor('openbao').filter((file) => !isMain(file)),
      ),
      realProject('vault', 'vault', filesFor('vault')),
      realProject('vault-1.21', 'vault-1.21', filesFor('vault-1.21')),
      ...(['openbao', 'vault'] as const).flatMap((server) =>
        ['tcp', 'clients'].map((edge) => realProject(`edge-${edge}-${server}`, server, edgeFilesFor(server), edge)),
      ),
    ],
  },
});
