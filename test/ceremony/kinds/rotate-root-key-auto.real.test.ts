import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { autoUnsealed } from '../../support/auto-unseal.ts';
import { type LiveCluster, temporaryFolder, waitForAll, waitForVoters } from '../../support/cluster.ts';
import { eventsOf, faultsOf, liveBy } from '../../support/completion.ts';
import { codeOf } from '../../support/errors.ts';
import { smallDisk } from '../../support/full-disk.ts';
import { ROOT_KEY } from '../../support/partial-writes.ts';
import { recoverFromRecord, valueOf, writeValue } from '../../support/recovery.ts';
import {
  prepareRotation,
  restarting,
  type RotationCeremony,
  rosterOf,
  type RotationTest,
  underWay,
} from '../../support/rotation.ts';
import { crashBeforeWriting, leader, runInterruptedRotation, withProxy } from '../../support/rotation-faults.ts';
import { FLAVOUR, PATHS } from '../../support/server.ts';

const SCRIPT = { ceremony: 'rotate-root-key', seal: 'auto' };

/** Restarts every peer, and checks that the cluster auto-unseals and holds `value`. */
async function expectAutoUnseal(live: LiveCluster, value: string): Promise<void> {
  const { cluster } = live;
  await cluster.stop();
  await Promise.all(cluster.peers.map((_, index) => cluster.start(index)));
  await waitForAll(cluster, 'is unsealed', (status) => status['sealed'] === false);
  await waitForVoters(live);
  expect(await valueOf(live)).toBe(value);
}

/* What it makes of everything else that servers answer: test/ceremony/rotation/auto-unseal-root-key.test.ts. */

describe('rotate-root-key of a cluster that unseals itself', () => {
  let live: LiveCluster;
  let roster: Roster;
  beforeAll(async () => {
    live = await autoUnsealed(3);
    roster = await rosterOf(live, ['Alice', 'Bo', 'Cleo']);
    await writeValue(live, 'before');
  });

  const prepare = (changes: Partial<RotationTest> = {}): Promise<RotationCeremony> =>
    prepareRotation({ live, roster, script: SCRIPT, onAct: restarting(live), ...changes });

  /** Follows the hint of `outcome-unknown`. After a restart the cluster auto-unseals and holds `value`. */
  async function expectRecovery(rotation: RotationCeremony, value: string): Promise<void> {
    await recoverFromRecord(live, roster, rotation.folder);
    await waitForAll(live.cluster, 'is unsealed', (status) => status['sealed'] === false);
    await waitForVoters(live);
    await expectAutoUnseal(live, value);
  }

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
    // One from before the rotation, and one under the new root key.
    expect(events.filter((one) => one.event === 'snapshot')).toHaveLength(2);
    expect(events.some((one) => one.event === 'check' && one.code === 'cold' && one.ok)).toBe(true);
    expect(await underWay(live)).toEqual([]);
    await expectAutoUnseal(live, 'before');
  });

  it('is repaired when the followers freeze in the last call, and resumed after a kill (L3), or recovers from the snapshot', async () => {
    await writeValue(live, 'before the freeze');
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
    const code = await runInterruptedRotation(live, ceremony, async () => {
      await expect(ceremony.start()).rejects.toThrow('killed');
      await ceremony.resume();
    });
    await proxy.close();
    if (code === 'outcome-unknown') {
      await expectRecovery(ceremony, 'before the freeze');
    } else {
      expect(code).toBe('nothing was thrown');
      // Vault has no such call: there the recovery shares are given again.
      const repair = FLAVOUR === 'openbao' ? 'rotating the root key once more' : 'the reply';
      expect(liveBy(await eventsOf(ceremony.folder))).toBe(repair);
      await expectAutoUnseal(live, 'before the freeze');
    }
  });

  it('recovers from the snapshot when all peers crash after the first write of the root key', async () => {
    await writeValue(live, 'before the crash');
    const { proxy, peers } = await withProxy(live);
    const fault = crashBeforeWriting(live, ['core/keyring', ROOT_KEY]);
    void proxy.cut({ path: `${PATHS.rotateRoot}/update`, method: 'PUT', skip: 1, fault });
    const ceremony = await prepare({ peers });
    expect(await runInterruptedRotation(live, ceremony, () => ceremony.start())).toBe('outcome-unknown');
    await proxy.close();
    await expectRecovery(ceremony, 'before the crash');
  });
});
