import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { chmod, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { findPostgres } from '../../../src/rehearsal/database/find-postgres.ts';
import type { DatabaseRehearsal } from '../../../src/rehearsal/database/rehearse.ts';
import { renderDatabaseRehearsalSummary } from '../../../src/rehearsal/database/summary.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { markedServer } from '../../support/marked-server.ts';
import { waitUntilNoProcessIn } from '../../support/processes.ts';
import { errorCode, quorate, type Running, startQuorate, untilSaid } from '../../support/quorate.ts';
import { FLAVOUR } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';

const REHEARSE = ['rehearse', '--scenario', 'database', '--server', FLAVOUR];

/** Starts a rehearsal with a PostgreSQL on PATH whose programs first run these lines of shell. */
async function start(
  args: readonly string[],
  preludes: Readonly<Record<string, string>> = {},
): Promise<Running & { readonly directory: string }> {
  const [cwd, binaries] = [await temporaryFolder(), await findPostgres(process.env)];
  // Under root, PostgreSQL runs as a user who cannot enter the private folders of the tests.
  const bin = await mkdtemp(join(tmpdir(), 'quorate-postgres-'));
  onTestFinished(() => rm(bin, { recursive: true }));
  await chmod(bin, 0o755);
  for (const name of ['initdb', 'postgres', 'psql']) {
    const script = `#!/bin/sh\nreal='${join(binaries, name)}'\n${preludes[name] ?? ''}\nexec "$real" "$@"\n`;
    await writeFile(join(bin, name), script);
    await chmod(join(bin, name), 0o755);
  }
  const directory = join(cwd, 'd');
  const env = { ...(await markedServer(cwd)), PATH: `${bin}:${process.env['PATH'] ?? ''}` };
  return { ...startQuorate([...REHEARSE, '--directory', directory, ...args], { cwd, env }), directory };
}

async function readSecrets(directory: string): Promise<string[]> {
  const read = async (name: string, pattern = /(.+)/): Promise<string> =>
    pattern.exec(await readFile(join(directory, name), 'utf8'))?.[1] ?? '';
  return Promise.all([
    read('admin.password'),
    read('ci.secret-id'),
    read('server/operator.token'),
    read('pg_service.conf', /password=(.+)/),
    read('leaked.env', /PGPASSWORD=['"](.+)['"]/),
  ]);
}

it('runs a job, proves that its user is gone, and keeps servers that work until --stop', async () => {
  const [cwd, home] = [await temporaryFolder(), await temporaryFolder()];
  await writeFile(join(cwd, 'quorate.yaml'), 'clusters: [not valid');
  // Each of these would break a command.
  const foreign = { BAO_ADDR: 'not an address', VAULT_TOKEN: 'not a token', PGSERVICE: 'other', PGPORT: 'not a port' };
  const env = { ...(await markedServer(cwd)), ...foreign, HOME: home };
  const stop = () => quorate(['rehearse', '--stop', "it's d"], { cwd, env });
  onTestFinished(async () => {
    await stop();
  });

  const ended = await quorate([...REHEARSE, '--directory', "it's d", '--keep', '--format', 'json'], { cwd, env });
  expect(ended.status, ended.stderr).toBe(0);
  const rehearsal = JSON.parse(ended.stdout) as DatabaseRehearsal;
  const { directory, steps, username } = rehearsal;
  expect(rehearsal).toMatchObject({ server: FLAVOUR, proved: true, userDropped: true, loginRefused: true });
  expect(steps.map(({ id }) => id)).toEqual(['database', 'account', 'setup', 'job', 'users', 'login']);
  const log = await readFile(rehearsal.log, 'utf8');
  expect(log).toContain(`${username}|3`);
  expect(log).toContain(`password authentication failed for user "${username}"`);

  const summary = renderDatabaseRehearsalSummary(rehearsal, 5_000);
  const lines = [...ended.stderr.split('\n'), ...summary].map((line) => line.replace(cwd, ''));
  expect(lines.filter((line) => line.length > 80)).toEqual([]);
  const printed = [ended.stdout, ...lines, log, await readFile(join(directory, 'postgres/server.log'), 'utf8')].join();
  // A secret that was not found is empty, and so fails here too.
  for (const secret of await readSecrets(directory)) expect(printed.includes(secret)).toBe(false);

  // The suggestions run as they are printed, from the first comment to the one before --stop.
  const comments = summary.flatMap((line, index) => (line.startsWith('  # ') ? [index] : []));
  const script = summary.slice(comments[0], comments.at(-1)).join('\n');
  const { stdout } = await promisify(execFile)('/bin/sh', ['-ec', script], {
    env: { PATH: process.env['PATH'], HOME: home },
  });
  expect(stdout).toMatch(/^quorate_admin$[^]*app-read.*coffee/m);

  const stopped = await stop();
  expect(stopped.stdout, stopped.stderr).toMatch(/^stopped .*, PostgreSQL; deleted the folder$/m);
  await waitUntilNoProcessIn(directory);
  expect(await readdir(home)).toEqual([]);
});

it('exits with status 5 if PostgreSQL still has the user, although the server revoked it', async () => {
  const recreate = String.raw`. ./leaked.env; echo "CREATE ROLE \"$PGUSER\" LOGIN PASSWORD '$PGPASSWORD'"`;
  const running = await start([], { psql: `case $* in *pg_roles*) (${recreate}) | "$real" -q service=dba ;; esac` });
  const { status, stdout, stderr } = await running.ended;
  expect(status, stderr).toBe(5);
  expect(stdout).toMatch(/VERIFICATION FAILED[^]*revocation +verified[^]*STILL EXISTS[^]*ACCEPTED/);
  await waitUntilNoProcessIn(running.directory);
  expect(existsSync(join(running.directory, 'postgres/data'))).toBe(false);
});

it('exits with status 5 if the user cannot be revoked', async () => {
  // PostgreSQL does not drop a user who has privileges in another database.
  const grant = String.raw`"$real" -q "service=dba dbname=postgres" -c "GRANT USAGE ON SCHEMA public TO \"$PGUSER\""`;
  const running = await start(['--format', 'json'], {
    psql: `case $* in *current_user*) PGSERVICEFILE=pg_service.conf ${grant} ;; esac`,
  });
  const { status, stdout, stderr } = await running.ended;
  expect(status, stderr).toBe(5);
  expect(JSON.parse(stdout)).toMatchObject({ proved: false, userDropped: false, verified: false });
});

it('does not take a connection failure for a refused login', async () => {
  const running = await start(['--keep'], { psql: `case $* in *'SELECT 1') echo 'no connection' >&2; exit 2 ;; esac` });
  const ended = await running.ended;
  expect([ended.status, errorCode(ended)], ended.stderr).toEqual([2, 'program-failed']);
  expect(ended.stderr).toMatch(/step 6 of the rehearsal[^]*no connection/);
  await waitUntilNoProcessIn(running.directory);
});

it('waits for a PostgreSQL that writes to its log while it is read', async () => {
  const { ended } = await start([], { postgres: 'for i in $(seq 300000); do echo; done' });
  const { status, stderr } = await ended;
  expect(status, stderr).toBe(0);
});

it.each(['initdb', 'postgres'])('quotes the log if %s fails, and stops the other server', async (program) => {
  const running = await start([], { [program]: 'echo disk full; exit 1' });
  const ended = await running.ended;
  expect([ended.status, errorCode(ended)], ended.stderr).toEqual([2, 'program-failed']);
  expect(ended.stderr).toMatch(/error.*PostgreSQL[^]*disk full/);
  await waitUntilNoProcessIn(running.directory);
});

it.each([
  ['SIGINT', 'Starting', 130],
  ['SIGINT', 'quorate db exec', 130],
  ['SIGKILL', 'quorate db exec', null],
] as const)('leaves no process after %s at "%s"', async (signal, text, status) => {
  // The job waits, so that the rehearsal cannot complete before the signal.
  const running = await start(['--keep'], { psql: 'case $* in *current_user*) touch waiting; sleep 600 ;; esac' });
  await untilSaid(running, text);
  if (text !== 'Starting') await waitUntil('the job runs', () => existsSync(join(running.directory, 'waiting')));
  running.child.kill(signal);
  expect((await running.ended).status).toBe(status);
  await waitUntilNoProcessIn(running.directory);
});

it.each([
  ['SCRIPT', ['init.yaml']],
  ['--seal', ['--seal', 'transit']],
  ['--interactive', ['--interactive']],
])('refuses %s before it starts anything', async (name, args) => {
  const cwd = await temporaryFolder();
  const ended = await quorate([...REHEARSE, ...args], { cwd, env: { TMPDIR: cwd } });
  expect([ended.status, errorCode(ended)]).toEqual([1, 'usage']);
  expect(ended.stderr).toContain(`${name} cannot be used with --scenario database`);
  expect(await readdir(cwd)).toEqual([]);
});
