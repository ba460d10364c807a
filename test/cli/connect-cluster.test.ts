import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, test } from 'vitest';
import { type Config, loadConfig } from '../../src/config/config.ts';
import { connectCluster, DEFAULT_CEREMONY_POLICY } from '../../src/cli/connect-cluster.ts';
import { codeOf } from '../support/errors.ts';

/** A config of clusters whose peers are at the hosts that are named. */
async function configOf(clusters: Readonly<Record<string, readonly string[]>>): Promise<Config> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-config-'));
  try {
    const file = join(folder, 'quorate.yaml');
    const described = Object.entries(clusters).map(([name, hosts]) => [
      name,
      { peers: hosts.map((host) => ({ name: host, address: `https://${host}:8200` })) },
    ]);
    await writeFile(file, JSON.stringify({ clusters: Object.fromEntries(described) as unknown }));
    return await loadConfig(file);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

test('without a quorate.yaml the limits are those of one that sets none', async () => {
  expect((await configOf({ one: ['a'] })).policy).toEqual(DEFAULT_CEREMONY_POLICY);
});

describe('with a quorate.yaml and a server in the environment', () => {
  const VAULT_ADDR = 'https://a:8200/';

  it('takes the cluster of the file, with all its peers, and says so where the server is none of them', async () => {
    const config = await configOf({ one: ['a', 'b'] });
    const same = await connectCluster({}, config, { VAULT_ADDR }, '/');
    expect([same.name, same.peers.length, same.passedOver]).toEqual(['one', 2, undefined]);
    const other = await connectCluster({}, config, { VAULT_ADDR: 'https://c' }, '/');
    expect([other.name, other.peers.length, other.passedOver]).toEqual(['one', 2, 'VAULT_ADDR']);
    const named = await connectCluster({ cluster: 'one' }, config, { VAULT_ADDR: 'https://c' }, '/');
    expect(named.passedOver).toBeUndefined();
  });

  it('asks the server of --address before both', async () => {
    const config = await configOf({ one: ['a', 'b'] });
    const { name, peers } = await connectCluster({ address: 'https://c' }, config, { VAULT_ADDR }, '/');
    expect([name, peers.map((peer) => peer.address)]).toEqual(['server', ['https://c']]);
  });

  it('takes that of several clusters which the server belongs to, else wants one to be named', async () => {
    const config = await configOf({ one: ['a', 'b'], two: ['c'] });
    expect((await connectCluster({}, config, { VAULT_ADDR }, '/')).name).toBe('one');
    for (const env of [{ VAULT_ADDR: 'https://d' }, {}])
      expect(await codeOf(connectCluster({}, config, env, '/'))).toBe('cluster-unknown');
  });

  it('finds the server again whose ceremony was begun without the file', async () => {
    const config = await configOf({ one: ['b'] });
    const { peers } = await connectCluster({ cluster: 'server' }, config, { VAULT_ADDR }, '/');
    expect(peers.map(({ address }) => address)).toEqual([VAULT_ADDR]);
  });
});

test('several addresses are the peers of one cluster, in that order', async () => {
  const address = ['https://a.example:8200', 'https://b.example'];
  const { peers } = await connectCluster({ address }, undefined, {}, '/');
  expect(peers.map(({ name }) => name)).toEqual(['a.example:8200', 'b.example']);
});

describe('--peer with a server in the environment', () => {
  const env = { VAULT_ADDR: 'https://a:8200' };

  it('is rejected if it names another server', async () => {
    for (const peer of [['vault-2'], ['a:8200', 'vault-2']])
      expect(await codeOf(connectCluster({ peer }, undefined, env, '/'))).toBe('cluster-unknown');
    const selection = { cluster: 'server', peer: ['b'] };
    expect(await codeOf(connectCluster(selection, await configOf({ one: ['b'] }), env, '/'))).toBe('cluster-unknown');
  });

  it('is accepted with the name that quorate prints for the server', async () => {
    const { peers } = await connectCluster({ peer: ['a:8200'] }, undefined, env, '/');
    expect(peers.map(({ name }) => name)).toEqual(['a:8200']);
  });
});
