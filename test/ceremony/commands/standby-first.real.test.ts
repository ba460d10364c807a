import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { readTextFile } from '../../../src/core/files/files.ts';
import { sharedBroker } from '../../support/broker.ts';
import { callPeer, leaderIndex, waitForVoters } from '../../support/cluster.ts';
import { type CuttingProxy, startCuttingProxy } from '../../support/cutting-proxy.ts';
import { waitUntil } from '../../support/wait.ts';

// A standby of OpenBao 2.7.2 answers reads by itself, and has what the leader wrote a moment later.
describe('with a standby listed first', () => {
  const shared = sharedBroker({ engine: 'postgresql', peers: 3, apply: false });
  let proxies: readonly CuttingProxy[] = [];

  const leader = (): Promise<number> => waitUntil('somebody leads', () => leaderIndex(shared().live.cluster));
  const call = (index: number, method: string, path: string) =>
    callPeer(shared().live.cluster, index, method, path, { token: shared().live.rootToken, body: {} });
  const run = (...args: readonly string[]) => shared().runHere(args, { BAO_TOKEN: shared().live.rootToken });

  /** All peers, by way of the proxies, the one that leads last. */
  const describePeers = async (): Promise<void> => {
    const last = await leader();
    const peers = [0, 1, 2]
      .sort((a, b) => Number(a === last) - Number(b === last))
      .map((index) => ({ name: `peer-${index + 1}`, address: proxies[index]?.address ?? '' }));
    const clusters = { prod: { ca: shared().live.cluster.caFile, peers } };
    await writeFile(join(shared().folder, 'quorate.yaml'), renderYaml({ clusters }));
  };

  beforeAll(async () => {
    const { folder, live, database } = shared();
    await waitForVoters(live);
    proxies = await Promise.all([0, 1, 2].map((index) => startCuttingProxy(live.cluster, index)));
    const text = await readTextFile(join(folder, 'setup.yaml'));
    for (const mount of ['one', 'two', 'three'])
      await writeFile(join(folder, `${mount}.yaml`), `mount: ${mount}\n${text}`);
    await writeFile(join(folder, 'second.password'), database.root.password, { mode: 0o600 });
    await describePeers();
  });

  it('what db setup wrote is read back, and a rotation is not taken for a lost password', async () => {
    const made = await run('db', 'setup', 'one.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    // A standby has sessions of its own at the database.
    expect((await call(((await leader()) + 1) % 3, 'POST', 'one/reset/app')).status).toBeLessThan(300);
    const second = ['--second-admin', 'root', '--second-admin-password-file', 'second.password'];
    const rotate = ['db', 'rotate-root', 'app', '--mount', 'one', ...second, '--yes', '--format', 'json'];
    for (let times = 0; times < 3; times += 1) {
      const rotated = await run(...rotate);
      expect(rotated.status, rotated.stderr).toBe(0);
      expect(JSON.parse(rotated.stdout)).toMatchObject({ outcome: 'rotated' });
    }
    await call(await leader(), 'DELETE', 'sys/mounts/one');
    const password = (await readTextFile(join(shared().folder, 'admin.password'))).trim();
    await shared().database.sql(`ALTER ROLE quorate_admin PASSWORD '${password}'`);
  });

  it('it is read back when another peer leads from the middle on', async () => {
    const old = await leader();
    const stepDown = proxies[old]?.cut({
      method: 'POST',
      path: 'two/roles/write',
      fault: { kind: 'around', before: () => call(old, 'PUT', 'sys/step-down') },
    });
    const made = await run('db', 'setup', 'two.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    await stepDown;
    expect(await leader()).not.toBe(old);
    await call(await leader(), 'DELETE', 'sys/mounts/two');
  });

  it('it is read back where the address of a standby is the only one that is known', async () => {
    const { cluster } = shared().live;
    const standby = cluster.peers[((await leader()) + 1) % 3]?.address ?? '';
    const made = await run('db', 'setup', 'three.yaml', '--yes', '--address', standby, '--ca', cluster.caFile);
    expect(made.status, made.stderr).toBe(0);
  });
});
