import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { callPeer, sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { loadRoster } from '../../../src/ceremony-protocol/roster/roster.ts';
import { shareFiles } from '../../support/sealed.ts';
import { lastRecord, layDesk, rosterOf } from '../../support/desk.ts';
import { at } from '../../support/http.ts';
import { PASSWORD, passwordFor } from '../../support/password.ts';
import { MAIN } from '../../support/quorate.ts';
import { ceremonyToken } from '../../support/quorum.ts';
import { PATHS } from '../../support/server.ts';
import { openTerminal, type TestTerminal } from '../../support/terminal.ts';
import { asks, finishDrill, typeQuorate, typeShare } from '../../support/typing.ts';
import { unwrapResponseData } from '../../../src/vault/responses/parse.ts';

const shared = sharedCluster({ peers: 1 });
let folder: string;

beforeAll(async () => {
  folder = await temporaryFolder();
  const { cluster, shares, rootToken: token } = shared();
  await ceremonyToken(shared());
  const post = (path: string, body: unknown): Promise<unknown> => callPeer(cluster, 0, 'POST', path, { token, body });
  await post('sys/auth/userpass', { type: 'userpass' });
  await post('auth/userpass/users/erin', { ...passwordFor(), token_policies: ['ceremony'] });
  const { body } = await callPeer(cluster, 0, 'GET', 'sys/seal-status');
  await layDesk(folder, {
    prod: {
      peers: cluster.peers.map(({ name, address }) => ({ name, address })),
      ca: cluster.caFile,
      auth: { method: 'userpass', username: 'erin' },
      roster: rosterOf(shares, { cluster: 'prod', clusterId: String(at(body, 'cluster_id')), threshold: 2 }),
    },
  });
});

const open = (...args: readonly string[]): TestTerminal => typeQuorate(args, { cwd: folder });
const give = (terminal: TestTerminal, number: number, share: string): Promise<void> =>
  typeShare(terminal, `${number} of 2`, share);

/** The accessors of the login's tokens that live. */
async function loggedIn(): Promise<readonly string[]> {
  const { cluster, rootToken: token } = shared();
  const list = await callPeer(cluster, 0, 'LIST', 'auth/token/accessors', { token });
  const found = await Promise.all(
    (at(list.body, 'data', 'keys') as string[]).map(async (accessor) => {
      const { body } = await callPeer(cluster, 0, 'POST', 'auth/token/lookup-accessor', { token, body: { accessor } });
      return at(body, 'data', 'path') === 'auth/userpass/login/erin' ? [accessor] : [];
    }),
  );
  return found.flat();
}

/** No rotation, a free lock, and no token of the login: as if nobody had been there. */
async function expectNothingLeft(): Promise<void> {
  const { cluster, rootToken: token } = shared();
  const rotation = await callPeer(cluster, 0, 'GET', `${PATHS.rotateRoot}/init`, { token });
  expect(at(unwrapResponseData(rotation.body), 'started')).toBe(false);
  const lock = await callPeer(cluster, 0, 'GET', 'quorate/data/ceremony-lock', { token });
  expect(at(lock.body, 'data', 'data', 'ceremony')).toBe('');
  expect(await loggedIn()).toEqual([]);
}

describe('quorate drill at a terminal, with a password that is typed', () => {
  it('logs in again when people took longer than the login lasts', async () => {
    const [one = '', two = ''] = shared().shares;
    const { cluster, rootToken: token } = shared();
    const terminal = open('drill');
    await terminal.waitFor(asks('Password'));
    terminal.enter(PASSWORD);
    await give(terminal, 1, one);
    await terminal.waitFor(asks('Share 2 of 2'));
    for (const accessor of await loggedIn())
      await callPeer(cluster, 0, 'POST', 'auth/token/revoke-accessor', { token, body: { accessor } });
    await give(terminal, 2, two);
    await terminal.waitFor(asks('Password'));
    terminal.enter(PASSWORD);
    await finishDrill(terminal);
    const { code } = await terminal.exit;
    expect(code, terminal.screen()).toBe(0);
    await expectNothingLeft();
  });

  it('names the user, and asks again after a wrong password', async () => {
    const [one = '', two = ''] = shared().shares;
    const terminal = open('drill');
    await terminal.waitFor(asks(String.raw`Password of \w+ \(auth/userpass\) on peer-1`));
    terminal.enter('mistyped');
    await terminal.waitFor(/refused the credentials[^]*^\? Password/m);
    terminal.enter(PASSWORD);
    await give(terminal, 1, one);
    await give(terminal, 2, two);
    await finishDrill(terminal);
    expect((await terminal.exit).code, terminal.screen()).toBe(0);
    await expectNothingLeft();
  });

  it('asks for it once, goes on at its question when it was put aside with Ctrl-Z, and revokes the login at the end', async () => {
    const [one = '', two = ''] = shared().shares;
    // Only a shell with job control brings it back.
    const terminal = openTerminal('bash', ['--norc', '-i'], { cwd: folder, columns: 80, rows: 200 });
    terminal.enter(`PS1='ready> '; '${process.execPath}' '${MAIN}' drill`);
    await terminal.waitFor(asks('Password'));
    terminal.enter(PASSWORD);
    await give(terminal, 1, one);
    await terminal.waitFor(asks('Share 2 of 2'));
    terminal.press('ctrl-z');
    expect((await terminal.waitFor('Stopped')).match(/Password/g)).toHaveLength(1);
    terminal.clear();
    terminal.enter('fg');
    await terminal.waitFor('drill');
    // A key shows the question again.
    terminal.press('down', 'up');
    await give(terminal, 2, two);
    await finishDrill(terminal);
    await terminal.waitFor(/^ready>$/m);
    terminal.enter('exit $?');
    expect((await terminal.exit).code, terminal.screen()).toBe(0);
    expect(terminal.screen()).not.toContain('Password');
    await expectNothingLeft();
  });

  it('tests the share of a custodian beyond the threshold, typed or in a file', async () => {
    const { shares } = shared();
    const expectAllProved = async (terminal: TestTerminal, since: number): Promise<void> => {
      expect((await terminal.exit).code, terminal.screen()).toBe(0);
      const roster = await loadRoster(join((await lastRecord(folder)).folder, 'roster.yaml'));
      expect(roster.shares.map((one) => Date.parse(one['proved-at'] ?? '') > since)).toEqual([true, true, true]);
      await expectNothingLeft();
    };
    const [typedAt, typed] = [Date.now(), open('drill')];
    await typed.waitFor(asks('Password'));
    typed.enter(PASSWORD);
    for (const number of [1, 2]) await give(typed, number, shares[number - 1] ?? '');
    await typed.waitFor(asks('Another share to test'));
    typed.press('down', 'enter');
    await typed.waitFor(asks('.*\\(hidden'));
    typed.enter(shares[2] ?? '');
    await expectAllProved(typed, typedAt);

    const [givenAt, given] = [Date.now(), open('drill', ...(await shareFiles(folder, shares)))];
    await given.waitFor(asks('Password'));
    given.enter(PASSWORD);
    await expectAllProved(given, givenAt);
  });

  it('exits with status 5 if a further share file is not a current share', async () => {
    const terminal = open('drill', ...(await shareFiles(folder, shared().shares.with(2, `${'ab'.repeat(32)}01`))));
    await terminal.waitFor(asks('Password'));
    terminal.enter(PASSWORD);
    expect((await terminal.exit).code, terminal.screen()).toBe(5);
    expect(terminal.screen()).toMatch(/NOT VALID[^]*Not tested: [^]*Complete\./);
  });

  // At Ctrl-C: interrupted.real.test.ts.
  const INTERRUPTIONS = {
    'Ctrl-D': (terminal: TestTerminal) => {
      terminal.press('ctrl-d');
    },
    'SIGTERM': (terminal: TestTerminal) => {
      terminal.kill('SIGTERM');
    },
    'SIGQUIT': (terminal: TestTerminal) => {
      terminal.kill('SIGQUIT');
    },
    // By the shell and by the kernel, as when a connection breaks.
    'SIGHUP, twice': (terminal: TestTerminal) => {
      for (let count = 0; count < 2; count += 1) terminal.kill('SIGHUP');
    },
    'the end of its window': (terminal: TestTerminal) => {
      terminal.close();
    },
  };

  it.each(Object.entries(INTERRUPTIONS))('cancels, and revokes the login, at %s', async (_, interrupt) => {
    const [one = ''] = shared().shares;
    const terminal = open('drill');
    await terminal.waitFor(asks('Password'));
    terminal.enter(PASSWORD);
    await give(terminal, 1, one);
    await terminal.waitFor(asks('Share 2 of 2'));
    interrupt(terminal);
    const { code } = await terminal.exit;
    expect(code, terminal.screen()).toBe(130);
    await expectNothingLeft();
  });
});
