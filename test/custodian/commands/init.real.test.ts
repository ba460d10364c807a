// Servers: none
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readdir, readFile, rename, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { renderRoster } from '../../../src/ceremony-protocol/roster/roster.ts';
import { CUSTODIAN_PASSPHRASE, createLaptop, issueTo, type Laptop } from '../../support/custodian-laptop.ts';
import { rosterOf } from '../../support/desk.ts';
import { gnupgHome } from '../../support/gnupg.ts';
import { errorCode } from '../../support/quorate.ts';
import { asks, typeQuorate } from '../../support/typing.ts';
import { sampleText } from '../../ceremony-protocol/roster/samples.ts';

const SHARE = sampleText(1);
const INIT = ['custodian', 'init', '--name', 'Alice Example'];
const WITH_PROGRAMS = { PATH: process.env['PATH'] ?? '' };

const stock = ({ folder }: Laptop, program: string, args: readonly string[], input?: string | Buffer): string =>
  execFileSync(program, args, { cwd: folder, input: input ?? '', encoding: 'utf8', stdio: 'pipe' });

describe('a key with a passphrase', () => {
  let laptop: Laptop;
  let created: { pgp: string; ssh: string; entry: unknown };
  const at = (name: string): string => join(laptop.folder, name);

  beforeAll(async () => {
    laptop = await createLaptop();
    created = JSON.parse((await laptop.run(...INIT, ...laptop.unlock, '--format', 'json')).stdout) as typeof created;
    await issueTo(laptop, 'alice.pgp', SHARE);
  });

  it('is private, apart from the public file', async () => {
    const paths = [at('alice-example.asc'), laptop.home, at('custodian/identity/secret.asc')];
    expect(await Promise.all(paths.map(async (path) => (await stat(path)).mode & 0o777))).toEqual([
      0o644, 0o700, 0o600,
    ]);
  });

  it('is never overwritten', async () => {
    const before = await readFile(at('custodian/identity/secret.asc'));
    expect(errorCode(await laptop.run(...INIT, ...laptop.unlock, '--output', 'other.asc'))).toBe('file-exists');
    expect(await readFile(at('custodian/identity/secret.asc'))).toEqual(before);
    expect(existsSync(at('other.asc'))).toBe(false);
  });

  it('opens with stock gpg, which shows the same SSH key', async () => {
    const home = await gnupgHome();
    onTestFinished(() => home.remove());
    const secretKey = at('custodian/identity/secret.asc');
    const packets = (await home.gpg('--list-packets', secretKey)).toString();
    expect(packets.match(/protect count: 65011712/g)).toHaveLength(3);
    // GnuPG 2.2 asks to change a key that prefers digests which it does not have.
    expect(packets).toContain('(pref-hash-algos: 10 8)');
    await home.gpg('--import', secretKey);
    await expect(home.gpg('--passphrase', 'wrong', '--decrypt', at('alice.pgp'))).rejects.toThrow();
    expect(String(await home.gpg('--passphrase', CUSTODIAN_PASSPHRASE, '--decrypt', at('alice.pgp')))).toBe(SHARE);
    expect(stock(laptop, 'ssh-keygen', ['-lf', '-'], await home.gpg('--export-ssh-key', created.pgp))).toContain(
      created.ssh,
    );
  });

  it('has the same script entry in custodian check', async () => {
    for (const file of [[], ['alice-example.asc']]) {
      const { stdout } = await laptop.run('custodian', 'check', ...file, '--format', 'json');
      expect(JSON.parse(stdout)).toMatchObject([{ usable: true, entry: created.entry }]);
    }
  });

  it('signs a roster that stock ssh-keygen verifies', async () => {
    const roster = renderRoster(rosterOf([SHARE], { cluster: 'prod', threshold: 1 }));
    await writeFile(at('roster.yaml'), roster);
    expect(await laptop.run('custodian', 'sign', 'roster.yaml', ...laptop.unlock)).toMatchObject({ status: 0 });
    await writeFile(
      at('signers'),
      (await laptop.run('custodian', 'check', 'alice-example.asc', '--allowed-signers')).stdout,
    );
    const verify = '-Y verify -f signers -I alice-example -n quorate-roster -s roster.signatures/1/alice-example.sig';
    expect(stock(laptop, 'ssh-keygen', verify.split(' '), roster)).toContain(created.ssh);
    expect(() => stock(laptop, 'ssh-keygen', verify.split(' '), `${roster} `)).toThrow();
  });

  it("is the default of its owner's claim, and of no other", async () => {
    const enroll = ['custodian', 'enroll', '--cluster', 'prod', '--pgp-share', 'alice.pgp', ...laptop.unlock];
    const claim = async (...more: string[]): Promise<unknown> =>
      (JSON.parse((await laptop.run(...enroll, ...more, '--format', 'json')).stdout) as { share: unknown }).share;
    expect(await claim()).toMatchObject({ holder: 'Alice Example', pgp: created.pgp, ssh: created.ssh });
    expect(await claim('--holder', 'Bo Example')).not.toHaveProperty('pgp');
  });

  it.each([
    ['asks again after a wrong passphrase', 2, 0],
    ['gives up after three wrong passphrases', 3, 1],
  ])('%s', async (_name, wrong, status) => {
    const terminal = typeQuorate(['custodian', 'decrypt', 'alice.pgp', '--proof'], {
      cwd: laptop.folder,
      env: laptop.env,
    });
    for (let tries = 0; tries < 3; tries += 1) {
      await terminal.waitFor(
        new RegExp(`(?:Wrong[^]*){${tries}}^\\? Passphrase of Alice Example's custodian key`, 'm'),
      );
      terminal.enter(tries < wrong ? 'canary slip' : CUSTODIAN_PASSPHRASE);
    }
    expect((await terminal.exit).code, terminal.screen()).toBe(status);
    expect(terminal.raw().toString()).not.toContain('canary');
  });

  it("explains that a colleague's share is not for it", async () => {
    const other = await createLaptop();
    await other.run('custodian', 'init', '--name', 'Bo', ...other.unlock);
    expect(errorCode(await other.run('custodian', 'decrypt', at('alice.pgp')))).toBe('share-undecryptable');
  });
});

it('asks for the name and a passphrase, on one screen', async () => {
  const laptop = await createLaptop();
  const terminal = typeQuorate(['custodian', 'init'], { cwd: laptop.folder, env: laptop.env });
  const answers = [
    [asks('Your name'), 'Zoë Example'],
    [asks('New passphrase'), 'canary'],
    [/at least 12[^]*^\? New passphrase/m, CUSTODIAN_PASSPHRASE],
    [asks('The new passphrase again'), 'canary slip'],
    [/differ[^]*^\? New passphrase/m, CUSTODIAN_PASSPHRASE],
    [asks('The new passphrase again'), CUSTODIAN_PASSPHRASE],
  ] as const;
  for (const [question, answer] of answers) {
    await terminal.waitFor(question);
    terminal.enter(answer);
  }
  expect((await terminal.exit).code, terminal.screen()).toBe(0);
  expect(terminal.raw().toString()).not.toContain('canary');
  const lines = terminal.screen().slice(terminal.screen().indexOf('Created')).split('\n');
  expect(lines.length).toBeLessThan(21);
  expect(lines.filter((line) => line.length > 80 && !line.includes(laptop.home))).toEqual([]);
  const { stdout } = await laptop.run('custodian', 'check', 'zoe-example.asc', '--allowed-signers');
  expect(stdout).toMatch(/^zoë-example,zoe-example ssh-ed25519 \S+\n$/);
});

describe('a key that age protects', () => {
  it('opens with each recipient, and with stock age and gpg', async () => {
    const laptop = await createLaptop(WITH_PROGRAMS);
    stock(laptop, 'age-keygen', ['-o', 'spare.txt']);
    stock(laptop, 'ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', 'id']);
    const spare = stock(laptop, 'age-keygen', ['-y', 'spare.txt']).trim();
    const recipients = ['--age-recipient', spare, '--age-recipient', 'id.pub'];
    expect(await laptop.run(...INIT, ...recipients, '--age-identity', 'id')).toMatchObject({ status: 0, stderr: '' });
    await issueTo(laptop, 'alice.pgp', SHARE);
    const decrypt = ['custodian', 'decrypt', join(laptop.folder, 'alice.pgp')];
    expect((await laptop.run(...decrypt)).stdout).toBe(`${SHARE}\n`);

    await rename(join(laptop.folder, 'id'), join(laptop.folder, 'lost'));
    expect((await laptop.run(...decrypt)).stderr).toContain('QUORATE_AGE_IDENTITY');
    const other = await createLaptop({ ...laptop.env, QUORATE_AGE_IDENTITY: join(laptop.folder, 'spare.txt') });
    expect((await other.run(...decrypt)).stdout).toBe(`${SHARE}\n`);

    const home = await gnupgHome();
    onTestFinished(() => home.remove());
    const secretKey = stock(laptop, 'age', ['-d', '-i', 'spare.txt', 'custodian/identity/secret.asc.age']);
    stock(laptop, 'gpg', ['--homedir', home.path, '--batch', '--import'], secretKey);
    expect(String(await home.gpg('--decrypt', join(laptop.folder, 'alice.pgp')))).toBe(SHARE);
  });

  it("lets age ask for an SSH key's passphrase", async () => {
    const laptop = await createLaptop(WITH_PROGRAMS);
    stock(laptop, 'ssh-keygen', ['-q', '-t', 'ed25519', '-N', CUSTODIAN_PASSPHRASE, '-f', 'id']);
    const terminal = typeQuorate([...INIT, '--age-identity', 'id'], { cwd: laptop.folder, env: laptop.env });
    await terminal.waitFor('Enter passphrase');
    terminal.enter(CUSTODIAN_PASSPHRASE);
    expect((await terminal.exit).code, terminal.screen()).toBe(0);
  });

  it('is not created when its identity cannot open it', async () => {
    const laptop = await createLaptop(WITH_PROGRAMS);
    for (const name of ['a', 'b']) stock(laptop, 'ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', name]);
    const before = await readdir(laptop.folder);
    expect(errorCode(await laptop.run(...INIT, '--age-recipient', 'a.pub', '--age-identity', 'b'))).toBe(
      'key-unusable',
    );
    expect(await readdir(laptop.folder)).toEqual(before);
  });

  it('warns when no identity could test it', async () => {
    const laptop = await createLaptop(WITH_PROGRAMS);
    stock(laptop, 'ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', 'id']);
    const recipient = (await readFile(join(laptop.folder, 'id.pub'), 'utf8')).trim();
    const { status, stderr } = await laptop.run(...INIT, '--age-recipient', recipient);
    expect([status, stderr]).toEqual([0, expect.stringContaining('Unlocking this key was not tested')]);
  });
});
