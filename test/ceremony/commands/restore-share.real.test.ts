import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { beforeAll, describe, expect, it } from 'vitest';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { expectNothingOf, handIn } from '../../support/remote-custodians.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { eventsOf, faultsOf } from '../../support/completion.ts';
import { type Running, startQuorate, untilSaid } from '../../support/quorate.ts';
import { asks, typeQuorate } from '../../support/typing.ts';
import { waitUntil } from '../../support/wait.ts';
import {
  copyBackup,
  damageFile,
  findBackup,
  pieceOptions,
  piecePath,
  sharedCustodians,
  waitForInvitation,
} from '../../support/wallet-backup.ts';
import {
  adviceCodes,
  type Outcome,
  succeed,
  unwrap,
  type WalletFixture,
  walletFactory,
} from '../../support/wallet-fixture.ts';
import { NODES } from '../../support/wallet.ts';

const createWallet = walletFactory();
const custodians = sharedCustodians();

/** A wallet whose epoch 1 is committed and backed up. */
async function createBackedUp({ withPolicies = false } = {}) {
  const { storage, nodes } = await custodians.plan();
  const wallet = await createWallet({ nodes });
  wallet.env = custodians.env;
  if (withPolicies) await wallet.setUp({ nodes });
  const shares = await wallet.commit();
  return { wallet, storage, shares, backup: await findBackup(storage, 'north', 1) };
}

type BackedUp = Awaited<ReturnType<typeof createBackedUp>>;

let shared: BackedUp;
beforeAll(async () => {
  shared = await createBackedUp({ withPolicies: true });
});

/** The shared wallet without the records of earlier tests, after north has lost the key of its share. */
async function loseShare(): Promise<BackedUp> {
  const { wallet } = shared;
  for (const path of ['records', 'handover', `north/${wallet.name}.epoch-1.key`]) {
    await rm(wallet.path(path), { recursive: true, force: true });
  }
  return shared;
}

const restoreWords = (wallet: WalletFixture, backup: string, ...more: readonly string[]): string[] =>
  wallet.words('north', 'restore', '--backup', backup, ...more);

/** Restores north with the files of Anna and Cora. */
const restore = (wallet: WalletFixture, backup: string, ...more: readonly string[]): Promise<Outcome> =>
  wallet.run(restoreWords(wallet, backup, ...pieceOptions(backup, 'Anna', 'Cora'), ...more));

async function findRecord(wallet: WalletFixture): Promise<string> {
  const names = (await readdir(wallet.path('records'))).filter((name) => /^\d.*-restore-share-\w+$/.test(name));
  expect(names).toHaveLength(1);
  return wallet.path('records', names[0] ?? '');
}

/** The pieces in a record, as `custodian: accepted` or with the code of the refusal. */
async function listPieces(record: string): Promise<string[]> {
  return (await eventsOf(record)).flatMap((one) => {
    if (one.event === 'share.refused') return [`${one.who ?? '?'}: ${one.reason}`];
    return one.event === 'share.accepted' ? [`${one.who ?? '?'}: accepted`] : [];
  });
}

async function expectRestored({ wallet, shares }: BackedUp): Promise<void> {
  expect(await wallet.bootShare('north')).toMatchObject({ epoch: 1, share: shares.north });
  const record = await findRecord(wallet);
  expect(await faultsOf(record)).toEqual([]);
  expect((await eventsOf(record)).at(-1)).toMatchObject({ event: 'ceremony.closed', result: 'complete' });
}

function expectFailedCheck(outcome: Outcome, advice: string): void {
  expect(outcome, outcome.stderr).toMatchObject({ status: 2, code: 'preflight-failed' });
  expect(unwrap(outcome.stderr)).toContain(advice);
}

describe('shares restore', () => {
  it('brings a lost share back from the files of its custodians', async () => {
    const made = await loseShare();
    const { wallet, backup } = made;
    expect((await wallet.boot('north')).code).toBe('share-undecryptable');
    expect((await wallet.on('north', 'refresh')).code).toBe('share-undecryptable');
    expect(adviceCodes(await wallet.operator('refresh'))).toEqual(['share-lost']);
    await succeed(restore(wallet, backup));
    await expectRestored(made);
    expect(await wallet.settle()).toMatchObject({ status: 0, json: { committed: 1, advice: [] } });
  });

  it('writes a record that its participants can sign, verify and read', async () => {
    const { wallet, backup } = await loseShare();
    await succeed(restore(wallet, backup, '--as', 'Emil'));
    const record = await findRecord(wallet);
    let signers = '';
    for (const name of ['Emil', 'Anna', 'Cora']) {
      const { sshKeyFile, sshPublicFile } = custodians.person(name);
      await succeed(wallet.run(['ceremony', 'sign', record, '--as', name, '--key', sshKeyFile]));
      signers += `${name} ${await readFile(sshPublicFile, 'utf8')}`;
    }
    await writeFile(wallet.path('signers'), signers);
    const roles = ['--require', 'administrator', '--require', 'custodian'];
    await succeed(wallet.run(['ceremony', 'verify', record, '--allowed-signers', 'signers', ...roles]));
    const report = await readFile(join(record, 'report.html'), 'utf8');
    for (const text of [wallet.name, 'north', 'epoch 1', 'Anna', 'Cora']) expect(report).toContain(text);
    expect(report).not.toMatch(/undefined|\[object /);
  });

  it('stores no share with --trial, and reports the trial', async () => {
    const { wallet, backup } = await loseShare();
    const readEnvelopes = async () => (await wallet.asRoot('north', 'GET', `mpc/data/${wallet.name}/envelopes`)).body;
    const { data } = (await readEnvelopes()) as { data: unknown };
    await succeed(restore(wallet, backup, '--trial'));
    const opened = { event: 'check', code: 'backup-opened', ok: true };
    expect(await eventsOf(await findRecord(wallet))).toContainEqual(expect.objectContaining(opened));
    expect(await readEnvelopes()).toMatchObject({ data });
    const trial = { time: expect.any(String) as unknown, custodians: ['Anna', 'Cora'] };
    expect((await wallet.operator('status')).json).toMatchObject({ nodes: [{ backup: { trial } }, {}] });
    expect(await wallet.heldEpochs('north')).toEqual([]);
  });

  it('takes the backup of a retired epoch only with --go-back, as the next epoch', async () => {
    const { wallet, storage, backup, shares } = await createBackedUp();
    await wallet.commit();
    await wallet.confirm();
    expectFailedCheck(await restore(wallet, backup), '--go-back');
    expectFailedCheck(await restore(wallet, backup, '--trial'), '--go-back');
    const accepted = ['--accept', 'epoch', '--reason', 'a test', '--records', await temporaryFolder()];
    expect((await restore(wallet, backup, '--trial', ...accepted)).code).toBe('epoch-conflict');
    await succeed(restore(wallet, backup, '--trial', '--go-back'));
    expect((await wallet.operator('status')).json).not.toHaveProperty('nodes.0.backup.trial');
    await succeed(restore(wallet, backup, '--go-back'));
    expect((await wallet.settle()).json).toMatchObject({ committed: 2, next: 3 });
    const south = await findBackup(storage, 'south', 1);
    const pieces = pieceOptions(south, 'Dora', 'Emil');
    await succeed(wallet.run(wallet.words('south', 'restore', '--backup', south, '--go-back', ...pieces)));
    await wallet.settle();
    for (const node of NODES) expect(await wallet.bootShare(node)).toMatchObject({ epoch: 3, share: shares[node] });
  });

  it('runs from a reviewed script', async () => {
    const made = await loseShare();
    const { wallet, backup } = made;
    await mkdir(wallet.path('scripts'));
    const script = { ceremony: 'restore-share', title: 'Restore north', cluster: 'north', wallet: wallet.name };
    await writeFile(
      wallet.path('scripts/restore.yaml'),
      renderYaml({ ...script, node: 'north', home: '../north', backup }),
    );
    const check = () => wallet.run(['ceremony', 'check', 'scripts/restore.yaml', '--live']);
    await succeed(check());
    expect(await wallet.heldEpochs('north')).toEqual([]);
    await succeed(wallet.run(['ceremony', 'run', 'scripts/restore.yaml', ...pieceOptions(backup, 'Bert', 'Cora')]));
    await expectRestored(made);
    expect((await check()).status).toBe(2);
  });

  it('needs the commit record in a new store, which an operator copies', async () => {
    const { wallet, backup, shares } = await createBackedUp();
    await wallet.loseStore('north');
    for (const more of [[], ['--trial']])
      expectFailedCheck(await restore(wallet, backup, ...more), `quorate shares refresh ${wallet.name}`);
    await wallet.operator('refresh');
    await succeed(restore(wallet, backup));
    expect((await wallet.bootShare('north')).share).toBe(shares.north);
  });

  it('takes the commit record from the backup when that is accepted, after the loss of every store', async () => {
    const { wallet, storage, shares } = await createBackedUp();
    const accept = ['--accept', 'commit-record', '--reason', 'both clusters are new'];
    const names = { north: ['Anna', 'Bert'], south: ['Dora', 'Emil'] };
    for (const node of NODES) await wallet.loseStore(node);
    for (const node of NODES) {
      const backup = await findBackup(storage, node, 1);
      const pieces = pieceOptions(backup, ...names[node]);
      await succeed(wallet.run(wallet.words(node, 'restore', '--backup', backup, ...pieces, ...accept)));
    }
    expect(await wallet.settle()).toMatchObject({ status: 0, json: { committed: 1, advice: [] } });
    for (const node of NODES) expect((await wallet.bootShare(node)).share).toBe(shares[node]);
  });

  it('refuses while the node can read its share', async () => {
    const { wallet, backup } = await createBackedUp();
    expectFailedCheck(await restore(wallet, backup), '--trial');
  });
});

describe('shares restore stores nothing', () => {
  let made: BackedUp;
  beforeAll(async () => {
    made = await loseShare();
  });

  async function expectRefusal(code: string, backup: string, pieces: readonly string[]): Promise<void> {
    const { wallet } = made;
    const refused = await wallet.run(restoreWords(wallet, backup, ...pieces, '--records', await temporaryFolder()));
    expect(refused.code, refused.stderr).toBe(code);
    expect(await wallet.heldEpochs('north')).toEqual([]);
  }

  it('with one piece', () => expectRefusal('ceremony-interrupted', made.backup, pieceOptions(made.backup, 'Anna')));

  it('with one piece twice', () =>
    expectRefusal('share-duplicate', made.backup, pieceOptions(made.backup, 'Anna', 'Anna')));

  it("with another backup's piece", async () => {
    const { backup: other } = await createBackedUp();
    await expectRefusal('share-unknown', made.backup, [
      ...pieceOptions(made.backup, 'Anna'),
      ...pieceOptions(other, 'Bert'),
    ]);
  });

  it("from another node's backup", async () => {
    const south = await findBackup(made.storage, 'south', 1);
    await expectRefusal('backup-invalid', south, pieceOptions(south, 'Dora', 'Emil'));
  });

  it.each(['shares.pgp', 'manifest.json', 'manifest.sig'])('from a backup whose %s is damaged', async (file) => {
    const backup = await copyBackup(made.backup);
    await damageFile(join(backup, file));
    await expectRefusal('backup-invalid', backup, pieceOptions(backup, 'Anna', 'Bert'));
  });
});

describe('shares restore at a terminal', () => {
  it("takes a typed piece and a custodian's file, names a wrong piece, and shows none", async () => {
    const made = await loseShare();
    const { wallet, backup } = made;
    const [anna, bert, cora] = await Promise.all(
      ['Anna', 'Bert', 'Cora'].map((name) => custodians.readPiece(backup, name)),
    );
    const terminal = typeQuorate(restoreWords(wallet, backup), { cwd: wallet.folder, env: custodians.env });
    const answer = async (name: string, text = ''): Promise<void> => {
      await terminal.waitFor(asks('.*who submits it\\?'));
      terminal.press('enter');
      await terminal.waitFor(asks(`${name}, your .*\\(hidden`));
      terminal.enter(text);
    };
    await answer('Anna', cora);
    await terminal.waitFor("is Cora's backup piece");
    await answer('Anna', anna?.toUpperCase());
    await terminal.waitFor('accepted from Anna');
    await answer('Bert');
    await terminal.waitFor(asks('File with'));
    terminal.press('enter');
    expect((await terminal.exit).code, terminal.screen()).toBe(0);

    expectNothingOf(terminal, anna ?? '', anna?.toUpperCase() ?? '', bert ?? '', cora ?? '');
    const lines = terminal.screen().split('\n');
    // A path is never wrapped.
    expect(lines.filter((line) => line.length > 80 && !line.includes('/'))).toEqual([]);
    expect(await listPieces(await findRecord(wallet))).toEqual([
      'Anna: share-owner',
      'Anna: accepted',
      'Bert: accepted',
    ]);
    await expectRestored(made);
  });
});

describe('shares restore --remote', () => {
  const start = (wallet: WalletFixture, words: readonly string[]): Running =>
    startQuorate([...words, '--remote', 'handover'], { cwd: wallet.folder });
  const handInReceipt = (wallet: WalletFixture, receipt: string): Promise<void> =>
    handIn({ desk: wallet.folder, handover: wallet.path('handover') }, receipt);

  async function give(wallet: WalletFixture, name: string, invitation: string, ...more: readonly string[]) {
    const joined = await succeed(custodians.join(wallet, name, invitation, ...more));
    await handInReceipt(wallet, joined.receipt);
  }

  it('takes the pieces of custodians who join from their own machines', async () => {
    const made = await loseShare();
    const { wallet, backup } = made;
    const restoring = start(wallet, restoreWords(wallet, backup));
    const invitation = await waitForInvitation(wallet.path('handover'));
    for (const name of ['Bert', 'Cora']) await give(wallet, name, invitation);
    await succeed(restoring.ended);
    await expectRestored(made);
  });

  it("outlasts the node's token", async () => {
    const { storage, nodes } = await custodians.plan();
    const wallet = await createWallet();
    await wallet.setUp({ nodes });
    const shares = await wallet.commit();
    await wallet.loseEpochKey('north', 1);
    await wallet.asRoot('north', 'POST', `auth/approle/role/${wallet.name}-north`, { token_ttl: 5, token_max_ttl: 5 });
    const restoring = start(wallet, restoreWords(wallet, await findBackup(storage, 'north', 1)));
    const invitation = await waitForInvitation(wallet.path('handover'));
    await give(wallet, 'Bert', invitation);
    await setTimeout(6000);
    await give(wallet, 'Cora', invitation);
    await succeed(restoring.ended);
    expect((await wallet.bootShare('north')).share).toBe(shares.north);
  });

  it("gets no piece for an invitation that the custodian's pinned key did not sign", async () => {
    const { wallet, backup } = await createBackedUp();
    const config = wallet.path('quorate.yaml');
    const before = await readFile(config, 'utf8');
    await succeed(wallet.operator('replace-key', '--node', 'north', '--key', await wallet.enroll('north'), '--yes'));
    const restoring = start(wallet, restoreWords(wallet, backup));
    const invitation = await waitForInvitation(wallet.path('handover'));
    await writeFile(config, before);
    const refused = await custodians.join(wallet, 'Anna', invitation);
    expect(refused).toMatchObject({ status: 5, code: 'invitation-invalid' });
    await expect(readFile(refused.receipt)).rejects.toThrow('ENOENT');
    restoring.child.kill();
    await restoring.ended;
  });

  it("refuses the receipt of another ceremony's invitation", async () => {
    const made = await loseShare();
    const { wallet, backup } = made;
    const trial = start(wallet, restoreWords(wallet, backup, '--trial', '--records', 'trials'));
    const first = await waitForInvitation(wallet.path('handover'));
    const { receipt } = await succeed(custodians.join(wallet, 'Anna', first));
    trial.child.kill();
    await trial.ended;

    const restoring = start(wallet, restoreWords(wallet, backup));
    const second = await waitForInvitation(wallet.path('handover'), first);
    await Promise.all([untilSaid(restoring, 'refused'), handInReceipt(wallet, receipt)]);
    for (const name of ['Anna', 'Bert']) await give(wallet, name, second);
    await succeed(restoring.ended);
    const pieces = await listPieces(await findRecord(wallet));
    expect(pieces.toSorted()).toEqual(['Anna: accepted', 'Anna: receipt-mismatch', 'Bert: accepted']);
    await expectRestored(made);
  });

  it('takes a damaged piece from another copy of the backup', async () => {
    const made = await loseShare();
    const { wallet, backup } = made;
    const damaged = await copyBackup(backup);
    await damageFile(piecePath(damaged, 'Anna'));
    const restoring = start(wallet, restoreWords(wallet, damaged));
    const invitation = await waitForInvitation(wallet.path('handover'));
    expect((await custodians.join(wallet, 'Anna', invitation)).code).toBe('invitation-invalid');
    await give(wallet, 'Anna', invitation, ...pieceOptions(backup, 'Anna'));
    await give(wallet, 'Bert', invitation);
    await succeed(restoring.ended);
    await expectRestored(made);
  });

  it('asks for every piece again when it is killed and resumed', async () => {
    const made = await loseShare();
    const { wallet, backup } = made;
    const killed = start(wallet, restoreWords(wallet, backup));
    const first = await waitForInvitation(wallet.path('handover'));
    await Promise.all([untilSaid(killed, 'receipt of Anna'), give(wallet, 'Anna', first)]);
    const { receipt: stale } = await succeed(custodians.join(wallet, 'Bert', first));
    killed.child.kill('SIGKILL');
    await killed.ended;

    const record = await findRecord(wallet);
    const resumed = start(wallet, ['ceremony', 'resume', record]);
    const second = await waitForInvitation(wallet.path('handover'), first);
    await Promise.all([untilSaid(resumed, 'receipt of Bert'), handInReceipt(wallet, stale)]);
    await give(wallet, 'Cora', second);
    await waitUntil('the piece of Cora is accepted', async () => (await listPieces(record)).includes('Cora: accepted'));
    expect(await wallet.heldEpochs('north')).toEqual([]);
    await give(wallet, 'Anna', second);
    await succeed(resumed.ended);
    expect(await listPieces(record)).toEqual(['Anna: accepted', 'Cora: accepted', 'Anna: accepted']);
    await expectRestored(made);
  });
});
