import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { BUILD, HOME, sharedBench } from '../support/access.ts';
import { callPeer, leaderIndex } from '../support/cluster.ts';
import { clientOf } from '../support/edge-client.ts';
import { at } from '../support/http.ts';
import { waitUntil } from '../support/wait.ts';

const shared = sharedBench({ peers: 3, voters: true });

it('a key works at every peer as soon as the command has ended, also after an election', async () => {
  const { accessAs, access, asRoot, folder, live, write } = await shared();
  await write('build.yaml', BUILD);
  expect((await access('setup', 'build.yaml', '--yes')).status).toBe(0);
  const { peers, caFile } = live.cluster;
  const token = live.rootToken;
  const listed = peers.map(({ name, address }) => ({ name, address }));
  await write('quorate.yaml', { clusters: { test: { ca: caFile, peers: listed } } });
  const role_id = at((await asRoot('GET', 'auth/approle/role/ci/role-id')).body, 'data', 'role_id');
  const ask = clientOf(caFile);
  const statuses: number[] = [];
  for (let count = 0; count < 10; count += 1) {
    if (count === 8) {
      const leader = (await leaderIndex(live.cluster)) ?? 0;
      expect((await callPeer(live.cluster, leader, 'PUT', 'sys/step-down', { token })).status).toBe(204);
    }
    const output = `${count}.key`;
    const args = ['issue', 'ci', '--holder', 'ci', '--output', output, '--cluster', 'test'];
    const ended = await accessAs({ BAO_ADDR: '' }, 'key', ...args);
    expect(ended.status, ended.stderr).toBe(0);
    const body = { role_id, secret_id: await readFile(join(folder, output), 'utf8') };
    const logins = peers.map(({ address, name }) =>
      // For a moment after an election a standby cannot forward, and fails or redirects without checking the key.
      waitUntil(`${name} reaches the leader`, async () => {
        const { status } = await ask({ address, from: HOME, path: 'auth/approle/login', body });
        return status !== 307 && status < 500 && status;
      }),
    );
    statuses.push(...(await Promise.all(logins)));
  }
  expect(statuses).toEqual(Array(30).fill(200));
});
