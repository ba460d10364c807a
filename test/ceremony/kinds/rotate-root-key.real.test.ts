import { copyFile, mkdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { findPreRotationSnapshot } from '../../../src/ceremony/rotation/attempt-state.ts';
import { readSnapshotManifest } from '../../../src/ceremony/snapshot/manifest.ts';
import { filterRecordLines, type RecordLine } from '../../../src/record/events.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import type { SimulatedCustodian } from '../../../src/local-cluster/simulated-custodians.ts';
import {
  callPeer,
  type LiveCluster,
  sharedCluster,
  temporaryFolder,
  unsealAll,
  waitForVoters,
} from '../../support/cluster.ts';
import { eventsOf, faultsOf, liveBy } from '../../support/completion.ts';
import { madeUpCustodians } from '../../support/custodians.ts';
import { codeOf } from '../../support/errors.ts';
import { auditDisk } from '../../support/full-disk.ts';
import { WRITES } from '../../support/partial-writes.ts';
import { recoverFromRecord, valueOf, writeValue } from '../../support/recovery.ts';
import {
  opensCold,
  prepareRotation,
  restarting,
  type RotationCeremony,
  rosterOf,
  rotationScript,
  type RotationTest,
  underWay,
} from '../../support/rotation.ts';
import { crashBeforeWriting, leader, runInterruptedRotation, withProxy } from '../../support/rotation-faults.ts';
import { PATHS } from '../../support/server.ts';

const HOLDERS = ['Alice', 'Bo', 'Cleo'];

/* What it makes of all that servers answer: test/ceremony/rotation. */

describe('rotate-root-key on three peers', () => {
  const shared = sharedCluster({ voters: true });
  let crew: readonly SimulatedCustodian[];
  /** With the shares that open it, as far as the last record says: each test goes on from there. */
  let live: LiveCluster;
  let roster: Roster;
  beforeAll(async () => {
    crew = await madeUpCustodians('Dora', 'Eve', 'Fay', 'Gus');
    live = shared();
    roster = await rosterOf(live, HOLDERS);
  });

  const prepare = async (changes: Partial<RotationTest> = {}): Promise<RotationCeremony> => {
    await waitForVoters(live);
    const script = rotationScript(crew.slice(1), 2);
    return prepareRotation({ live, roster, crew, script, onAct: restarting(live), ...changes });
  };

  /** What the record says is live, judged by a cold unseal of all peers, after which the other shares are refused. */
  async function judge(ceremony: RotationCeremony): Promise<readonly RecordLine[]> {
    expect(await underWay(live)).toEqual([]);
    const events = await eventsOf(ceremony.folder);
    const said = events.findLast((one) => one.event === 'check' && one.code === 'live-set');
    const shares = [...ceremony.newShares().values()];
    if (said?.event === 'check' && said.facts?.['set'] === 'new') {
      expect(await faultsOf(ceremony.folder)).toEqual([]);
      roster = await ceremony.roster();
      const fresh = { ...live, shares, threshold: roster.threshold };
      await opensCold(live, fresh, live);
      live = fresh;
    } else await opensCold(live, live, { shares });
    return events;
  }

  /** Follows the hint of `outcome-unknown`. After a restart only the old shares unseal the cluster, which holds `value`. */
  async function expectRecovery(rotation: RotationCeremony, value: string): Promise<void> {
    await recoverFromRecord(live, roster, rotation.folder);
    await unsealAll(live);
    await opensCold(live, live, { shares: [...rotation.newShares().values()] });
    expect(await valueOf(live)).toBe(value);
  }

  it('takes the cluster from 2 of 3 to 3 of 4 other people, proved by a cold unseal', async () => {
    const folder = join(await temporaryFolder(), 'VaultCeremonies/ProductionEurope2027/Snapshots');
    await mkdir(folder, { recursive: true });
    const keys = await temporaryFolder();
    const custodians = await Promise.all(
      crew.map(async (one) => {
        const pgpFile = join(keys, `${one.name}.asc`);
        await copyFile(one.pgpFile, pgpFile);
        return { ...one, pgpFile };
      }),
    );
    const restart = restarting(live);
    let cancelled = false;
    const ceremony = await prepare({
      script: { ...rotationScript(custodians, 3), snapshot: { folder, kept: 'there', destroyed: 'after the test' } },
      onAct: async (say) => {
        if (cancelled) return restart(say);
        cancelled = true;
        throw new QuorateError('cancelled', 'in a test');
      },
    });
    expect(await codeOf(ceremony.start())).toBe('cancelled');
    // What is left to do needs no key, and nothing that was begun is left because of one.
    await rm(keys, { recursive: true });
    await ceremony.resume();
    const next = await ceremony.roster();
    expect(next).toMatchObject({ generation: 2, threshold: 3 });
    expect(next.previous?.map(({ holder }) => holder)).toEqual(HOLDERS);
    const events = await judge(ceremony);
    expect(liveBy(events)).toBe('the reply');
    const saved = filterRecordLines(events, 'snapshot').at(-1);
    expect(await readSnapshotManifest(saved?.file ?? '')).toMatchObject({ digest: saved?.digest, roster: next });
    const advice = filterRecordLines(events, 'note').filter(({ text }) => text.includes('destroy the old shares'));
    expect(advice.map(({ seq }) => seq > (saved?.seq ?? Infinity))).toEqual([true]);
    // A recovery must never take the new snapshot for the one that the old shares unseal.
    expect(findPreRotationSnapshot(events)).toEqual(filterRecordLines(events, 'snapshot').at(-2));
    expect(events.some((one) => one.event === 'snapshot' && one.size > 1000 && dirname(one.file) === folder)).toBe(
      true,
    );
    expect(events.some((one) => one.event === 'check' && one.code === 'cold' && one.ok)).toBe(true);
  });

  it('settles a last call during which the disk of the audit device was full (L2)', async () => {
    const { proxy, peers } = await withProxy(live);
    const leading = await leader(live);
    const disk = auditDisk(live.cluster, leading);
    let refused = 0;
    const fill = async (): Promise<void> => {
      disk.fill();
      refused = (await callPeer(live.cluster, leading, 'GET', 'sys/mounts', { token: live.rootToken })).status;
    };
    void proxy.cut({
      path: `${PATHS.rotateRoot}/verify`,
      method: 'PUT',
      skip: 1,
      fault: { kind: 'around', before: fill },
    });
    const said: string[] = [];
    const say = (line: string): void => {
      said.push(line);
      // Somebody makes room when quorate has met the full disk once more.
      if (line.includes('Checking again')) disk.free();
    };
    const ceremony = await prepare({ peers, people: { say } });
    await ceremony.start();
    disk.leave();
    expect(refused).toBe(500);
    expect(said.join('\n')).toContain('Do not restart, seal or upgrade any peer of test');
    await judge(ceremony);
  });

  it('repairs the torn write of a quorum that is frozen in the last call (L3), or recovers from the snapshot', async () => {
    await writeValue(live, 'before the freeze');
    const { proxy, peers } = await withProxy(live);
    const leading = await leader(live);
    const send = async (signal: 'SIGSTOP' | 'SIGCONT'): Promise<void> => {
      for (const index of [0, 1, 2]) if (index !== leading) await live.cluster.kill(index, signal);
    };
    // After all was seen to be well, until the leader has given up.
    const fault = { kind: 'around', before: () => send('SIGSTOP'), after: () => send('SIGCONT') } as const;
    void proxy.cut({ path: `${PATHS.rotateRoot}/verify`, method: 'PUT', skip: 1, fault });
    const ceremony = await prepare({ peers });
    const code = await runInterruptedRotation(live, ceremony, () => ceremony.start());
    if (code === 'outcome-unknown') {
      await expectRecovery(ceremony, 'before the freeze');
    } else {
      // The number of writes before the freeze decides whether the new or the old shares are valid.
      expect(['nothing was thrown', 'ceremony-interrupted']).toContain(code);
      expect(liveBy(await judge(ceremony))).not.toBe('the reply');
      expect(await valueOf(live)).toBe('before the freeze');
    }
  });

  it('recovers from the snapshot when all peers crash after the first write of the root key', async () => {
    await writeValue(live, 'before the crash');
    const { proxy, peers } = await withProxy(live);
    const fault = crashBeforeWriting(live, WRITES.slice(1));
    void proxy.cut({ path: `${PATHS.rotateRoot}/verify`, method: 'PUT', skip: 1, fault });
    const ceremony = await prepare({ peers });
    expect(await runInterruptedRotation(live, ceremony, () => ceremony.start())).toBe('outcome-unknown');
    await expectRecovery(ceremony, 'before the crash');
  });
});
