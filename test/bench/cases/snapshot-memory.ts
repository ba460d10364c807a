import { randomBytes } from 'node:crypto';
import { mapConcurrent } from '../../../src/core/map-concurrent.ts';
import { endAll } from '../../support/at-end.ts';
import { initialisedCluster } from '../../support/cluster.ts';
import { asRoot, createOperationsDesk } from '../../support/operations.ts';
import type { Benchmark, Side } from '../case.ts';
import { processSide } from '../process-side.ts';
import { environment, QUORATE } from '../quorate.ts';

const ENTRY_BYTES = 500_000;

/** Stored values are encrypted, so a snapshot is about as large as they are. */
async function saveOfSize(megabytes: number): Promise<Side> {
  const live = await initialisedCluster({ peers: 1, audit: false });
  const { folder, env } = await createOperationsDesk(live);
  await asRoot(live, 'POST', 'sys/mounts/bulk', { type: 'kv' });
  const value = randomBytes(ENTRY_BYTES / 2).toString('hex');
  const keys = Array.from({ length: (megabytes * 1e6) / ENTRY_BYTES }, (_, index) => index);
  await mapConcurrent(keys, 4, (key) => asRoot(live, 'POST', `bulk/${key}`, { value }));
  const save = [QUORATE, 'snapshot', 'save', 'backups', '--keep', '1'] as const;
  return processSide({ commands: [save], env: environment(env), cwd: folder });
}

/** `quorate snapshot save` of 400 MB, against the same of 40 MB. */
export const benchmark: Benchmark = {
  name: 'snapshot-memory',
  measures: [
    { measure: 'memory', unit: 'MB', goal: 1.2 },
    { measure: 'time', unit: 'ms', goal: 10 },
  ],
  runs: 3,
  prepare: async () => ({ reference: await saveOfSize(40), ours: await saveOfSize(400), close: endAll }),
};
