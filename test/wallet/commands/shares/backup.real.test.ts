import { execFile } from 'node:child_process';
import { appendFile, cp, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import { temporaryFolder } from '../../../support/cluster.ts';
import { at } from '../../../support/http.ts';
import {
  copyBackup,
  createStorage,
  damageFile,
  findBackup,
  listBackups,
  piecePath,
  sharedCustodians,
} from '../../../support/wallet-backup.ts';
import {
  adviceCodes,
  findingTexts,
  type Outcome,
  signChallenge,
  succeed,
  unwrap,
  type WalletFixture,
  walletFactory,
} from '../../../support/wallet-fixture.ts';
import { type NodeName, NODES } from '../../../support/wallet.ts';

const createWallet = walletFactory();
const custodians = sharedCustodians();

/** A wallet whose epoch 1 is committed and backed up. */
async function createBackedUp() {
  const { storage, nodes } = await custodians.plan();
  const wallet = await createWallet({ nodes });
  const shares = await wallet.commit();
  return { wallet, storage, nodes, shares, backup: await findBackup(storage, 'north', 1) };
}

describe('the backup gate', () => {
  it('commits no epoch that a node could not back up', async () => {
    const { wallet, nodes, storage } = await createBackedUp();
    const { backup } = nodes.south;
    const wrongKey = backup.custodians.map((one, index) =>
      index === 0 ? { ...one, pgp: { ...one.pgp, fingerprint: 'A'.repeat(40) } } : one,
    );
    for (const node of NODES) await succeed(wallet.put(node));
    for (const [code, broken] of [
      ['file-missing', custodians.describe('south', [storage, join(storage, 'unmounted')])],
      ['policy', custodians.describe('south', [wallet.path('south')])],
      ['key-unusable', { ...backup, custodians: wrongKey }],
    ] as const) {
      await wallet.configure({ nodes: { ...nodes, south: { backup: broken } } });
      expect((await wallet.settle()).json).toMatchObject({ committed: 1, next: 2 });
      expect((await wallet.on('south', 'refresh')).code).toBe(code);
    }
    await wallet.configure({ nodes });
    expect((await wallet.settle()).json).toMatchObject({ committed: 2 });
    expect((await readdir(storage)).filter((name) => name.startsWith('.'))).toEqual([]);
  });

  it("retires nothing on any node while one node's backup folder is missing", async () => {
    const { wallet, nodes } = await createBackedUp();
    const mount = join(await createStorage(), 'unmounted');
    // South signs the commit record first, and loses its storage before the epoch is committed.
    for (const node of NODES) await succeed(wallet.put(node));
    await wallet.operator('refresh');
    expect((await wallet.on('south', 'refresh')).json).toMatchObject({ did: ['signed epoch 2'] });
    await wallet.configure({ nodes: { ...nodes, south: { backup: custodians.describe('south', [mount]) } } });
    await wallet.settle();
    expect((await wallet.on('south', 'refresh')).code).toBe('file-missing');
    await wallet.operator('refresh');
    expect(await wallet.on('north', 'refresh')).toMatchObject({ status: 3, json: { waitsFor: 'backups' } });
    expect(adviceCodes(await wallet.operator('status'))).toEqual(['backup-missing', 'epoch-kept']);
    expect((await wallet.operator('verify')).status).toBe(5);
    for (const node of NODES) {
      const signature = signChallenge((await wallet.bootShare(node)).challenge);
      expect((await wallet.on(node, 'confirm', '--signature', signature)).code).toBe('backup-missing');
    }
    await wallet.settle();
    for (const node of NODES) expect(await wallet.heldEpochs(node)).toEqual([1, 2]);

    await mkdir(mount);
    await wallet.settle();
    expect(await wallet.confirm()).toMatchObject({ status: 0, json: { advice: [] } });
    for (const node of NODES) expect(await wallet.heldEpochs(node)).toEqual([2]);
  });
});

describe('shares backup', () => {
  it('copies the existing backup to the folder of --to, once', async () => {
    const { wallet, backup } = await createBackedUp();
    const usb = await createStorage();
    const copy = () => wallet.on('north', 'backup', '--to', usb, '--region', 'safe');
    const present = { folder: backup, written: false };
    expect((await copy()).json).toMatchObject({ epoch: 1, copies: [present, { written: true, region: 'safe' }] });
    expect((await copy()).json).toMatchObject({ copies: [present, { written: false }] });
    const copied = await findBackup(usb, 'north', 1);
    expect(await readFile(join(copied, 'shares.pgp'))).toEqual(await readFile(join(backup, 'shares.pgp')));
  });

  it('needs a usable --to where quorate.yaml names no folder', async () => {
    const wallet = await createWallet({ nodes: { north: { backup: custodians.describe('north', []) } } });
    await wallet.commit();
    expect(adviceCodes(await wallet.operator('status'))).toEqual(['backup-missing']);
    expect((await wallet.on('north', 'backup')).code).toBe('usage');
    expect((await wallet.on('north', 'backup', '--to', 'absent')).code).toBe('file-missing');
    expect((await wallet.on('north', 'backup', '--to', 'north')).code).toBe('policy');
    await succeed(wallet.on('north', 'backup', '--to', await createStorage()));
    expect(await wallet.settle()).toMatchObject({ status: 0, json: { advice: [] } });
  });

  it('replaces a copy that verify --node reports as damaged', async () => {
    const { wallet, storage } = await createBackedUp();
    for (const file of ['shares.pgp', 'pieces/bert.pgp', 'manifest.json', 'manifest.sig']) {
      const { json } = await succeed(wallet.on('north', 'backup'));
      await succeed(wallet.on('north', 'verify'));
      await damageFile(join(String(at(json, 'copies', 0, 'folder')), file));
      const verified = await wallet.on('north', 'verify');
      expect(verified.status, file).toBe(5);
      expect(findingTexts(verified, 'wrong')).toEqual([expect.stringContaining('quorate shares backup')]);
    }
    expect((await wallet.on('north', 'backup')).json).toMatchObject({ copies: [{ written: true }] });
    await succeed(wallet.on('north', 'verify'));
    expect(await listBackups(storage, 'north', 1)).toHaveLength(5);
  });

  it('writes the other copies when one folder is missing, and fails', async () => {
    const { wallet } = await createBackedUp();
    const usb = await createStorage();
    expect((await wallet.on('north', 'backup', '--to', 'absent', '--to', usb)).code).toBe('file-missing');
    expect(await listBackups(usb, 'north', 1)).toHaveLength(1);
  });

  it("is written again by the node's refresh when it is gone", async () => {
    const { wallet, backup } = await createBackedUp();
    await rm(backup, { recursive: true });
    expect((await wallet.on('north', 'verify')).status).toBe(5);
    await succeed(wallet.on('north', 'refresh'));
    await succeed(wallet.on('north', 'verify'));
  });

  it('creates a new backup when the custodians change', async () => {
    const { wallet, storage, nodes, backup } = await createBackedUp();
    const north = { backup: custodians.describe('north', [storage], ['Anna', 'Bert']) };
    await wallet.configure({ nodes: { ...nodes, north } });
    expect(adviceCodes(await wallet.operator('status'))).toEqual(['backup-missing']);
    expect((await wallet.on('north', 'verify')).status).toBe(5);
    expect(await wallet.settle()).toMatchObject({ status: 0, json: { advice: [] } });
    const [created = ''] = (await listBackups(storage, 'north', 1)).filter((folder) => folder !== backup);
    expect(await readdir(join(created, 'pieces'))).toEqual(['anna.pgp', 'bert.pgp']);
    expect(await custodians.readPiece(created, 'Anna')).not.toBe(await custodians.readPiece(backup, 'Anna'));
  });

  describe('writes nothing', () => {
    let wallet: WalletFixture;
    beforeAll(async () => {
      wallet = await createWallet();
      await wallet.commit();
    });

    it('when a custodian serves two nodes', async () => {
      const { storage, nodes } = await custodians.plan();
      const south = { backup: custodians.describe('south', [storage], ['Dora', 'Anna']) };
      await wallet.configure({ nodes: { ...nodes, south } });
      expect((await wallet.on('north', 'backup')).code).toBe('policy');
      expect((await wallet.on('south', 'refresh')).code).toBe('policy');
      expect(await readdir(storage)).toEqual([]);
    });

    it('when a key file does not have the pinned fingerprint', async () => {
      const { storage, nodes } = await custodians.plan();
      const { backup } = nodes.north;
      const swapped = backup.custodians.map((one) =>
        one.name === 'Bert' ? { ...one, pgp: { ...one.pgp, file: custodians.person('Emil').pgpFile } } : one,
      );
      await wallet.configure({ nodes: { north: { backup: { ...backup, custodians: swapped } } } });
      expect((await wallet.on('north', 'backup')).code).toBe('key-unusable');
      expect(await readdir(storage)).toEqual([]);
    });
  });
});

describe('the survival table of shares status', () => {
  const sameDisk = (): Promise<string> => temporaryFolder('/dev/shm');
  const inRegion = async (region: string): Promise<object> => ({ folder: await createStorage(), region });

  it.each<[string, ((node: NodeName) => Promise<unknown>) | undefined, object]>([
    ['without backups', undefined, { disk: 'no', cluster: 'no', region: 'no' }],
    ["with copies on the nodes' disks", sameDisk, { disk: 'unknown', cluster: 'yes', region: 'unknown' }],
    ["with copies in the nodes' regions", inRegion, { disk: 'yes', cluster: 'yes', region: 'no' }],
    ['with copies in another region', () => inRegion('west'), { disk: 'yes', cluster: 'yes', region: 'yes' }],
  ])('assesses a wallet %s', async (_title, createCopy, expected) => {
    const settings = async (node: NodeName) =>
      createCopy === undefined ? {} : { backup: custodians.describe(node, [await createCopy(node)]) };
    const wallet = await createWallet({ nodes: { north: await settings('north'), south: await settings('south') } });
    await wallet.commit();
    const { json, stderr } = await succeed(wallet.operator('status'));
    const rows = at(json, 'survival') as { loss: string; survives: string }[];
    const table = Object.fromEntries(rows.map(({ loss, survives }) => [loss, survives]));
    expect(table).toEqual({ hsm: 'not applicable', ...expected });
    expect(stderr.includes('warning')).toBe(createCopy === undefined);
  });

  it("follows the node's latest read-back, and the copies in quorate.yaml", async () => {
    const [near, far, usb] = [await createStorage(), await inRegion('west'), await createStorage()];
    const south = { backup: custodians.describe('south', [await inRegion('west')]) };
    const withCopies = (...copies: readonly unknown[]) => ({
      nodes: { north: { backup: custodians.describe('north', copies) }, south },
    });
    const wallet = await createWallet(withCopies(near, far));
    const assess = async (): Promise<string> =>
      (at((await wallet.operator('status')).json, 'survival') as { survives: string }[])
        .map((one) => one.survives)
        .join();
    await wallet.commit();
    expect(await assess()).toBe('yes,not applicable,yes,yes');
    expect(unwrap((await wallet.run(['shares', 'status', wallet.name])).stdout)).toMatch(/read back on \d{4}-/);

    await wallet.configure(withCopies(near));
    expect(await assess()).toBe('yes,not applicable,yes,unknown');
    await succeed(wallet.on('north', 'backup', '--to', usb, '--region', 'safe'));
    expect(await assess()).toBe('yes,not applicable,yes,yes');
    await succeed(wallet.on('north', 'refresh'));
    expect(await assess()).toBe('yes,not applicable,yes,unknown');

    await rename(near, `${near}.unmounted`);
    expect((await wallet.on('north', 'backup')).code).toBe('file-missing');
    expect(await assess()).toBe('no,not applicable,no,no');
    expect((await wallet.operator('verify')).status).toBe(5);
    await rename(`${near}.unmounted`, near);
    expect(await wallet.settle()).toMatchObject({ status: 0, json: { advice: [] } });

    await appendFile(wallet.path('quorate.yaml'), 'readiness: { max-age-days: { backup: 0 } }\n');
    expect(await assess()).toBe('unknown,not applicable,unknown,unknown');
    expect(findingTexts(await succeed(wallet.operator('verify')), 'open').join()).toContain('is older than 0 days');

    await wallet.configure(withCopies(usb));
    expect(adviceCodes(await wallet.operator('status'))).toEqual(['backup-missing']);
  });
});

describe('a backup', () => {
  let made: Awaited<ReturnType<typeof createBackedUp>>;
  beforeAll(async () => {
    made = await createBackedUp();
  });

  describe('is opened by the recipe in its README.txt', () => {
    /** Runs the indented commands of the recipe as they are written. @returns the folder that they ran in. */
    async function followRecipe(names: readonly string[]): Promise<string> {
      const cwd = await copyBackup(made.backup);
      const recipe = (await readFile(join(cwd, 'README.txt'), 'utf8')).split('Without quorate')[1] ?? '';
      const [decrypt = '', combine = ''] = recipe.match(/(?:^ {2}.*\n)+/gm) ?? [];
      const run = (script: string, home: string) =>
        promisify(execFile)('sh', ['-ec', script], { cwd, env: { PATH: process.env['PATH'], GNUPGHOME: home } });
      for (const name of names)
        await run(decrypt.replace('NAME', name.toLowerCase()), custodians.person(name).gnupgHome);
      await run(combine, custodians.person('Emil').gnupgHome);
      return cwd;
    }

    it.each([
      ['Anna', 'Bert'],
      ['Cora', 'Anna'],
      ['Bert', 'Cora'],
    ])('with the pieces of %s and %s', async (...names) => {
      expect(await readFile(join(await followRecipe(names), 'share'), 'base64')).toBe(made.shares.north);
    });

    it('but not with one piece', async () => {
      await expect(followRecipe(['Anna'])).rejects.toThrow('gpg: ');
    });
  });

  describe('in shares drill', () => {
    const drill = (backup: string, name: string, keyOf = name): Promise<Outcome> =>
      made.wallet.run(
        ['shares', 'drill', backup, '--as', name, '--key', custodians.person(keyOf).sshKeyFile, '--format', 'json'],
        { GNUPGHOME: custodians.person(name).gnupgHome },
      );
    const summarise = (backup: string): Promise<Outcome> =>
      made.wallet.run(['shares', 'drill', backup, '--format', 'json']);

    it('passes once a threshold of custodians has signed a drill', async () => {
      const backup = await copyBackup(made.backup);
      expect((await summarise(backup)).status).toBe(5);
      for (let time = 0; time < 2; time += 1) await succeed(drill(backup, 'Anna'));
      expect((await summarise(backup)).status).toBe(5);
      await succeed(drill(backup, 'Cora'));
      expect(await summarise(backup)).toMatchObject({
        status: 0,
        json: { custodians: [{ current: true }, { name: 'Bert', drilled: null }, { current: true }], invalid: [] },
      });
    });

    it('passes on a copy with Windows line ends, and fails on one without its shares', async () => {
      const backup = await copyBackup(made.backup);
      for (const name of ['Anna', 'Cora']) await succeed(drill(backup, name));
      for (const file of (await readdir(backup, { recursive: true })).filter((one) => /\.\w+$/.test(one))) {
        if (file === 'shares.pgp') continue;
        await writeFile(join(backup, file), (await readFile(join(backup, file), 'utf8')).replaceAll('\n', '\r\n'));
      }
      await succeed(drill(backup, 'Bert'));
      expect(await summarise(backup)).toMatchObject({ status: 0, json: { invalid: [], damaged: [] } });
      await damageFile(join(backup, 'shares.pgp'));
      expect(await summarise(backup)).toMatchObject({ status: 5, json: { damaged: [expect.any(String)] } });
    });

    it("needs only the manifest and the custodian's own piece, without a quorate.yaml", async () => {
      const backup = await copyBackup(made.backup);
      for (const file of [join(backup, 'shares.pgp'), piecePath(backup, 'Bert')]) await rm(file);
      const env = { GNUPGHOME: custodians.person('Anna').gnupgHome };
      const drilled = await made.wallet.run(['shares', 'drill', '.', '--as', 'anna', '--format', 'json'], env, backup);
      expect(drilled).toMatchObject({ status: 0, json: { custodian: 'Anna', file: null } });
      expect(drilled.stderr).toContain('warning');
    });

    it('records nothing for a wrong key or a damaged piece', async () => {
      const backup = await copyBackup(made.backup);
      expect((await drill(backup, 'Anna', 'Bert')).code).toBe('key-unusable');
      const asAnna = ['shares', 'drill', backup, '--as', 'Anna', '--key', custodians.person('Anna').sshKeyFile];
      const withoutPgpKey = await made.wallet.run(asAnna, { GNUPGHOME: custodians.person('Bert').gnupgHome });
      expect(withoutPgpKey.code).toBe('share-undecryptable');
      expect((await drill(backup, 'Dora')).code).toBe('share-owner');
      await damageFile(piecePath(backup, 'Cora'));
      expect((await drill(backup, 'Cora')).code).toBe('backup-invalid');
      expect(await readdir(backup)).not.toContain('drills');
    });

    it("does not count another backup's drills", async () => {
      const [backup, { wallet, backup: other }] = [await copyBackup(made.backup), await createBackedUp()];
      for (const name of ['Anna', 'Bert']) {
        const key = custodians.person(name).sshKeyFile;
        await succeed(wallet.run(['shares', 'drill', other, '--as', name, '--key', key], custodians.env));
      }
      await cp(join(other, 'drills'), join(backup, 'drills'), { recursive: true });
      const { status, json } = await summarise(backup);
      expect([status, at(json, 'invalid')]).toEqual([
        5,
        [expect.stringMatching(/^anna-/), expect.stringMatching(/^bert-/)],
      ]);
    });

    it('is reported by the node, and stops counting with its age, its custodians and its epoch', async () => {
      const { wallet, storage, nodes, backup } = await createBackedUp();
      const drillAs = (name: string) =>
        succeed(
          wallet.run(
            ['shares', 'drill', backup, '--as', name, '--key', custodians.person(name).sshKeyFile],
            custodians.env,
          ),
        );
      const check = () => wallet.run(['shares', 'drill', backup, '--format', 'json']);
      for (const name of ['Anna', 'Bert']) await drillAs(name);
      expect(await check()).toMatchObject({ status: 0, json: { outdated: null } });
      await succeed(wallet.on('north', 'backup'));
      const drills = [{ custodian: 'Anna' }, { custodian: 'Bert' }];
      expect((await wallet.operator('status')).json).toMatchObject({
        nodes: [{ backup: { drills } }, { backup: { drills: [] } }],
      });

      await appendFile(wallet.path('quorate.yaml'), 'readiness: { max-age-days: { drill: 0 } }\n');
      expect((await check()).status).toBe(5);
      await wallet.configure({
        nodes: { ...nodes, north: { backup: custodians.describe('north', [storage], ['Anna', 'Bert']) } },
      });
      expect(await check()).toMatchObject({
        status: 5,
        json: { outdated: expect.stringContaining('custodians') as unknown },
      });
      await wallet.configure({ nodes });
      await wallet.commit();
      expect(await check()).toMatchObject({
        status: 5,
        json: { outdated: expect.stringContaining('epoch 2') as unknown },
      });
      expect((await drillAs('Cora')).stderr).toContain('outdated');
    });

    it("fails for a drill in another custodian's name, although a threshold has drilled", async () => {
      const backup = await copyBackup(made.backup);
      await succeed(drill(backup, 'Bert'));
      const file = String(at((await drill(backup, 'Anna')).json, 'file'));
      const renamed = join(backup, 'drills', 'cora.json');
      await writeFile(renamed, (await readFile(file, 'utf8')).replace('Anna', 'Cora'));
      await cp(`${file}.sig`, `${renamed}.sig`);
      expect(await summarise(backup)).toMatchObject({ status: 5, json: { invalid: ['cora.json'] } });
    });
  });
});
