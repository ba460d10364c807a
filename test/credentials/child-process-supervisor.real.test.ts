// Servers: openbao (the server only supplies a secret)
import { spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { temporaryFolder } from '../support/cluster.ts';
import { sharedKv } from '../support/kv.ts';
import { isRunning } from '../support/processes.ts';
import { type Ended, LAUNCHER, startQuorate } from '../support/quorate.ts';
import { RUN_MARK } from '../support/run-mark.ts';
import { openTerminal } from '../support/terminal.ts';
import { waitUntil } from '../support/wait.ts';

const shared = sharedKv();
let cwd = '';
const put = (password: string): Promise<unknown> => shared().admin('POST', 'secret/data/app', { data: { password } });
const env = (more: Readonly<Record<string, string>> = {}) => ({
  ...shared().env(),
  QUORATE_NODE: process.execPath,
  ...more,
});
const lines = (name: string): readonly string[] =>
  existsSync(join(cwd, name)) ? readFileSync(join(cwd, name), 'utf8').split('\n').slice(0, -1) : [];
const awaitLines = (name: string, count: number): Promise<true> =>
  waitUntil(`${name} has ${count} lines`, () => lines(name).length >= count);
const running = (name: string): readonly boolean[] => lines(name).map((pid) => isRunning(Number(pid)));

const WATCH = ['exec', '--kv', 'secret/app', '--watch', '--watch-interval', '1s', '--'];

beforeEach(async () => {
  cwd = await temporaryFolder();
  await put('first-value');
  // The server takes a moment to stop, and its start script does not wait for it. The helper is an orphan.
  const server =
    'trap "sleep 1; echo stop >> events; exit" TERM; echo $$ >> servers; echo start >> events; while :; do sleep 0.1; done';
  await writeFile(join(cwd, 'server'), server);
  await writeFile(join(cwd, 'start'), '(sleep 300 & echo $! >> helpers); sh server; exit 9');
});

/** Runs a line of bash, in which $Q is quorate's launcher. */
function shell(line: string, more?: Readonly<Record<string, string>>): Promise<Ended> {
  const child = spawn('bash', ['-c', line], {
    cwd,
    env: { PATH: process.env['PATH'], Q: LAUNCHER, ...RUN_MARK, ...env(more) },
  });
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    child[name].on('data', (chunk: Buffer) => (output[name] += chunk.toString()));
  return new Promise((resolve) => {
    child.on('close', (status) => {
      resolve({ status, ...output });
    });
  });
}

describe("a program's processes", () => {
  it('have all exited before a restart, and before quorate exits', async () => {
    const run = startQuorate([...WATCH, 'sh', 'start'], { cwd, env: env() });
    await awaitLines('events', 1);
    await put('second-value');
    await awaitLines('events', 3);
    expect([running('servers'), running('helpers')]).toEqual([
      [false, true],
      [false, true],
    ]);
    run.child.kill('SIGTERM');
    expect((await run.ended).status).toBe(143);
    expect(lines('events')).toEqual(['start', 'stop', 'start', 'stop']);
    expect(running('helpers')).toEqual([false, false]);
  });

  it('are killed in time if they ignore the cancellation of a GitHub job', async () => {
    const script = 'trap "" INT TERM; sleep 300 & echo $! >> helpers; wait';
    const run = startQuorate([...WATCH, 'sh', '-c', script], { cwd, env: env({ GITHUB_ACTIONS: 'true' }) });
    await awaitLines('helpers', 1);
    run.child.kill('SIGINT');
    expect([(await run.ended).status, running('helpers')]).toEqual([137, [false]]);
  });

  it('continue if a new value does not fit into a variable', async () => {
    const run = startQuorate([...WATCH, 'sh', 'start'], { cwd, env: env() });
    let stderr = '';
    run.child.stderr?.on('data', (chunk: Buffer) => (stderr += chunk.toString()));
    await awaitLines('events', 1);
    await put('x'.repeat(140_000));
    await waitUntil('the limit is reported', () => stderr.includes('the limit is 131072'));
    expect(lines('events')).toEqual(['start']);
    await put('third-value');
    await awaitLines('events', 3);
    run.child.kill('SIGTERM');
    await run.ended;
  });
});

describe('a program in a terminal', () => {
  async function type(command: string) {
    const terminal = openTerminal('bash', ['--norc', '-i'], { cwd, env: env({ Q: LAUNCHER, PS1: 'prompt> ' }) });
    await terminal.waitFor('prompt>');
    terminal.enter(`$Q ${WATCH.join(' ')} ${command}`);
    return terminal;
  }

  it('is restarted with all its processes, which Ctrl-C ends', async () => {
    const terminal = await type('sh start');
    await awaitLines('events', 1);
    await put('second-value');
    await awaitLines('events', 3);
    expect(lines('events')).toEqual(['start', 'stop', 'start']);
    expect(running('helpers')).toEqual([false, true]);
    terminal.press('ctrl-c');
    terminal.enter('echo "status $?"');
    await terminal.waitFor('status 130');
    expect([...running('servers'), ...running('helpers')]).toEqual([false, false, false, false]);
  });

  it('reads /dev/tty, gets one SIGINT for Ctrl-C, and survives Ctrl-Z', async () => {
    const script =
      'trap "echo INT >> events" INT; echo start >> events; until read -r word < /dev/tty; do :; done; echo "got $word"';
    await writeFile(join(cwd, 'ask'), script);
    const terminal = await type('sh ask');
    await awaitLines('events', 1);
    terminal.press('ctrl-c');
    await awaitLines('events', 2);
    terminal.press('ctrl-z');
    await terminal.waitFor('Stopped');
    terminal.enter('fg');
    // The shell names the job once it has handed the terminal back.
    await terminal.waitFor(/fg\n.*sh ask/);
    terminal.enter('answer');
    await terminal.waitFor('got answer');
    expect(lines('events')).toEqual(['start', 'INT']);
  });
});

describe("a program's environment", () => {
  it("is the caller's, with the requested variables and without the token", async () => {
    await writeFile(join(cwd, '.env'), 'PGHOST=db.internal\n');
    const caller = "env PGUSER=app PGPORT=6432 spring.profiles.active=prod 'a-b=1=2'";
    const read = async (command: string): Promise<ReadonlySet<string>> =>
      new Set((await shell(`${caller} ${command}`)).stdout.split('\n').filter((line) => !line.startsWith('_=')));
    const [before, after] = [
      await read('env'),
      await read("$Q exec --env-file .env --kv 'secret/app#password=PGPASSWORD' -- env"),
    ];
    expect([...after].filter((line) => !before.has(line)).toSorted()).toEqual([
      'PGHOST=db.internal',
      'PGPASSWORD=first-value',
    ]);
    expect([...before].filter((line) => !after.has(line))).toEqual([`BAO_TOKEN=${shared().live.rootToken}`]);
  });

  it("has the caller's descriptors and no others", async () => {
    const list = "sh -c 'ls /proc/$$/fd; cat <&3' 3< <(echo three) 7> seven 40< server";
    expect((await shell(`$Q exec --kv secret/app -- ${list}`)).stdout).toBe((await shell(list)).stdout);
  });

  it('lacks the descriptor from which quorate read its token', async () => {
    await writeFile(join(cwd, 'token'), shared().live.rootToken, { mode: 0o600 });
    const ended = await shell(
      "$Q exec --kv secret/app --login token-file,file=/dev/fd/3 -- sh -c 'ls /proc/$$/fd' 3< token",
    );
    expect(ended.status, ended.stderr).toBe(0);
    expect(ended.stdout.split('\n')).not.toContain('3');
  });
});

describe('--mask', () => {
  const MASKED = '$Q exec --mask --kv secret/app -- echo report';

  it("reaches GitHub's runner, and not a redirected output", async () => {
    const { stderr } = await shell(`${MASKED} > report`, { GITHUB_ACTIONS: 'true' });
    expect([stderr, lines('report')]).toEqual(['::add-mask::first-value\n', ['report']]);
  });

  it.each([
    [`${MASKED} > report 2>&1; cat report`, { GITHUB_ACTIONS: 'true' }],
    [`${MASKED} 2>&1`, { CI: 'true', GITLAB_CI: 'true' }],
    [`${MASKED} > report 2>&1; cat report`, {}],
    [`${MASKED} 2>&1 | cat`, {}],
    [`out=$(${MASKED} 2> log); cat log; echo "$out"`, { GITHUB_ACTIONS: 'true' }],
  ])('prints a warning in place of the secret: %s with %j', async (line, variables) => {
    expect((await shell(line, variables)).stdout).toMatch(/^warning {2}secrets are not masked: [^\n]+\nreport\n$/);
  });
});
