import { describe, expect, it } from 'vitest';
import { revokeByIdempotencyKey } from '../../src/database/idempotency.ts';
import { openCaller, sharedBroker } from '../support/broker.ts';
import { startCuttingProxy } from '../support/cutting-proxy.ts';
import { codeOf } from '../support/errors.ts';
import { errorCode, type Running } from '../support/quorate.ts';
import { waitUntil } from '../support/wait.ts';

const shared = sharedBroker({ engine: 'postgresql' });

const left = (): Promise<number> => shared().left();
const ask = (key: string, address: string): Running =>
  shared().start(['db', 'creds', 'write', '--idempotency-key', key], { ...shared().ci, BAO_ADDR: address });
const entry = /^quorate-db\/data\//;

/** Ends a key from here; whose claim stands for longer than `patience` counts as dead. */
async function end(
  key: string,
  patience: number,
  address = shared().ci['BAO_ADDR'] ?? '',
  signal = new AbortController().signal,
): ReturnType<typeof revokeByIdempotencyKey> {
  const caller = await openCaller(shared(), { ...shared().ci, BAO_ADDR: address });
  return revokeByIdempotencyKey(caller, {
    mount: 'database',
    role: 'write',
    key,
    timeoutMs: 30_000,
    signal,
    claimWaitMs: patience,
  });
}

describe('the end of a key', () => {
  it('whose job died with a credential that it had not stored is the end of that one', async () => {
    const wire = await startCuttingProxy(shared().live.cluster);
    const after = async (): Promise<void> => {
      job.child.kill('SIGKILL');
      await job.ended;
    };
    const made = wire.cut({ method: 'GET', path: 'database/creds/write', fault: { kind: 'before-reply', after } });
    const job: Running = ask('dead', wire.address);
    await made;
    expect(await left()).toBe(1);
    expect((await end('dead', 500)).lease).toBeNull();
    await waitUntil('the login went with its token', async () => (await left()) === 0);
    expect(await codeOf(end('dead', 500))).toBe('lease-unknown');
    const again = await ask('dead', wire.address).ended;
    expect(again.status, again.stderr).toBe(0);
    expect((await end('dead', 500)).lease).toContain('database/creds/write/');
    expect(await left()).toBe(0);
  });

  it('waits for a job that is asking for the credential just now', async () => {
    const [jobs, ours] = [
      await startCuttingProxy(shared().live.cluster),
      await startCuttingProxy(shared().live.cluster),
    ];
    const looks = (): number => ours.requests.filter((one) => entry.test(one.replace(/^GET /, ''))).length;
    const before = (): Promise<true> => waitUntil('the end has been waiting', () => looks() > 1);
    const asked = jobs.cut({ method: 'GET', path: 'database/creds/write', fault: { kind: 'around', before } });
    const job = ask('slow', jobs.address);
    await waitUntil('it has claimed the key', () => jobs.requests.includes('GET database/creds/write'));
    const ended = await end('slow', 60_000, ours.address);
    await asked;
    const { stdout, stderr } = await job.ended;
    expect(stdout, stderr).toContain(`"${String(ended.lease)}"`);
    expect(await left()).toBe(0);
  });

  it('can be cancelled while it waits, and leaves the claim as it is', async () => {
    const wire = await startCuttingProxy(shared().live.cluster);
    const stored = wire.cut({ method: 'GET', path: 'database/creds/write', fault: { kind: 'freeze' } });
    const job = ask('cancelled', wire.address);
    await stored;
    const ours = await startCuttingProxy(shared().live.cluster);
    const cancelling = new AbortController();
    void ours.cut({ method: 'GET', path: entry, fault: { kind: 'around' }, skip: 1 }).then(() => {
      cancelling.abort();
    });
    expect(await codeOf(end('cancelled', 60_000, ours.address, cancelling.signal))).toBe('cancelled');
    job.child.kill('SIGKILL');
    await job.ended;
    expect((await end('cancelled', 500)).lease).toBeNull();
    await waitUntil('the login went with its token', async () => (await left()) === 0);
  });
});

it('says that a credential that could not be written is kept for a retry', async () => {
  const target = `postgresql://127.0.0.1:${shared().database.port},127.0.0.1:${shared().proxy.port}/app?sslmode=disable`;
  const output = ['--format', 'env', '--preset', 'prisma', '--target', target];
  const ended = await shared().runHere(['db', 'creds', 'write', '--idempotency-key', 'unwritten', ...output]);
  expect(errorCode(ended), ended.stderr).toBe('usage');
  expect(ended.stderr).toContain('only one host');
  expect(ended.stderr).toContain('the credential stays valid for a retry');
  expect(await left()).toBe(1);
  await end('unwritten', 500);
  expect(await left()).toBe(0);
});
