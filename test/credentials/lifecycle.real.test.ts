import { existsSync, readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { leaderIndex } from '../support/cluster.ts';
import { startCuttingProxy } from '../support/cutting-proxy.ts';
import { at } from '../support/http.ts';
import { isRunning } from '../support/processes.ts';
import { startQuorate } from '../support/quorate.ts';
import { waitUntil } from '../support/wait.ts';
import { KUBERNETES, PROVIDER_CASES, type ProviderCase } from './provider-cases.ts';
import { type CredentialServers, startCredentialServers } from './servers.ts';

/* Every scenario runs against every provider to which it applies. */

let servers: CredentialServers;
beforeAll(async () => {
  servers = await startCredentialServers(3, KUBERNETES);
});

interface ServiceOptions {
  readonly brief?: boolean;
  readonly options?: readonly string[];
  /** By default the login that suits the credential. */
  readonly login?: string;
  readonly env?: Readonly<Record<string, string>>;
}

let runs = 0;

/** Starts a service that logs its credential at its start, at SIGHUP, and whenever it sees another one. */
async function startService(provider: ProviderCase, { brief = false, options = [], login, env }: ServiceOptions = {}) {
  const id = `run-${(runs += 1)}`;
  const { folder } = servers.broker;
  let changes = 0;
  const change = async (): Promise<unknown> => provider.change?.(servers, id, `${id}-value-${(changes += 1)}`);
  await change();
  const script = `show() { echo "$1 $(${provider.print})" >> ${id}.log; }
    trap 'show reload' HUP; trap 'exit 0' TERM; echo $$ > ${id}.pid; show start
    while :; do sleep 1 & wait $!; ${provider.isRefreshed === true ? 'show seen' : ':'}; done`;
  const words = [
    ...provider.options(brief, id),
    ...options,
    ...['--login', login ?? servers.logins[brief && provider.needsBriefLogin === true ? 'brief' : 'long']],
    ...['--receipt', `${id}.json`, '--', 'sh', '-c', script],
  ];
  const startedAt = Date.now();
  const running = startQuorate(words, { cwd: folder, env: { ...servers.env, ...env } });
  let stderr = '';
  running.child.stderr?.on('data', (chunk: Buffer) => (stderr += chunk.toString()));
  const read = (ending: string): string => {
    const path = join(folder, `${id}.${ending}`);
    return existsSync(path) ? readFileSync(path, 'utf8') : '';
  };
  const logged = (event = '\\w+'): readonly string[] =>
    [...read('log').matchAll(new RegExp(`^${event} (.+)\n`, 'gm'))].map(([, value = '']) => value);
  const values = (): readonly string[] => [...new Set(logged())];
  const awaitValues = (count: number): Promise<true> =>
    waitUntil(`the service has had ${count} credentials`, () => {
      if (running.child.exitCode !== null) throw new Error(`quorate has exited: ${stderr}`);
      return values().length >= count;
    });
  await awaitValues(1);
  return {
    running,
    logged,
    values,
    startedAt,
    /** Kills quorate, and waits for the end of the service. */
    async kill() {
      // A forwarded signal shows that quorate has finished starting the service.
      running.child.kill('SIGHUP');
      await waitUntil('the signal is forwarded', () => logged('reload').length > 0);
      running.child.kill('SIGKILL');
      await waitUntil('the service has ended', () => !isRunning(Number(read('pid'))));
    },
    /** Waits for one more credential, and changes a secret that does not expire. */
    async awaitNext() {
      const count = values().length;
      await change();
      await awaitValues(count + 1);
    },
    /** Stops the service, and checks that none of its credentials is valid. */
    async stop() {
      running.child.kill('SIGTERM');
      const ended = await running.ended;
      // The signal may arrive during a restart, before the service has set its trap.
      expect([0, 143], ended.stderr).toContain(ended.status);
      expect(JSON.parse(read('json')), ended.stderr).toMatchObject({ proved: true });
      for (const value of values())
        expect((await provider.isValid?.(servers, value)) ?? false, ended.stderr).toBe(false);
      return ended;
    },
  };
}

/** Runs a scenario for each provider, several at once. */
function scenario(
  title: string,
  appliesTo: (provider: ProviderCase) => boolean,
  test: (provider: ProviderCase) => Promise<void>,
): void {
  describe(title, () => {
    for (const provider of PROVIDER_CASES.filter(appliesTo)) {
      it(provider.name, { concurrent: true, skip: provider.isMissing === true }, () => test(provider));
    }
  });
}

const all = (): boolean => true;
const expires = ({ change }: ProviderCase): boolean => change === undefined;
const GITHUB = { GITHUB_ACTIONS: 'true' };
const RESTART = ['--on-expiry', 'restart'];

function expectMasked(
  { secret }: ProviderCase,
  values: readonly string[],
  { stdout, stderr }: { stdout: string; stderr: string },
): void {
  expect(stdout).toBe('');
  for (const value of secret === undefined ? [] : values) expect(stderr).toContain(`::add-mask::${secret?.(value)}\n`);
}

scenario('a short, backdated lifetime causes one masked restart for each credential', all, async (provider) => {
  const service = await startService(provider, { brief: true, options: [...RESTART, '--mask'], env: GITHUB });
  await service.awaitNext();
  await service.awaitNext();
  const ended = await service.stop();
  const values = service.values();
  expect(service.logged('start')).toEqual(provider.isRefreshed === true ? values.slice(0, 1) : values);
  // No credential is replaced before half of its life, which is at least 5 s.
  if (expires(provider)) expect(values.length - 1).toBeLessThanOrEqual((Date.now() - service.startedAt) / 2_500);
  expectMasked(provider, values, ended);
});

scenario(
  'a reload masks the new files, and keeps the process',
  ({ inFiles }) => inFiles === true,
  async (provider) => {
    const options = ['--reload', 'SIGHUP', '--mask'];
    const service = await startService(provider, { brief: true, options, env: GITHUB });
    await service.awaitNext();
    await waitUntil('the service has reloaded', () => service.logged('reload').length > 0);
    const ended = await service.stop();
    expect(service.logged('start')).toHaveLength(1);
    expect(service.logged('reload')).not.toContain(service.values()[0]);
    expectMasked(provider, service.values(), ended);
  },
);

scenario(
  'a credential that cannot be replaced terminates the program',
  (one) => expires(one) && one.isRefreshed !== true,
  async (provider) => {
    const { running } = await startService(provider, { brief: true });
    expect((await running.ended).stderr).toContain('asking the program to terminate');
  },
);

scenario('killing quorate ends the program and the credential', all, async (provider) => {
  const endsWithToken = provider.isLeased === true || provider.name === '--transit';
  const service = await startService(provider, endsWithToken ? { options: ['--token-ttl', '6s'] } : { brief: true });
  await service.kill();
  expect((await service.running.ended).stderr).toContain('quorate was killed');
  const [value = ''] = service.values();
  await waitUntil('the credential has ended', async () => (await provider.isValid?.(servers, value)) !== true);
});

const takesKey = (provider: ProviderCase): boolean => expires(provider) && provider.name !== 'db exec';

scenario('a repeated job gets the credential of the killed one', takesKey, async (provider) => {
  const options = ['--idempotency-key', provider.name];
  const killed = await startService(provider, { options });
  await killed.kill();
  const repeated = await startService(provider, { options });
  await repeated.stop();
  expect(repeated.values()).toEqual(killed.values());
  const next = await startService(provider, { options });
  await next.stop();
  expect(next.values()).not.toEqual(killed.values());
});

describe('a revoked lease', () => {
  // One at a time: a value does not name its lease, so all leases of the role are revoked.
  for (const provider of PROVIDER_CASES.filter((one) => takesKey(one) && one.isLeased === true)) {
    it.skipIf(provider.isMissing === true)(`is replaced, also for a repeated job: ${provider.name}`, async () => {
      const options = ['--idempotency-key', `${provider.name} replaced`];
      const killed = await startService(provider, { options: [...options, ...RESTART, '--watch-interval', '1s'] });
      const next = killed.awaitNext();
      const prefix = provider.name === '--kubernetes' ? 'kubernetes/creds/reader' : 'database/creds/read';
      await servers.admin('POST', `sys/leases/revoke-prefix/${prefix}`, { sync: true });
      await next;
      await killed.kill();
      const repeated = await startService(provider, { options });
      await repeated.stop();
      expect(repeated.values()).toEqual(killed.values().slice(-1));
    });
  }
});

scenario('a login that expires is repeated', all, async (provider) => {
  const login = servers.logins.brief;
  const service = await startService(provider, { brief: provider.isLeased !== true, login, options: RESTART });
  const loggedInAt = Date.now();
  await waitUntil('the first token has expired', () => Date.now() > loggedInAt + 9_000);
  await service.awaitNext();
  await service.stop();
});

scenario('a token that is replaced in its file is read again', all, async (provider) => {
  const sink = join(servers.broker.folder, `sink-${(runs += 1)}`);
  const old = await servers.createToken();
  await writeFile(sink, old, { mode: 0o640 });
  const brief = provider.isLeased !== true;
  const options = [...RESTART, ...(brief ? [] : ['--watch-interval', '1s'])];
  const service = await startService(provider, { brief, login: `token-file,file=${sink}`, options });
  const token = await servers.createToken();
  await writeFile(`${sink}.new`, token, { mode: 0o640 });
  await rename(`${sink}.new`, sink);
  const next = service.awaitNext();
  await servers.admin('POST', 'auth/token/revoke', { token: old });
  await next;
  // The first replacement may have preceded the revocation.
  if (brief) await service.awaitNext();
  await service.stop();
  expect(at(await servers.admin('POST', 'auth/token/lookup', { token }), 'data', 'id')).toBe(token);
});

scenario('a 502 or 503 for the first request to each path changes nothing', all, async (provider) => {
  const seen = new Set<string>();
  const proxy = await startCuttingProxy(servers.broker.live.cluster, 0, (request) => {
    if (seen.has(request)) return undefined;
    seen.add(request);
    return { kind: 'instead', status: 502 + (seen.size % 2), body: {} };
  });
  const service = await startService(provider, { env: { BAO_ADDR: proxy.address } });
  await waitUntil('the token is renewed', () => proxy.requests.filter((one) => one.endsWith('renew-self')).length > 1);
  expect((await service.stop()).stderr).not.toContain('warning');
  expect(service.values()).toHaveLength(1);
});

scenario(
  "an operator's revocation terminates the program",
  (one) => one.revoke !== undefined && one.isRefreshed !== true,
  async (provider) => {
    const service = await startService(provider, { options: ['--watch-interval', '1s'] });
    await provider.revoke?.(servers, service.values()[0] ?? '');
    const { status, stderr } = await service.running.ended;
    // The server rejects a revoked token and one from another network in the same words, so that is no proof.
    expect([status, stderr]).toEqual([
      provider.name === '--transit' ? 125 : 0,
      expect.stringContaining('is no longer valid: asking the program to terminate'),
    ]);
  },
);

it('a failover leaves every provider working', async () => {
  const { cluster } = servers.broker.live;
  const options = [...RESTART, '--config', cluster.configFile, '--cluster', 'rehearsal'];
  const providers = PROVIDER_CASES.filter(({ isMissing }) => isMissing !== true);
  const services = await Promise.all(providers.map((provider) => startService(provider, { brief: true, options })));
  const active = await waitUntil('a node is active', () => leaderIndex(cluster));
  await cluster.kill(active);
  await waitUntil('another node is active', () => leaderIndex(cluster));
  await Promise.all(
    services.map(async (service) => {
      await service.awaitNext();
      await service.awaitNext();
      await service.stop();
    }),
  );
});
