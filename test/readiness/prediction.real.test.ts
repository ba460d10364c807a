import { rm } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import type { Loss } from '../../src/config/readiness.ts';
import { openRunbook } from '../recovery-kit/follow-runbook.ts';
import { sample, shuffle } from '../sample.ts';
import { callPeer, initialisedCluster, leaderIndex, type LiveCluster, reseal, unsealAll } from '../support/cluster.ts';
import { performOperatorTask } from '../../src/rehearsal/disaster/local-operator.ts';
import { at } from '../support/http.ts';
import { asRoot, rotateShares, serveRestarts } from '../support/operations.ts';
import { SERVER } from '../support/server.ts';
import { waitUntil } from '../support/wait.ts';
import { damageFile } from '../support/wallet-backup.ts';
import { findNewestSnapshot, getAnswer, Installation, listVerdicts } from './installation.ts';

/*
 * Compares the answers of `quorate readiness` with real recoveries. The recoveries use the shares that the custodians
 * really hold, which a planted gap may have separated from the roster. seal.real.test.ts and wallet.real.test.ts do the
 * same for the other losses.
 */

const CANARY = 'quorate/data/canary';
const STILL_SEALED = /^exit status 3:/;
/** The last two delete the administrator's folder. */
const CLUSTER_LOSSES = ['custodian', 'server', 'cluster', 'administrator', 'region'] as const;
type ClusterLoss = (typeof CLUSTER_LOSSES)[number];

interface Scenario {
  readonly name: string;
  readonly peers?: number;
  readonly hasSpareCustodian?: boolean;
  /** The losses for which the gap must prevent a yes. All others must be yes. */
  readonly gaps: readonly Loss[];
  /** The loss that shows that the gap is real, and the error with which its recovery fails. */
  readonly fatal?: readonly [ClusterLoss, RegExp];
  /** Collects evidence and plants the gap. @returns the shares that the custodians still hold, if not all. */
  plant(site: Installation): Promise<readonly string[]> | Promise<void>;
}

const SCENARIOS: readonly Scenario[] = [
  { name: 'no gap', peers: 3, gaps: [], plant: (site) => site.prove() },
  {
    name: 'every custodian is needed',
    hasSpareCustodian: false,
    gaps: ['custodian'],
    fatal: ['custodian', STILL_SEALED],
    plant: (site) => site.prove(),
  },
  {
    name: 'a custodian missed the drill, and has lost their share',
    gaps: ['custodian'],
    fatal: ['custodian', STILL_SEALED],
    async plant(site) {
      const drilled = shuffle('present', site.live.shares).slice(1);
      await site.prove({ drilled });
      return drilled;
    },
  },
  {
    name: 'another tool rekeyed the cluster, and its shares reached nobody',
    gaps: CLUSTER_LOSSES,
    fatal: ['custodian', /shares-wrong/],
    async plant(site) {
      await site.prove();
      await rotateShares(site.live, site.live.shares.length, site.live.threshold);
      for (const folder of [site.near, site.far]) expect((await site.run('snapshot', 'save', folder)).status).toBe(5);
    },
  },
  {
    name: 'the snapshots were damaged after their test',
    gaps: ['server', 'cluster', 'region'],
    fatal: ['region', /snapshot-invalid/],
    async plant(site) {
      await site.prove();
      for (const folder of [site.near, site.far]) await damageFile((await findNewestSnapshot(folder)) ?? '');
    },
  },
  {
    name: 'no snapshot leaves the region',
    gaps: ['region'],
    fatal: ['region', /no snapshot/],
    plant: (site) => site.prove({ folders: [site.near] }),
  },
  {
    name: 'the kit has lost a file',
    gaps: ['administrator', 'region'],
    fatal: ['administrator', /quorate\.yaml/],
    async plant(site) {
      await site.prove();
      await rm(`${site.kit}/quorate.yaml`);
    },
  },
  {
    name: 'a standby is down, and the snapshots are gone',
    peers: 3,
    // Without a manifest, the kit cannot be compared with the servers' needs.
    gaps: ['server', 'cluster', 'administrator', 'region'],
    fatal: ['server', /in vain/],
    async plant(site) {
      await site.prove();
      const { cluster } = site.live;
      await cluster.kill(((await leaderIndex(cluster)) ?? 0) === 2 ? 1 : 2);
      for (const folder of [site.near, site.far]) await rm(folder, { recursive: true });
    },
  },
];

async function readCanary({ cluster, rootToken: token }: LiveCluster): Promise<void> {
  await waitUntil(
    'an active node serves the secret',
    async () => {
      const reply = await callPeer(cluster, (await leaderIndex(cluster)) ?? 0, 'GET', CANARY, { token }).catch(
        () => undefined,
      );
      return at(reply?.body, 'data', 'data', 'value') === 'kept';
    },
    20_000,
  );
}

/** Returns a function that inflicts a loss, recovers as the manual or the runbook says, and reads the secret again. */
async function prepareLosses(
  site: Installation,
  held: readonly string[],
): Promise<(loss: ClusterLoss) => Promise<void>> {
  const { live, kit } = site;
  const { cluster } = live;
  const shares = held.slice(0, live.threshold);
  // A recovery may save a snapshot, on which no prediction was based.
  const [near, far] = [await findNewestSnapshot(site.near), await findNewestSnapshot(site.far)];
  const runOnLaptop = async (given: readonly string[], ...args: readonly string[]): Promise<void> => {
    const { status, stderr } = await site.runWithShares(given, ...args);
    if (status !== 0) throw new Error(`exit status ${status}: ${stderr}`);
  };
  const loseCluster = async (): Promise<void> => {
    await cluster.stop();
    await performOperatorTask(cluster, {
      action: 'start-empty',
      peers: cluster.peers.map(({ name }) => name),
      setting: '',
    });
    await runOnLaptop(
      shares,
      'snapshot',
      'restore',
      near ?? '',
      '--restart-command',
      await serveRestarts(cluster),
      '--accept',
      'old-cluster-unknown',
      '--reason',
      'wiped',
    );
  };
  const recoveries: Readonly<Record<ClusterLoss, () => Promise<void>>> = {
    async custodian() {
      await reseal(live);
      await runOnLaptop(shuffle('absent', held).slice(1, live.threshold + 1), 'unseal');
    },
    async server() {
      if (cluster.peers.length === 1) return loseCluster();
      const active = (await leaderIndex(cluster)) ?? 0;
      await cluster.kill(active);
      await readCanary(live);
      return (await openRunbook({ kit, cluster, shares })).follow(`prod/server/${cluster.peers[active]?.name}`);
    },
    cluster: loseCluster,
    async administrator() {
      await rm(site.laptop, { recursive: true });
      const runbook = await openRunbook({ kit, cluster, shares });
      await runbook.follow('prod/administrator');
      await runbook.run('quorate drill $SHARES');
    },
    async region() {
      for (const folder of [site.laptop, site.near]) await rm(folder, { recursive: true, force: true });
      await cluster.stop();
      if (far === undefined) throw new Error('no snapshot is left');
      await (await openRunbook({ kit, cluster, shares, variables: { SNAPSHOT: far } })).follow('prod/cluster');
    },
  };
  return async (loss) => {
    await recoveries[loss]();
    await readCanary(live);
  };
}

describe('the answers for a cluster', { timeout: 600_000 }, () => {
  it.each(sample(`readiness on ${SERVER}`, SCENARIOS, 2))('match the recoveries: $name', async (scenario) => {
    const { name, peers = 1, hasSpareCustodian = true, gaps, fatal } = scenario;
    const [threshold = 2] = shuffle(name, [2, 3]);
    const live = await initialisedCluster({
      peers,
      voters: true,
      restores: true,
      threshold,
      shares: threshold + Number(hasSpareCustodian),
    });
    const site = await Installation.create(live);
    await asRoot(live, 'POST', CANARY, { data: { value: 'kept' } });
    const held = (await scenario.plant(site)) ?? live.shares;

    const report = await site.report();

    const promised = CLUSTER_LOSSES.filter((loss) => getAnswer(report, 'prod', loss).survives === 'yes');
    expect(promised, JSON.stringify(report.subjects)).toEqual(CLUSTER_LOSSES.filter((loss) => !gaps.includes(loss)));
    expect(report.ready, JSON.stringify(listVerdicts(report, 'prod'))).toBe(gaps.length === 0);
    const loseAndRecover = await prepareLosses(site, held);
    const [fatalLoss, error] = fatal ?? [];
    // These two failures destroy nothing, and the other recoveries would close their gaps.
    const isFatalFirst = fatalLoss === 'custodian' || fatalLoss === 'server';
    if (isFatalFirst) {
      await expect(loseAndRecover(fatalLoss)).rejects.toThrow(error);
      if (promised.length === 0) return;
      await reseal(live);
      await unsealAll(live);
      await readCanary(live);
    }
    for (const loss of promised) await loseAndRecover(loss);
    if (fatalLoss !== undefined && !isFatalFirst) await expect(loseAndRecover(fatalLoss)).rejects.toThrow(error);
  });
});
