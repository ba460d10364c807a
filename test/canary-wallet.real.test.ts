import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { handIn } from './support/remote-custodians.ts';
import { findLeak, leakyFiles, makeCanaries, needlesOf, watchArguments } from './support/canaries.ts';
import { temporaryFolder } from './support/cluster.ts';
import { type Ended, startQuorate } from './support/quorate.ts';
import { findBackup, pieceOptions, sharedCustodians, waitForInvitation } from './support/wallet-backup.ts';
import { PUBLIC_KEY, signChallenge, succeed, walletFactory } from './support/wallet-fixture.ts';
import { NODES } from './support/wallet.ts';

/** canary.real.test.ts makes each command fail early. Here the wallet commands get as far as shares, pieces and passphrases. */

const createWallet = walletFactory();
const custodians = sharedCustodians();

it('no share, piece or backup passphrase comes out of a wallet command', async () => {
  const { storage, nodes } = await custodians.plan();
  const wallet = await createWallet({ nodes });
  const inputs = await temporaryFolder();
  await mkdir(wallet.path('home'));
  const env = { ...custodians.env, HOME: wallet.path('home'), TMPDIR: wallet.path('home'), DEBUG: '*' };

  const needles = new Set<string>();
  /** Watches for the bytes, and for their hexadecimal text, in every encoding. */
  const watchFor = (hex: string): string => {
    for (const needle of needlesOf({ ...makeCanaries(), share: hex, password: hex })) needles.add(needle);
    needles.add(Buffer.from(hex, 'hex').toString('latin1', 0, 12));
    return hex;
  };
  const watch = watchArguments(needles);
  const printed = new Map<string, Ended>();
  const run = async (status: number, words: readonly string[], input = ''): Promise<void> => {
    const ended = await startQuorate(words, { cwd: wallet.folder, env, input }).ended;
    printed.set(`${printed.size}: ${words.join(' ')}`, ended);
    expect(ended.status, ended.stderr).toBe(status);
  };
  const onNorth = (status: number, verb: string, ...more: readonly string[]) =>
    run(status, wallet.words('north', verb, ...more));
  /** Commits the staged epoch. North's step that writes the backup runs as a process. */
  const backUp = async (epoch: number): Promise<{ backup: string; pieces: string[] }> => {
    await wallet.operator('refresh');
    for (const node of NODES) await wallet.on(node, 'refresh');
    await wallet.operator('refresh');
    await onNorth(3, 'refresh');
    await wallet.settle();
    const backup = await findBackup(storage, 'north', epoch);
    const pieces = await Promise.all(['Anna', 'Bert', 'Cora'].map((name) => custodians.readPiece(backup, name)));
    const passphrase = execFileSync('python3', [join(backup, 'combine.py')], { input: pieces.join('\n') });
    for (const secret of [...pieces, passphrase.toString().trim()]) watchFor(secret);
    return { backup, pieces };
  };
  const put = async (): Promise<void> => {
    const shareHex = watchFor(randomBytes(48).toString('hex'));
    const document = JSON.stringify({ shareHex, scheme: 'opaque', index: 1, commitment: [PUBLIC_KEY] });
    await run(0, wallet.words('north', 'put', '--from-json'), document);
    await succeed(wallet.put('south'));
  };

  try {
    const misplaced = watchFor(randomBytes(48).toString('hex'));
    for (const document of [
      `{"shareHex":"${misplaced}`,
      `{"${misplaced}":1}`,
      `{"share":"AA","index":"${misplaced}"}`,
    ]) {
      await run(5, wallet.words('north', 'put', '--from-json'), document);
    }
    await put();
    const first = await backUp(1);
    await put();
    const { backup, pieces } = await backUp(2);
    await onNorth(0, 'verify');
    await onNorth(0, 'backup', '--to', wallet.path('home'));
    await run(0, ['shares', 'drill', backup, '--as', 'Anna', '--key', custodians.person('Anna').sshKeyFile]);
    await run(5, ['shares', 'drill', backup]);

    await wallet.loseEpochKey('north', 2);
    const restore = ['--backup', backup];
    for (const [position, wrong] of [first.pieces[0], pieces[0]?.slice(1)].entries()) {
      const file = join(inputs, `piece-${position}`);
      await writeFile(file, wrong ?? '', { mode: 0o600 });
      await onNorth(5, 'restore', ...restore, '--share-file', file);
    }
    await run(
      0,
      wallet.words('north', 'restore', ...restore, '--trial', ...pieceOptions(backup, 'Bert'), '--share-fd', '0'),
      pieces[0],
    );
    const restoring = onNorth(0, 'restore', ...restore, '--remote', 'handover');
    const handover = wallet.path('handover');
    const invitation = await waitForInvitation(handover);
    for (const name of ['Anna', 'Cora']) {
      const joined = await succeed(custodians.join(wallet, name, invitation));
      printed.set(`ceremony join as ${name}`, joined);
      await handIn({ desk: wallet.folder, handover }, joined.receipt);
    }
    await restoring;

    await onNorth(0, 'confirm', '--signature', signChallenge((await wallet.bootShare('north')).challenge));
    await onNorth(0, 'revert', '--to', '1');

    // The node logs in with a token, which quorate cannot revoke.
    const recover = ['node', 'recover', '--node', 'north', '--home', wallet.path('north'), '--yes'];
    await wallet.enroll('north');
    await run(5, [...recover, '--share-file', join(inputs, 'piece-0')]);
    await run(5, [...recover, ...pieceOptions(backup, 'Bert'), '--share-fd', '0'], pieces[0]);
    await wallet.loseEpochKey('north', 2);
    const recovering = run(5, [...recover, '--remote', 'recovery']);
    const recoveryInvitation = await waitForInvitation(wallet.path('recovery'));
    for (const name of ['Anna', 'Cora']) {
      const joined = await succeed(custodians.join(wallet, name, recoveryInvitation));
      printed.set(`ceremony join of a recovery as ${name}`, joined);
      await handIn({ desk: wallet.folder, handover: wallet.path('recovery') }, joined.receipt);
    }
    await recovering;
    expect(await wallet.heldEpochs('north')).toEqual([2]);

    await run(0, [
      'shares',
      'replace-key',
      wallet.name,
      '--node',
      'south',
      '--key',
      await wallet.enroll('south'),
      '--yes',
    ]);
  } finally {
    expect(watch.stop(), 'arguments').toBeUndefined();
  }

  for (const [command, { stdout, stderr }] of printed)
    expect(findLeak(stdout + stderr, needles), command).toBeUndefined();
  expect(await readdir(wallet.path('records'))).not.toEqual([]);
  for (const folder of [wallet.folder, storage]) expect(leakyFiles(folder, needles, new Set())).toEqual([]);
  for (const entry of ['envelopes', 'statements']) {
    const { status, body } = await wallet.asRoot('north', 'GET', `mpc/data/${wallet.name}/${entry}`);
    expect([status, findLeak(JSON.stringify(body), needles)], entry).toEqual([200, undefined]);
  }
});
