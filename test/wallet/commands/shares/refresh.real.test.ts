import { readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { reseal, unsealAll } from '../../../support/cluster.ts';
import { at } from '../../../support/http.ts';
import { mountKv } from '../../../support/kv.ts';
import { unwrap } from '../../../support/operations.ts';
import { type Ended, errorCode, startQuorate } from '../../../support/quorate.ts';
import {
  asNode,
  bootHere,
  decisionWords,
  handedOver,
  type NodeName,
  NODES,
  putWords,
  sharedWallet,
  shareOf,
  statementsIn,
} from '../../../support/wallet.ts';

const shared = sharedWallet();
/** That of operators is the nodes' too. */
const SAME_LOGIN = { north: { auth: undefined }, south: { auth: undefined } };
const run = (...args: readonly string[]): Promise<Ended> => shared().run(args);
const onNode = (name: NodeName): string[] => asNode(shared().folder, name);
const put = async (name: NodeName, epoch: number) => shared().json(await putWords(shared(), name, epoch));
const carry = () => shared().json(['shares', 'refresh', 'treasury']);
const step = (name: NodeName, ...more: readonly string[]) =>
  shared().json(['shares', 'refresh', 'treasury', ...onNode(name), ...more]);
const boot = async (name: NodeName, ...more: readonly string[]) => {
  const { handed, ...ended } = await bootHere([...onNode(name), '--wait', '0', ...more], shared().folder);
  return { ...ended, shares: handed === '' ? [] : handedOver(handed) };
};
/** As a process, which becomes the program. */
const exec = (name: NodeName, ...program: readonly string[]): Promise<Ended> => {
  const args = ['node', 'boot', 'treasury', ...onNode(name), '--wait', '0', '--exec', '--', ...program];
  return startQuorate(args, { cwd: shared().folder, launcher: true }).ended;
};
const share = (name: NodeName, epoch: number): string => `${epoch}: ${shareOf(name, epoch)}`;

const STATEMENTS = 'mpc/data/treasury/statements';
const statementsOf = async (name: NodeName) => statementsIn((await shared().asRoot(name, 'GET', STATEMENTS)).body);
const writeStatements = (name: NodeName, statements: readonly unknown[]) =>
  shared().asRoot(name, 'POST', STATEMENTS, { data: { statements } });

/** What north signed last, as if south had; and a list of statements as such, which is read as well. */
async function forgeVote(): Promise<void> {
  const statements = await statementsOf('north');
  const votes = statements.filter(({ kind, node }) => kind === 'commit' && node === 'north');
  const forged = votes.slice(-1).map((vote) => ({ ...vote, node: 'south', signature: '' }));
  expect(forged).toHaveLength(1);
  await writeStatements('north', [...forged, ...statements]);
}

beforeAll(async () => {
  for (const name of NODES) await mountKv(shared().clusters[name], 'mpc');
  await shared().describe({ nodes: SAME_LOGIN });
});

describe('key shares of two nodes on two clusters', () => {
  it('are enrolled once, with files for their owner alone', async () => {
    const home = join(shared().folder, 'new');
    const enroll = () => shared().json(['shares', 'enroll', 'treasury', '--home', home]);
    expect((await enroll()).value).toMatchObject({ made: true });
    expect((await enroll()).value).toMatchObject({ made: false });
    expect((await stat(home)).mode & 0o777).toBe(0o700);
    expect((await stat(join(home, 'signing.key'))).mode & 0o777).toBe(0o600);
  });

  it('start nothing before all have committed', async () => {
    const what = ['--epoch', '1', '--scheme', 'cggmp21', '--index', '1', '--share-fd', '0'];
    const piped = await shared().run(['shares', 'put', 'treasury', ...onNode('north'), ...what], shareOf('north', 1));
    expect(piped.status, piped.stderr).toBe(0);
    expect((await boot('north')).status).toBe(5);
    expect((await put('south', 1)).status).toBe(0);
    expect((await step('north')).value).toMatchObject({ did: [], waitsFor: 'staging' });
    expect((await carry()).status).toBe(3);
    for (const name of NODES) expect((await step(name)).value).toMatchObject({ did: ['signed epoch 1'] });
    expect(errorCode(await boot('south'))).toBe('epoch-uncommitted');
    await carry();
    for (const name of NODES) expect((await step(name)).value).toMatchObject({ did: ['acknowledged epoch 1'] });
    expect(await carry()).toMatchObject({ status: 0, value: { committed: 1, settled: true } });
  });

  it('boot with their own share, and leave no quorate behind', async () => {
    for (const name of NODES) {
      const { status, stdout, stderr } = await exec(name, '/bin/sh', '-c', 'cat <&3; ps -o comm= -p $$ >&2');
      expect(status).toBe(0);
      expect(handedOver(stdout)).toEqual([share(name, 1)]);
      expect(stderr.trimEnd().endsWith('sh')).toBe(true);
    }
  });

  it('move together: both epochs until all have acknowledged, then the new one', async () => {
    for (const name of NODES) await put(name, 2);
    await carry();
    await step('north');
    await forgeVote();
    expect((await step('south')).value).toMatchObject({ did: ['signed epoch 2'] });
    await carry();
    await step('north');
    expect((await boot('north')).shares).toEqual([share('north', 2), share('north', 1)]);
    // South has the commit record, and acknowledges by booting.
    expect((await boot('south')).shares).toEqual([share('south', 2), share('south', 1)]);
    await carry();
    for (const name of NODES) expect(await step(name)).toMatchObject({ status: 0, value: { did: [] } });
    for (const name of NODES) {
      const confirmed = await run('shares', 'confirm', 'treasury', ...onNode(name), ...decisionWords(2));
      expect(confirmed.status, confirmed.stderr).toBe(0);
    }
    await carry();
    for (const name of NODES) expect((await step(name)).value).toMatchObject({ did: ['retired epoch 1'] });
    expect(await carry()).toMatchObject({ status: 0, value: { committed: 2, settled: true } });
    expect((await boot('north')).shares).toEqual([share('north', 2)]);
    expect((await readdir(join(shared().folder, 'north'))).sort()).toEqual([
      'signing.key',
      'treasury.commit.json',
      'treasury.epoch-2.key',
      'treasury.state.json',
    ]);
  });

  it('show where they are, to people and programs', async () => {
    const { status, stdout } = await run('shares', 'status', 'treasury');
    expect(status).toBe(0);
    expect(stdout).toContain('epoch 2 is committed, by all nodes');
    expect(Math.max(...stdout.split('\n').map((line) => line.length))).toBeLessThanOrEqual(100);
  });

  it('are nowhere in clear', async () => {
    for (const name of NODES) {
      const read = (what: string) => shared().asRoot(name, 'GET', `mpc/data/treasury/${what}`);
      const stored = JSON.stringify([(await read('envelopes')).body, (await read('statements')).body]);
      for (const epoch of ['1', '2']) {
        expect(stored).not.toContain(`${name} ${epoch}`);
        expect(stored).not.toContain(Buffer.from(`${name} ${epoch}`).toString('base64').slice(0, 8));
      }
    }
  });

  it('refuse a store that was rolled back, and a node that lost its state', async () => {
    const state = join(shared().folder, 'north/treasury.state.json');
    const old = (await statementsOf('north')).filter(({ text }) => !text.includes('"epoch":2'));
    await writeStatements('north', old);
    const stale = await boot('north');
    expect([stale.status, errorCode(stale), stale.stderr]).toEqual([
      5,
      'epoch-stale',
      expect.stringContaining('rolled back'),
    ]);
    expect((await step('north')).status).toBe(5);
    await carry(); // what the other store knows comes back
    expect((await boot('north')).shares).toEqual([share('north', 2)]);

    await run('shares', 'status', 'treasury', '--export', 'statements.json');
    await writeFile(state, '{}');
    expect((await boot('north')).status).toBe(1);
    await rm(state);
    expect((await boot('north')).status).toBe(5);
    expect((await boot('north', '--acknowledgements', 'statements.json')).status).toBe(0);
    expect(JSON.parse(await readFile(state, 'utf8'))).toEqual({ committed: 2 });
  });

  it('are given up before they are signed, never after', async () => {
    await put('north', 3);
    await put('south', 3);
    expect((await step('south', '--abandon', '3')).status).toBe(0);
    await carry();
    expect((await step('north')).value).toMatchObject({ did: ['abandoned epoch 3'] });
    // South could still sign after a rollback, so the key stays until a later epoch is committed.
    expect(await readdir(join(shared().folder, 'north'))).toContain('treasury.epoch-3.key');
    expect((await put('south', 3)).status).toBe(5);
    expect((await step('south', '--abandon', '2')).status).toBe(5);
    for (const name of NODES) expect((await put(name, 4)).status).toBe(0);
    for (let round = 0; round < 3; round += 1) {
      await carry();
      for (const name of NODES) await step(name);
    }
    expect((await carry()).value).toMatchObject({ committed: 4, settled: true });
    expect(await readdir(join(shared().folder, 'north'))).not.toContain('treasury.epoch-3.key');
  });

  it('say when a store has lost the share of the day, though nothing is to do', async () => {
    const ask = (method: string, path: string, body?: unknown) =>
      shared().asRoot('north', method, `mpc/${path}/treasury/envelopes`, body);
    expect(await step('north')).toMatchObject({ status: 0, value: { did: [] } });
    const versions = [at((await ask('GET', 'metadata')).body, 'data', 'current_version')];
    await ask('DELETE', 'data');
    const lost = await step('north');
    expect([lost.status, unwrap(lost.stderr)]).toEqual([
      5,
      expect.stringContaining('no share in its KV store for key share epoch 4'),
    ]);
    expect(lost.stderr).toContain('share-undecryptable');
    await ask('POST', 'undelete', { versions });
    expect((await step('north')).status).toBe(0);
  });

  it('show a store that is sealed by the exit status, too', async () => {
    const { north } = shared().clusters;
    await reseal(north);
    const sealed = [];
    for (const words of [['status', 'treasury'], ['list'], ['verify', 'treasury'], ['refresh', 'treasury']]) {
      const { status, stdout } = await run('shares', ...words);
      sealed.push([words[0], status, stdout.includes('north')]);
    }
    await unsealAll(north);
    expect(sealed).toEqual([
      ['status', 3, true],
      ['list', 3, true],
      ['verify', 3, true],
      ['refresh', 3, true],
    ]);
  });

  it('are refused on one cluster, unless that is accepted, which every status says', async () => {
    const { caFile, peers } = shared().clusters.north.cluster;
    const south = { ca: caFile, peers: [{ name: 'south', address: `${peers[0]?.address ?? ''}/` }] };
    await shared().describe({ nodes: SAME_LOGIN, clusters: { south } });
    const refused = await run('shares', 'status', 'treasury');
    await shared().describe({ nodes: SAME_LOGIN, clusters: { south }, wallet: { 'accept-shared-root': true } });
    const accepted = await shared().json(['shares', 'status', 'treasury']);
    await shared().describe({ nodes: SAME_LOGIN });
    expect([refused.status, errorCode(refused), refused.stderr]).toEqual([
      1,
      'policy',
      expect.stringContaining('north and south'),
    ]);
    expect(accepted.value).toMatchObject({ sharedRoot: [['north', 'south']] });
  });

  it('exit as the program does, and as env(1) does without one', async () => {
    expect((await exec('north', '/bin/sh', '-c', 'exit 9')).status).toBe(9);
    expect((await exec('north', '/nowhere/mpc')).status).toBe(127);
    expect((await exec('north', '/etc/passwd')).status).toBe(126);
  });

  it('go to no disk', async () => {
    // It is in memory on no machine, and nothing can be written there.
    const refused = await run('node', 'boot', 'treasury', ...onNode('north'), '--output', '/proc/share.json');
    expect([refused.status, errorCode(refused), refused.stderr]).toEqual([
      1,
      'file-invalid',
      expect.stringContaining('/proc is on a disk'),
    ]);
  });
});
