import { existsSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { ExecRunReport } from '../../../src/credentials/exec-run-report.ts';
import { ELSEWHERE, logInFrom, sharedBench } from '../../support/access.ts';
import { baoBinary, SERVER } from '../../support/server.ts';
import { unsealPeer } from '../../support/cluster.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { routeCommand } from '../../support/edge-routes.ts';
import { startForwardProxy } from '../../support/forward-proxy.ts';
import { at, type HttpReply } from '../../support/http.ts';
import { isRunning, waitUntilSleeping } from '../../support/processes.ts';
import { errorCode, quorate, startQuorate } from '../../support/quorate.ts';
import { waitUntil } from '../../support/wait.ts';

const HERE = '127.0.0.1';
const BY_KEY = 'auth/token/create/quorate-key.transit.payments';
const SETUP = {
  'name': 'build',
  'network': [`${HERE}/32`],
  'roles': [{ name: 'ci', method: 'approle', allow: { [BY_KEY]: ['update'] } }],
  'encryption-keys': [
    { 'name': 'payments', 'login-ttl': '1h' },
    { name: 'receipts', type: 'ed25519' },
  ],
};

describe(`exec --transit on ${SERVER}`, () => {
  const shared = sharedBench({ shares: 1, threshold: 1 });
  let [bao, job] = ['', ''];

  beforeAll(async () => {
    const bench = await shared();
    bao = await baoBinary();
    await bench.write('build.yaml', SETUP);
    const made = await bench.access('setup', 'build.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    const secret = await bench.asRoot('POST', 'auth/approle/role/ci/secret-id', {});
    const login = await logInFrom(bench, HERE, String(at(secret.body, 'data', 'secret_id')));
    job = String(at(login.body, 'auth', 'client_token'));
    // The login has more rights by its identity, which its keys' tokens must not have.
    await bench.asRoot('PUT', 'sys/policies/acl/more', { policy: 'path "sys/mounts" { capabilities = ["read"] }' });
    await bench.asRoot('POST', `identity/entity/id/${String(at(login.body, 'auth', 'entity_id'))}`, {
      policies: ['more'],
    });
    expect((await bench.from(HERE, 'sys/mounts', undefined, job)).status).toBe(200);
  });

  const environment = async (): Promise<Readonly<Record<string, string>>> => {
    const { cluster } = (await shared()).live;
    return { BAO_ADDR: cluster.peers[0]?.address ?? '', BAO_CACERT: cluster.caFile, BAO_TOKEN: job, BAO: bao };
  };
  const file = async (name: string): Promise<string> => readFile(join((await shared()).folder, name), 'utf8');
  const run = async (options: readonly string[], script: string, more: Readonly<Record<string, string>> = {}) => {
    const { folder } = await shared();
    const env = { ...(await environment()), ...more };
    return quorate(['exec', ...options, '--', 'sh', '-c', script], { cwd: folder, env });
  };
  const isAlive = async (token: string): Promise<boolean> =>
    (await (await shared()).from(HERE, 'auth/token/lookup-self', undefined, token)).status === 200;
  const ENCRYPT = '"$BAO" write -field=ciphertext transit/encrypt/payments plaintext=AAAA';

  it('gives a program a login for the key, and revokes it', async () => {
    const more = { BAO_AGENT_ADDR: '', VAULT_CACERT: '/nowhere', VAULT_SKIP_VERIFY: '' };
    const script = `${ENCRYPT} || exit 1; printf %s "$BAO_TOKEN" > token; env > env; exit 7`;
    const ended = await run(
      ['--transit', 'payments', '--pristine', '--receipt', 'receipt.json'],
      script.replaceAll('"$BAO"', bao),
      more,
    );
    expect([ended.status, ended.stdout], ended.stderr).toEqual([7, expect.stringMatching(/^vault:v1:/)]);
    const { env } = routeCommand(['exec'], (await shared()).folder, await environment());
    const token = await file('token');
    expect(token).not.toBe(job);
    for (const line of [`VAULT_TOKEN=${token}`, `VAULT_ADDR=${env['BAO_ADDR']}`, `VAULT_CACERT=${env['BAO_CACERT']}`]) {
      expect(await file('env')).toContain(`${line}\n`);
    }
    expect(await isAlive(token)).toBe(false);
    const receipt = JSON.parse(await file('receipt.json')) as ExecRunReport;
    expect(receipt).toMatchObject({
      credentials: [{ kind: 'transit', name: 'transit/payments', revoked: true }],
      proved: true,
    });
    expect(JSON.stringify(receipt)).not.toContain(token);
  });

  it("gives the program quorate's proxy, with its credentials", async () => {
    const proxy = await startForwardProxy('socks5', { user: 'alice', password: 'p@ss' });
    const more = {
      BAO_PROXY_ADDR: `socks5://alice:p%40ss@127.0.0.1:${proxy.port}`,
      VAULT_HTTP_PROXY: 'http://127.0.0.1:1',
    };
    const ended = await run(['--transit', 'payments'], `${ENCRYPT.replace('"$BAO"', bao)} && env > env`, more);
    expect([ended.status, ended.stdout], ended.stderr).toEqual([0, expect.stringMatching(/^vault:v1:/)]);
    expect(await file('env')).toContain(`VAULT_PROXY_ADDR=${more.BAO_PROXY_ADDR}\n`);
    expect(await file('env')).not.toContain('VAULT_HTTP_PROXY');
  });

  it('gives whoever may make such a login the key alone, from the same networks, and for its time', async () => {
    const { from } = await shared();
    const ask = (body: object, address = HERE): Promise<HttpReply> => from(address, BY_KEY, body, job);
    for (const wish of [
      { policies: ['more'] },
      { policies: ['root'] },
      { policies: ['default'] },
      { period: '1h' },
      { id: 'mine' },
      { entity_alias: 'ci' },
    ]) {
      expect((await ask(wish)).status, JSON.stringify(wish)).toBeGreaterThanOrEqual(400);
    }
    expect((await ask({}, ELSEWHERE)).status).toBe(403);
    const greedy = {
      ttl: '9000h',
      explicit_max_ttl: '9000h',
      type: 'batch',
      no_default_policy: false,
      no_parent: true,
    };
    const { body } = await ask(greedy);
    expect(at(body, 'auth')).toMatchObject({
      policies: ['quorate-key.transit.payments'],
      token_type: 'service',
      entity_id: '',
    });
    expect(Number(at(body, 'auth', 'lease_duration'))).toBeLessThanOrEqual(3600);
    const token = String(at(body, 'auth', 'client_token'));
    const use = (path: string, data?: object, address = HERE): Promise<HttpReply> => from(address, path, data, token);
    expect((await use('transit/encrypt/payments', { plaintext: 'AAAA' })).status).toBe(200);
    expect((await use('transit/encrypt/payments', { plaintext: 'AAAA' }, ELSEWHERE)).status).toBe(403);
    const others = [
      'transit/sign/receipts',
      'transit/encrypt/new',
      'transit/keys/payments/rotate',
      'auth/token/create',
      BY_KEY,
    ];
    for (const path of others) expect((await use(path, { input: 'AAAA', plaintext: 'AAAA' })).status, path).toBe(403);
    expect((await use('sys/mounts')).status).toBe(403);
    expect((await use('auth/token/revoke-self', {})).status).toBe(204);
  });

  it('gives one login where the reply was lost: the other one ends within seconds', async () => {
    const { live, asRoot } = await shared();
    const wire = await startCuttingProxy(live.cluster);
    void wire.cut({ method: 'POST', path: BY_KEY, fault: { kind: 'before-reply' } });
    const ended = await run(['--transit', 'payments'], ENCRYPT, { BAO_ADDR: wire.address });
    expect(ended.status, ended.stderr).toBe(0);
    const accessors = at((await asRoot('GET', 'auth/token/accessors?list=true')).body, 'data', 'keys') as string[];
    const all = await Promise.all(
      accessors.map((accessor) => asRoot('POST', 'auth/token/lookup-accessor', { accessor })),
    );
    const left = all
      .filter(({ body }) => at(body, 'data', 'path') === BY_KEY)
      .map(({ body }) => Number(at(body, 'data', 'ttl')));
    expect(left).toHaveLength(1);
    expect(left[0]).toBeLessThanOrEqual(30);
  });

  it('keeps the login while the program runs, also past a restart of the server', async () => {
    const { folder, live } = await shared();
    const running = run(['--transit', 'payments', '--token-ttl', '12s'], `touch runs; sleep 15; ${ENCRYPT}`);
    await waitUntil('it runs', () => existsSync(join(folder, 'runs')));
    await live.cluster.restart(0);
    await unsealPeer(live, 0);
    const ended = await running;
    expect([ended.status, ended.stdout], ended.stderr).toEqual([0, expect.stringMatching(/^vault:v1:/)]);
  });

  it('leaves a login that ends by itself when quorate is killed', async () => {
    const { folder } = await shared();
    const words = ['exec', '--transit', 'payments', '--token-ttl', '5s', '--', 'sh', '-c'];
    const script = 'printf %s "$BAO_TOKEN" > lasting; echo $$ > pid; touch started; exec sleep 300';
    const running = startQuorate([...words, script], { cwd: folder, env: await environment() });
    await waitUntil('the program runs', () => existsSync(join(folder, 'started')));
    const token = await file('lasting');
    expect(await isAlive(token)).toBe(true);
    await waitUntilSleeping(running.pid);
    running.child.kill('SIGKILL');
    await waitUntil('the login has ended', async () => !(await isAlive(token)));
    await waitUntil('the program is terminated', () => !isRunning(Number(readFileSync(join(folder, 'pid'), 'utf8'))));
  });

  it('starts the program again with another login when one can be renewed no further', async () => {
    const { asRoot } = await shared();
    const role = 'auth/token/roles/quorate-key.transit.receipts';
    await asRoot('POST', role, {
      ...(at((await asRoot('GET', role)).body, 'data') as object),
      token_explicit_max_ttl: '8s',
    });
    const script = 'echo "$SIGNER" >> tokens; [ "$(wc -l < tokens)" = 2 ] && exit 3; exec sleep 300';
    const words = ['--transit', 'receipts,token=SIGNER', '--transit', 'payments', '--on-expiry', 'restart'];
    const { rootToken } = (await shared()).live;
    const ended = await run(words, script, { BAO_TOKEN: rootToken });
    expect(ended.status, ended.stderr).toBe(3);
    const tokens = (await file('tokens')).trim().split('\n');
    expect([new Set(tokens).size, await Promise.all(tokens.map(isAlive))]).toEqual([2, [false, false]]);
  });

  it('fails where it could not confirm the end, and says what is left', async () => {
    const wire = await startCuttingProxy((await shared()).live.cluster);
    void wire.cut({ path: 'auth/token/revoke-self', fault: { kind: 'before-request' }, times: 100 });
    const ended = await run(['--transit', 'payments', '--revoke-timeout', '1s'], 'exit 0', { BAO_ADDR: wire.address });
    expect(ended.status).toBe(125);
    expect(ended.stderr.replaceAll(/\s+/g, ' ')).toContain('could not confirm that the token for payments is revoked');
  });

  it.each([
    ['a key that the login may not use', ['--transit', 'receipts'], 'denied'],
    ['a variable that cannot be one', ['--transit', 'payments,token=a-b'], 'usage'],
    ["the program's token beside quorate's own", ['--transit', 'payments', '--keep-token'], 'usage'],
    ['two logins in one variable', ['--transit', 'payments', '--transit', 'payments'], 'usage'],
  ])('refuses %s', async (_, words, code) => {
    const ended = await run(words, 'touch ran');
    expect([errorCode(ended), existsSync(join((await shared()).folder, 'ran'))], ended.stderr).toEqual([code, false]);
  });

  it('says what makes the login, where nothing has', async () => {
    const { rootToken } = (await shared()).live;
    const ended = await run(['--transit', 'unknown'], 'true', { BAO_TOKEN: rootToken });
    expect([ended.status, errorCode(ended)]).toEqual([125, 'server-error']);
    expect(ended.stderr).toContain('encryption-keys');
  });
});
