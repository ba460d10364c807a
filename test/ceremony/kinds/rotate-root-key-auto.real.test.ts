import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { Roster } from '../../../src/ceremony/roster/schema.ts';
import { autoUnsealed } from '../../support/auto-unseal.ts';
import { callPeer, type LiveCluster, temporaryFolder, waitForAll } from '../../support/cluster.ts';
import { eventsOf, faultsOf, liveBy } from '../../support/completion.ts';
import { codeOf } from '../../support/errors.ts';
import { smallDisk } from '../../support/full-disk.ts';
import { at } from '../../support/http.ts';
import {
  prepareRotation,
  restarting,
  type RotationCeremony,
  rosterOf,
  type RotationTest,
  underWay,
} from '../../support/rotation.ts';
import { leader, throughFreeze, withProxy } from '../../support/rotation-faults.ts';
import { FLAVOUR, PATHS } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';

const SCRIPT = { ceremony: 'rotate-root-key', seal: 'auto' };

/** Judged by a restart of every peer: all unseal themselves, and what was written is there. */
async function opensItself(live: LiveCluster): Promise<void> {
  const { cluster, rootToken } = live;
  await cluster.stop();
  await Promise.all(cluster.peers.map((_, index) => cluster.start(index)));
  await waitForAll(cluster, 'is unsealed', (status) => status['sealed'] === false);
  const { body } = await callPeer(cluster, await leader(live), 'GET', 'quorate/data/kept', { token: rootToken });
  expect(at(body, 'data', 'data', 'written')).toBe('before');
}

/* What it makes of everything else that servers answer: test/ceremony/rotation/auto-unseal-root-key.test.ts. */

describe('rotate-root-key of a cluster that unseals itself', () => {
  let live: LiveCluster;
  let roster: Roster;
  beforeAll(async () => {
    live = await autoUnsealed(3);
    roster = await rosterOf(live, ['Alice', 'Bo', 'Cleo']);
    const leading = await leader(live);
    const body = { data: { written: 'before' } };
    await waitUntil('it is written', async () => {
      const reply = await callPeer(live.cluster, leading, 'POST', 'quorate/data/kept', { token: live.rootToken, body });
      return reply.status === 200;
    });
  });

  const prepare = (changes: Partial<RotationTest> = {}): Promise<RotationCeremony> =>
    prepareRotation({ live, roster, script: SCRIPT, onAct: restarting(live), ...changes });

  it('ends when the disk for the snapshot is full; resumed, it is authorised by recovery shares, issues none, and is proved by a restart', async () => {
    const folder = join(await temporaryFolder(), 'small');
    const disk = smallDisk(folder, '16k');
    let asked = 0;
    const ceremony = await prepare({
      script: { ...SCRIPT, snapshot: { folder, kept: 'here', destroyed: 'after the test' } },
      // One share of another cluster first: the server refuses nothing of it, the roster does.
      onShare: () => Promise.resolve((asked += 1) === 1 ? `${'ab'.repeat(32)}01` : undefined),
    });
    // Which is no fault of the leader.
    expect(await codeOf(ceremony.start())).toBe('file-invalid');
    expect(asked).toBe(3);
    expect(ceremony.refused.map(({ code }) => code)).toEqual(['share-unknown']);
    expect(await underWay(live)).toEqual([]);
    expect(await readdir(folder)).toEqual([]);

    disk.grow('8m');
    await ceremony.resume();
    expect(await faultsOf(ceremony.folder)).toEqual([]);
    const events = await eventsOf(ceremony.folder);
    expect(liveBy(events)).toBe('the reply');
    expect(events.some((one) => one.event === 'share.issued')).toBe(false);
    expect(events.filter((one) => one.event === 'snapshot')).toHaveLength(1);
    expect(events.some((one) => one.event === 'check' && one.code === 'cold' && one.ok)).toBe(true);
    expect(await underWay(live)).toEqual([]);
    await opensItself(live);
  });

  it('is repaired when the followers freeze in the last call, and resumed after a kill (L3), or names the snapshot', async () => {
    const { proxy, peers } = await withProxy(live);
    const leading = await leader(live);
    const followers = [0, 1, 2].filter((index) => index !== leading);
    const freeze = async (signal: 'SIGSTOP' | 'SIGCONT'): Promise<void> => {
      for (const index of followers) await live.cluster.kill(index, signal);
    };
    void proxy.cut({
      path: `${PATHS.rotateRoot}/update`,
      skip: 1,
      fault: { kind: 'around', before: () => freeze('SIGSTOP'), after: () => freeze('SIGCONT') },
    });
    let dead = false;
    const ceremony = await prepare({
      peers,
      people: {
        // As dead as a killed process: nothing more reaches the servers.
        say: (line) => {
          if (!dead && line.startsWith('!!')) {
            dead = true;
            throw new Error('killed');
          }
        },
      },
    });
    const code = await throughFreeze(live, ceremony, async () => {
      await expect(ceremony.start()).rejects.toThrow('killed');
      await ceremony.resume();
    });
    if (code === 'outcome-unknown') return;
    expect(code).toBe('nothing was thrown');
    // Vault has no such call: there the recovery shares are given again.
    const repair = FLAVOUR === 'openbao' ? 'rotating the root key once more' : 'the reply';
    expect(liveBy(await eventsOf(ceremony.folder))).toBe(repair);
    await proxy.close();
    await opensItself(live);
  });
});
