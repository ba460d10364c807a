import { spawn } from 'node:child_process';
import { describe, expect, it, onTestFinished } from 'vitest';
import { at } from '../../../support/http.ts';
import { PROGRAM, startQuorate } from '../../../support/quorate.ts';
import { RUN_MARK } from '../../../support/run-mark.ts';
import { waitUntil } from '../../../support/wait.ts';
import { findBackup, pieceOptions, sharedCustodians } from '../../../support/wallet-backup.ts';
import {
  findingTexts,
  PUBLIC_KEY,
  succeed,
  type WalletFixture,
  walletFactory,
} from '../../../support/wallet-fixture.ts';
import { NODES } from '../../../support/wallet.ts';

const createWallet = walletFactory();
const custodians = sharedCustodians();
const MIB = 1 << 20;

async function expectNothingStored(wallet: WalletFixture): Promise<void> {
  expect((await wallet.asRoot('north', 'LIST', `mpc/metadata/${wallet.name}`)).status).toBe(404);
  expect(await wallet.heldEpochs('north')).toEqual([]);
}

describe('shares put --from-json', () => {
  it('stores every spelling of a document in the one form that boot hands over', async () => {
    const wallet = await createWallet();
    const largeIndex = (1n << 256n) - 1n;
    const piped = { share: 'AP8NCg==', scheme: 'DKLs23', index: 0, commitment: [PUBLIC_KEY, 'abcd'], run: 'Run:7f' };
    const words = wallet.words('north', 'put', '--from-json');
    await succeed(startQuorate(words, { cwd: wallet.folder, input: `${JSON.stringify(piped)}\n` }).ended);
    const commitment = [`0x${PUBLIC_KEY.toUpperCase()}`, '0XABCD'];
    const index = `0x${largeIndex.toString(16).toUpperCase()}`;
    await succeed(
      wallet.putDocument('south', { shareHex: '0x00FE0a', scheme: 'dkls23', index, commitment, run: 'Run:7f' }),
    );
    await wallet.settle();

    const indexes = { north: 0, south: largeIndex.toString() };
    const common = { epoch: 1, scheme: 'dkls23', threshold: 2, commitment: piped.commitment, run: 'Run:7f', indexes };
    expect(await wallet.bootShare('north')).toMatchObject({ ...common, index: 0, share: 'AP8NCg==' });
    expect(await wallet.bootShare('south')).toMatchObject({ ...common, index: indexes.south, share: 'AP4K' });
  });

  it('takes the values that a document lacks from the options', async () => {
    const wallet = await createWallet();
    const options = ['--scheme', 'DKLs23', '--commitment', `0x${PUBLIC_KEY}`, '--run', 'r1', '--epoch', '7'];
    await succeed(wallet.putDocument('north', { share: 'AQID' }, ...options, '--index', '0x10'));
    await succeed(wallet.putDocument('south', { share: 'BAUG', index: 2, scheme: 'dkls23', epoch: 7 }, ...options));
    await wallet.settle();
    expect(await wallet.bootShare('north')).toMatchObject({
      epoch: 7,
      scheme: 'dkls23',
      commitment: [PUBLIC_KEY],
      run: 'r1',
      indexes: { north: 16, south: 2 },
      share: 'AQID',
    });
  });

  it('stores nothing for a bad document', async () => {
    const wallet = await createWallet();
    const good = { share: 'AQID', scheme: 'opaque', index: 1 };
    const cases = [
      ['', 'share-invalid'],
      [`starting\n${JSON.stringify(good)}`, 'share-invalid'],
      [JSON.stringify(good).slice(0, -4), 'share-invalid'],
      [{ ...good, share: 'not base64!' }, 'share-invalid'],
      [{ ...good, share: '' }, 'share-invalid'],
      [{ ...good, share: Buffer.alloc(4 * MIB + 1).toString('base64') }, 'share-invalid'],
      [{ ...good, shareHex: '010203' }, 'share-invalid'],
      [{ ...good, share: undefined, shareHex: '012' }, 'share-invalid'],
      [{ ...good, index: -1 }, 'share-invalid'],
      [{ ...good, index: 2 ** 60 }, 'share-invalid'],
      [{ ...good, index: (1n << 256n).toString() }, 'share-invalid'],
      [{ ...good, commitment: PUBLIC_KEY }, 'share-invalid'],
      [{ ...good, comitment: [PUBLIC_KEY] }, 'share-invalid'],
      [{ ...good, epoch: 0 }, 'share-invalid'],
      [{ ...good, scheme: undefined }, 'usage'],
    ] as const;
    for (const [position, [document, code]] of cases.entries()) {
      expect((await wallet.putDocument('north', document)).code, `case ${position}`).toBe(code);
    }
    await expectNothingStored(wallet);
  });

  it('stores nothing when an option contradicts the document', async () => {
    const wallet = await createWallet();
    expect(await wallet.put('north', { index: 1 }, '--index', '2')).toMatchObject({ status: 1, code: 'usage' });
    await expectNothingStored(wallet);
  });

  it.each(['--index=x', '--commitment=xyz', '--run=a b', '--epoch=0', '--wait=soon', '--node=nroth'])(
    'refuses %s without waiting for the pipe',
    async (option) => {
      const wallet = await createWallet();
      const node = option.startsWith('--node') ? [] : ['--node', 'north'];
      const words = ['shares', 'put', wallet.name, ...node, '--home', 'north', '--from-json', option];
      // Standard input stays open, so a command that reads it first never exits.
      const child = spawn(process.execPath, [...PROGRAM, ...words], { cwd: wallet.folder, env: RUN_MARK });
      onTestFinished(() => void child.kill('SIGKILL'));
      await waitUntil('the command exits', () => child.exitCode !== null);
      expect(child.exitCode).toBe(1);
    },
  );
});

describe('shares put without --epoch', () => {
  it('stages the epoch after the committed one', async () => {
    const wallet = await createWallet();
    await wallet.commit({ epoch: 4 });
    expect((await wallet.put('north')).json).toMatchObject({ epoch: 5, staged: true });
  });

  it('stages no new epoch when it is repeated with the committed share', async () => {
    const wallet = await createWallet();
    const { north: share } = await wallet.commit();
    expect(await wallet.put('north', { share })).toMatchObject({ status: 0, json: { epoch: 1 } });
    expect(await wallet.heldEpochs('north')).toEqual([1]);
  });
});

describe('a run id', () => {
  it('keeps the shares of two runs from being committed together', async () => {
    const wallet = await createWallet();
    await succeed(wallet.put('north', { run: 'first', epoch: 1 }));
    await succeed(wallet.put('south', { run: 'second', epoch: 1 }));
    expect((await wallet.settle()).json).toMatchObject({ committed: 0 });
    expect((await wallet.boot('north')).code).toBe('epoch-uncommitted');
  });

  it('brings the nodes to one epoch after a run that only one of them stored', async () => {
    const wallet = await createWallet();
    await succeed(wallet.put('north', { run: 'failed' }));
    await wallet.settle();
    const shares = await wallet.commit({ run: 'repeated' });
    for (const node of NODES) {
      expect(await wallet.bootShare(node)).toMatchObject({ epoch: 2, run: 'repeated', share: shares[node] });
      expect(await wallet.heldEpochs(node)).toEqual([2]);
    }
  });
});

describe('a share above the size of a Raft entry', () => {
  async function listParts(wallet: WalletFixture): Promise<string[]> {
    const { body } = await wallet.asRoot('north', 'LIST', `mpc/metadata/${wallet.name}/parts`);
    return (at(body, 'data', 'keys') ?? []) as string[];
  }
  const epochsWithParts = async (wallet: WalletFixture): Promise<number[]> => [
    ...new Set((await listParts(wallet)).map((name) => Number.parseInt(name, 10))),
  ];

  /** Commits a large share of north; south's is small, to save time. @returns north's share. */
  async function commitLarge(wallet: WalletFixture, bytes: number): Promise<string> {
    const share = Buffer.alloc(bytes, crypto.randomUUID()).toString('base64');
    await succeed(wallet.put('north', { share }));
    await succeed(wallet.put('south'));
    await wallet.settle();
    return share;
  }

  it('is backed up, restored, kept and retired at 4 MiB, and leaves no parts behind', async () => {
    const wallet = await createWallet();
    const { storage, nodes } = await custodians.plan();
    await wallet.setUp({ nodes });
    const share = await commitLarge(wallet, 4 * MIB);
    // Compared as a boolean, because a difference would print megabytes.
    const bootsShare = async (): Promise<boolean> => (await wallet.bootShare('north')).share === share;
    expect(await bootsShare()).toBe(true);

    await wallet.loseEpochKey('north', 1);
    const backup = await findBackup(storage, 'north', 1);
    const restore = wallet.words('north', 'restore', '--backup', backup, ...pieceOptions(backup, 'Anna', 'Bert'));
    await succeed(wallet.run(restore, custodians.env));
    expect(await bootsShare()).toBe(true);

    await commitLarge(wallet, MIB / 2);
    const last = await commitLarge(wallet, MIB / 2);
    expect(await epochsWithParts(wallet)).toEqual([1, 2, 3]);
    const findings = findingTexts(await succeed(wallet.on('north', 'verify')), 'open');
    expect(findings.filter((text) => text.includes('was decrypted'))).toHaveLength(2);

    await wallet.confirm();
    expect(await wallet.heldEpochs('north')).toEqual([3]);
    expect(await epochsWithParts(wallet)).toEqual([3]);
    expect((await wallet.bootShare('north')).share === last).toBe(true);
  });

  it('is not handed over when a part is missing', async () => {
    const wallet = await createWallet();
    await commitLarge(wallet, MIB);
    const [, part = ''] = await listParts(wallet);
    await wallet.asRoot('north', 'DELETE', `mpc/metadata/${wallet.name}/parts/${part}`);
    expect(await wallet.boot('north')).toMatchObject({ status: 5, code: 'share-undecryptable' });
    expect((await wallet.on('north', 'verify')).status).toBe(5);
    const verified = await wallet.operator('verify');
    expect([verified.status, findingTexts(verified, 'wrong').length]).toEqual([5, 1]);
  });

  it('needs the setup that the hint names under the policy of the released version', async () => {
    const wallet = await createWallet();
    await wallet.setUp();
    const policy = ['envelopes', 'statements']
      .map((entry) => `path "mpc/data/${wallet.name}/${entry}" {\n  capabilities = ["create", "read", "update"]\n}\n`)
      .join('');
    await wallet.asRoot('north', 'PUT', `sys/policies/acl/quorate-shares-${wallet.name}-north`, { policy });
    await wallet.commit();
    const share = Buffer.alloc(MIB, 'share').toString('base64');
    const denied = await wallet.put('north', { share });
    expect(denied.code).toBe('denied');
    expect(at(denied.json, 'error', 'hint')).toContain(`quorate shares setup ${wallet.name}`);
    await succeed(wallet.operator('setup', '--yes'));
    expect(await wallet.put('north', { share })).toMatchObject({ status: 0, json: { epoch: 2 } });
  });
});
