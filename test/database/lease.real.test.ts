import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { DatabaseLeaseReport } from '../../src/database/lease-report.ts';
import { readTextFile } from '../../src/core/files/files.ts';
import { sharedBroker } from '../support/broker.ts';
import { callPeer } from '../support/cluster.ts';
import { startCuttingProxy } from '../support/cutting-proxy.ts';
import { errorCode } from '../support/quorate.ts';
import { waitUntil } from '../support/wait.ts';

const shared = sharedBroker({ engine: 'postgresql', ttl: '14s', maxTtl: '5m' });

describe('a database that is away when a credential is renewed', () => {
  it('is an error with a mend, and no harm once it is back', async () => {
    const { runHere, run, ci, proxy } = shared();
    const { lease } = JSON.parse((await run(['db', 'creds', 'read'])).stdout) as { lease: { id: string } };
    proxy.down();
    try {
      const ended = await runHere(['db', 'renew', lease.id], ci);
      expect(errorCode(ended), ended.stderr).toBe('database-unreachable');
      expect(ended.stderr).toContain('until it expires');
    } finally {
      proxy.up();
    }
    expect((await runHere(['db', 'renew', lease.id], ci)).status).toBe(0);
    expect((await runHere(['db', 'revoke', lease.id], ci)).status).toBe(0);
  });

  it('is tried again while the job goes on', async () => {
    const { start, proxy, folder, database } = shared();
    const until = async (): Promise<string> =>
      JSON.stringify(await database.sql("SELECT rolvaliduntil FROM pg_roles WHERE rolname LIKE 'app-%'"));
    const receipt = ['--receipt', 'renewed.json'];
    const script = 'psql -X -A -t -c "SELECT 1"; until [ -e go ]; do sleep 0.1; done; psql -X -A -t -c "SELECT 2"';
    const running = start(['db', 'exec', 'read', ...receipt, '--', 'sh', '-c', script]);
    let [out, talk] = ['', ''];
    running.child.stdout?.on('data', (chunk: Buffer) => (out += chunk.toString()));
    running.child.stderr?.on('data', (chunk: Buffer) => (talk += chunk.toString()));
    await waitUntil('the job runs', () => out.includes('1'));
    const first = await until();
    proxy.down();
    await waitUntil('it could not be renewed', () => talk.includes('could not be renewed'));
    proxy.up();
    await waitUntil('it was renewed', async () => (await until()) !== first);
    await writeFile(join(folder, 'go'), '');
    const ended = await running.ended;
    expect([ended.status, ended.stdout], ended.stderr).toEqual([0, '1\n2\n']);
    expect(JSON.parse(await readTextFile(join(folder, 'renewed.json'))) as DatabaseLeaseReport).toMatchObject({
      proved: true,
    });
  });
});

it.each(['0s', '32d'])('db revoke --timeout %s reports an unknown lease as unknown', async (timeout) => {
  const lease = 'database/creds/read/Q0ur8tE';
  const { stdout, stderr } = await shared().run(['db', 'revoke', lease, '--timeout', timeout, '--format', 'json']);
  expect(JSON.parse(stdout), stderr).toMatchObject({ revoked: [{ lease, unknown: true }] });
  expect(stderr).toBe('');
});

describe('an interruption while a credential is made', () => {
  const left = (): Promise<number> => shared().left();

  it.each([
    // Its token is somebody else's, and lives on: what may have been made hangs on that.
    { words: ['db', 'creds', 'read'], code: 'credential-reply-lost', status: 2 },
    { words: ['db', 'doctor', 'read'], code: 'credential-reply-lost', status: 2 },
    // Here it hangs on a token of its own, which is ended.
    { words: ['db', 'creds', 'read', '--idempotency-key', 'k'], code: 'cancelled', status: 130 },
    { words: ['db', 'exec', 'read', '--', 'true'], code: 'cancelled', status: 130 },
  ])('is $code: $words', async ({ words, code, status }) => {
    const { live, ci, start } = shared();
    const wire = await startCuttingProxy(live.cluster);
    const frozen = wire.cut({ method: 'GET', path: 'database/creds/read', fault: { kind: 'freeze' } });
    const running = start(words, { ...ci, BAO_ADDR: wire.address });
    await frozen;
    running.child.kill('SIGINT');
    const ended = await running.ended;
    expect([errorCode(ended), ended.status], ended.stderr).toEqual([code, status]);
    if (code === 'credential-reply-lost') {
      expect(ended.stderr).toMatch(/quorate\s+db\s+leases/);
      const { rootToken: token } = live;
      const prefix = 'sys/leases/revoke-prefix/database/creds/read';
      expect((await callPeer(live.cluster, 0, 'POST', prefix, { token, body: { sync: true } })).status).toBe(204);
    }
    await waitUntil('every login is gone', async () => (await left()) === 0);
  });
});
