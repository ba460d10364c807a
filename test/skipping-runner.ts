import { type RunnerTask, type RunnerTestFile, type RunnerTestSuite, TestRunner } from 'vitest';
import { missingFor, noteMissing } from './needs.ts';
import { RUNS_ALL_THROUGH_EDGE, serversOf, THROUGH_EDGE } from './suites.ts';
import { SERVER } from './support/server.ts';

function skip(task: RunnerTask): void {
  task.mode = 'skip';
  if ('tasks' in task) task.tasks.forEach(skip);
}

/** Removes all other tests. They are not counted as skipped, because they run in the projects without an edge. */
function keepOnly(suite: RunnerTestSuite, titles: readonly string[]): void {
  suite.tasks = suite.tasks.filter((task) => {
    if (!('tasks' in task)) return titles.some((title) => task.name.startsWith(title));
    keepOnly(task, titles);
    return task.tasks.length > 0;
  });
}

/** Skips the files for which a program is missing, before their hooks start anything. */
// oxlint-disable-next-line import/no-default-export -- vitest loads a runner by its default export
export default class SkippingRunner extends TestRunner {
  onCollected(files: readonly RunnerTestFile[]): void {
    for (const file of files) {
      const isThroughEdge = (process.env['QUORATE_TEST_EDGE'] ?? '') !== '';
      if (isThroughEdge && !RUNS_ALL_THROUGH_EDGE) keepOnly(file, THROUGH_EDGE.get(file.name) ?? []);
      const usesServer = serversOf(file.name).length > 0;
      // support/server.ts refuses such a file a server: it would run on OpenBao and never on Vault.
      process.env['QUORATE_TEST_SERVERLESS'] = usesServer ? '' : file.name;
      const missing = missingFor(file.name, usesServer ? SERVER : undefined, isThroughEdge);
      if (missing.length === 0) continue;
      skip(file);
      noteMissing(file.name, SERVER, missing);
    }
  }
}
