// Servers: openbao, vault, vault-1.21
import { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { ExecRunReport } from '../../../src/credentials/exec-run-report.ts';
import { callPeer } from '../../support/cluster.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { sharedHandMade } from '../../support/hand-made.ts';
import { at } from '../../support/http.ts';
import { makeIssuer } from '../../support/issuer.ts';
import { isRunning, waitUntilSleeping } from '../../support/processes.ts';
import { errorCode, quorate, startQuorate } from '../../support/quorate.ts';
import { SERVER } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';

describe(`exec on ${SERVER}`, () => {
  const shared = sharedHandMade();

  beforeAll(async () => {
    const { admin } = shared();
    await mkdir(memory());
    for (const [path, type, version] of [
      ['secret', 'kv', '2'],
      ['old', 'kv', '1'],
      ['pki', 'pki', ''],
      ['ssh', 'ssh', ''],
    ]) {
      await admin('POST', `sys/mounts/${String(path)}`, { type, options: version === '' ? {} : { version } });
    }
    await admin('POST', 'pki/root/generate/internal', { common_name: 'Test root', ttl: '720h' });
    const names = { allow_any_name: true, enforce_hostnames: false, allow_ip_sans: true };
    await admin('POST', 'pki/roles/web', { ...names, key_type: 'ec', key_bits: 256, ttl: '1h' });
    await admin('POST', 'ssh/config/ca', { generate_signing_key: true, key_type: 'ed25519' });
    const user = { key_type: 'ca', allow_user_certificates: true, allowed_users: '*', ttl: '5m' };
    await admin('POST', 'ssh/roles/admin', { ...user, default_extensions: { 'permit-pty': '' } });
    // A mount of version 2 is ready a moment after it is made.
    await waitUntil('the store takes a secret', () =>
      put({ password: 'kv-password-1', port: 5432 }).then(
        () => true,
        () => false,
      ),
    );
    await admin('POST', 'old/app', { 'api-key': 'old-key-1' });
  });

  const put = (data: object): Promise<unknown> => shared().admin('POST', 'secret/data/app', { data });
  /** Where private folders are made. */
  const memory = (): string => join(shared().folder, 'memory');
  const root = (): Readonly<Record<string, string>> => ({
    ...shared().with(shared().live.rootToken),
    XDG_RUNTIME_DIR: memory(),
  });
  const run = (options: readonly string[], script: string, env = root()) =>
    quorate(['exec', ...options, '--', 'sh', '-c', script], { cwd: shared().folder, env });
  let number = 0;
  const receiptOf = async (options: readonly string[], script: string, env = root()) => {
    const file = `receipt-${(number += 1)}.json`;
    const ended = await run([...options, '--receipt', file], script, env);
    const receipt = JSON.parse(await readFile(join(shared().folder, file), 'utf8')) as ExecRunReport;
    return { ...ended, receipt };
  };
  const revokedAt = async (serial: string): Promise<number> =>
    Number(at((await shared().admin('GET', `pki/cert/${serial}`)).body, 'data', 'revocation_time'));
  const serials = async (): Promise<readonly string[]> =>
    at((await shared().admin('LIST', 'pki/certs')).body, 'data', 'keys') as string[];
  const file = (name: string): string => readFileSync(join(shared().folder, name), 'utf8');

  it('gives everything at once, and ends it with the program', async () => {
    const words = [
      ...['--kv', 'secret/app#password=DB_PASSWORD', '--kv', 'old/app'],
      ...['--cert', 'web,common-name=app.internal,ip=127.0.0.1', '--ssh', 'admin,principal=deploy'],
    ];
    const script = [
      'echo "$DB_PASSWORD $API_KEY" > kv; cp "$TLS_CERT_FILE" cert.pem; echo "$TLS_KEY_FILE" > where',
      'openssl pkey -in "$TLS_KEY_FILE" -pubout > key.pub; stat -c %a "$TLS_KEY_FILE" > mode',
      'ssh-add -L | ssh-keygen -L -f - > ssh || exit 1',
      'echo "$SSH_AUTH_SOCK" > agent; ls -R "$(dirname "$SSH_AUTH_SOCK")" > files; env > env; exit 7',
    ].join('\n');
    const { status, stderr, receipt } = await receiptOf(words, script);
    expect(status, stderr).toBe(7);
    expect(receipt, stderr).toMatchObject({ program: { status: 7, signal: null }, proved: true });
    expect(file('kv')).toBe('kv-password-1 old-key-1\n');
    expect(file('ssh')).toMatch(/Principals: *\n *deploy\n/);
    expect(file('mode')).toBe('600\n');
    expect(file('env')).not.toMatch(/^(BAO|VAULT)_TOKEN=/m);
    const certificate = new X509Certificate(file('cert.pem'));
    expect(certificate.checkHost('app.internal')).toBe('app.internal');
    expect(certificate.publicKey.export({ type: 'spki', format: 'pem' })).toBe(file('key.pub'));
    expect([file('where'), file('agent')].map((path) => existsSync(path.trim()))).toEqual([false, false]);
    const serial = certificate.serialNumber.toLowerCase().replaceAll(/(..)(?=.)/g, '$1:');
    expect(await revokedAt(serial)).toBeGreaterThan(0);
    expect(JSON.stringify(receipt)).not.toMatch(/kv-password|old-key|PRIVATE/);
  });

  it('gives a database login among the others', async () => {
    const { database, left } = shared();
    const target = `postgresql://127.0.0.1:${database.port}/app?sslmode=disable`;
    const words = ['--db', 'readonly', '--target', target, '--kv', 'secret/app#password=TOKEN_OF_APP'];
    const ended = await receiptOf(words, 'psql -X -A -t -c "SELECT session_user"; echo "$TOKEN_OF_APP"');
    expect(ended.status, ended.stderr).toBe(0);
    expect(ended.stdout).toMatch(/^v-.*\nkv-password-1\n$/);
    expect(ended.receipt.credentials.map(({ kind, proved }) => [kind, proved])).toEqual([
      ['kv', true],
      ['database', true],
    ]);
    expect(await left()).toBe(0);
  });

  it('leaves nothing when one thing cannot be had, or the program not be started', async () => {
    const before = await serials();
    const certificate = ['--cert', 'web,common-name=app.internal'];
    const missing = await run([...certificate, '--kv', 'secret/nothing#password'], 'touch ran');
    expect([missing.status, errorCode(missing)], missing.stderr).toEqual([125, 'server-error']);
    const words = ['exec', ...certificate, '--', 'no-such-program'];
    expect((await quorate(words, { cwd: shared().folder, env: root() })).status).toBe(127);
    expect(existsSync(join(shared().folder, 'ran'))).toBe(false);
    const made = (await serials()).filter((serial) => !before.includes(serial));
    for (const serial of made) expect(await revokedAt(serial)).toBeGreaterThan(0);
  });

  it('asks whom a certificate is for, unless the role says it', async () => {
    const names = { require_cn: false, allow_any_name: true, key_type: 'ec', key_bits: 256, ttl: '1h' };
    await shared().admin('POST', 'pki/roles/nameless', names);
    await shared().admin('POST', 'pki/roles/team', { ...names, organization: ['Payments'] });
    const before = await serials();
    const ended = await run(['--cert', 'nameless'], 'touch ran');
    expect([ended.status, errorCode(ended)], ended.stderr).toEqual([125, 'usage']);
    expect(ended.stderr).toContain('--cert nameless,common-name=');
    expect(existsSync(join(shared().folder, 'ran'))).toBe(false);
    const made = (await serials()).filter((serial) => !before.includes(serial));
    expect(made).toHaveLength(1);
    for (const serial of made) expect(await revokedAt(serial)).toBeGreaterThan(0);
    for (const cert of ['team', 'nameless,alt-name=app.internal', 'nameless,ip=127.0.0.1']) {
      expect(await run(['--cert', cert], 'true'), cert).toMatchObject({ status: 0 });
    }
  });

  it('says that there is no engine', async () => {
    for (const words of [
      ['--cert', 'none/web,common-name=app.internal'],
      ['--ssh', 'none/admin,principal=root'],
    ]) {
      const { status, stderr } = await run(words, 'true');
      expect([status, stderr.replaceAll(/\s+/g, ' ')]).toEqual([
        125,
        expect.stringContaining('No secrets engine is mounted at none'),
      ]);
    }
  });

  it('gives one certificate where a reply was lost: the key of the other one is nowhere', async () => {
    const before = await serials();
    const wire = await startCuttingProxy(shared().live.cluster);
    void wire.cut({ method: 'POST', path: 'pki/issue/web', fault: { kind: 'before-reply' } });
    const env = { ...root(), BAO_ADDR: wire.address };
    const ended = await receiptOf(['--cert', 'web,common-name=app.internal'], 'cat "$TLS_CERT_FILE"', env);
    expect(ended.status, ended.stderr).toBe(0);
    const made = (await serials()).filter((serial) => !before.includes(serial));
    expect(made).toHaveLength(2);
    const revoked = await Promise.all(made.map(revokedAt));
    expect(revoked.filter((time) => time > 0)).toHaveLength(1);
  });

  it('takes files and agent away when quorate is killed', async () => {
    const script =
      'echo "$TLS_KEY_FILE" > key; echo "$SSH_AUTH_SOCK" > socket; echo $$ > pid; touch started; exec sleep 300';
    const words = ['--cert', 'web,common-name=app.internal', '--ssh', 'admin,principal=deploy'];
    const running = startQuorate(['exec', ...words, '--', 'sh', '-c', script], { cwd: shared().folder, env: root() });
    await waitUntil('the program runs', () => existsSync(join(shared().folder, 'started')));
    expect(existsSync(file('key').trim())).toBe(true);
    await waitUntilSleeping(running.pid);
    running.child.kill('SIGKILL');
    await waitUntil('nothing is left', () => ![file('key'), file('socket')].some((path) => existsSync(path.trim())));
    await waitUntil('the program is terminated', () => !isRunning(Number(file('pid'))));
  });

  it('reads .env files whose values refer to secrets', async () => {
    const text = [
      'PLAIN="as it is"',
      'DB_PASSWORD=kv://secret/app/password',
      'API_KEY="kv://old/app#api-key"',
      'DATABASE_URL=postgres://app:{{ kv://secret/app/password }}@db:{{kv://secret/app/port}}/app',
    ];
    await writeFile(join(shared().folder, '.env'), text.join('\n'));
    const env = { ...root(), FROM_SHELL: 'kv://old/app/api-key', PLAIN: 'of the shell' };
    const script = 'echo "$PLAIN|$DB_PASSWORD|$API_KEY|$DATABASE_URL|$FROM_SHELL"';
    const ended = await run(['--env-file', '.env'], script, env);
    expect(ended.stdout, ended.stderr).toBe(
      'as it is|kv-password-1|old-key-1|postgres://app:kv-password-1@db:5432/app|old-key-1\n',
    );
  });

  it('starts the program again when a secret changes, or tells it', async () => {
    const words = [
      '--watch',
      '--watch-interval',
      '1s',
      '--kv',
      'secret/app#password=P',
      '--kv-file',
      'secret/app#port',
    ];
    const again = run(words, 'echo "$P" >> seen; [ "$P" = kv-password-2 ] && exit 3; exec sleep 300');
    await waitUntil('it runs', () => existsSync(join(shared().folder, 'seen')));
    await put({ password: 'kv-password-2', port: 5433 });
    const ended = await again;
    expect([ended.status, file('seen')], ended.stderr).toEqual([3, 'kv-password-1\nkv-password-2\n']);
    const told = run(
      [...words, '--reload', 'SIGHUP'],
      'trap \'cat "$PORT"; exit 4\' HUP; cat "$PORT"; echo; touch trapped; while :; do sleep 0.1; done',
    );
    await waitUntil('it listens', () => existsSync(join(shared().folder, 'trapped')));
    await put({ password: 'kv-password-1', port: 5432 });
    expect(await told).toMatchObject({ status: 4, stdout: '5433\n5432' });
  });

  it('replaces certificates in files and in the agent before they expire', async () => {
    await shared().admin('POST', 'pki/roles/brief', {
      allow_any_name: true,
      key_type: 'ec',
      not_before_duration: '1s',
    });
    const script = [
      'trap \'cp "$TLS_CERT_FILE" second.pem; exit 5\' USR1',
      'cp "$TLS_CERT_FILE" first.pem; while :; do sleep 0.1; done',
    ].join('\n');
    const words = ['--cert', 'brief,common-name=app.internal,ttl=12s', '--reload', 'USR1'];
    const { status, stderr, receipt } = await receiptOf(words, script);
    expect(status, stderr).toBe(5);
    const [first, second] = ['first.pem', 'second.pem'].map((name) => new X509Certificate(file(name)).serialNumber);
    expect(first).not.toBe(second);
    expect(receipt.credentials[0]?.['certificates']).toHaveLength(2);
    expect(receipt.proved).toBe(true);
  });

  it('fails where it could not confirm the end, and says what is left', async () => {
    const wire = await startCuttingProxy(shared().live.cluster);
    const env = { ...root(), BAO_ADDR: wire.address };
    void wire.cut({ path: 'pki/revoke-with-key', fault: { kind: 'before-request' }, times: 100 });
    const words = ['--cert', 'web,common-name=app.internal', '--revoke-timeout', '1s'];
    const { status, stderr, receipt } = await receiptOf(words, 'exit 0', env);
    expect(status).toBe(125);
    expect(stderr.replaceAll(/\s+/g, ' ')).toMatch(
      /could not confirm that the certificate [0-9a-f:]+ of web is revoked/,
    );
    expect(receipt).toMatchObject({ program: { status: 0 }, proved: false });
  });

  it('logs in again where the program outlives the login', async () => {
    const { admin, secretFile } = shared();
    await admin('POST', 'sys/auth/approle', { type: 'approle' });
    const paths = ['pki/issue/web', 'pki/revoke-with-key'];
    const policy = paths.map((path) => `path "${path}" { capabilities = ["update"] }`).join('\n');
    await admin('POST', 'sys/policies/acl/certify', { policy });
    const times = { token_ttl: '4s', token_max_ttl: '4s' };
    await admin('POST', 'auth/approle/role/brief', { ...times, token_policies: ['certify'] });
    const id = String(at((await admin('GET', 'auth/approle/role/brief/role-id')).body, 'data', 'role_id'));
    const secret = at((await admin('POST', 'auth/approle/role/brief/secret-id', {})).body, 'data', 'secret_id');
    const login = `approle,role-id=${id},secret-id-file=${await secretFile('brief', String(secret))}`;
    const env = { ...shared().with(), XDG_RUNTIME_DIR: memory() };
    const words = ['--login', login, '--cert', 'web,common-name=app.internal'];
    const { status, stderr, receipt } = await receiptOf(words, 'sleep 6', env);
    expect(status, stderr).toBe(0);
    expect(receipt.credentials[0]).toMatchObject({ certificates: [{ revoked: true }] });
  });

  it('says so where the server does not let the job revoke its certificate', async () => {
    const { admin, with: environment } = shared();
    const policy = 'path "pki/issue/web" { capabilities = ["update"] }';
    await admin('POST', 'sys/policies/acl/issue-only', { policy });
    const made = await callPeer(shared().live.cluster, 0, 'POST', 'auth/token/create', {
      token: shared().live.rootToken,
      body: { policies: ['issue-only'], ttl: '10m' },
    });
    const env = environment(String(at(made.body, 'auth', 'client_token')));
    const { status, receipt } = await receiptOf(['--cert', 'web,common-name=app.internal'], 'true', env);
    expect(status).toBe(0);
    expect(receipt.credentials[0]).toMatchObject({ certificates: [{ revoked: 'not-allowed' }], proved: false });
    expect(receipt.proved).toBe(false);
  });

  it('needs no more than to read the secret, and keeps its own login to itself', async () => {
    const { admin, with: environment } = shared();
    const issuer = makeIssuer();
    await admin('POST', 'sys/auth/jwt', { type: 'jwt' });
    await admin('POST', 'auth/jwt/config', { jwt_validation_pubkeys: [issuer.publicKey] });
    const policy = 'path "secret/data/app" { capabilities = ["read"] }';
    await admin('POST', 'sys/policies/acl/read-app', { policy });
    const role = { role_type: 'jwt', user_claim: 'sub', bound_audiences: ['test'], bound_subject: 'job' };
    await admin('POST', 'auth/jwt/role/ci', { ...role, token_policies: ['read-app'] });
    const env = { ...environment(), JOB_TOKEN: issuer.token({ sub: 'job', aud: 'test' }), OTHER: 'stays' };
    const login = ['--login', 'jwt,role=ci,variable=JOB_TOKEN'];
    const ended = await run([...login, '--kv', 'secret/app#password=P'], 'env', env);
    expect(ended.stdout, ended.stderr).toMatch(/^P=kv-password-1$/m);
    expect(ended.stdout).toMatch(/^OTHER=stays$/m);
    expect(ended.stdout).not.toContain('JOB_TOKEN');
    const other = await run([...login, '--kv', 'old/app'], 'env', env);
    expect([other.status, errorCode(other)], other.stderr).toEqual([125, 'denied']);
    expect((await run(['--pristine', '--kv', 'secret/app#password=P'], 'env')).stdout).not.toMatch(/^HOME=/m);
  });

  it('masks what it gives, before the program runs', async () => {
    const ended = await run(['--mask', '--kv', 'secret/app#password=P'], 'echo runs');
    expect(ended.stdout).toBe('::add-mask::kv-password-1\nruns\n');
  });

  it('leaves no folder behind', () => {
    expect(readdirSync(memory())).toEqual([]);
  });
});
