// Servers: openbao (the snapshots are of OpenBao clusters)
import { copyFile, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { parseCustodianReceipt } from '../../src/ceremony-protocol/messages/custodian-receipt.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { atThisEnd } from '../support/at-end.ts';
import { type LiveCluster, temporaryFolder } from '../support/cluster.ts';
import { gnupgHome } from '../support/gnupg.ts';
import { at } from '../support/http.ts';
import { copyReleased, listReleased, releasedCluster, releasedJson, type ReleasedKeys } from '../support/released.ts';
import { pieceOptions } from '../support/wallet-backup.ts';
import { type Clusters, findingTexts, succeed, WalletFixture } from '../support/wallet-fixture.ts';
import { bootHere, handedOver, type NodeName, NODES, shareOf } from '../support/wallet.ts';

/** The wallets of d52d2e56, on clusters that are restored from its snapshots. */

const WALLET = 'd52d2e56/wallet';

let clusters: Clusters;
/** A GnuPG home with the keys of all backup custodians. */
let gnupgPath: string;

const encode = (text: string): string => Buffer.from(text).toString('base64');
const findFile = (pattern: string): string => listReleased(WALLET, pattern)[0] ?? '';

beforeAll(async () => {
  const keys = releasedJson(`${WALLET}/clusters.json`) as Readonly<Record<NodeName, ReleasedKeys>>;
  const restore = (node: NodeName): Promise<LiveCluster> =>
    releasedCluster(`${WALLET}/${findFile(`snapshots/${node}-*.snap`)}`, keys[node]);
  const [north, south, home, folder] = await Promise.all([
    restore('north'),
    restore('south'),
    gnupgHome(),
    copyReleased(WALLET),
  ]);
  atThisEnd(() => home.remove());
  await home.gpg('--import', ...listReleased(WALLET, 'keys/*.secret.asc').map((file) => join(folder, file)));
  [clusters, gnupgPath] = [{ north, south }, home.path];
});

/** Copies the operator's folder, adds the files of `overlays`, and points quorate.yaml at the restored clusters. */
async function openWallet(name: string, ...overlays: readonly string[]): Promise<WalletFixture> {
  const wallet = new WalletFixture(name, await copyReleased(WALLET, ...overlays), clusters);
  wallet.env = { GNUPGHOME: gnupgPath };
  const config = parse(await readFile(wallet.path('quorate.yaml'), 'utf8')) as object;
  for (const node of NODES) {
    const { peers, caFile } = clusters[node].cluster;
    Object.assign(at(config, 'clusters', node, 'peers', 0) as object, { address: peers[0]?.address });
    await copyFile(caFile, wallet.path(`${node}.ca.pem`));
  }
  await writeFile(wallet.path('quorate.yaml'), renderYaml(config));
  return wallet;
}

describe('a wallet of d52d2e56 with backups, a revert and a replaced signing key', () => {
  // A restore changes the store, so the tests share the nodes' folders.
  let wallet: WalletFixture;

  beforeAll(async () => {
    wallet = await openWallet('treasury');
  });

  it('has all its statements accepted', async () => {
    const node = { staged: [2, 3], acknowledged: [2, 3], backedUp: [2, 3], confirmed: [3], retired: [2], lost: [] };
    expect((await succeed(wallet.operator('status'))).json).toMatchObject({
      committed: 3,
      settled: true,
      nodes: [
        { ...node, evidence: { type: 'signature', algorithm: 'ed25519' } },
        { ...node, evidence: { type: 'decision', by: 'Erin', reason: 'tested by hand' } },
      ],
    });
    await succeed(wallet.operator('status', '--export', 'now.json'));
    const exported: unknown = JSON.parse(await readFile(wallet.path('now.json'), 'utf8'));
    expect(exported).toEqual(releasedJson(`${WALLET}/statements.json`));
    await succeed(wallet.operator('verify'));
  });

  it.each(NODES)('verifies the share and the backup of %s, which boots with its share', async (node) => {
    expect(findingTexts(await succeed(wallet.on(node, 'verify')), 'wrong')).toEqual([]);
    expect(await wallet.bootShare(node)).toMatchObject({ epoch: 3, share: encode(shareOf(node, 1)) });
  });

  it('gives a program the same document as the release did', async () => {
    expect((await succeed(wallet.boot('north'))).shares).toMatchObject(
      at(releasedJson(`${WALLET}/handover.json`), 'shares') as object,
    );
  });

  it("boots with the variables of the release's systemd unit, and without quorate.yaml", async () => {
    const unit = await readFile(wallet.path('north.service'), 'utf8');
    const credentials = await temporaryFolder();
    await copyFile(wallet.path('north.secret-id'), join(credentials, 'secret-id'));
    await copyFile(wallet.path('north.ca.pem'), join(credentials, 'ca.pem'));
    const variables = [...unit.matchAll(/^Environment="?(\w+)=(.*?)"?$/gm)].map(
      ([, name = '', value = '']) => [name, value.replace('%d', credentials)] as const,
    );
    const booted = await bootHere(['--wait', '0'], credentials, {
      ...Object.fromEntries(variables),
      BAO_ADDR: clusters.north.cluster.peers[0]?.address ?? '',
      QUORATE_NODE_HOME: wallet.path('north'),
    });
    expect(booted.status, booted.stderr).toBe(0);
    expect(handedOver(booted.handed)).toEqual([`3: ${shareOf('north', 1)}`]);
  });

  it('boots with the exported statements after the loss of a state file', async () => {
    await rm(wallet.path('south/treasury.state.json'));
    const words = ['--node', 'south', '--home', 'south', '--wait', '0', '--acknowledgements', 'statements.json'];
    const booted = await bootHere(words, wallet.folder);
    expect(booted.status, booted.stderr).toBe(0);
    expect(handedOver(booted.handed)).toEqual([`3: ${shareOf('south', 1)}`]);
  });

  it.each([
    ['north', ['Bert', 'Cora']],
    ['south', ['Dora', 'Emil']],
  ] as const)('restores the exact share of %s from its backup', async (node, custodians) => {
    const backup = findFile(`backups/*-${node}-*`);
    await wallet.loseEpochKey(node, 3);
    await succeed(
      wallet.run(wallet.words(node, 'restore', '--backup', backup, ...pieceOptions(backup, ...custodians))),
    );
    expect(await wallet.bootShare(node)).toMatchObject({ epoch: 3, share: encode(shareOf(node, 1)) });
  });

  it('accepts the signed drills of a backup', async () => {
    const backup = findFile('backups/*-north-*');
    const readTime = (name: string): unknown =>
      at(releasedJson(`${WALLET}/${findFile(`${backup}/drills/${name}-*.json`)}`), 'time');
    // The exit status is ignored, because a drill counts for only a year.
    expect((await wallet.run(['shares', 'drill', backup, '--format', 'json'])).json).toMatchObject({
      custodians: [
        { name: 'Anna', drilled: readTime('anna') },
        { name: 'Bert', drilled: readTime('bert') },
        { name: 'Cora', drilled: null },
      ],
      invalid: [],
      damaged: [],
    });
  });

  it('answers the invitation to a restore as the release did', async () => {
    const words = String(at(releasedJson(`${WALLET}/expected.json`), 'words'));
    const options = ['--as', 'Anna', '--key', 'keys/anna.ssh', '--words', words, '--receipt', 'now.receipt'];
    await succeed(wallet.run(['ceremony', 'join', findFile('handover/*.invitation'), ...options]));
    const readReceipt = async (file: string) => parseCustodianReceipt(await readFile(wallet.path(file), 'utf8')).body;
    const { time: _time, piece: _piece, ...released } = await readReceipt('handover/anna.receipt.taken');
    expect(await readReceipt('now.receipt')).toMatchObject(released);
  });

  it('is found in the signed separation exports', async () => {
    const files = NODES.map((node) => `${node}.separation.json`);
    const { json } = await wallet.run([
      'separation',
      'prove',
      ...files,
      '--allowed-signers',
      'signers',
      '--format',
      'json',
    ]);
    expect(json).toMatchObject({ exports: [{ signedBy: 'Erin' }, { signedBy: 'Erin' }], breaches: [], principals: 4 });
    for (const node of NODES) {
      const reach = [{ wallet: 'treasury', node, powers: ['read', 'overwrite'], direct: true }];
      expect(at(json, 'rows')).toContainEqual(expect.objectContaining({ who: `approle treasury-${node}`, reach }));
    }
  });
});

describe('a FROST wallet of d52d2e56', () => {
  it('finishes a refresh with the share that the released quorate/node wrote', async () => {
    const wallet = await openWallet('frost', 'd52d2e56/frost');
    const confirmed = { confirmed: [2], evidence: { type: 'commitment' } };
    expect((await wallet.operator('status')).json).toMatchObject({ next: 3, nodes: [confirmed, confirmed] });
    for (const node of NODES) expect(await wallet.bootShare(node)).toMatchObject({ epoch: 2 });
    await succeed(wallet.on('south', 'put', '--from-json', '--share-file', 'frost-south.json'));
    expect(await wallet.settle()).toMatchObject({ status: 0, json: { committed: 3, settled: true } });
    // A boot checks the share against the Feldman commitment.
    expect(await wallet.bootShare('north')).toMatchObject({ epoch: 3 });
    expect(await wallet.bootShare('south')).toMatchObject(releasedJson('d52d2e56/frost/frost-south.json') as object);
  });
});

describe('a wallet of d52d2e56 with a share that is stored in parts', () => {
  it('boots with the whole share, and finishes a refresh that one node has signed', async () => {
    const wallet = await openWallet('large', 'd52d2e56/large-share');
    const text = gunzipSync(await readFile(wallet.path('entries.json.gz'))).toString();
    const stores = JSON.parse(text) as Readonly<Record<NodeName, Readonly<Record<string, unknown>>>>;
    for (const node of NODES) {
      for (const [path, data] of Object.entries(stores[node])) {
        const { status } = await wallet.asRoot(node, 'POST', `mpc/data/${path}`, { data, options: { cas: 0 } });
        expect(status, path).toBe(200);
      }
    }
    const confirmed = { confirmed: [2], evidence: { type: 'verifier' } };
    expect((await wallet.operator('status')).json).toMatchObject({ next: 3, nodes: [confirmed, confirmed] });
    const { epoch, index, share } = await wallet.bootShare('north');
    expect([epoch, index]).toEqual([2, (2n ** 200n).toString()]);
    expect(Buffer.from(share, 'base64').equals(Buffer.alloc(286 << 10, 'north'))).toBe(true);
    expect(await wallet.settle()).toMatchObject({ status: 0, json: { committed: 3, settled: true } });
    for (const node of NODES) expect((await wallet.bootShare(node)).share).toBe(encode(shareOf(node, 3)));
  });
});
