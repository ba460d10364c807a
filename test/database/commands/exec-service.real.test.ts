import { existsSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { DatabaseLeaseReport } from '../../../src/database/lease-report.ts';
import { sharedBroker } from '../../support/broker.ts';
import { callPeer, startAll, unsealAll } from '../../support/cluster.ts';
import { errorCode, type Running } from '../../support/quorate.ts';
import { waitUntil } from '../../support/wait.ts';

const shared = sharedBroker({ engine: 'postgresql' });
const PROGRAM = join(import.meta.dirname, 'programs/serve-queries.ts');
/** Seconds that a credential has here, in all. The next one is there when three fifths of it are over. */
const LIFE = 20;

beforeAll(async () => {
  const { live } = shared();
  const call = (method: string, body?: unknown) =>
    callPeer(live.cluster, 0, method, 'database/roles/read', { token: live.rootToken, body });
  const role = (await call('GET')).body as { readonly data: object };
  const reply = await call('POST', { ...role.data, default_ttl: LIFE, max_ttl: LIFE });
  if (reply.status >= 300) throw new Error(`the role is not changed: ${reply.status}`);
});

/** Logins of the role that the database has, oldest first. */
const logins = async (): Promise<readonly string[]> =>
  (await shared().database.sql("SELECT rolname FROM pg_roles WHERE rolname LIKE 'app-read-%' ORDER BY oid")).map(
    ({ rolname }) => String(rolname),
  );

const target = (): string => `postgresql://127.0.0.1:${shared().database.port}/app?sslmode=disable`;

interface Outcome {
  readonly queries: number;
  readonly failures: readonly string[];
}

async function stop(
  running: Running,
  name: string,
): Promise<{ readonly outcome: Outcome; readonly receipt: DatabaseLeaseReport }> {
  running.child.kill('SIGTERM');
  const ended = await running.ended;
  expect(ended.status, ended.stderr).toBe(0);
  const read = async (file: string): Promise<unknown> =>
    JSON.parse(await readFile(join(shared().folder, file), 'utf8'));
  return { outcome: (await read(name)) as Outcome, receipt: (await read(`${name}.receipt`)) as DatabaseLeaseReport };
}

describe('a service', () => {
  it('has one credential after the other without one failed query, also when the server is killed and comes back sealed', async () => {
    const { start, live } = shared();
    const words = ['db', 'exec', 'read', '--target', target(), '--file', 'json', '--reload', 'SIGHUP'];
    const running = start([...words, '--receipt', 'queries.receipt', '--', process.execPath, PROGRAM, 'queries']);
    let said = '';
    running.child.stdout?.on('data', (chunk: Buffer) => (said += chunk.toString()));
    // A new credential is one only when the database has answered somebody who uses it.
    const users = (): number => said.split('\n').length - 1;
    await waitUntil('it uses its second credential', () => users() >= 2);
    await live.cluster.stop('SIGKILL');
    await startAll(live.cluster);
    await unsealAll(live);
    await waitUntil('it uses its third credential', () => users() >= 3);
    const { outcome, receipt } = await stop(running, 'queries');
    expect(outcome.failures).toEqual([]);
    expect(outcome.queries).toBeGreaterThan(100);
    expect(receipt).toMatchObject({ proved: true, earlier: { replaced: 2, unproved: [] } });
    expect(await logins()).toEqual([]);
  });

  it('is restarted with new variables, which overlap with the old ones, and ends when it is told to', async () => {
    const { start, folder } = shared();
    const script = 'trap "exit 0" TERM; echo "$PGUSER" >> users; while :; do sleep 0.1; done';
    const words = ['db', 'exec', 'read', '--on-expiry', 'restart', '--receipt', 'restart.receipt'];
    const running = start([...words, '--', 'sh', '-c', script]);
    const users = (): readonly string[] =>
      existsSync(join(folder, 'users')) ? readFileSync(join(folder, 'users'), 'utf8').trim().split('\n') : [];
    await waitUntil('it runs for the second time', () => users().length === 2);
    expect(new Set(users()).size).toBe(2);
    running.child.kill('SIGTERM');
    const ended = await running.ended;
    expect(ended.status, ended.stderr).toBe(0);
    expect(users()).toHaveLength(2);
    expect(await logins()).toEqual([]);
  });

  it('needs a file to get another credential while it runs', async () => {
    const { run } = shared();
    for (const options of [
      ['--reload', 'HUP'],
      ['--on-expiry', 'replace'],
      ['--reload', 'KILL', '--file', 'json'],
    ]) {
      expect(errorCode(await run(['db', 'exec', 'read', ...options, '--', 'true']))).toBe('usage');
    }
  });
});
