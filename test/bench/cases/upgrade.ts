import { endAll } from '../../support/at-end.ts';
import type { LiveCluster } from '../../support/cluster.ts';
import { createOperationsDesk, serveRestarts } from '../../support/operations.ts';
import { startQuorate } from '../../support/quorate.ts';
import { stepDown } from '../../support/rotation-faults.ts';
import { whileWriting } from '../../support/steady-writer.ts';
import { install, startPreviousRelease, versionUnderTest, whyUnsafeToStop } from '../../support/upgrade.ts';
import type { Benchmark, Sample } from '../case.ts';

async function measurePause(live: LiveCluster, work: () => Promise<void>): Promise<Sample> {
  const { lost, acknowledged, longestPauseMs } = await whileWriting(live, work);
  if (lost.length > 0) throw new Error(`${lost.length} of ${acknowledged} acknowledged writes were lost`);
  return { pause: longestPauseMs };
}

async function upgrade(live: LiveCluster, version: string): Promise<Sample> {
  const { folder: cwd, env, shares } = await createOperationsDesk(live);
  const unsafe: string[] = [];
  const command = await serveRestarts(live.cluster, async (index) => {
    unsafe.push(...[await whyUnsafeToStop(live, index)].filter((why) => why !== undefined));
    await install(live, index);
    await live.cluster.restart(index);
  });
  return measurePause(live, async () => {
    const args = ['restart', '--to-version', version, '--restart-command', command, ...shares];
    const { status, stderr } = await startQuorate(args, { cwd, env }).ended;
    if (status !== 0 || unsafe.length > 0) throw new Error(`${unsafe.join('; ')}\n${stderr}`);
  });
}

/**
 * The longest pause of a steady writer during an upgrade of three peers, against that during a bare step-down. A lost
 * write fails the case, as does a peer that is stopped while it is active or another one is sealed.
 * QUORATE_TEST_SERVER=vault measures Vault.
 */
export const benchmark: Benchmark = {
  name: 'upgrade',
  measures: [{ measure: 'pause', unit: 'ms', goal: 1.5 }],
  runs: 5,
  async prepare() {
    const version = await versionUnderTest();
    let live: LiveCluster | undefined;
    return {
      // Each pair has a new cluster, on which the reference comes first.
      async reference() {
        const fresh = await startPreviousRelease();
        live = fresh;
        return measurePause(fresh, () => stepDown(fresh));
      },
      async ours() {
        if (live === undefined) throw new Error('the reference has not run');
        return upgrade(live, version).finally(endAll);
      },
      close: endAll,
    };
  },
};
