import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import tls from 'node:tls';
import fc from 'fast-check';
import { afterAll, type RunnerTask, vi } from 'vitest';
import { releasePorts } from '../../src/local-cluster/ports.ts';
import { SEED } from '../sample.ts';
import { askAll, endAll } from './at-end.ts';

// Left to choose, OpenSSL makes a key for several groups at each connection, which doubles what a handshake costs; tests
// make thousands. The programs that they start choose as ever.
tls.DEFAULT_ECDH_CURVE = 'X25519:P-256:P-384';

// Without a seed, fast-check generates other cases in every run, and a commit that passed can fail later.
fc.configureGlobal({ seed: SEED });

// Vitest runs this for each test file, and many in one process: whatever one has started, or set in the environment, is
// gone when it ends.
afterAll(() => {
  vi.unstubAllEnvs();
});
afterAll(releasePorts);
afterAll(endAll);
// The last hook is the first to run: nothing has ended yet.
afterAll(async ({}, file) => {
  if (!hasFailed(file)) return;
  const folder = join(import.meta.dirname, '../../.setup/results/told');
  await mkdir(folder, { recursive: true });
  await writeFile(join(folder, file.name.replaceAll('/', '-')), [await askAll(), ...describeFaults(file)].join('\n'));
});

function hasFailed(task: Readonly<RunnerTask>): boolean {
  return task.result?.state === 'fail' || ('tasks' in task && task.tasks.some(hasFailed));
}

/** Vitest prints only the message of a QuorateError, such as "1 check failed". Its faults name the check. */
function describeFaults(task: Readonly<RunnerTask>): readonly string[] {
  const own = (task.result?.errors ?? []).flatMap(({ faults }) =>
    faults === undefined ? [] : [`--- faults of "${task.name}"`, JSON.stringify(faults)],
  );
  return [...own, ...('tasks' in task ? task.tasks.flatMap(describeFaults) : [])];
}
