import { randomBytes } from 'node:crypto';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { beforeAll, describe, expect, it } from 'vitest';
import { appendYaml } from '../../../../src/core/documents/edit-yaml.ts';
import { callPeer, initialisedCluster, type LiveCluster } from '../../../support/cluster.ts';
import { at } from '../../../support/http.ts';
import {
  adviceCodes,
  type Outcome,
  PUBLIC_KEY,
  succeed,
  unwrap,
  type WalletFixture,
  walletFactory,
} from '../../../support/wallet-fixture.ts';
import type { NodeName } from '../../../support/wallet.ts';

/* The protocol with a real MPC library is in test/wallet/programs. These tests are about quorate.yaml and the commands. */

const createWallet = walletFactory();
/** The fixture's methods only put a node's name into paths and arguments. */
const WEST = 'west' as NodeName;
let westCluster: LiveCluster;
beforeAll(async () => {
  westCluster = await initialisedCluster({ peers: 1 });
});

async function editConfig(wallet: WalletFixture, edit: (text: string) => string): Promise<void> {
  await writeFile(wallet.path('quorate.yaml'), edit(await readFile(wallet.path('quorate.yaml'), 'utf8')));
}

/** A 2-of-2 wallet at epoch 1, to whose quorate.yaml an operator has added the entry of west. */
async function createWithEntryForWest(): Promise<WalletFixture> {
  const wallet = await createWallet();
  await wallet.setUp();
  await wallet.commit();
  const { cluster, rootToken } = westCluster;
  await writeFile(wallet.path('west.token'), rootToken, { mode: 0o600 });
  const clusterEntry = {
    ca: cluster.caFile,
    auth: { method: 'token-file', file: 'west.token' },
    peers: [{ name: 'west', address: cluster.peers[0]?.address }],
  };
  const entry = {
    'cluster': 'west',
    'signing-key': await wallet.enroll(WEST),
    'auth': { 'method': 'approle', 'role-id': `${wallet.name}-west`, 'secret-id-file': 'west.secret-id' },
    'role': { 'method': 'approle', 'secret-id-uses': 0, 'secret-id-ttl': '0s' },
  };
  await editConfig(wallet, (text) =>
    appendYaml(appendYaml(text, ['clusters'], { west: clusterEntry }), ['wallets', wallet.name, 'nodes'], {
      west: entry,
    }),
  );
  return wallet;
}

async function settle(wallet: WalletFixture, nodes: readonly NodeName[]): Promise<Outcome> {
  for (let round = 0; round < 4; round += 1) {
    await wallet.operator('refresh');
    await Promise.all(nodes.map((node) => wallet.on(node, 'refresh')));
  }
  return wallet.operator('refresh');
}

async function putAll(wallet: WalletFixture, nodes: readonly NodeName[]): Promise<void> {
  const run = randomBytes(4).toString('hex');
  for (const [index, node] of nodes.entries()) await succeed(wallet.put(node, { index, run }));
}

async function confirmAll(wallet: WalletFixture, nodes: readonly NodeName[], epoch: number): Promise<void> {
  for (const node of nodes)
    await succeed(
      wallet.on(
        node,
        'confirm',
        '--epoch',
        epoch.toString(),
        '--without-evidence',
        '--as',
        'Ann',
        '--reason',
        'test shares',
      ),
    );
}

const finish = (wallet: WalletFixture, ...more: readonly string[]): Promise<Outcome> =>
  wallet.operator('reshare', '--finish', '--yes', ...more);

describe('shares reshare', () => {
  it('adds a spare node and raises the threshold, while the old nodes keep booting', async () => {
    const wallet = await createWithEntryForWest();
    const all = ['north', 'south', WEST] as const;
    const hint = `quorate shares reshare ${wallet.name} --nodes north,south,west --threshold 2`;
    for (const refused of [
      await wallet.operator('setup', '--yes'),
      await wallet.boot('north'),
      await wallet.put('north'),
    ])
      expect([refused.code, unwrap(refused.stderr)]).toEqual(['epoch-stale', expect.stringContaining(hint)]);
    expect(adviceCodes(await wallet.operator('status'))).toEqual(['nodes-differ']);

    const begin = (): Promise<Outcome> =>
      wallet.operator('reshare', '--nodes', 'west,north,south', '--threshold', '3', '--yes');
    expect((await begin()).json).toMatchObject({
      changed: true,
      from: { threshold: 2, nodes: ['north', 'south'] },
      to: { firstEpoch: 2, threshold: 3 },
    });
    expect((await begin()).json).toMatchObject({ changed: false });
    await succeed(wallet.operator('setup', '--yes', '--secret-ids', '.'));
    expect((await wallet.put(WEST, { index: 3 })).code).toBe('epoch-uncommitted');
    await succeed(wallet.operator('refresh'));
    expect((await wallet.put(WEST, { index: 3, commitment: ['02'.repeat(33)] })).code).toBe('commitment-mismatch');
    await putAll(wallet, all);
    expect(await wallet.bootShare('north')).toMatchObject({ epoch: 1, threshold: 2 });
    expect((await wallet.boot(WEST)).code).toBe('epoch-uncommitted');
    expect((await finish(wallet)).code).toBe('epoch-conflict');

    expect((await settle(wallet, all)).json).toMatchObject({
      committed: 2,
      publicKey: PUBLIC_KEY,
      nodeSet: { threshold: 3 },
    });
    expect(await wallet.bootShare(WEST)).toMatchObject({
      epoch: 2,
      threshold: 3,
      indexes: { north: 0, south: 1, west: 2 },
    });
    await confirmAll(wallet, ['north', 'south'], 2);
    await settle(wallet, all);
    expect(await wallet.heldEpochs('north')).toEqual([1, 2]);
    expect((await finish(wallet)).code).toBe('epoch-conflict');
    // Two old shares still reconstruct the key, and the separation proof reads this value.
    expect(await readFile(wallet.path('quorate.yaml'), 'utf8')).toMatch(/^ {4}threshold: 2$/m);
    await confirmAll(wallet, [WEST], 2);
    await settle(wallet, all);
    await succeed(finish(wallet));
    expect(await readFile(wallet.path('quorate.yaml'), 'utf8')).toMatch(/^ {4}threshold: 3$/m);
    expect(await wallet.heldEpochs('north')).toEqual([2]);
    const unit = await succeed(wallet.run(['deploy', 'systemd', wallet.name, '--node', 'west', '--', '/bin/true']));
    expect(unit.stdout).toContain('QUORATE_NODE_SETS=1:2:north,south 2:3:north,south,west');
  });

  it('replaces a node whose cluster is gone, in the middle of a refresh', async () => {
    const wallet = await createWallet();
    await wallet.commit();
    await putAll(wallet, ['north', 'south']);
    await wallet.operator('refresh');
    await wallet.on('north', 'refresh');
    const { cluster, rootToken } = westCluster;
    await writeFile(wallet.path('west.token'), rootToken, { mode: 0o600 });
    const key = await wallet.enroll(WEST);
    await editConfig(wallet, (text) =>
      appendYaml(
        appendYaml(text, ['clusters'], {
          west: {
            ca: cluster.caFile,
            auth: { method: 'token-file', file: 'west.token' },
            peers: [{ name: 'west', address: cluster.peers[0]?.address }],
          },
        }),
        ['wallets', wallet.name, 'nodes'],
        { west: { 'cluster': 'west', 'signing-key': key } },
      ),
    );
    const begin = (...more: readonly string[]): Promise<Outcome> =>
      wallet.operator('reshare', '--nodes', 'north,west', '--yes', ...more);
    expect((await begin()).code).toBe('epoch-conflict');
    await editConfig(wallet, (text) =>
      text.replace(wallet.clusters.south.cluster.peers[0]?.address ?? '', 'https://127.0.0.1:1'),
    );
    expect((await begin()).code).toBe('server-unreachable');
    expect((await begin('--lost', 'north')).status).not.toBe(0);
    expect((await begin('--lost', 'south')).json).toMatchObject({ to: { firstEpoch: 3 } });
    await succeed(wallet.operator('setup', '--node', 'west', '--yes'));
    await wallet.operator('refresh');
    await putAll(wallet, ['north', WEST]);
    expect((await settle(wallet, ['north', WEST])).json).toMatchObject({ committed: 3 });
    await confirmAll(wallet, ['north', WEST], 3);
    await settle(wallet, ['north', WEST]);
    expect(await wallet.heldEpochs('north')).toEqual([3]);
    expect((await finish(wallet)).code).toBe('server-unreachable');
    expect((await finish(wallet, '--lost', 'south')).json).toMatchObject({
      removed: ['south'],
      remainingLogins: ['south'],
    });
    await succeed(wallet.operator('verify'));
    await succeed(wallet.boot(WEST));
  });

  it('goes back to the old nodes before the new shares are confirmed, and removes the node that had joined', async () => {
    const wallet = await createWithEntryForWest();
    const all = ['north', 'south', WEST] as const;
    const original = await wallet
      .operator('reshare', '--nodes', 'north,west', '--yes')
      .then(() => wallet.bootShare('south'));
    await succeed(wallet.operator('setup', '--yes', '--secret-ids', '.'));
    await wallet.operator('refresh');
    expect((await wallet.put('south')).code).toBe('epoch-conflict');
    await putAll(wallet, ['north', WEST]);
    await settle(wallet, all);
    expect((await wallet.boot('south')).code).toBe('epoch-stale');
    expect(await wallet.heldEpochs('south')).toEqual([1]);

    const early = await wallet.on('north', 'revert', '--to', '1');
    const goBack = /quorate (shares reshare .* --threshold 2)/.exec(unwrap(early.stderr))?.[1]?.split(' ') ?? [];
    await succeed(wallet.run([...goBack, '--yes']));
    for (const node of ['north', 'south'] as const) await succeed(wallet.on(node, 'revert', '--to', '1'));
    await settle(wallet, all);
    expect(await wallet.bootShare('south')).toMatchObject({ epoch: 3, share: original.share });
    await confirmAll(wallet, ['north', 'south'], 3);
    await settle(wallet, ['north', 'south']);
    expect(unwrap((await finish(wallet)).stderr)).toContain('still stored on west');
    await settle(wallet, all);
    expect((await finish(wallet)).json).toMatchObject({ removed: ['west'], remainingLogins: [] });
    expect((await readdir(wallet.path('west'))).filter((name) => name.includes('.epoch-'))).toEqual([]);
    const role = await callPeer(westCluster.cluster, 0, 'GET', `auth/approle/role/${wallet.name}-west`, {
      token: westCluster.rootToken,
    });
    expect(role.status).toBe(404);
    await succeed(wallet.operator('verify'));
    expect(at((await wallet.operator('status')).json, 'kept')).toBeUndefined();
  });
});
