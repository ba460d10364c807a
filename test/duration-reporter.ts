import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Reporter, TestModule } from 'vitest/node';

const DURATIONS_FILE = join(import.meta.dirname, '../.setup/results/durations');

/** Records each file's duration for .ci/run. Vitest's JSON report names no project, and leaves out the hooks. */
// oxlint-disable-next-line import/no-default-export -- vitest loads a reporter by its default export
export default class DurationReporter implements Reporter {
  onTestModuleEnd(file: TestModule): void {
    const seconds = (file.diagnostic().duration / 1000).toFixed(0).padStart(6);
    appendFileSync(DURATIONS_FILE, `${seconds} s  ${file.relativeModuleId} (${file.project.name})\n`);
  }
}
