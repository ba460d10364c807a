import { readFile } from 'node:fs/promises';
import { beforeAll, describe, expect, it } from 'vitest';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { autoUnsealed } from '../../support/auto-unseal.ts';
import type { LiveCluster } from '../../support/cluster.ts';
import { faultsOf } from '../../support/completion.ts';
import { madeUpCustodians } from '../../support/custodians.ts';
import { handsOn, valueOf, writeValue } from '../../support/recovery.ts';
import {
  prepareRotation,
  type RotationCeremony,
  rosterOf,
  rotationScript,
  type RotationTest,
} from '../../support/rotation.ts';
import { withProxy } from '../../support/rotation-faults.ts';
import { PATHS } from '../../support/server.ts';
import { putBack, ROOT_KEY, writesOn } from '../../support/partial-writes.ts';

const HOLDERS = ['Alice Example', 'Bo Example', 'Cleo Example'];

describe('recover of a cluster that opens itself', () => {
  let live: LiveCluster;
  let roster: Roster;

  beforeAll(async () => {
    live = await autoUnsealed(1);
    roster = await rosterOf(live, HOLDERS);
    await writeValue(live, 'before');
  });

  /** A rotation whose last call is stopped before the server has written `left`. */
  const tear = async (
    { path, skip, left }: { readonly path: string; readonly skip: number; readonly left: readonly string[] },
    test: Pick<RotationTest, 'script' | 'crew'>,
  ): Promise<{ readonly rotation: RotationCeremony; readonly error: unknown }> => {
    const { cluster } = live;
    const folder = cluster.peers[0]?.dataFolder ?? '';
    const { proxy, peers } = await withProxy(live);
    let old: ReadonlyMap<string, Uint8Array> = new Map();
    void proxy.cut({
      ...{ path, skip, method: 'PUT' },
      fault: {
        kind: 'before-reply',
        before: () => Promise.resolve(void (old = writesOn(folder, left))),
        after: async () => {
          await cluster.stop();
          putBack(folder, old);
          await cluster.start(0);
        },
      },
    });
    const rotation = await prepareRotation({ live, roster, peers, ...test });
    const error = await rotation.start().catch((thrown: unknown) => thrown);
    await proxy.close();
    return { rotation, error };
  };

  const recovers = async (rotation: RotationCeremony, people: RotationTest['people'] = {}): Promise<void> => {
    const script = { ceremony: 'recover', record: rotation.folder };
    const ceremony = await prepareRotation({ live, roster, script, people, onAct: handsOn(live) });
    const { folder } = await ceremony.start();
    expect(await faultsOf(folder)).toEqual([]);
    expect(await valueOf(live)).toBe('before');
  };

  it('brings the old root key back where its write was torn, and all stays sealed', async () => {
    const { rotation, error } = await tear(
      { path: `${PATHS.rotateRoot}/update`, skip: 1, left: ['core/keyring', ROOT_KEY] },
      { script: { ceremony: 'rotate-root-key', seal: 'auto' } },
    );
    expect(error).toMatchObject({
      code: 'outcome-unknown',
      hint: expect.stringContaining(`quorate recover --record ${rotation.folder}`) as string,
    });
    // What the hint has people look for.
    expect(await readFile(live.cluster.peers[0]?.logFile ?? '', 'utf8')).toContain('invalid key');
    await recovers(rotation);
  });

  it('completes after a server that hangs in the restore is killed as advised (L13)', async () => {
    const { cluster } = live;
    const { rotation } = await tear(
      { path: `${PATHS.rotateRoot}/update`, skip: 1, left: ['core/keyring', ROOT_KEY] },
      { script: { ceremony: 'rotate-root-key', seal: 'auto' } },
    );
    let hasHung = false;
    const restarts: Promise<void>[] = [];
    await recovers(rotation, {
      async progress(title, work) {
        if (title.includes('has applied the snapshot') && !hasHung) {
          hasHung = true;
          // The deadlock cannot be caused at will. A stopped process accepts connections and is as silent.
          await cluster.kill(0, 'SIGSTOP');
        }
        return work(() => undefined);
      },
      say(line) {
        if (line.includes('SIGKILL')) restarts.push(cluster.kill(0).then(() => cluster.start(0)));
      },
    });
    expect(await Promise.all(restarts)).toHaveLength(1);
  });

  it('brings the old recovery shares back where neither these nor the new ones are live', async () => {
    const crew = await madeUpCustodians('Dora', 'Eve', 'Fay');
    const { rotation, error } = await tear(
      { path: `${PATHS.rotateRecovery}/verify`, skip: 2, left: ['core/recovery-config'] },
      { crew, script: rotationScript(crew, 3, 'rotate-recovery-key') },
    );
    expect(error).toMatchObject({
      code: 'outcome-unknown',
      hint: expect.stringContaining('The cluster still works') as string,
    });
    await writeValue(live, 'after');
    await recovers(rotation);
    await (await prepareRotation({ live, roster, script: { ceremony: 'drill' } })).start();
  });
});
