import { cp, readdir, readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { loadExternalPrograms } from '../../../../src/core/programs/external-programs.ts';
import {
  administrate,
  type Apart,
  type Custodian,
  expectNothingOf,
  handIn,
  type Invited,
  invitationTo,
  joinWith,
  layApart,
  receiptOf,
  tryToJoin,
  writeScript,
} from '../../../support/remote-custodians.ts';
import { killBetween, loseShare, restartAsAsked } from '../../../support/remote-rotation.ts';
import { callPeer, leaderIndex, sharedCluster, temporaryFolder } from '../../../support/cluster.ts';
import { lastRecord } from '../../../support/desk.ts';
import { at } from '../../../support/http.ts';
import { errorCode, quorate } from '../../../support/quorate.ts';
import { rootAccessors } from '../../../support/quorum.ts';
import { FLAVOUR, PATHS } from '../../../support/server.ts';
import { expectAnswers, ticketFor } from '../../../support/tickets.ts';

/** Operations that want a login: custodians apart have tickets, and their machines are killed at the worst moments. */

const shared = sharedCluster({ peers: 1 });
let apart: Apart;

beforeAll(async () => {
  apart = await layApart(shared());
});

async function lines(): Promise<Awaited<ReturnType<typeof lastRecord>>['lines']> {
  return (await lastRecord(apart.desk)).lines;
}

/** They join at the same time, and hand in their receipts. */
async function together(people: readonly Custodian[], work: (person: Custodian) => Promise<string>): Promise<void> {
  await Promise.all(people.map(async (person) => handIn(apart, await work(person))));
}

describe('a root token', () => {
  it('comes with the last receipt; one whose receipt is lost is found and revoked', async () => {
    const [alice, bo, cleo] = apart.people;
    const seen = new Set<string>();
    await writeScript(apart, 'root.yaml', {
      ceremony: 'root-token',
      plan: [
        { action: 'write', path: 'sys/policies/acl/made', data: { policy: 'path "x" { capabilities = ["read"] }' } },
      ],
    });
    const desk = administrate(apart, 'root-token', 'root.yaml');
    const first = await invitationTo(apart, 'use', seen);
    // A revoked ticket must stay unusable although the tickets below are issued after it.
    const revoked = await ticketFor(apart, alice);
    await expectAnswers(shared(), revoked, first, [['GET', `${PATHS.generateRoot}/attempt`, 200]]);
    const { folder } = await lastRecord(apart.desk);
    const ended = await quorate(['custodian', 'ticket', folder, '--end'], { cwd: apart.desk });
    expect(ended.status, ended.stderr).toBe(0);
    // A second operator's copy of the record does not show that the ceremony completes.
    const copy = join(await temporaryFolder(), basename(folder));
    await cp(folder, copy, { recursive: true });
    const [hers, his, elsewhere] = [
      await ticketFor(apart, alice, { hasEarlier: false }),
      await ticketFor(apart, bo),
      await ticketFor(apart, cleo, { cidr: '10.9.9.9/32' }),
    ];
    await expectAnswers(shared(), revoked, first, [['GET', `${PATHS.generateRoot}/attempt`, 403]]);
    const stolen = join(alice.home, 'copy.ticket');
    await cp(hers, stolen);

    // Refused outside of its network, and when somebody else has opened it.
    const outside = await tryToJoin(cleo, first, '--ticket', elsewhere);
    expect(outside.status, outside.stderr).toBe(4);
    // A share that never arrived is given by the same again, and only then is there a receipt.
    const lostShare = await loseShare(apart, alice, first, /generate-root(?:-token)?\/update$/, '--ticket', hers);
    expect([lostShare.status, errorCode(lostShare)]).toEqual([2, 'outcome-unknown']);
    await handIn(apart, await joinWith(alice, first, '--ticket', hers));
    await desk.waitFor(/receipt of Alice: peer-\d: share accepted, 1 so far/);
    const thief = await tryToJoin(alice, first, '--ticket', stolen, '--receipt', 'thief.receipt');
    expect([thief.status, errorCode(thief)]).toEqual([4, 'ticket-opened']);
    await expectConfined(hers, first);

    // The machine of the last giver dies with the encoded token on the wire.
    await killBetween(apart, bo, first, /generate-root(?:-token)?\/update$/, '--ticket', his);
    await desk.waitFor(/one\s+custodian's\s+receipt\s+is\s+missing/);
    const lost = await joinWith(bo, first, '--ticket', his);
    await handIn(apart, lost);
    await desk.waitFor(/receipt of Bo: peer-\d: unclear/);
    desk.enter('lost');
    const second = await invitationTo(apart, 'use', seen);
    expect(second.invitation.task.nonce).not.toBe(first.invitation.task.nonce);
    await handIn(apart, lost, 'again.receipt');
    await desk.waitFor("Bo's receipt is for another nonce");
    // Cleo's share never arrives, and she asks again when it is over: the token is in a receipt that is still to come.
    const cleos = ['--ticket', await ticketFor(apart, cleo, { hasEarlier: true })];
    await loseShare(apart, cleo, second, /generate-root(?:-token)?\/update$/, ...cleos);
    await handIn(apart, await joinWith(alice, second, '--ticket', hers));
    const last = await joinWith(bo, second, '--ticket', his);
    await handIn(apart, await joinWith(cleo, second, ...cleos));
    await desk.waitFor(/receipt of Cleo: peer-\d: unclear/);
    await handIn(apart, last);
    expect((await desk.exit).code, desk.screen()).toBe(0);
    expectNothingOf(desk, ...shared().shares);

    expect(await rootAccessors(shared())).toHaveLength(1);
    const leader = (await leaderIndex(shared().cluster)) ?? 0;
    const { rootToken: token } = shared();
    expect((await callPeer(shared().cluster, leader, 'GET', 'sys/policies/acl/made', { token })).status).toBe(200);
    const record = await lines();
    expect(record.filter(({ event }) => event === 'token.revoked')).toHaveLength(2);
    expect(record.flatMap((one) => (one.event === 'share.refused' ? [one.reason] : []))).toEqual(['receipt-mismatch']);
    // The tickets went with the ceremony.
    expect(desk.screen()).toContain("This ceremony's tickets (custodians' Vault tokens) are revoked.");
    const policies = await callPeer(shared().cluster, leader, 'LIST', 'sys/policies/acl', { token });
    const remaining = (at(policies.body, 'data', 'keys') as string[]).filter((one) =>
      one.startsWith('quorate-ticket-'),
    );
    expect(remaining).toEqual([`quorate-ticket-${basename(folder)}-revoked-1`]);
    const late = [
      'custodian',
      'ticket',
      folder,
      '--holder',
      'Alice',
      '--cidr',
      '127.0.0.1/32',
      '--output',
      'late.ticket',
    ];
    expect(errorCode(await quorate(late, { cwd: apart.desk }))).toBe('usage');
    const bind = ['custodian', 'ticket', copy, '--bind', '--remote', 'handover'];
    expect((await quorate(bind, { cwd: apart.desk })).stderr).toContain('is complete');
    expect(
      record.flatMap((one) => (one.event === 'check' && one.code === 'tickets-revoked' ? [one.facts] : [])),
    ).toEqual([{ count: 1 }]);
    await expectAlertsOnlyForForgedTickets();
    // With --login, the token in the environment replaces the ceremony credentials.
    const endAs = (VAULT_TOKEN: string) =>
      quorate(['custodian', 'ticket', folder, '--end', '--login', 'token'], { cwd: apart.desk, env: { VAULT_TOKEN } });
    expect([(await endAs(token)).status, errorCode(await endAs('invalid'))]).toEqual([0, 'denied']);
  });
});

/** The policy and roles of tickets raise no alert where quorate wrote them; their name alone excuses nothing. */
async function expectAlertsOnlyForForgedTickets(): Promise<void> {
  const { cluster, rootToken: token } = shared();
  const alerts = async (): Promise<readonly string[]> => {
    const args = ['watch', '--once', cluster.peers[0]?.auditFile ?? '', '--format', 'json'];
    const found = at(JSON.parse((await quorate(args, { cwd: apart.desk })).stdout), 'alerts') as { what: string }[];
    return found.map(({ what }) => what).filter((what) => what.includes('quorate-ticket-'));
  };
  expect(await alerts()).toEqual([]);
  const path = `sys/policies/acl/quorate-ticket-${basename((await lastRecord(apart.desk)).folder)}`;
  await callPeer(cluster, 0, 'PUT', path, { token, body: { policy: 'path "*" { capabilities = ["read"] }' } });
  expect(await alerts()).toContain(`policy changed: update ${path}`);
  await callPeer(cluster, 0, 'DELETE', path, { token });
}

/** A ticket gives to its own operation, by its nonce, and does nothing else. */
function expectConfined(ticket: string, to: Invited): Promise<void> {
  const update = `${PATHS.generateRoot}/update`;
  const share = shared().shares[2];
  // Vault 2 shows policies no parameters: there the operation itself refuses another nonce.
  const otherNonce = FLAVOUR === 'openbao' ? 403 : 400;
  return expectAnswers(shared(), ticket, to, [
    ['GET', `${PATHS.generateRoot}/attempt`, 200],
    ['PUT', update, otherNonce, { key: share, nonce: '00000000-0000-0000-0000-000000000000' }],
    ['PUT', update, otherNonce, { key: share }],
    ['DELETE', `${PATHS.generateRoot}/attempt`, 403],
    ['GET', 'auth/token/lookup-self', 403],
    ['PUT', `${PATHS.rotateRoot}/update`, 403, { key: share, nonce: to.invitation.task.nonce }],
    ['GET', 'sys/policies/acl/ceremony', 403],
  ]);
}

describe('a rotation of the root key', () => {
  it('goes through all its phases with nobody in the room', async () => {
    const [alice, bo, cleo] = apart.people;
    const seen = new Set<string>();
    // From flags, which say nothing of SSH keys: the roster has them.
    const flags = apart.crew.flatMap(({ name, pgpFile }) => ['--custodian', `${name}=${pgpFile}`]);
    const desk = administrate(apart, 'rotate-root-key', '--threshold', '2', ...flags);
    const collect = await invitationTo(apart, 'collect', seen);
    const tickets = new Map([
      [alice, await ticketFor(apart, alice)],
      [bo, await ticketFor(apart, bo)],
    ]);
    const ticketed = (person: Custodian, to: Invited, ...args: readonly string[]): Promise<string> =>
      joinWith(person, to, '--ticket', tickets.get(person) ?? '', ...args);
    const first = await ticketed(alice, collect);
    await handIn(apart, first);
    await together([bo], (person) => ticketed(person, collect));

    const prove = await invitationTo(apart, 'prove', seen);
    const fresh = new Map<Custodian, string>();
    await together([cleo, bo, alice], (person) => {
      const kept = join(person.home, 'new.pgp');
      fresh.set(person, kept);
      return joinWith(person, prove, '--keep', kept);
    });

    const verify = await invitationTo(apart, 'verify', seen);
    const own = (person: Custodian): readonly string[] => ['--share-file', fresh.get(person) ?? ''];
    await handIn(apart, first, 'replayed.receipt');
    await desk.waitFor("Alice's receipt is for another step");
    // Counted, and the machine dies before it hears of it: the share is not given again, which would count twice.
    const ticket = ['--ticket', tickets.get(alice) ?? ''];
    await killBetween(apart, alice, verify, /\/verify$/, ...own(alice), ...ticket);
    await handIn(apart, await ticketed(alice, verify, ...own(alice)));
    await desk.waitFor(/receipt of Alice: peer-\d: unclear/);
    await handIn(apart, await ticketed(bo, verify, ...own(bo)));

    await restartAsAsked(desk, shared());
    const cold = await invitationTo(apart, 'cold', seen);
    await together([alice, cleo], (person) => joinWith(person, cold, ...own(person)));

    const retire = await invitationTo(apart, 'retire', seen);
    await together([alice, bo], (person) => ticketed(person, retire));
    expect((await desk.exit).code, desk.screen()).toBe(0);
    expectNothingOf(desk, ...shared().shares);

    const record = await lines();
    const live = record.find((one) => one.event === 'check' && one.code === 'live-set');
    expect(live).toMatchObject({ facts: { set: 'new', by: 'the reply' } });
    const dead = record.find((one) => one.event === 'check' && one.code === 'old-shares');
    expect(dead).toMatchObject({ ok: true, finding: 'the servers refuse the old shares' });
    await expectSigned();
    await expectFreshOpens(fresh);
  });
});

/** Each receipt beside the record is one that stock tools find signed. */
async function expectSigned(): Promise<void> {
  const { folder } = await lastRecord(apart.desk);
  const { run } = await loadExternalPrograms(process.env);
  const names = (await readdir(join(folder, 'receipts'))).filter((name) => name.endsWith('.json'));
  expect(names.length).toBe(2 + 3 + 2 + 2 + 2);
  for (const name of names) {
    const { status } = await run({
      program: 'ssh-keygen',
      args: ['-Y', 'check-novalidate', '-n', 'quorate-receipt', '-s', join(folder, 'receipts', `${name}.sig`)],
      stdin: await readFile(join(folder, 'receipts', name)),
      statuses: 'any',
    });
    expect(status, name).toBe(0);
  }
}

/** The shares that custodians kept are those of the roster that was written. */
async function expectFreshOpens(fresh: ReadonlyMap<Custodian, string>): Promise<void> {
  const [alice] = apart.people;
  const args = ['unseal', '--share-file', fresh.get(alice) ?? ''];
  const ended = await quorate(args, { cwd: apart.desk, env: { GNUPGHOME: alice.gnupgHome } });
  expect(errorCode(ended)).toBeUndefined();
  const roster = await readFile(join(apart.desk, 'prod.roster.yaml'), 'utf8');
  expect([roster, roster.match(/^ +ssh: SHA256:/gm)?.length]).toEqual([
    expect.stringContaining('generation: 2') as unknown,
    3,
  ]);
  expect(await receiptOf(alice, (await invitationTo(apart, 'retire')).invitation)).toBeDefined();
}
