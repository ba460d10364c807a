// Servers: openbao (the snapshots are of OpenBao clusters)
import { chmod, cp, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { loadRoster } from '../../src/ceremony-protocol/roster/roster.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { decodeBlobInfo } from '../../src/hsm/kms/protobuf-messages.ts';
import type { SimulatedCustodian } from '../../src/local-cluster/simulated-custodians.ts';
import { atThisEnd } from '../support/at-end.ts';
import { callPeer, initialisedCluster, type LiveCluster, temporaryFolder } from '../support/cluster.ts';
import { faultsOf } from '../support/completion.ts';
import { gnupgHome } from '../support/gnupg.ts';
import { at } from '../support/http.ts';
import { installed, launched, type Stanza } from '../support/kms.ts';
import { type Ended, quorateHere, startQuorate } from '../support/quorate.ts';
import { RELEASED, releasedCluster, releasedJson, type ReleasedKeys } from '../support/released.ts';
import { opensCold, prepareRotation, restarting, underWay } from '../support/rotation.ts';
import { findBackup, pieceOptions, sharedCustodians } from '../support/wallet-backup.ts';
import { type Clusters, PUBLIC_KEY, succeed, WalletFixture } from '../support/wallet-fixture.ts';
import { asNode, handedOver, type NodeName, NODES, shareOf } from '../support/wallet.ts';

/** What the released version wrote opens whole in this one. Each test works on a copy. */

async function copyOf(name: string): Promise<string> {
  const folder = join(await temporaryFolder(), name);
  await cp(join(RELEASED, name), folder, { recursive: true });
  return folder;
}

function run(cwd: string, ...args: readonly string[]): Promise<Ended> {
  return startQuorate(args, { cwd, launcher: true }).ended;
}

describe('records of the released version', () => {
  it('are sound and can be reported, one of every kind', async () => {
    const folder = await copyOf('ceremonies');
    const kinds = (await readdir(folder, { withFileTypes: true })).filter((one) => one.isDirectory());
    expect(kinds).toHaveLength(10);
    for (const { name } of kinds) {
      expect(await faultsOf(join(folder, name)), name).toEqual([]);
      const page = await quorateHere(['ceremony', 'report', name], { cwd: folder });
      expect(page.stdout, `${name}: ${page.stderr}`).toContain('<html');
    }
  });

  it('keep their signatures', async () => {
    const folder = await copyOf('ceremonies');
    const verified = await run(folder, 'ceremony', 'verify', 'init', '--allowed-signers', 'allowed_signers');
    expect(verified.status, verified.stdout).toBe(0);
  });
});

describe('a rotation that the released version began', () => {
  let crew: readonly SimulatedCustodian[];

  beforeAll(async () => {
    const people = join(RELEASED, 'interrupted/people');
    const home = await gnupgHome();
    atThisEnd(() => home.remove());
    const all: SimulatedCustodian[] = [];
    for (const name of ['Dora', 'Eve', 'Fay']) {
      await home.gpg('--import', join(people, `${name}.secret.asc`));
      const listing = (await home.gpg('--with-colons', '--list-keys', name)).toString();
      const fingerprint = /^fpr:{9}([0-9A-F]{40}):/m.exec(listing)?.[1] ?? '';
      const pgpFile = join(people, `${name}.asc`);
      const ssh = { sshKeyFile: '', sshPublicFile: '', sshFingerprint: '' };
      all.push({ name, folder: people, gnupgHome: home.path, pgpFile, fingerprint, ...ssh });
    }
    crew = all;
  });

  it.each([
    ['collecting', 'while it collected the old shares'],
    ['verifying', 'while the new shares were verified'],
    ['last-call', 'after its last call, whose reply it did not record'],
  ])('is resumed and ends with new shares that open the cluster (%s: killed %s)', async (name) => {
    const folder = await copyOf(`interrupted/${name}`);
    const keys = releasedJson(`interrupted/${name}/cluster.json`) as ReleasedKeys & {
      readonly newShares: Readonly<Record<string, string>>;
    };
    const rotated = name === 'last-call';
    const newShares = new Map(Object.entries(keys.newShares));
    const opening = rotated ? { ...keys, shares: [...newShares.values()] } : keys;
    const live = { ...(await releasedCluster(`interrupted/${name}/snapshot`, opening)), shares: keys.shares };
    const ceremony = await prepareRotation({
      live,
      crew,
      roster: await loadRoster(join(folder, 'roster.yaml')),
      script: {
        ceremony: 'rotate-root-key',
        shares: 3,
        threshold: 2,
        custodians: crew.map((one) => ({
          name: one.name,
          pgp: { file: `people/${one.name}.asc`, fingerprint: one.fingerprint },
        })),
      },
      onAct: restarting(live),
      setting: { scriptFolder: join(RELEASED, 'interrupted') },
      begun: { folder: join(folder, 'record'), newShares },
    });
    await ceremony.resume();
    expect(await faultsOf(ceremony.folder)).toEqual([]);
    expect(await underWay(live)).toEqual([]);
    expect(await ceremony.roster()).toMatchObject({ generation: 2, threshold: 2 });
    await opensCold(live, { shares: [...ceremony.newShares().values()], threshold: 2 }, live);
  });
});

describe('a wallet of the released version', () => {
  const custodians = sharedCustodians();
  let folder: string;
  let wallet: WalletFixture;

  beforeAll(async () => {
    folder = await copyOf('wallet/desk');
    const clusters: Partial<Record<NodeName, LiveCluster>> = {};
    const keys = releasedJson('wallet/clusters.json') as Readonly<Record<NodeName, ReleasedKeys>>;
    const config = parse(await readFile(join(folder, 'quorate.yaml'), 'utf8')) as {
      readonly clusters: Record<string, { ca: string; peers: { name: string; address: string }[] }>;
    };
    for (const name of NODES) {
      clusters[name] = await releasedCluster(`wallet/${name}.snapshot`, keys[name]);
      const { cluster, rootToken } = clusters[name];
      // The one of then was valid for a day.
      const login = `auth/approle/role/treasury-${name}/secret-id`;
      const { body } = await callPeer(cluster, 0, 'POST', login, { token: rootToken, body: {} });
      await writeFile(join(folder, `${name}.secret-id`), String(at(body, 'data', 'secret_id')));
      // Where the servers are now.
      config.clusters[name] = {
        ...config.clusters[name],
        ca: cluster.caFile,
        peers: [{ name, address: cluster.peers[0]?.address ?? '' }],
      };
    }
    await writeFile(join(folder, 'quorate.yaml'), renderYaml(config));
    await Promise.all(
      (await readdir(folder, { recursive: true, withFileTypes: true })).map((one) =>
        chmod(join(one.parentPath, one.name), one.isDirectory() ? 0o700 : 0o600),
      ),
    );
    wallet = new WalletFixture('treasury', folder, clusters as Clusters);
  });

  it('is verified, and its nodes start with their shares', async () => {
    const verified = await run(folder, 'shares', 'verify', 'treasury', '--format', 'json');
    expect(verified.status, verified.stdout + verified.stderr).toBe(0);
    for (const name of NODES) {
      const show = ['--wait', '0', '--exec', '--', '/bin/sh', '-c', 'cat <&3'];
      const booted = await run(folder, 'node', 'boot', 'treasury', ...asNode(folder, name), ...show);
      expect(booted.status, booted.stderr).toBe(0);
      expect(handedOver(booted.stdout)).toEqual([`2: ${shareOf(name, 2)}`]);
    }
  });

  it('is backed up, restored, refreshed and confirmed under its released policies', async () => {
    const { storage, nodes } = await custodians.plan();
    const config = parse(await readFile(wallet.path('quorate.yaml'), 'utf8')) as object;
    for (const name of NODES) Object.assign(at(config, 'wallets', 'treasury', 'nodes', name) as object, nodes[name]);
    // Its shares were stored without a commitment.
    Object.assign(at(config, 'wallets', 'treasury') as object, { 'public-key': PUBLIC_KEY });
    await writeFile(wallet.path('quorate.yaml'), renderYaml(config));
    expect(await wallet.settle()).toMatchObject({ status: 0, json: { committed: 2, advice: [] } });

    const restore = async (epoch: number): Promise<string> => {
      await wallet.loseEpochKey('north', epoch);
      const backup = await findBackup(storage, 'north', epoch);
      const words = wallet.words('north', 'restore', '--backup', backup, ...pieceOptions(backup, 'Anna', 'Bert'));
      await succeed(wallet.run(words, custodians.env));
      return (await wallet.bootShare('north')).share;
    };
    expect(await restore(2)).toBe(Buffer.from(shareOf('north', 2)).toString('base64'));

    const shares = await wallet.commit({ scheme: 'cggmp21' });
    for (const name of NODES) expect(await wallet.heldEpochs(name)).toEqual([2, 3]);
    await wallet.confirm();
    for (const name of NODES) expect(await wallet.heldEpochs(name)).toEqual([3]);
    expect(await restore(3)).toBe(shares.north);
    await succeed(wallet.operator('verify'));
  });
});

describe('a seal of the released version', () => {
  it('is opened by the plugin, with one token, with an RSA pair, and with two of three', async () => {
    const folder = await copyOf('seal');
    const conf = join(folder, 'softhsm2.conf');
    await writeFile(conf, `directories.tokendir = ${join(folder, 'tokens')}\nobjectstore.backend = file\n`);
    const sealed = releasedJson('seal/blobs.json') as Readonly<
      Record<string, { readonly stanza: Stanza; readonly blob: string }>
    >;
    expect(Object.keys(sealed)).toEqual(['one-token', 'rsa-pair', 'two-of-three']);
    const program = await installed();
    for (const [name, { stanza, blob }] of Object.entries(sealed)) {
      const plugin = await launched(program, { SOFTHSM2_CONF: conf }, stanza);
      const opened = await plugin.decrypt(decodeBlobInfo(new Uint8Array(Buffer.from(blob, 'base64'))));
      expect(new TextDecoder().decode(opened), name).toBe('the root key, 32 bytes of it ...');
      await plugin.stop();
    }
  });
});

describe('exports of the released version', () => {
  it('are joined into the same finding', async () => {
    const folder = await copyOf('separation');
    const files = ['north.separation.json', 'south.separation.json'];
    const proved = await run(
      folder,
      'separation',
      'prove',
      ...files,
      '--allowed-signers',
      'signers',
      '--format',
      'json',
    );
    expect(proved.status, proved.stderr).toBe(5);
    const { exports, breaches } = JSON.parse(proved.stdout) as {
      readonly exports: readonly { readonly signedBy: string }[];
      readonly breaches: readonly { readonly code: string; readonly what: string }[];
    };
    expect(exports.map(({ signedBy }) => signedBy)).toEqual(['auditor', 'auditor']);
    expect(breaches).toContainEqual(expect.objectContaining({ code: 'read-threshold' }));
  });
});

describe('the access file and the receipt of 47e7b612', () => {
  it('are set up, and written with the same fields', async () => {
    const folder = await copyOf('47e7b612/desk');
    const { cluster, rootToken: token } = await initialisedCluster({ peers: 1 });
    await callPeer(cluster, 0, 'POST', 'sys/mounts/kv', { token, body: { type: 'kv' } });
    await callPeer(cluster, 0, 'POST', 'kv/job', { token, body: { word: 'released' } });
    const there = ['--config', cluster.configFile];
    const options = { cwd: folder, env: { BAO_TOKEN: token } };
    const made = await quorateHere(['access', 'setup', 'job.yaml', '--yes', ...there], options);
    expect(made.status, made.stderr).toBe(0);
    const args = ['exec', ...there, '--kv', 'kv/job#word=WORD', '--receipt', 'now.json', '--', 'true'];
    const ended = await startQuorate(args, options).ended;
    expect(ended.status, ended.stderr).toBe(0);
    const then = { ...(releasedJson('47e7b612/desk/receipt.json') as object), ended: expect.any(String) as string };
    expect(JSON.parse(await readFile(join(folder, 'now.json'), 'utf8'))).toMatchObject(then);
  });
});
