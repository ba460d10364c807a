import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  createWriteStream,
  existsSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { callPeer, sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { errorCode, PROGRAM, quorate, type Running, startQuorate } from '../../support/quorate.ts';
import { waitUntil } from '../../support/wait.ts';
import { WRAPPERS } from '../../vault/audit/wrappers.ts';
import { callerOf, type Told, toldBy } from '../support.ts';

const LOGROTATE = '/usr/sbin/logrotate';

/** `quorate watch` that follows logs, and is killed and started again. */
class Watch {
  readonly #told: Told[][] = [];
  readonly #args: readonly string[];
  readonly #folder: string;
  #running: Running | undefined;

  constructor(folder: string, ...logs: readonly string[]) {
    this.#folder = folder;
    this.#args = ['watch', '--state', 'state.json', ...logs];
  }

  get told(): readonly Told[] {
    return this.#told.flat();
  }

  async start(): Promise<void> {
    const running = startQuorate(this.#args, { cwd: this.#folder });
    this.#running = running;
    this.#told.push(toldBy(running));
    await waitUntil('it has begun', () => existsSync(join(this.#folder, 'state.json')));
  }

  async end(signal: NodeJS.Signals): Promise<number | null | undefined> {
    this.#running?.child.kill(signal);
    return (await this.#running?.ended)?.status;
  }

  /** Waits until somebody was told of it. */
  async tells(what: string): Promise<void> {
    await waitUntil(`it tells of ${what}`, () => this.told.some((one) => one.what.includes(what)));
  }
}

/** Whether a process has the file open that is now at `path`, and not one that was there before. */
function hasOpen(pid: number, path: string): boolean {
  const folder = `/proc/${pid}/fd`;
  return readdirSync(folder).some((name) => {
    try {
      return readlinkSync(join(folder, name)) === path;
    } catch {
      return false; // closed meanwhile
    }
  });
}

describe('quorate watch', () => {
  const shared = sharedCluster({ peers: 1 });

  it.each(['create', 'copytruncate'])('tells of each change once, through logrotate (%s) and kill -9', async (way) => {
    const live = shared();
    const [peer] = live.cluster.peers;
    const call = callerOf(live);
    const folder = await temporaryFolder();
    const log = peer!.auditFile;
    const config = join(folder, 'logrotate.conf');
    // As root, logrotate wants to be told that others may write into the folder.
    const hup = `postrotate\n kill -HUP ${peer!.pid!}\n endscript`;
    writeFileSync(
      config,
      `${log} {\n rotate 9\n size 1\n compress\n su root root\n ${way === 'create' ? `create 0600 root root\n ${hup}` : way}\n}\n`,
      { mode: 0o600 },
    );
    const rotate = async (): Promise<void> => {
      execFileSync(LOGROTATE, ['-f', '-s', join(folder, 'logrotate.state'), config], { stdio: 'pipe' });
      // What it writes before that, it writes into a file that is compressed already.
      await waitUntil('the server writes into the new log', () => hasOpen(peer!.pid!, log));
    };
    const watch = new Watch(folder, log);
    await watch.start();
    const names: string[] = [];
    const change = async (): Promise<void> => {
      names.push(`${way}-${names.length}`);
      await call('PUT', `sys/policies/acl/${names.at(-1)!}`, { body: { policy: '' }, status: 400 });
      await call('PUT', `sys/policies/acl/${names.at(-1)!}`, {
        body: { policy: 'path "a" { capabilities = ["read"] }' },
      });
    };
    await change();
    await rotate();
    await change();
    await watch.tells(names[1]!);
    await watch.end('SIGKILL');
    await change();
    await rotate();
    await change();
    await rotate();
    await change();
    await watch.start();
    await change();
    await watch.tells(names.at(-1)!);
    expect(await watch.end('SIGTERM')).toBe(0);
    // Killed between an alert and its note in the state, it tells of it again, with the same id.
    const alerts = new Map(watch.told.map((one) => [one.id, one]));
    const policies = [...alerts.values()].filter(({ rule }) => rule === 'configuration').map(({ what }) => what);
    expect(policies).toEqual(names.map((name) => `policy changed: update sys/policies/acl/${name}`));
    expect(watch.told.filter(({ rule }) => rule.startsWith('audit-'))).toEqual([]);
  });

  it('tells when the log is deleted, and when the server has it again', async () => {
    const live = shared();
    const [peer] = live.cluster.peers;
    const folder = await temporaryFolder();
    const watch = new Watch(folder, peer!.auditFile);
    await watch.start();
    unlinkSync(peer!.auditFile);
    await watch.tells('was deleted');
    await live.cluster.kill(0, 'SIGHUP');
    await waitUntil('the server has opened it anew', () => existsSync(peer!.auditFile));
    await waitUntil('it is over', () => watch.told.some(({ state }) => state === 'resolved'));
    expect(watch.told.map(({ state, rule }) => [state, rule])).toEqual([
      ['opened', 'audit-log-missing'],
      ['resolved', 'audit-log-missing'],
    ]);
    expect(new Set(watch.told.map(({ id }) => id)).size).toBe(1);
    await callerOf(live)('PUT', 'sys/policies/acl/after', { body: { policy: 'path "a" { capabilities = ["read"] }' } });
    await watch.tells('acl/after');
    await watch.end('SIGTERM');
  });

  it('reports a server that writes into a deleted file, whether it started before or after', async () => {
    const live = shared();
    const log = live.cluster.peers[0]!.auditFile;
    const [early, late] = [new Watch(await temporaryFolder(), log), new Watch(await temporaryFolder(), log)];
    await early.start();
    renameSync(log, `${log}.replaced`);
    writeFileSync(log, '');
    unlinkSync(`${log}.replaced`);
    await late.start();
    await waitUntil('both report it', async () => {
      await callPeer(live.cluster, 0, 'GET', 'sys/internal/ui/mounts');
      return [early, late].every(({ told }) => told.some(({ rule }) => rule === 'audit-log-missing'));
    });
    const evaluated = await quorate(['watch', '--once', '--format', 'json', log], { cwd: await temporaryFolder() });
    expect(JSON.parse(evaluated.stdout)).toMatchObject({ alerts: [{ rule: 'audit-log-missing' }] });
    await live.cluster.kill(0, 'SIGHUP');
    await waitUntil('both see that it is over', async () => {
      await callPeer(live.cluster, 0, 'GET', 'sys/internal/ui/mounts');
      return [early, late].every(({ told }) => told.some(({ state }) => state === 'resolved'));
    });
    await Promise.all([early.end('SIGTERM'), late.end('SIGTERM')]);
  });

  it('follows standard input and a named pipe, and fails when one ends', async () => {
    const live = shared();
    const log = live.cluster.peers[0]!.auditFile;
    const cwd = await temporaryFolder();
    execFileSync('mkfifo', [join(cwd, 'pipe')]);
    const ending = startQuorate(['watch', '--state', 'one.json', '-'], { cwd, input: null });
    const stopped = startQuorate(['watch', '--state', 'other.json', 'pipe', '-'], { cwd, input: null });
    const pipe = createWriteStream(join(cwd, 'pipe'));
    const told = [toldBy(ending), toldBy(stopped)];
    const before = readFileSync(log).length;
    await callerOf(live)('DELETE', 'sys/audit/piped');
    // Only the request, as a device logs its own removal.
    const request = readFileSync(log)
      .subarray(before)
      .toString()
      .split('\n')
      .find((line) => line.includes('piped'));
    for (const input of [ending.child.stdin, pipe]) input?.write(`${WRAPPERS['CRI']!(request!)}\n`);
    await waitUntil('both report it', () => told.every((some) => some.some(({ rule }) => rule === 'configuration')));
    ending.child.stdin?.end();
    stopped.child.kill('SIGTERM');
    expect([(await ending.ended).status, (await stopped.ended).status]).toEqual([5, 0]);
    pipe.destroy();
    expect(told.map((some) => some.some(({ rule }) => rule === 'audit-log-missing'))).toEqual([true, false]);
  });

  it('starts on a log in a folder that it may not list', async () => {
    const [folder, cwd] = [await temporaryFolder(), await temporaryFolder()];
    const log = join(folder, 'audit.log');
    writeFileSync(log, readFileSync(shared().cluster.peers[0]!.auditFile));
    chmodSync(folder, 0o300);
    // Root may list every folder, unless it lacks these capabilities.
    const unprivileged =
      process.getuid?.() === 0 ? ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] : ['env'];
    const [program, ...args] = [...unprivileged, process.execPath, ...PROGRAM, 'watch', '--state', 'state.json', log];
    const child = spawn(program, args, { cwd, env: { PATH: process.env['PATH'] }, stdio: 'ignore' });
    const closed = once(child, 'close');
    await waitUntil('it has started or failed', () => child.exitCode !== null || existsSync(join(cwd, 'state.json')));
    child.kill('SIGTERM');
    const [status] = (await closed) as unknown[];
    chmodSync(folder, 0o700);
    expect(status).toBe(0);
  });

  it('is one for each state, and does not begin with a damaged one', async () => {
    const folder = await temporaryFolder();
    writeFileSync(join(folder, 'audit.log'), '');
    const watch = new Watch(folder, 'audit.log');
    await watch.start();
    const second = await startQuorate(['watch', '--state', 'state.json', 'audit.log'], { cwd: folder }).ended;
    expect([errorCode(second), second.stderr]).toEqual(['usage', expect.stringContaining('another quorate watch')]);
    await watch.end('SIGTERM');
    writeFileSync(join(folder, 'state.json'), readFileSync(join(folder, 'state.json'), 'utf8').slice(1));
    const third = await startQuorate(['watch', '--state', 'state.json', 'audit.log'], { cwd: folder }).ended;
    expect(errorCode(third)).toBe('file-invalid');
  });
});
