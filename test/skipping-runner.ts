import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type RunnerTask, type RunnerTestFile, TestRunner } from 'vitest';
import { missingFor } from './needs.ts';
import { serversOf } from './suites.ts';
import { SERVER } from './support/server.ts';

function skip(task: RunnerTask): void {
  task.mode = 'skip';
  if ('tasks' in task) task.tasks.forEach(skip);
}

/** Skips the files for which a program is missing, before their hooks start anything, and leaves the reason for count.ts. */
// oxlint-disable-next-line import/no-default-export -- vitest loads a runner by its default export
export default class SkippingRunner extends TestRunner {
  onCollected(files: readonly RunnerTestFile[]): void {
    for (const file of files) {
      const missing = missingFor(file.name, serversOf(file.name).length === 0 ? undefined : SERVER);
      if (missing.length === 0) continue;
      skip(file);
      const folder = join(import.meta.dirname, '../.setup/results/missing');
      mkdirSync(folder, { recursive: true });
      writeFileSync(join(folder, `${SERVER} ${file.name.replaceAll('/', ' ')}`), missing.join('\n'));
    }
  }
}
