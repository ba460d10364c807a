import { expect } from 'vitest';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';
import { callPeer, enableAudit, freshCluster, type LiveCluster, waitForAll, waitForVoters } from './cluster.ts';
import { at } from './http.ts';
import { prepareRotation, rosterOf, underWay } from './rotation.ts';
import { waitUntil } from './wait.ts';
import { autoSeal } from './auto-seal.ts';

/** A cluster that unseals itself, by `autoSeal` unless told otherwise, with three recovery shares of which two are needed. */
export async function autoUnsealed(
  peers: number,
  options: Parameters<typeof freshCluster>[0] = {},
): Promise<LiveCluster> {
  const cluster = await freshCluster({ peers, ...options, seal: options.seal ?? (await autoSeal('one')) });
  const body = { recovery_shares: 3, recovery_threshold: 2 };
  const reply = await callPeer(cluster, 0, 'PUT', 'sys/init', { body });
  const live = {
    cluster,
    shares: at(reply.body, 'recovery_keys') as string[],
    threshold: 2,
    rootToken: String(at(reply.body, 'root_token')),
  };
  await waitUntil('the first leads', async () => (await callPeer(cluster, 0, 'GET', 'sys/health')).status === 200);
  if (options.audit ?? true) await enableAudit(live);
  await waitForAll(cluster, 'is unsealed', (status) => status['sealed'] === false);
  await waitForVoters(live);
  return live;
}

/** Has a rotation refused at its start, and else at the snapshot, which a server cuts off whose seal does not encrypt. */
export async function refusesRotation(cluster: ThrowawayCluster, init: unknown, why: string): Promise<void> {
  const live = {
    cluster,
    shares: at(init, 'recovery_keys') as string[],
    threshold: 1,
    rootToken: String(at(init, 'root_token')),
  };
  const roster = await rosterOf(live, ['Alice']);
  const start = async (...codes: string[]): Promise<unknown> => {
    const accepted = new Map(codes.map((code) => [code, 'a test']));
    const ceremony = await prepareRotation({
      live,
      roster,
      script: { ceremony: 'rotate-root-key', seal: 'auto' },
      setting: { accepted },
    });
    return ceremony.start().catch((error: unknown) => error);
  };
  expect(await start('audit')).toMatchObject({
    code: 'preflight-failed',
    faults: [{ message: expect.stringContaining(`cannot encrypt: ${why}`) as string }],
  });
  expect(await start('audit', 'seal-encrypts')).toMatchObject({
    code: 'preflight-failed',
    message: expect.stringContaining(`sent an incomplete snapshot, because its seal cannot encrypt: ${why}`) as string,
  });
  expect(await underWay(live)).toEqual([]);
}
