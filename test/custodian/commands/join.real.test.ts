import { existsSync, statSync } from 'node:fs';
import { copyFile, readdir, readFile, writeFile, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import {
  deriveVerificationWords,
  parseCeremonyInvitation,
  renderCeremonyInvitation,
} from '../../../src/ceremony-protocol/messages/invitation.ts';
import { createCeremonySessionSigningKey } from '../../../src/ceremony-protocol/messages/session-signing-key.ts';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { restartAsAsked } from '../../support/remote-rotation.ts';
import { callPeer, freshCluster, leaderIndex, reseal } from '../../support/cluster.ts';
import { expectNothingOf } from '../../support/remote-custodians.ts';
import { lastRecord } from '../../support/desk.ts';
import { at } from '../../support/http.ts';
import {
  attend,
  type Attendance,
  type Company,
  type Laptop,
  prepareCompany,
  publishReviewedFiles,
  startOn,
  wordsOn,
  writeConfig,
  confirmWordsAndScript,
} from '../../support/laptops.ts';
import { quorate } from '../../support/quorate.ts';
import { OPEN, standings } from '../../support/sealed.ts';
import type { TestTerminal } from '../../support/terminal.ts';
import { asks } from '../../support/typing.ts';
import { waitUntil } from '../../support/wait.ts';

/** The life of one cluster whose custodians are never in the room. The tests build on each other. */

let company: Company;
let auth: { readonly 'role-id': string };

beforeAll(async () => {
  company = await prepareCompany(await freshCluster({ peers: 3 }));
});

const administrate = (...args: readonly string[]): TestTerminal =>
  startOn(company.desk, ...args, '--remote', 'handover');

const joinOn = (laptop: Laptop, path: string): TestTerminal => startOn(laptop, 'ceremony', 'join', path);

async function expectExit(terminal: TestTerminal, status: number): Promise<void> {
  expect((await terminal.exit).code, terminal.screen()).toBe(status);
}

/** Returns the file of the invitation that the administrator's terminal named last. */
async function invitationOn(desk: TestTerminal): Promise<string> {
  const screen = await desk.waitFor(/ invitation +\S+\n/);
  return join(company.desk.cwd, [...screen.matchAll(/ invitation +(handover\S+)/g)].at(-1)?.[1] ?? '');
}

/** Saves an attachment in a folder that the administrator cannot reach. */
async function sendByMail(file: string, { cwd }: Laptop): Promise<string> {
  const saved = join('Downloads', basename(file));
  await copyFile(file, join(cwd, saved));
  return saved;
}

/** Everybody answers at once, although two are enough. */
const attendInFolder = (desk: TestTerminal): Promise<Attendance[]> =>
  Promise.all(company.laptops.map((laptop) => attend(joinOn(laptop, company.handover), laptop, desk)));

async function agree(terminal: TestTerminal): Promise<void> {
  await terminal.waitFor(asks('Send it'));
  terminal.enter('y');
}

const countWordPrompts = ({ prompts }: Attendance): number => prompts.filter((one) => one.includes('words')).length;

async function decryptShare({ cwd, env }: Laptop, ...args: readonly string[]): Promise<string> {
  const decrypted = await quorate(['custodian', 'decrypt', '--passphrase-file', 'passphrase', ...args], { cwd, env });
  expect(decrypted.status, decrypted.stderr).toBe(0);
  return decrypted.stdout.trim();
}

async function callAsCeremonyLogin(method: string, path: string, body?: object): ReturnType<typeof callPeer> {
  const { cluster, desk } = company;
  const leader = await waitUntil('there is an active node', () => leaderIndex(cluster));
  const secretId = (await readFile(join(desk.cwd, 'ceremony-login.secret-id'), 'utf8')).trim();
  const credentials = { role_id: auth['role-id'], secret_id: secretId };
  const login = await callPeer(cluster, leader, 'POST', 'auth/approle/login', { body: credentials });
  return callPeer(cluster, leader, method, path, { token: String(at(login.body, 'auth', 'client_token')), body });
}

/** Checks that the last ceremony has left no ticket and no message. */
async function expectCleanCluster(tickets: number): Promise<void> {
  const { lines, folder } = await lastRecord(company.desk.cwd);
  const accessors = lines.flatMap((line) => (line.event === 'check' && line.code === 'ticket' ? [line.facts] : []));
  expect(accessors).toHaveLength(tickets);
  for (const facts of accessors) {
    const reply = await callAsCeremonyLogin('POST', 'auth/token/lookup-accessor', { accessor: facts?.['accessor'] });
    expect(JSON.stringify(reply.body)).toMatch(/invalid accessor|bad token/);
  }
  expect((await callAsCeremonyLogin('LIST', `quorate/metadata/remote/${basename(folder)}/`)).status).toBe(404);
}

describe('custodians without gpg, at 80x24 terminals', () => {
  it('take part in the default init through a shared folder', async () => {
    const desk = administrate('ceremony', 'run', 'init.yaml');
    const attended = await attendInFolder(desk);
    await expectExit(desk, 0);
    expect(await standings(company)).toEqual([OPEN, OPEN, OPEN]);
    expect(attended.map(countWordPrompts)).toEqual([1, 1, 1]);
    for (const { prompts, screen } of attended) {
      // The words, the passphrase, and at most one question for each peer: they can join at different times.
      expect(prompts.length, screen).toBeLessThanOrEqual(2 + company.cluster.peers.length);
      expect(screen).toContain('Your live share is now generation 1 of prod-eu');
    }
    ({ auth } = parse(/^ +auth:\n(?: +\S.*\n)+/m.exec(desk.screen())?.[0] ?? '') as { auth: typeof auth });
    await writeConfig(company, auth);
    await publishReviewedFiles(company, 'quorate.yaml', 'roster.yaml');
  });

  it('unseal through a shared folder', async () => {
    await reseal({ ...company, shares: [], threshold: 2, rootToken: '' });
    const desk = administrate('unseal');
    const attended = await Promise.all(
      company.laptops.slice(0, 2).map((laptop) => attend(joinOn(laptop, company.handover), laptop, desk)),
    );
    await expectExit(desk, 0);
    expect(await standings(company)).toEqual([OPEN, OPEN, OPEN]);
    expect(
      attended.map(({ prompts }) => prompts.length),
      'the words, the generated script, the passphrase',
    ).toEqual([3, 3]);
  });

  it('rotate with one command, one file, one comparison of words and at most four prompts', async () => {
    const { desk: office, laptops, cluster } = company;
    const custodians = laptops.map(({ entry }) => entry);
    const script = { ceremony: 'rotate-root-key', title: 'Root key rotation', cluster: 'prod-eu', custodians };
    await writeFile(join(office.cwd, 'rotate.yaml'), renderYaml({ ...script, shares: 3, threshold: 2 }));
    await publishReviewedFiles(company, 'rotate.yaml');
    await waitUntil('the cluster is ready for a rotation', async () => {
      return (await quorate(['ceremony', 'check', 'rotate.yaml', '--live', '--remote'], office)).status === 0;
    });
    const oldShares = await Promise.all(laptops.map((laptop) => decryptShare(laptop)));
    const before = await Promise.all(laptops.map(({ cwd }) => readdir(cwd)));

    const desk = administrate('ceremony', 'run', 'rotate.yaml');
    const invitation = await invitationOn(desk);
    const terminals = await Promise.all(laptops.map(async (one) => joinOn(one, await sendByMail(invitation, one))));
    const [attended] = await Promise.all([
      Promise.all(laptops.map((laptop, index) => attend(terminals[index]!, laptop, desk))),
      restartAsAsked(desk, { cluster, shares: [], threshold: 2, rootToken: '' }),
    ]);
    await expectExit(desk, 0);

    expect(attended.map(countWordPrompts)).toEqual([1, 1, 1]);
    for (const [index, { prompts, screen }] of attended.entries()) {
      const { cwd } = laptops[index]!;
      expect(prompts.length, screen).toBeLessThanOrEqual(4);
      expect(await readdir(join(cwd, 'Downloads'))).toEqual([basename(invitation)]);
      expect(await readdir(cwd)).toEqual(before[index]);
      const saved = await readFile(join(cwd, '.local/share/quorate/custodian/prod-eu.roster.yaml'), 'utf8');
      expect(saved).toBe(await readFile(join(office.cwd, 'roster.yaml'), 'utf8'));
      expect(screen).toContain('the same as your rotate.yaml');
      expect(screen).toContain('Your live share is now generation 2 of prod-eu');
    }
    for (const terminal of [desk, ...terminals]) expect(terminal.screen()).not.toMatch(/wrong set|refused:|warning/);
    expect(desk.screen()).toContain('the servers refuse the old shares');
    const { folder } = await lastRecord(office.cwd);
    const keys = (await readdir(join(office.cwd, 'keys'))).map((name) => join('keys', name));
    const signers = await quorate(['custodian', 'check', ...keys, '--allowed-signers'], office);
    await writeFile(join(office.cwd, 'signers'), signers.stdout);
    const verified = await quorate(
      [
        'ceremony',
        'verify',
        folder,
        '--allowed-signers',
        'signers',
        '--require',
        'custodian',
        '--script',
        'rotate.yaml',
      ],
      office,
    );
    expect(verified.status, verified.stdout).toBe(0);
    expect(verified.stdout).toContain('No share was entered on the');
    const own = await quorate(['custodian', 'verify-record', folder], laptops[0]);
    expect([own.status, own.stdout]).toEqual([0, 'This is the record that you signed.\n']);
    await expectCleanCluster(3);

    // The custodians have not fetched the new roster yet.
    const newShares = await Promise.all(laptops.map((laptop) => decryptShare(laptop)));
    expect(newShares.filter((share) => oldShares.includes(share))).toEqual([]);
    expect(await decryptShare(laptops[0], '--generation', '1')).toBe(oldShares[0]);
    for (const terminal of [desk, ...terminals]) expectNothingOf(terminal, ...oldShares, ...newShares);
    await publishReviewedFiles(company, 'roster.yaml');
  });

  it("keep their roster and live share when they open an earlier ceremony's invitation", async () => {
    const [alice] = company.laptops;
    const before = await decryptShare(alice);
    const old = join(
      company.handover,
      (await readdir(company.handover)).find((name) => name.startsWith('2-prove-')) ?? '',
    );
    const terminal = joinOn(alice, old);
    await expectExit(terminal, 0);
    expect(terminal.screen()).toContain('This invitation is old');
    const once = await quorate(['ceremony', 'join', old], alice);
    expect([once.status, once.stderr]).toEqual([3, expect.stringContaining('is already complete')]);
    expect(await decryptShare(alice)).toBe(before);
  });

  it('leave audit logs that match the record, and that raise no alert', async () => {
    const { desk, cluster } = company;
    // A Vault standby writes no entries.
    const logs = cluster.peers
      .map(({ auditFile }) => auditFile)
      .filter((file) => existsSync(file) && statSync(file).size > 0);
    const { folder } = await lastRecord(desk.cwd);
    const verify = ['ceremony', 'verify', folder, ...logs.flatMap((log) => ['--audit', log]), '--format', 'json'];
    const verified = await quorate(verify, desk);
    expect(verified.stdout, verified.stderr).toContain('"calls"');
    const { audit } = JSON.parse(verified.stdout) as { audit: Record<'calls' | 'others', Record<string, string>[]> };
    expect(new Set(audit.calls.map(({ state }) => state))).toEqual(new Set(['found']));
    expect(audit.others.filter(({ ceremony }) => ceremony === undefined)).toEqual([]);
    const watched = await quorate(['watch', '--once', ...logs, '--format', 'json'], desk);
    expect((JSON.parse(watched.stdout) as { alerts: unknown[] }).alerts).toEqual([]);
  });
});

describe('an open join', () => {
  it('rejoins after the laptop was closed, without the words and without giving twice', async () => {
    const [alice, bo] = company.laptops;
    const desk = administrate('drill');
    const invitation = await invitationOn(desk);
    const file = await sendByMail(invitation, alice);
    const first = joinOn(alice, file);
    await confirmWordsAndScript(first, desk);
    await first.waitFor(asks('Passphrase of'));
    first.enter('a slip');
    await first.waitFor(/Wrong passphrase[\s\S]*^\? Passphrase of/m);
    first.enter(alice.passphrase);
    await agree(first);
    await desk.waitFor('receipt of Alice Example');
    first.kill('SIGKILL');

    const second = joinOn(alice, file);
    const attending = attend(second, alice, desk);
    await second.waitFor('The administrator has your receipt');
    await attend(joinOn(bo, await sendByMail(invitation, bo)), bo, desk);
    expect(countWordPrompts(await attending)).toBe(0);
    await expectExit(desk, 0);
    const { lines } = await lastRecord(company.desk.cwd);
    expect(lines.filter(({ event }) => event === 'share.accepted' || event === 'share.refused')).toMatchObject([
      { event: 'share.accepted', who: 'Alice Example' },
      { event: 'share.accepted', who: 'Bo Example' },
    ]);
  });

  it('compares new words when the administrator was killed and resumes, and revokes the tickets of both', async () => {
    const [alice, bo] = company.laptops;
    const killed = administrate('drill');
    const terminal = joinOn(alice, await invitationOn(killed));
    await confirmWordsAndScript(terminal, killed);
    await terminal.waitFor(asks('Passphrase of'));
    terminal.enter(alice.passphrase);
    await agree(terminal);
    await terminal.waitFor('The administrator has your receipt');
    killed.kill('SIGKILL');
    await killed.exit;

    const desk = administrate('ceremony', 'resume', (await lastRecord(company.desk.cwd)).folder);
    await confirmWordsAndScript(terminal, desk);
    expect(await wordsOn(desk)).not.toBe(await wordsOn(killed));
    await terminal.waitFor(asks('Send it'));
    terminal.enter('n');
    await terminal.waitFor('Your share was not sent');
    terminal.enter('again');
    await terminal.waitFor(asks('Send it'));
    await Promise.all([attend(terminal, alice, desk), attend(joinOn(bo, company.handover), bo, desk)]);
    await expectExit(desk, 0);
    await expectCleanCluster(6);
  });

  it('gives nothing to an invitation that another key has signed, and exits when the administrator stops', async () => {
    const [alice, bo] = company.laptops;
    const desk = administrate('drill');
    const file = await invitationOn(desk);
    const terminals = [joinOn(alice, await sendByMail(file, alice)), joinOn(bo, await sendByMail(file, bo))] as const;
    const [deceived, waiting] = terminals;
    for (const terminal of terminals) await confirmWordsAndScript(terminal, desk);
    await deceived.waitFor(asks('Passphrase of'));
    deceived.enter(alice.passphrase);
    await agree(deceived);
    await deceived.waitFor('The administrator has your receipt');

    const { session: _, ...genuine } = parseCeremonyInvitation(await readFile(file, 'utf8'));
    const task = { give: 'root-token', nonce: genuine.task.nonce } as const;
    const forged = createCeremonySessionSigningKey().sign('invitation', { ...genuine, task });
    await writeFile(join(alice.cwd, 'Downloads', 'forged.invitation'), `${renderCeremonyInvitation(forged)}\n`);
    await deceived.waitFor(asks('Does the administrator read the same words'));
    expect(await wordsOn(deceived)).toBe(deriveVerificationWords(forged).join(' '));
    expect(await wordsOn(deceived)).not.toBe(await wordsOn(desk));
    deceived.enter('n');
    await expectExit(deceived, 130);

    desk.press('ctrl-c');
    await expectExit(desk, 130);
    await expectCleanCluster(3);
    await waiting.waitFor(asks('Passphrase of'));
    waiting.enter(bo.passphrase);
    await waiting.waitFor('Your ticket (Vault token) no longer works');
    waiting.enter('stop');
    await expectExit(waiting, 0);
  });

  it('falls back on pasting when the cluster is sealed and no folder is shared', async () => {
    await reseal({ ...company, shares: [], threshold: 2, rootToken: '' });
    const desk = administrate('unseal');
    const invitation = await readFile(await invitationOn(desk), 'utf8');
    for (const laptop of company.laptops.slice(1)) {
      const terminal = startOn(laptop, 'ceremony', 'join');
      await terminal.waitFor('Paste the invitation');
      terminal.enter(invitation.trim());
      await confirmWordsAndScript(terminal, desk);
      await terminal.waitFor(asks('Passphrase of'));
      terminal.enter(laptop.passphrase);
      await terminal.waitFor('Your signed receipt cannot be delivered automatically');
      terminal.enter('receipt');
      desk.enter(/^quorate-receipt:\S+/m.exec(await terminal.waitFor(/^quorate-receipt:/m))?.[0] ?? '');
      await desk.waitFor(`receipt of ${laptop.name}`);
      terminal.enter('stop');
      await expectExit(terminal, 0);
    }
    await expectExit(desk, 0);
    expect(await standings(company)).toEqual([OPEN, OPEN, OPEN]);
  });
});

it("gives a custodian who lost her laptop new keys, with her paper copy and the other custodians' approval", async () => {
  const { desk: office, laptops, cluster } = company;
  const [alice, bo, cleo] = laptops;
  const unlock = ['--passphrase-file', 'passphrase'];
  expect((await quorate(['custodian', 'paper', '--output', 'paper', ...unlock], alice)).status).toBe(0);
  await rm(join(alice.cwd, '.local'), { recursive: true });
  const recovered = await quorate(['custodian', 'recover', 'paper', ...unlock, '--format', 'json'], alice);
  expect(recovered.status, recovered.stderr).toBe(0);
  const { entry, publicFile } = JSON.parse(recovered.stdout) as { entry: object; publicFile: string };
  await copyFile(publicFile, join(office.cwd, 'keys', basename(publicFile)));
  const script = {
    ceremony: 'rotate-root-key',
    title: 'New keys for Alice',
    cluster: 'prod-eu',
    shares: 3,
    threshold: 2,
  };
  await writeFile(join(office.cwd, 'lost.yaml'), renderYaml({ ...script, custodians: [entry, bo.entry, cleo.entry] }));
  await publishReviewedFiles(company, 'lost.yaml');
  await waitUntil('the cluster is ready for a rotation', async () => {
    return (await quorate(['ceremony', 'check', 'lost.yaml', '--live', '--remote'], office)).status === 0;
  });

  const desk = administrate('ceremony', 'run', 'lost.yaml');
  const attendOn = (laptop: Laptop): Promise<Attendance> => attend(joinOn(laptop, company.handover), laptop, desk);
  const [, { screen }] = await Promise.all([
    attendOn(alice),
    attendOn(bo),
    // Cleo comes late, so that the share from the paper copy is needed.
    desk.waitFor('decrypt their share').then(() => attendOn(cleo)),
    desk
      .waitFor('decrypt their share')
      .then(() => restartAsAsked(desk, { cluster, shares: [], threshold: 2, rootToken: '' })),
  ]);
  await expectExit(desk, 0);
  expect(screen).toContain('keys that differ from your roster: Alice Example');
  await publishReviewedFiles(company, 'roster.yaml');
  expect(await decryptShare(alice)).toBe(await decryptShare(alice, '--generation', '3'));
});

it('decrypts the file of `unseal --share-file` with the custodian key, without gpg', async () => {
  await reseal({ ...company, shares: [], threshold: 2, rootToken: '' });
  const [alice] = company.laptops;
  const store = '.local/share/quorate/custodian/shares/prod-eu';
  const file = (await readdir(join(alice.cwd, store))).find((name) => /^generation-3-.*\.pgp$/.test(name)) ?? '';
  const terminal = startOn(alice, 'unseal', '--share-file', join(store, file));
  await terminal.waitFor(asks('Passphrase of'));
  terminal.enter(alice.passphrase);
  await terminal.waitFor(asks('Share 2 of 2'));
  expect((await standings(company)).map((peer) => peer?.progress)).toEqual([1, 1, 1]);
});
