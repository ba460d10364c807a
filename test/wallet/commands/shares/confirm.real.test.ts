import { readFile, rm, writeFile } from 'node:fs/promises';
import { schnorr, secp256k1 } from '@noble/curves/secp256k1.js';
import { beforeAll, describe, expect, it } from 'vitest';
import { at } from '../../../support/http.ts';
import {
  adviceCodes,
  findingTexts,
  PUBLIC_KEY,
  signChallenge,
  succeed,
  toHex,
  unwrap,
  type WalletFixture,
  walletFactory,
} from '../../../support/wallet-fixture.ts';
import { NODES } from '../../../support/wallet.ts';

const createWallet = walletFactory();

/** A wallet whose epoch 2 is committed without evidence, so that epoch 1 is kept. */
async function createRefreshed(commitment = [PUBLIC_KEY]) {
  const wallet = await createWallet();
  const first = await wallet.commit({ commitment });
  await wallet.commit({ commitment });
  return { wallet, first };
}

async function expectHeld(wallet: WalletFixture, epochs: readonly number[]): Promise<void> {
  for (const node of NODES) expect(await wallet.heldEpochs(node), node).toEqual(epochs);
}

describe('shares confirm --signature', () => {
  const secret = secp256k1.utils.randomSecretKey();
  const bytes = (hex: string): Uint8Array => Buffer.from(hex, 'hex');

  it.each([
    ['ed25519', PUBLIC_KEY, signChallenge],
    [
      'ecdsa',
      toHex(secp256k1.getPublicKey(secret)),
      (challenge: string) => `0x${toHex(secp256k1.sign(bytes(challenge), secret, { prehash: false }))}`,
    ],
    [
      'bip340',
      toHex(schnorr.getPublicKey(secret)),
      (challenge: string) => toHex(schnorr.sign(bytes(challenge), secret)),
    ],
  ])('retires the kept epoch with a signature of %s', async (algorithm, key, sign) => {
    const { wallet } = await createRefreshed([key]);
    await wallet.bootShare('south');
    const { challenge } = await wallet.bootShare('north');
    expect(await wallet.on('north', 'confirm', '--signature', sign(challenge))).toMatchObject({
      status: 0,
      json: { epoch: 2, evidence: { type: 'signature', algorithm }, waitsFor: 'confirmations' },
    });
    await wallet.settle();
    await expectHeld(wallet, [1, 2]);
    await succeed(wallet.on('south', 'confirm', '--signature', sign(challenge)));
    expect(await wallet.settle()).toMatchObject({ status: 0, json: { settled: true, advice: [] } });
    await expectHeld(wallet, [2]);
  });

  it('is refused for good by a node that had not booted with the epoch', async () => {
    const { wallet } = await createRefreshed();
    const signature = signChallenge((await wallet.bootShare('north')).challenge);
    await succeed(wallet.on('north', 'confirm', '--signature', signature));
    await wallet.settle();
    const refused = await wallet.on('south', 'confirm', '--signature', signature);
    expect(refused).toMatchObject({ status: 5, code: 'signature-invalid' });
    await expectHeld(wallet, [1, 2]);
    await wallet.bootShare('south');
    expect((await wallet.on('south', 'confirm', '--signature', signature)).code).toBe('signature-invalid');
  });

  it('refuses every signature but that of the committed challenge by the wallet', async () => {
    const wallet = await createWallet();
    await wallet.commit();
    const { challenge: earlier } = await wallet.bootShare('north');
    await wallet.commit();
    const { challenge } = await wallet.bootShare('north');
    const confirm = async (...args: readonly string[]) =>
      (await wallet.on('north', 'confirm', '--signature', ...args)).code;
    expect(await confirm(signChallenge(earlier))).toBe('signature-invalid');
    expect(await confirm(toHex(schnorr.sign(bytes(challenge), secret)))).toBe('signature-invalid');
    expect(await confirm(signChallenge(challenge).slice(0, -2))).toBe('signature-invalid');
    expect(await confirm('')).toBe('usage');
    expect(await confirm(signChallenge(challenge), '--epoch', '1')).toBe('epoch-conflict');
    const { json } = await wallet.on('north', 'confirm');
    expect(json).toMatchObject({ epoch: 2, confirmed: false });
    expect(JSON.stringify(json)).not.toContain(challenge);
  });
});

describe('public-key in quorate.yaml', () => {
  it('lets a signature confirm shares that were stored without a key', async () => {
    const { wallet } = await createRefreshed([]);
    const signature = signChallenge((await wallet.bootShare('north')).challenge);
    expect((await wallet.on('north', 'confirm', '--signature', signature)).code).toBe('commitment-mismatch');
    await wallet.configure({ wallet: { 'public-key': `0x${PUBLIC_KEY.toUpperCase()}` } });
    await wallet.confirm();
    await expectHeld(wallet, [2]);
  });

  it('refuses a first share of another key', async () => {
    const wallet = await createWallet({ wallet: { 'public-key': PUBLIC_KEY } });
    const refused = await wallet.put('north', { commitment: ['ab'.repeat(32)] });
    expect(refused).toMatchObject({ status: 5, code: 'commitment-mismatch' });
    await expectHeld(wallet, []);
  });
});

describe('shares confirm --without-evidence', () => {
  const decision = ['--epoch', '2', '--as', 'Ann Example', '--reason', 'signed a BLS test'];

  it('needs the epoch, a name and a reason', async () => {
    const wallet = await createWallet();
    for (const omitted of [0, 2, 4]) {
      const refused = await wallet.on('north', 'confirm', '--without-evidence', ...decision.toSpliced(omitted, 2));
      expect(refused.code, decision[omitted]).toBe('usage');
    }
  });

  it('retires the kept epoch once every node has decided, and shows the decision', async () => {
    const { wallet } = await createRefreshed();
    await succeed(wallet.on('north', 'confirm', '--without-evidence', ...decision));
    await wallet.settle();
    await expectHeld(wallet, [1, 2]);
    await succeed(wallet.on('south', 'confirm', '--without-evidence', ...decision));
    const status = await wallet.settle();
    await expectHeld(wallet, [2]);
    const evidence = { type: 'decision', by: 'Ann Example', reason: 'signed a BLS test' };
    expect(status).toMatchObject({ status: 0, json: { nodes: [{ evidence }, { evidence }] } });
    expect(adviceCodes(status)).toEqual(['no-evidence', 'no-evidence']);
    for (const verb of ['status', 'verify']) {
      const { stdout } = await succeed(wallet.run(['shares', verb, wallet.name]));
      expect(unwrap(stdout), verb).toMatch(/Ann Example .*signed a BLS test/);
    }
  });
});

describe('shares revert', () => {
  it('commits the kept shares as the next epoch once every node has gone back', async () => {
    const { wallet, first } = await createRefreshed();
    expect(await wallet.on('north', 'revert', '--to', '1')).toMatchObject({ status: 0, json: { epoch: 3 } });
    expect((await wallet.settle()).json).toMatchObject({ committed: 2, next: 3 });
    await succeed(wallet.on('south', 'revert', '--to', '1'));
    await wallet.settle();
    for (const node of NODES) expect(await wallet.bootShare(node)).toMatchObject({ epoch: 3, share: first[node] });
  });

  it('refuses an epoch that is not kept', async () => {
    const { wallet } = await createRefreshed();
    await wallet.confirm();
    expect((await wallet.on('north', 'revert', '--to', '1')).code).toBe('share-undecryptable');
    expect((await wallet.on('north', 'revert', '--to', '2')).code).toBe('epoch-conflict');
    expect((await wallet.on('north', 'revert')).code).toBe('usage');
    await expectHeld(wallet, [2]);
  });
});

describe('a kept epoch', () => {
  let wallet: WalletFixture;
  beforeAll(async () => {
    ({ wallet } = await createRefreshed());
  });

  it.each(['status', 'refresh'])('is advice of shares %s, which exits with 0', async (verb) => {
    expect(await wallet.operator(verb)).toMatchObject({
      status: 0,
      json: { committed: 2, settled: true, kept: { first: 1, last: 1 }, advice: [{ code: 'epoch-kept' }] },
    });
  });

  it('is advice of shares list, which exits with 0', async () => {
    const listed = await wallet.run(['shares', 'list', '--format', 'json']);
    expect(listed).toMatchObject({ status: 0, json: [{ committed: 2, settled: true, advice: ['epoch-kept'] }] });
  });

  it('is an open finding of shares verify, which exits with 0', async () => {
    for (const verified of [await wallet.operator('verify'), await wallet.on('north', 'verify')]) {
      expect(verified.status).toBe(0);
      expect(findingTexts(verified, 'open')).toContainEqual(expect.stringContaining('quorate shares confirm'));
    }
  });

  it("is a warning of a node's refresh, which exits with 0", async () => {
    const refreshed = await wallet.on('north', 'refresh');
    expect(refreshed).toMatchObject({ status: 0, json: { did: [], waitsFor: null } });
    expect(unwrap(refreshed.stderr)).toContain('quorate shares confirm');
  });

  it('is not handed over at boot', async () => {
    expect((await wallet.boot('north')).shares).toMatchObject([{ epoch: 2 }]);
  });
});

describe('a store that was replaced', () => {
  it("is reported after an operator has refilled it, until its node's own report takes over", async () => {
    const wallet = await createWallet();
    await wallet.commit();
    await wallet.loseStore('north');
    await wallet.operator('refresh');
    const status = await wallet.operator('status');
    expect(adviceCodes(status)).toEqual(['store-rolled-back']);
    expect(status.json).toMatchObject({ nodes: [{ acknowledged: [] }, { acknowledged: [1] }] });
    expect((await wallet.on('north', 'refresh')).code).toBe('share-undecryptable');
    expect(adviceCodes(await wallet.operator('status'))).toEqual(['share-lost']);
  });
});

describe('shares refresh --republish', () => {
  it('lets a node boot again when every store has lost the commit record', async () => {
    const wallet = await createWallet();
    const shares = await wallet.commit();
    for (const node of NODES) await wallet.asRoot(node, 'DELETE', `mpc/metadata/${wallet.name}/statements`);
    expect((await wallet.boot('north')).code).toBe('epoch-stale');
    await wallet.on('north', 'refresh', '--republish');
    await succeed(wallet.settle());
    for (const node of NODES) expect((await wallet.bootShare(node)).share).toBe(shares[node]);
  });
});

describe('shares verify --node', () => {
  it.each([
    ['epoch key', (wallet: WalletFixture) => wallet.loseEpochKey('north', 1)],
    ['signing key', (wallet: WalletFixture) => rm(wallet.path('north', 'signing.key'))],
  ])("exits with 5 when the node's %s is gone, which an operator cannot see", async (_key, lose) => {
    const wallet = await createWallet();
    await wallet.commit();
    await succeed(wallet.on('north', 'verify'));
    await lose(wallet);
    const verified = await wallet.on('north', 'verify');
    expect([verified.status, findingTexts(verified, 'wrong').length]).toEqual([5, 1]);
    await succeed(wallet.operator('verify'));
  });
});

describe('a verifier', () => {
  /** Installs a program that logs its input, and then runs `script`. */
  function install(wallet: WalletFixture, script: string): Promise<void> {
    const text = `#!/bin/sh\ninput=$(cat)\nprintf '%s\\n' "$input" >> ${wallet.path('inputs')}\n${script}\n`;
    return writeFile(wallet.path('verifier'), text, { mode: 0o755 });
  }
  async function readInputs(wallet: WalletFixture): Promise<unknown[]> {
    const lines = (await readFile(wallet.path('inputs'), 'utf8')).trim().split('\n');
    return lines.map((line): unknown => JSON.parse(line));
  }
  async function createVerified(readsShare: boolean): Promise<WalletFixture> {
    const wallet = await createWallet();
    const program = wallet.path('verifier');
    await wallet.configure({ wallet: { verifier: readsShare ? { program, 'reads-share': true } : program } });
    await install(wallet, 'exit 0');
    await wallet.commit();
    return wallet;
  }
  const REFUSED = { status: 5, code: 'commitment-mismatch' };

  it('that reads shares is evidence for retiring the earlier epoch', async () => {
    const wallet = await createVerified(true);
    const shares = await wallet.commit();
    await expectHeld(wallet, [2]);
    expect(at((await wallet.operator('status')).json, 'nodes', 0, 'evidence')).toEqual({ type: 'verifier' });
    const inputs = await readInputs(wallet);
    for (const node of NODES) expect(inputs).toContainEqual(expect.objectContaining({ node, share: shares[node] }));
  });

  it('that reads shares refuses a share before it is stored', async () => {
    const wallet = await createVerified(true);
    await install(wallet, 'exit 1');
    expect(await wallet.put('north')).toMatchObject(REFUSED);
    await expectHeld(wallet, [1]);
  });

  it('that reads shares is reported by put only if it ran', async () => {
    const wallet = await createVerified(true);
    const put = async (): Promise<string> => {
      const options = ['--scheme', 'opaque', '--index', '1', '--commitment', PUBLIC_KEY, '--share-file', 'share'];
      return unwrap((await succeed(wallet.run(wallet.words('north', 'put', ...options)))).stdout);
    };
    await writeFile(wallet.path('share'), 'a share', { mode: 0o600 });
    expect(await put()).toContain('the verifier program accepts the share');
    await succeed(wallet.put('south'));
    expect((await wallet.settle()).json).toMatchObject({ committed: 2 });
    await install(wallet, 'exit 1');
    expect(await put()).toContain("stored and read back; the share's content was not verified");
  });

  it('of public data never gets a share, and is not evidence', async () => {
    const wallet = await createVerified(false);
    await wallet.commit();
    await succeed(wallet.on('north', 'verify'));
    await expectHeld(wallet, [1, 2]);
    const inputs = await readInputs(wallet);
    expect(inputs).toContainEqual(expect.objectContaining({ epoch: 2, commitment: [PUBLIC_KEY] }));
    expect(inputs.filter((input) => at(input, 'share') !== undefined)).toEqual([]);
  });

  it.each([
    ['that reads shares', true],
    ['of public data', false],
  ])('%s keeps a node from signing an epoch that it refuses', async (_form, readsShare) => {
    const wallet = await createVerified(readsShare);
    for (const node of NODES) await succeed(wallet.put(node));
    await wallet.operator('refresh');
    await install(wallet, 'exit 1');
    expect(await wallet.on('north', 'refresh')).toMatchObject(REFUSED);
    expect((await wallet.operator('status')).json).toMatchObject({ committed: 1, nodes: [{ signed: [1] }, {}] });
  });

  it("of public data prevents the commit from the operator's machine alone", async () => {
    const wallet = await createVerified(false);
    await rm(wallet.path('verifier'));
    for (const node of NODES) await succeed(wallet.put(node));
    for (let round = 0; round < 2; round += 1) {
      await install(wallet, 'exit 1');
      expect(await wallet.operator('refresh')).toMatchObject(REFUSED);
      await rm(wallet.path('verifier'));
      for (const node of NODES) {
        expect((await wallet.on(node, 'refresh')).json).toMatchObject({ did: [], waitsFor: 'staging' });
      }
    }
  });
});

describe('a wallet without a spare node or a backup', () => {
  async function findWarnings(wallet: WalletFixture): Promise<boolean[]> {
    const outcomes = [
      await wallet.operator('status'),
      await wallet.operator('verify'),
      await wallet.on('north', 'refresh'),
      await wallet.put('north'),
    ];
    expect(outcomes.map(({ status }) => status)).toEqual([0, 0, 0, 0]);
    return outcomes.map(({ stderr }) => unwrap(stderr).includes('backup: none'));
  }

  it('causes a warning, and no other exit status', async () => {
    const wallet = await createWallet();
    await wallet.commit();
    expect(await findWarnings(wallet)).toEqual([true, true, true, true]);
  });

  it('causes no warning with backup: none', async () => {
    const wallet = await createWallet({ wallet: { backup: 'none' } });
    await wallet.commit();
    expect(await findWarnings(wallet)).toEqual([false, false, false, false]);
  });
});
