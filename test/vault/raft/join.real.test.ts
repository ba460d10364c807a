import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connectPeer } from '../../../src/vault/cluster/connect-peer.ts';
import type { Peer } from '../../../src/vault/cluster/peer.ts';
import { joinRaftCluster } from '../../../src/vault/raft/join.ts';
import { peersOf } from '../../support/ceremony.ts';
import {
  freshCluster,
  initialise,
  leaderIndex,
  type LiveCluster,
  unsealPeer,
  waitForAll,
} from '../../support/cluster.ts';
import { codeOf } from '../../support/errors.ts';
import { SERVER } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';

describe(`joinRaftCluster on ${SERVER}, without retry_join`, () => {
  let live: LiveCluster;
  let active: Peer;
  let empty: Peer;

  beforeAll(async () => {
    live = await initialise(await freshCluster({ peers: 2, joins: false }));
    await unsealPeer(live, 0);
    await waitUntil('the first peer is active', async () => (await leaderIndex(live.cluster)) === 0);
    [active, empty] = peersOf(live.cluster) as [Peer, Peer];
  });
  afterAll(() => {
    active.close();
    empty.close();
  });

  it('fails if the empty peer cannot verify the active node', async () => {
    await active.sealStatus();
    const pinned = connectPeer({ name: active.name, address: active.address, pin: active.certificate ?? '' });
    expect(await codeOf(joinRaftCluster(empty, pinned))).toBe('server-error');
    pinned.close();
    expect(await empty.sealStatus()).toMatchObject({ initialised: false });
  });

  it("joins the empty peer, which the cluster's shares then unseal", async () => {
    expect(await joinRaftCluster(empty, active)).toBe(true);
    await unsealPeer(live, 1);
    await waitForAll(live.cluster, 'is unsealed', (status) => status['sealed'] === false);
    expect((await empty.sealStatus()).clusterId).toBe((await active.sealStatus()).clusterId);
  });

  it('leaves a member alone', async () => {
    expect(await joinRaftCluster(empty, active)).toBe(false);
  });
});
