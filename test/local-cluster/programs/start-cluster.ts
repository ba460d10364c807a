/**
 * Starts a cluster and a custodian and prints their process ids as JSON. Then it waits to be killed; called with
 * `keep` it keeps them and ends.
 */
import { join } from 'node:path';
import { argv, env, stdout } from 'node:process';
import { createSubprocessRunner } from '../../../src/core/programs/run.ts';
import { startThrowawayCluster } from '../../../src/local-cluster/cluster.ts';
import { createSimulatedCustodians } from '../../../src/local-cluster/simulated-custodians.ts';

async function main(folder: string, binary: string, keep: boolean): Promise<void> {
  const cluster = await startThrowawayCluster({ folder: join(folder, 'cluster'), binary, flavour: 'openbao' });
  const custodians = await createSimulatedCustodians({
    folder: join(folder, 'people'),
    names: ['Alice'],
    run: createSubprocessRunner(env),
  });
  const { gnupgHomes } = custodians;
  const pids = cluster.peers.map((peer) => peer.pid);
  stdout.write(`${JSON.stringify({ pids, watchdog: cluster.watchdogPid, gnupgHomes })}\n`);
  if (keep) {
    await cluster.keep({ gnupgHomes });
    await custodians.keep();
  } else {
    setInterval(() => undefined, 60_000);
  }
}

void main(argv[2] ?? '', argv[3] ?? '', argv[4] === 'keep');
