import { existsSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { DatabaseLeaseReport } from '../../../src/database/lease-report.ts';
import { sharedBroker } from '../../support/broker.ts';
import {
  callPeer,
  leaderIndex,
  startAll,
  unsealAll,
  unsealPeer,
  waitForAll,
  waitForVoters,
} from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { type Ended, errorCode, type Running } from '../../support/quorate.ts';
import { waitUntil } from '../../support/wait.ts';

/** A role whose credentials have to be renewed every few seconds, on a cluster that survives the loss of a peer. */
const shared = sharedBroker({ engine: 'postgresql', peers: 3, ttl: '20s' });
let login: readonly string[] = [];

const leader = (): Promise<number> => waitUntil('there is a leader', () => leaderIndex(shared().live.cluster));

const asRoot = async (method: string, path: string, body?: unknown) =>
  callPeer(shared().live.cluster, await leader(), method, path, { token: shared().live.rootToken, body });

beforeAll(async () => {
  await waitForVoters(shared().live);
  const roleId = at((await asRoot('GET', 'auth/approle/role/ci/role-id')).body, 'data', 'role_id');
  const secretId = at((await asRoot('POST', 'auth/approle/role/ci/secret-id', {})).body, 'data', 'secret_id');
  await writeFile(join(shared().folder, 'secret-id'), String(secretId), { mode: 0o600 });
  login = ['--login', `approle,role-id=${String(roleId)},secret-id-file=secret-id`];
});

// Also after a test that failed half-way.
afterEach(async () => {
  await startAll(shared().live.cluster);
  await unsealAll(shared().live);
  await waitForVoters(shared().live);
});

/** On the whole cluster, without a token in the environment. */
const options = (): readonly string[] => ['--config', shared().live.cluster.configFile, '--cluster', 'rehearsal'];
const run = (...words: readonly string[]): Promise<Ended> => shared().run(words, {});

const logins = (): Promise<readonly Readonly<Record<string, unknown>>[]> =>
  shared().database.sql("SELECT extract(epoch FROM rolvaliduntil) AS until FROM pg_roles WHERE rolname LIKE 'app-%'");
const allGone = (): Promise<true> => waitUntil('every login is gone', async () => (await logins()).length === 0);

/** A job that runs until `finish`. */
interface Held {
  readonly running: Running;
  /** Seconds since 1970 at which the database ends its login. */
  until(): Promise<number>;
  finish(): Promise<{ readonly ended: Ended; readonly receipt: DatabaseLeaseReport }>;
}

let number = 0;
async function hold(...more: readonly string[]): Promise<Held> {
  const { folder } = shared();
  const name = `job-${(number += 1)}`;
  const script = `echo > ${name}.up; while ! [ -e ${name}.go ]; do sleep 0.1; done`;
  const words = ['db', 'exec', 'read', ...options(), ...more, '--receipt', `${name}.json`, '--', 'sh', '-c', script];
  const running = shared().start(words, {});
  await waitUntil('the job runs', () => existsSync(join(folder, `${name}.up`)));
  return {
    running,
    until: async () => Number((await logins())[0]?.['until']),
    async finish() {
      await writeFile(join(folder, `${name}.go`), '');
      const ended = await running.ended;
      return {
        ended,
        receipt: JSON.parse(await readFile(join(folder, `${name}.json`), 'utf8')) as DatabaseLeaseReport,
      };
    },
  };
}

describe('a login', () => {
  it('is made where a peer is away or sealed, and waits while the cluster has no leader', async () => {
    const { live } = shared();
    const exec = async (): Promise<void> => {
      const ended = await run('db', 'exec', 'read', ...options(), ...login, '--', 'true');
      expect(ended.status, ended.stderr).toBe(0);
    };
    const leads = await leader();
    // quorate.yaml names it before the one that leads.
    const first = leads === 0 ? 1 : 0;
    await live.cluster.kill(first);
    await exec();
    await live.cluster.kill(leads);
    await live.cluster.start(leads);
    const waiting = exec();
    await unsealPeer(live, leads);
    await waiting;
    await live.cluster.start(first);
    await exec();
    await allGone();
  });

  it('that ends before the job ends the job in time, and the credential with it', async () => {
    const policies = ['quorate-db-read-login'];
    const token = { policies, ttl: '18s', explicit_max_ttl: '18s', no_default_policy: true };
    const made = await asRoot('POST', 'auth/token/create', token);
    const file = join(shared().folder, 'short-token');
    await writeFile(file, String(at(made.body, 'auth', 'client_token')), { mode: 0o600 });
    const job = await hold('--drain', '8s', '--login', `token-file,file=${file}`);
    const ended = await job.running.ended;
    expect(ended.stderr).toContain('asking the program to terminate');
    // It listened: there was time to revoke it, and to prove that.
    expect(ended.status, ended.stderr).toBe(143);
    await allGone();
  });
});

it('a job keeps its credential when its leader steps down, and when one is killed', async () => {
  const { cluster } = shared().live;
  const job = await hold('--prove', ...login);
  const fail = async (how: (leads: number) => Promise<unknown>): Promise<void> => {
    const before = await leader();
    await how(before);
    await waitUntil('another one leads', async () => (await leader()) !== before);
    const until = await job.until();
    await waitUntil('it is renewed', async () => (await job.until()) > until);
  };
  await fail(async () => {
    expect((await asRoot('PUT', 'sys/step-down')).status).toBe(204);
  });
  await fail((leads) => cluster.kill(leads));
  const { ended, receipt } = await job.finish();
  expect(ended.status, ended.stderr).toBe(0);
  expect(receipt).toMatchObject({
    proved: true,
    proof: { lease: 'gone', token: 'gone', database: { login: 'refused', session: 'ended' } },
  });
  expect(receipt.renewals).toBeGreaterThan(1);
  expect(await logins()).toEqual([]);
});

describe('a cluster that is sealed', () => {
  it('in the middle of a job leaves the credential to its short time, and that is said', async () => {
    const { live, folder } = shared();
    const job = await hold('--revoke-timeout', '2s', '--on-expiry', 'ignore', ...login);
    await live.cluster.stop();
    await startAll(live.cluster);
    await waitForAll(live.cluster, 'is sealed', (status) => status['sealed'] === true);
    const { ended, receipt } = await job.finish();
    expect(ended.status).toBe(125);
    expect(ended.stderr).toContain(`the lease expires at ${receipt.expires}`);
    expect(receipt).toMatchObject({
      revoked: null,
      proved: false,
      program: { status: 0 },
      proof: { lease: 'unknown' },
    });
    const last = Date.parse(receipt.expires);
    expect(last).toBeLessThan(Date.now() + 21_000);
    // The database itself lets nobody in any more by then, sealed or not.
    const [left] = await logins();
    expect(Number(left?.['until'])).toBeLessThanOrEqual(last / 1000 + 10);
    const issued = await run('db', 'creds', 'read', ...options(), ...login);
    expect([errorCode(issued), issued.status]).toEqual(['sealed', 3]);
    const refused = await run('db', 'exec', 'read', ...options(), ...login, '--', 'touch', 'ran');
    expect([refused.status, existsSync(join(folder, 'ran'))]).toEqual([125, false]);
    await unsealAll(live);
    await allGone();
    await rm(join(folder, 'secret-id'));
  });
});
