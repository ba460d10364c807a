// Servers: none
import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { parseShareDecryptionProof } from '../../../src/ceremony-protocol/shares/share-decryption-proof.ts';
import { createRosterForNewShares } from '../../../src/ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { createLaptop, issueTo, type Laptop } from '../../support/custodian-laptop.ts';
import { formsOf, layDesk, rosterOf } from '../../support/desk.ts';
import { gnupgHome } from '../../support/gnupg.ts';
import { sealTo } from '../../support/pgp.ts';
import { errorCode } from '../../support/quorate.ts';
import { asks, typeQuorate } from '../../support/typing.ts';
import { sampleText } from '../../ceremony-protocol/roster/samples.ts';

const [FIRST, SECOND, FOREIGN] = [sampleText(1), sampleText(2), sampleText(3)];
const PEERS = [{ name: 'one', address: 'https://127.0.0.1:1' }];
let roster: Roster;

beforeAll(() => {
  const { shares, ...rest } = rosterOf([FIRST], { cluster: 'prod', threshold: 1 });
  roster = { ...rest, shares: shares.map((one) => ({ ...one, 'proved-at': '2020-01-01T00:00:00.000Z' })) };
});

const review = ({ folder }: Laptop, reviewed: Roster): Promise<void> =>
  layDesk(folder, { prod: { peers: PEERS, roster: reviewed } });

async function prepareLaptop(): Promise<Laptop> {
  const laptop = await createLaptop();
  await laptop.run('custodian', 'init', '--name', 'Alice Example', ...laptop.unlock);
  await review(laptop, roster);
  return laptop;
}

async function prepareWithShare(): Promise<Laptop> {
  const laptop = await prepareLaptop();
  await issueTo(laptop, 'first.pgp', FIRST);
  expect(await laptop.run('custodian', 'add-share', 'first.pgp', ...laptop.unlock)).toMatchObject({ status: 0 });
  return laptop;
}

async function list(laptop: Laptop): Promise<{ id: string; state: string; file: string }[]> {
  const { stdout } = await laptop.run('custodian', 'shares', '--format', 'json');
  return (JSON.parse(stdout) as { shares: { id: string; state: string; file: string }[] }).shares;
}

const decrypt = async (laptop: Laptop, ...args: string[]): Promise<string> =>
  (await laptop.run('custodian', 'decrypt', ...args, ...laptop.unlock)).stdout.trim();

it('picks the live share before and after a rotation', async () => {
  const laptop = await prepareWithShare();
  await issueTo(laptop, 'second.pgp', SECOND);
  const line = await decrypt(laptop, 'second.pgp', '--proof', '--cluster', 'prod', '--generation', '2');
  expect((await laptop.run('custodian', 'shares')).stdout).toMatch(/2 +not in effect yet[^]*1 +live/);
  const during = await laptop.run('custodian', 'decrypt', ...laptop.unlock);
  expect([during.stdout, during.stderr]).toEqual([`${FIRST}\n`, expect.stringContaining('generation 2')]);

  const ciphertext = await readFile(join(laptop.folder, 'second.pgp'));
  const { x, salt, sha256 } = parseShareDecryptionProof(line, { holder: 'Alice Example', ciphertext });
  const entry = { holder: 'Alice Example', x, fingerprint: { salt, sha256 }, status: 'claimed' } as const;
  await review(laptop, createRosterForNewShares(roster, [entry], { threshold: 1 }));
  expect([await decrypt(laptop), await decrypt(laptop, '--generation', '1')]).toEqual([SECOND, FIRST]);

  const [live, old] = await list(laptop);
  expect(errorCode(await laptop.run('custodian', 'delete-share', old?.id ?? ''))).toBe('terminal-needed');
  expect((await laptop.run('custodian', 'delete-share', old?.id ?? '', '--yes')).stderr).toContain(
    'needed to restore snapshots',
  );
  expect(await list(laptop)).toEqual([live]);
  expect(errorCode(await laptop.run('custodian', 'decrypt', '--generation', '1'))).toBe('share-not-stored');
});

it('stores no share that it cannot identify', async () => {
  const laptop = await prepareLaptop();
  await issueTo(laptop, 'foreign.pgp', FOREIGN);
  expect(errorCode(await laptop.run('custodian', 'add-share', 'foreign.pgp', ...laptop.unlock))).toBe('share-unknown');
  const proof = await laptop.run('custodian', 'decrypt', 'foreign.pgp', '--proof', ...laptop.unlock);
  expect([proof.status, proof.stderr]).toEqual([0, expect.stringContaining('Not stored')]);
  expect(await list(laptop)).toEqual([]);
});

it('deletes the live share only after a typed confirmation', async () => {
  const laptop = await prepareWithShare();
  const id = (await list(laptop))[0]?.id ?? '';
  expect(errorCode(await laptop.run('custodian', 'delete-share', id, '--yes'))).toBe('usage');
  for (const [answer, left] of [
    ['', 1],
    ['delete prod', 0],
  ] as const) {
    const terminal = typeQuorate(['custodian', 'delete-share', id], { cwd: laptop.folder, env: laptop.env });
    await terminal.waitFor('Type delete prod');
    terminal.enter(answer);
    await terminal.exit;
    expect(await list(laptop)).toHaveLength(left);
  }
});

it('restores a paper copy on a new laptop, and asks again for a mistyped line', async () => {
  const lost = await prepareWithShare();
  expect(errorCode(await lost.run('custodian', 'paper'))).toBe('usage');
  const written = await lost.run('custodian', 'paper', '--output', 'sheet.txt', ...lost.unlock);
  const sheet = join(lost.folder, 'sheet.txt');
  expect((await stat(sheet)).mode & 0o777).toBe(0o600);
  const lines = [...(await readFile(sheet, 'utf8')).matchAll(/^ +\d: (.*)$/gm)].map(([, line = '']) => line);

  const laptop = await prepareLaptop();
  const terminal = typeQuorate(['custodian', 'add-share'], { cwd: laptop.folder, env: laptop.env });
  const answers = [
    [asks('Your share'), lines[0]?.slice(0, 19)],
    [/Not accepted[^]*^\? Your share/m, lines[0]],
    [asks('Line 2'), `O${lines[1]?.slice(1)}`],
    [/Line 2 does not match[^]*^\? Line 2/m, lines[1]],
    [asks('Line 3'), lines[2]],
    [asks('Line 4'), lines[3]],
  ] as const;
  for (const [question, answer = ''] of answers) {
    await terminal.waitFor(question);
    terminal.enter(answer);
  }
  expect((await terminal.exit).code, terminal.screen()).toBe(0);
  const shown = `${terminal.raw().toString()}${written.stdout}${written.stderr}`;
  for (const form of [...formsOf(FIRST), ...lines.map((line) => line.slice(0, 9))]) expect(shown).not.toContain(form);
  expect(await decrypt(laptop)).toBe(FIRST);

  expect(await laptop.run('custodian', 'add-share', sheet)).toMatchObject({ status: 0 });
  expect(await list(laptop)).toHaveLength(1);
});

it('keeps the shares of a custodian who uses gpg', async () => {
  const home = await gnupgHome();
  onTestFinished(() => home.remove());
  const key = await home.generate('Alice', 'future-default', 'default');
  const laptop = await createLaptop({ PATH: process.env['PATH'] ?? '', GNUPGHOME: home.path });
  await review(laptop, roster);
  await writeFile(join(laptop.folder, 'first.pgp'), await sealTo(await home.exportKey(key), FIRST));
  expect(await laptop.run('custodian', 'add-share', 'first.pgp')).toMatchObject({ status: 0 });
  expect(await decrypt(laptop)).toBe(FIRST);
  // A custodian key that is created later does not take over the messages to the gpg key.
  await laptop.run('custodian', 'init', '--name', 'Alice Example', ...laptop.unlock);
  expect(await decrypt(laptop)).toBe(FIRST);

  await writeFile((await list(laptop))[0]?.file ?? '', 'damaged');
  expect(await laptop.run('custodian', 'shares')).toMatchObject({ status: 5 });
});
