import { beforeAll, describe, expect, it } from 'vitest';
import { callPeer, sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { layDesk, rosterOf } from '../../support/desk.ts';
import { at } from '../../support/http.ts';
import { PASSWORD, passwordFor } from '../../support/password.ts';
import { MAIN } from '../../support/quorate.ts';
import { ceremonyToken } from '../../support/quorum.ts';
import { PATHS } from '../../support/server.ts';
import { openTerminal, type TestTerminal } from '../../support/terminal.ts';
import { asks, typeQuorate, typeShare } from '../../support/typing.ts';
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
    await terminal.waitFor(/^ready>$/m);
    terminal.enter('exit $?');
    expect((await terminal.exit).code, terminal.screen()).toBe(0);
    expect(terminal.screen()).not.toContain('Password');
    await expectNothingLeft();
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
