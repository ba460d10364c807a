// Servers: openbao, vault, vault-1.21
import { execFile } from 'node:child_process';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import { TestTokenRevoker } from '../../../../src/access/doctor/test-token-cleanup.ts';
import { Secret } from '../../../../src/core/secret.ts';
import { openClusterSession } from '../../../../src/vault/cluster/cluster-session.ts';
import { connectPeer } from '../../../../src/vault/cluster/connect-peer.ts';
import { BUILD, ELSEWHERE, HOME, sharedBench } from '../../../support/access.ts';
import { baoBinary, FLAVOUR, SERVER } from '../../../support/server.ts';
import { startCuttingProxy } from '../../../support/cutting-proxy.ts';
import { at } from '../../../support/http.ts';
import { type Ended, errorCode } from '../../../support/quorate.ts';

const [ci] = BUILD.roles;
const HERE = '127.0.0.1';
const SETUP = {
  ...BUILD,
  network: [`${HOME}/32`, `${HERE}/32`],
  roles: [
    { name: 'billing', method: 'cert', authority: 'keys', allow: ci.allow, ttl: '10m' },
    { name: 'other', method: 'cert', authority: 'keys', allow: ci.allow, network: [`${HOME}/32`] },
    { ...ci, network: [`${HERE}/32`] },
  ],
  certificates: [{ mount: 'keys', authority: { 'name': 'Example keys', 'self-signed': '3650d' } }],
};

interface Listed {
  readonly accessor: string;
  readonly state: string;
  readonly lastUse: { readonly from: string | null } | null;
}

describe(`keys that are client certificates, on ${SERVER}`, () => {
  const shared = sharedBench();
  /** Of somebody who may look after the keys, and nothing else. */
  let keeper: Readonly<Record<string, string>> = {};

  beforeAll(async () => {
    const { access, asRoot, write } = await shared();
    await write('build.yaml', SETUP);
    const made = await access('setup', 'build.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    const check = await access('setup', 'build.yaml', '--check');
    expect(check.status, check.stderr).toBe(0);
    const token = await asRoot('POST', 'auth/token/create', { policies: ['quorate-access.build'] });
    keeper = { BAO_TOKEN: String(at(token.body, 'auth', 'client_token')) };
  });

  const key = async (...args: readonly string[]): Promise<Ended> => (await shared()).accessAs(keeper, 'key', ...args);
  const issue = async (holder: string, file: string, ...more: readonly string[]): Promise<void> => {
    const ended = await key('issue', 'billing', '--holder', holder, '--output', file, ...more);
    expect(ended.status, ended.stderr).toBe(0);
  };
  const keysOf = async (holder: string, ...more: readonly string[]): Promise<readonly Listed[]> => {
    const { stdout } = await key('list', 'billing', '--format', 'json', ...more);
    return (JSON.parse(stdout) as { keys: (Listed & { holder: string })[] }).keys.filter(
      (one) => one.holder === holder,
    );
  };
  const logIn = async (file: string, from = HOME, name = 'billing'): Promise<number> => {
    const bench = await shared();
    const pem = await readFile(join(bench.folder, file), 'utf8');
    return (await bench.from(from, 'auth/cert/login', { name }, undefined, { cert: pem, key: pem })).status;
  };

  it('are one file, which works from the networks of the role, for this role only', async () => {
    const { folder, live } = await shared();
    const holder = 'github, "build" ü';
    const ended = await key('issue', 'billing', '--holder', holder, '--output', 'one.pem');
    expect(ended.status, ended.stderr).toBe(0);
    expect((await stat(join(folder, 'one.pem'))).mode & 0o777).toBe(0o600);
    expect(ended.stdout + ended.stderr).not.toContain('PRIVATE');
    expect(await logIn('one.pem')).toBe(200);
    expect(await logIn('one.pem', ELSEWHERE)).toBeGreaterThanOrEqual(400);
    expect(await logIn('one.pem', HOME, 'other')).toBeGreaterThanOrEqual(400);
    expect(await keysOf(holder)).toMatchObject([{ state: 'good', networks: [HOME, HERE] }]);
    if (FLAVOUR === 'openbao') {
      const log = ['--audit-log', live.cluster.peers[0]?.auditFile ?? ''];
      expect(await keysOf(holder, ...log)).toMatchObject([{ lastUse: { from: HOME } }]);
    }
  });

  it('are taken by quorate, curl and bao as they are', async () => {
    const { accessAs, folder, live } = await shared();
    const { address } = live.cluster.peers[0] ?? { address: '' };
    const login = `cert,role=billing,certificate=one.pem,key=one.pem`;
    const listed = await accessAs({ BAO_TOKEN: '' }, 'key', 'list', 'billing', '--login', login);
    // It may log in, and not look after keys.
    expect(errorCode(listed), listed.stderr).toBe('denied');
    const run = promisify(execFile);
    const options = { cwd: folder, env: { HOME: folder, BAO_ADDR: address, BAO_CACERT: live.cluster.caFile } };
    const posted = ['--data', '{"name":"billing"}', `${address}/v1/auth/cert/login`];
    const curled = await run('curl', ['-s', '--cacert', live.cluster.caFile, '--cert', 'one.pem', ...posted], options);
    expect(curled.stdout).toContain('client_token');
    const bao = ['login', '-no-store', '-method=cert', '-client-cert=one.pem', '-client-key=one.pem', 'name=billing'];
    expect((await run(await baoBinary(), bao, options)).stdout).toContain('billing');
  });

  it('do not pass for those of a role with the same name at another mount', async () => {
    const { access, from, folder, write } = await shared();
    const roles = [{ ...SETUP.roles[0], mount: 'shop' }];
    await write('shop.yaml', { ...BUILD, name: 'shop', network: SETUP.network, roles });
    const made = await access('setup', 'shop.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    const cert = await readFile(join(folder, 'one.pem'), 'utf8');
    const login = await from(HOME, 'auth/shop/login', { name: 'billing' }, undefined, { cert, key: cert });
    expect(login.status).toBe(400);
    const args = ['issue', 'billing', '--mount', 'shop', '--holder', 'shop', '--output', 'shop.pem'];
    expect((await access('key', ...args)).status).toBe(0);
    expect(await logIn('shop.pem')).toBe(400);
    // Nor can whoever looks after the keys of one file undo what others have revoked.
    const path = 'auth/cert/crls/quorate-access.shop.billing-1-1';
    expect((await from(HOME, path, { crl: '' }, keeper['BAO_TOKEN'])).status).toBe(403);
  });

  it('are refused once they are revoked, while others work, and for as long as they would last', async () => {
    const { asRoot } = await shared();
    for (const name of ['leaked', 'good']) await issue(name, `${name}.pem`);
    const [leaked] = await keysOf('leaked');
    const accessor = leaked?.accessor ?? '';
    const ended = await key('revoke', 'billing', accessor);
    expect(ended.status, ended.stderr).toBe(0);
    expect([await logIn('leaked.pem'), await logIn('good.pem')]).toEqual([400, 200]);
    expect(await keysOf('leaked')).toEqual([]);
    expect(errorCode(await key('revoke', 'billing', accessor))).toBe('lease-unknown');
    const serial = accessor.replaceAll(/..(?!$)/g, '$&:');
    expect(at((await asRoot('GET', `keys/cert/${serial}`)).body, 'data', 'revocation_time')).toBeGreaterThan(0);
    // Whoever revokes another one leaves this one revoked.
    const [good] = await keysOf('good');
    expect((await key('revoke', 'billing', good?.accessor ?? '')).status).toBe(0);
    expect([await logIn('leaked.pem'), await logIn('good.pem')]).toEqual([400, 400]);
  });

  it('can be revoked also where only their authority knows that they are', async () => {
    const { asRoot } = await shared();
    await issue('elsewhere', 'elsewhere.pem');
    const [found] = await keysOf('elsewhere');
    const serial_number = found?.accessor.replaceAll(/..(?!$)/g, '$&:');
    expect((await asRoot('POST', 'keys/revoke', { serial_number })).status).toBe(200);
    expect(await logIn('elsewhere.pem')).toBe(200);
    const ended = await key('revoke', 'billing', found?.accessor ?? '');
    expect(ended.status, ended.stderr).toBe(0);
    expect(await logIn('elsewhere.pem')).toBe(400);
  });

  it('are rotated while the old one works', async () => {
    await issue('erin', 'old.pem', '--ttl', '7d');
    const rotate = async (file: string, ...overlap: readonly string[]): Promise<void> => {
      const ended = await key('rotate', 'billing', '--holder', 'erin', '--output', file, '--overlap', ...overlap);
      expect(ended.status, ended.stderr).toBe(0);
    };
    await rotate('next.pem', '1h');
    expect([await logIn('old.pem'), await logIn('next.pem')]).toEqual([200, 200]);
    await rotate('new.pem', '1s', '--wait');
    expect([await logIn('next.pem'), await logIn('new.pem')]).toEqual([400, 200]);
    const all = await (await shared()).access('key', 'list', '--mount', 'cert', '--days', '5');
    expect([all.status, all.stdout], all.stderr).toEqual([0, expect.stringContaining('erin')]);
    const soon = await key('list', 'billing', '--days', '8');
    expect([soon.status, soon.stdout]).toEqual([5, expect.stringContaining('erin')]);
  });

  it.each([
    [403, 'denied'],
    [500, 'server-error'],
  ])('are not left out of the list if reading their role fails with %i', async (status, code) => {
    const { accessAs, live } = await shared();
    const wire = await startCuttingProxy(live.cluster, 0, (request) =>
      request === 'GET auth/cert/certs/billing' ? { kind: 'instead', status, body: { errors: ['no'] } } : undefined,
    );
    const ended = await accessAs({ BAO_ADDR: wire.address }, 'key', 'list');
    expect(ended.stderr).toContain('auth/cert/certs/billing');
    expect(errorCode(ended), ended.stderr).toBe(code);
  });

  it('are one, also where the reply was lost', async () => {
    const { accessAs, live } = await shared();
    const wire = await startCuttingProxy(live.cluster);
    void wire.cut({ method: 'POST', path: /^keys\/sign\//, fault: { kind: 'before-reply' } });
    const args = ['issue', 'billing', '--holder', 'lost', '--output', 'lost.pem'];
    const ended = await accessAs({ ...keeper, BAO_ADDR: wire.address }, 'key', ...args);
    expect(ended.status, ended.stderr).toBe(0);
    expect(await keysOf('lost')).toHaveLength(1);
    expect(await logIn('lost.pem')).toBe(200);
  });

  it.each([
    ['--wrap', '1h'],
    ['--idempotency-key', 'job'],
    ['--network', `${HOME}/32`],
  ])('have no %s, and say why', async (option, value) => {
    const ended = await key('issue', 'billing', '--holder', 'x', '--output', 'x.pem', option, value);
    expect(errorCode(ended)).toBe('usage');
    expect(ended.stderr).toContain(`${option} applies only to AppRole secret IDs`);
  });

  it('have logins that the doctor finds and ends, where the reply was lost', async () => {
    const { asRoot, folder, from, live } = await shared();
    const [peer] = live.cluster.peers;
    await issue('login', 'login.pem');
    const [found] = await keysOf('login');
    const cert = await readFile(join(folder, 'login.pem'), 'utf8');
    const login = await from(HOME, 'auth/cert/login', { name: 'billing' }, undefined, { cert, key: cert });
    const server = connectPeer({ name: 'a', address: peer?.address ?? '', ca: live.cluster.caFile });
    const session = openClusterSession(server.session(Secret.fromText(live.rootToken)), [server]);
    const tokens = new TestTokenRevoker(session, BigInt(`0x${found?.accessor ?? ''}`).toString());
    tokens.options.onSent?.();
    expect(await tokens.end()).toBe(1);
    const accessor = at(login.body, 'auth', 'accessor');
    expect((await asRoot('POST', 'auth/token/lookup-accessor', { accessor })).status).toBeGreaterThanOrEqual(400);
    session.close();
    server.close();
  });

  it('are those of a role that the doctor finds sound, and go with it', async () => {
    const { access, accessAs, asRoot, live, write } = await shared();
    const tokens = async (): Promise<unknown> =>
      at((await asRoot('GET', 'auth/token/accessors?list=true')).body, 'data', 'keys');
    const before = await tokens();
    const doctor = await access('doctor', 'build.yaml', 'billing', 'other');
    expect(doctor.status, doctor.stdout + doctor.stderr).toBe(0);
    expect(doctor.stdout.replaceAll(/(?<=issued key |among the role's )\w+/g, 'N')).toMatchInlineSnapshot(`
      "auth/cert/certs/billing
      ok       setup: the server matches the setup file
      ok       issue: the server issued key N
      ok       login: the key can log in from this machine
      ok       rights: capabilities match the setup file on 1 path
      ok       end: all test credentials are revoked, as confirmed by the server
      ok       leftovers: no leftover test keys among the role's N keys

      auth/cert/certs/other
      ok       setup: the server matches the setup file
      ok       issue: the server issued key N
      ok       login: login from this machine denied, as expected: the role is
               restricted to 127.0.0.2
      ok       rights: capabilities match the setup file on 1 path
      ok       end: all test credentials are revoked, as confirmed by the server
      ok       leftovers: no leftover test keys among the role's N keys

      All roles passed the checks.
      "
    `);
    const wire = await startCuttingProxy(live.cluster);
    const lost = [/^keys\/sign\/quorate/, /^keys\/revoke$/].map((path) =>
      wire.cut({ method: 'POST', path, fault: { kind: 'before-reply' } }),
    );
    const again = await accessAs({ BAO_ADDR: wire.address }, 'doctor', 'build.yaml', 'billing');
    expect(again.status, again.stdout + again.stderr).toBe(0);
    // It ends TLS, as load balancers do.
    expect(again.stdout).toContain('not tested: client certificates sent to');
    await Promise.all(lost);
    expect(await tokens()).toEqual(before);
    expect(await keysOf('quorate access doctor')).toEqual([]);
    await write('build.yaml', { ...SETUP, roles: SETUP.roles.slice(1) });
    expect((await access('setup', 'build.yaml', '--yes')).status).toBe(0);
    expect((await asRoot('GET', 'keys/roles/quorate-access.build.billing')).status).toBe(404);
    expect(await logIn('new.pem')).toBeGreaterThanOrEqual(400);
  });
});
