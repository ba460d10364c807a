import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import type { DatabaseLeaseReport } from '../../src/database/lease-report.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import { generateClusterCertificates } from '../../src/local-cluster/certificates.ts';
import { setupOf, sharedBroker } from '../support/broker.ts';
import { callPeer, temporaryFolder } from '../support/cluster.ts';
import { at } from '../support/http.ts';
import { makeIssuer, startGithub } from '../support/issuer.ts';
import { waitUntil } from '../support/wait.ts';
import { ROOT } from '../structure/source-tree.ts';
import { Job, type StepOptions, type StepResult } from './runner.ts';
import { createQuorateFolder } from './stand-in.ts';

const shared = sharedBroker({ engine: 'postgresql' });
const ISSUER = 'https://token.actions.githubusercontent.com';
const AUDIENCE = 'https://vault.example';
const issuer = makeIssuer();
let folder = '';
let bin = '';
let jobEnv: Readonly<Record<string, string>> = {};
let common: Readonly<Record<string, string>> = {};

const startJob = (): Job => new Job({ cwd: folder, env: jobEnv, path: bin });

/** The main step, in a job that has no other. */
const run = (inputs: Readonly<Record<string, string>>, options?: StepOptions): Promise<StepResult> =>
  startJob().use({ ...common, ...inputs }, options);

/** Logins of this setup that are left in the database. */
const left = (): Promise<number> => shared().left();

beforeAll(async () => {
  const broker = shared();
  folder = await temporaryFolder();
  await writeFile(join(broker.folder, 'issuer.pem'), issuer.publicKey);
  const login = {
    'name': 'ci',
    'method': 'jwt',
    'issuer': ISSUER,
    'public-keys': 'issuer.pem',
    'audience': AUDIENCE,
    'claims': { repository: 'octo/app', ref: ['refs/heads/main'] },
    'roles': ['read'],
  };
  const setup = { ...setupOf({ engine: 'postgresql' }, broker.proxy.port, broker.folder), login: [login] };
  await writeFile(join(broker.folder, 'jwt.yaml'), renderYaml(setup));
  const applied = await broker.run(['db', 'setup', 'jwt.yaml', '--yes'], broker.root);
  if (applied.status !== 0) throw new Error(applied.stderr);
  bin = await createQuorateFolder();
  const { cluster } = broker.live;
  // Its certificate is of an authority that the machine was told of besides.
  const [peer] = cluster.peers;
  const tls = {
    cert: await readFile(peer?.certificateFile ?? '', 'utf8'),
    key: await readFile(peer?.keyFile ?? '', 'utf8'),
  };
  const claims = {
    iss: ISSUER,
    sub: 'repo:octo/app:ref:refs/heads/main',
    repository: 'octo/app',
    ref: 'refs/heads/main',
  };
  const github = await startGithub((aud) => issuer.token({ ...claims, aud }), tls);
  jobEnv = { ...github.env, NODE_EXTRA_CA_CERTS: cluster.caFile };
  common = {
    'address': peer?.address ?? '',
    'ca': cluster.caFile,
    'audience': AUDIENCE,
    'login-role': 'ci',
  };
});

describe('db setup with a login by signed tokens', () => {
  it('finds whoever is let in besides, and mends it', async () => {
    const { root, live } = shared();
    const check = () => shared().run(['db', 'setup', 'jwt.yaml', '--check'], root);
    const post = (path: string, body: unknown) =>
      callPeer(live.cluster, 0, 'POST', path, { token: live.rootToken, body });
    expect((await check()).status).toBe(0);
    const more = [issuer.publicKey, makeIssuer().publicKey];
    expect((await post('auth/jwt/config', { bound_issuer: ISSUER, jwt_validation_pubkeys: more })).status).toBe(204);
    const role = { role_type: 'jwt', user_claim: 'sub', bound_audiences: [AUDIENCE] };
    expect((await post('auth/jwt/role/ci', { ...role, bound_claims: { repository: 'evil/app' } })).status).toBe(204);
    const found = await check();
    expect(found.status).toBe(5);
    expect(found.stderr).toContain('jwt_validation_pubkeys');
    expect(found.stderr).toContain('evil/app');
    expect((await shared().run(['db', 'setup', 'jwt.yaml', '--yes'], root)).status).toBe(0);
    expect((await check()).status).toBe(0);
  });
});

describe('the action with a script', () => {
  it('runs it with a login of its own, masked, and revokes that with proof', async () => {
    const script =
      'psql -X -A -t -c "SELECT session_user" > who\nenv > env\necho "password: $PGPASSWORD"\nfalse | true';
    const { status, log, raw, outputs, env } = await run({ role: 'read', prove: 'true', run: script });
    // As in a step of one's own: -eo pipefail.
    expect(status, log).toBe(1);
    const receipt = JSON.parse(await readFile(outputs['receipt'] ?? '', 'utf8')) as DatabaseLeaseReport;
    expect(receipt).toMatchObject({ proved: true, proof: { lease: 'gone', database: { login: 'refused' } } });
    expect((await readFile(join(folder, 'who'), 'utf8')).trim()).toBe(receipt.username);
    const [, password = 'none'] = /^PGPASSWORD=(.*)$/m.exec(await readFile(join(folder, 'env'), 'utf8')) ?? [];
    expect(raw).toContain(`password: ${password}`);
    expect(log).toContain('password: ***');
    expect(log).not.toContain(password);
    expect(await readFile(join(folder, 'env'), 'utf8')).not.toMatch(/^(?:INPUT_|ACTIONS_RUNTIME_TOKEN)/m);
    expect(env).toEqual({});
    expect(await left()).toBe(0);
  });

  it('revokes when the job is cancelled', async () => {
    const cancel = waitUntil('the script runs', () => existsSync(join(folder, 'begun')));
    const { status } = await run({ role: 'read', run: 'echo > begun; exec sleep 300' }, { cancel });
    expect(status).toBe(130);
    expect(await left()).toBe(0);
  });

  it('has the status of quorate where the login is refused', async () => {
    const { status, raw } = await run({ role: 'read', run: 'echo ran', audience: 'https://other.example' });
    expect([status, raw.includes('ran\n')]).toEqual([125, false]);
    expect(raw).toContain('login-audience');
  });
});

describe('the action without a script', () => {
  it('exports a login to the later steps, masked first, which a last step revokes', async () => {
    const target = `postgresql://127.0.0.1:${shared().database.port}/app?sslmode=verify-full`;
    const place = { target, 'database-ca': common['ca'] ?? '' };
    const env = 'APP_USER=username\nAPP_PASSWORD=password\n';
    const job = startJob();
    const first = await job.use({ ...common, role: 'read', ...place, env, preset: 'pg\nurl' });
    expect(first.status, first.log).toBe(0);
    expect(first.env['PGSSLROOTCERT']).toBe(common['ca']);
    const { APP_USER: user = '', APP_PASSWORD: password = '' } = first.env;
    expect(first.env).toMatchObject({ PGUSER: user, PGPASSWORD: password, QUORATE_LEASE: first.outputs['lease'] });
    expect(first.env['DATABASE_URL']).toContain(user);
    expect(first.raw).toContain(`::add-mask::${password}`);
    expect(first.log).not.toContain(password);
    expect(await shared().database.canLogIn({ user, password })).toBe(true);
    const last = await job.use({ ...common, revoke: first.outputs['lease'] ?? '' });
    expect(last.status, last.log).toBe(0);
    expect(await left()).toBe(0);
    expect(await shared().database.canLogIn({ user, password })).toBe(false);
    const posts = await job.finish();
    expect(posts).toMatchObject([{ status: 0, log: '' }, { status: 0 }]);
    expect(posts[1]?.log).toContain('An earlier step has revoked');
  });

  it('writes other formats to a file of mode 0600, names the lease, and revokes it in the post step', async () => {
    const job = startJob();
    const { status, log, outputs } = await job.use({
      ...common,
      role: 'read',
      format: 'pgpass',
      output: 'login.pgpass',
    });
    expect(status, log).toBe(0);
    expect((await stat(join(folder, 'login.pgpass'))).mode & 0o777).toBe(0o600);
    expect(outputs['lease']).toMatch(/^database\/creds\/read\//);
    expect(await left()).toBe(1);
    expect(await job.finish()).toMatchObject([{ status: 0 }]);
    expect(await left()).toBe(0);
  });

  it('tolerates in the post step that another program has revoked the lease', async () => {
    const job = startJob();
    const { outputs } = await job.use({ ...common, role: 'read' });
    expect((await shared().run(['db', 'revoke', outputs['lease'] ?? ''])).status).toBe(0);
    expect(await job.finish()).toMatchObject([{ status: 0 }]);
  });

  it('fails in the post step if it cannot revoke the lease', async () => {
    const job = startJob();
    const { outputs } = await job.use({ ...common, role: 'read' });
    await job.run('echo ACTIONS_ID_TOKEN_REQUEST_TOKEN=expired >> "$GITHUB_ENV"');
    const [post] = await job.finish();
    expect((await shared().run(['db', 'revoke', outputs['lease'] ?? ''])).status).toBe(0);
    expect(post?.status).not.toBe(0);
    expect(post?.log).toContain(`::error::could not confirm that ${outputs['lease'] ?? ''} is revoked`);
  });

  it('has nothing to revoke after a refused login', async () => {
    const job = startJob();
    expect((await job.use({ ...common, role: 'read', audience: 'https://other.example' })).status).not.toBe(0);
    expect(await job.finish()).toMatchObject([{ status: 0, log: '' }]);
  });
});

describe('db creds --receipt', () => {
  it('names the lease without the password, and issues nothing if the file exists', async () => {
    const args = ['db', 'creds', 'read', '--receipt', 'creds.json'];
    const issued = await shared().run(args);
    const { username, lease } = JSON.parse(issued.stdout) as {
      username: string;
      lease: { id: string; expires: string };
    };
    const receipt: unknown = JSON.parse(await readFile(join(shared().folder, 'creds.json'), 'utf8'));
    expect(receipt).toEqual({ role: 'read', lease: lease.id, username, expires: lease.expires });
    expect((await shared().run(['db', 'revoke', lease.id])).status).toBe(0);
    expect((await shared().run([...args, '--output', 'unused.json'])).stderr).toContain('file-exists');
    expect([await left(), existsSync(join(shared().folder, 'unused.json'))]).toEqual([0, false]);
  });
});

describe('a job elsewhere', () => {
  const server = (): Readonly<Record<string, string>> => ({
    BAO_ADDR: common['address'] ?? '',
    BAO_CACERT: common['ca'] ?? '',
  });
  const asRoot = (method: string, path: string, body?: unknown) =>
    callPeer(shared().live.cluster, 0, method, path, { token: shared().live.rootToken, body });
  const tokens = async (): Promise<number> =>
    Number(at((await asRoot('LIST', 'auth/token/accessors')).body, 'data', 'keys', 'length'));

  it('on GitLab logs in by the token of a variable, which its program does not get; nothing of it is left', async () => {
    const token = issuer.token({
      iss: ISSUER,
      aud: AUDIENCE,
      sub: 'x',
      repository: 'octo/app',
      ref: 'refs/heads/main',
    });
    const before = await tokens();
    const words = ['db', 'exec', 'read', '--login', 'jwt,role=ci,variable=ID_TOKEN', '--'];
    const ended = await shared().run([...words, 'sh', '-c', 'env; psql -X -A -t -c "SELECT 1"'], {
      ...server(),
      ID_TOKEN: token,
    });
    expect(ended.status, ended.stderr).toBe(0);
    expect(ended.stdout).toMatch(/^1$/m);
    expect(ended.stdout).not.toContain(token);
    expect(await tokens()).toBe(before);
    // A token by which something lives on has to live on itself.
    const creds = await shared().run(['db', 'creds', ...words.slice(2, 5)], { ...server(), ID_TOKEN: token });
    const { lease } = JSON.parse(creds.stdout) as { lease: { id: string } };
    expect(await tokens()).toBe(before + 1);
    const revoked = await shared().run(['db', 'revoke', lease.id, ...words.slice(3, 5)], {
      ...server(),
      ID_TOKEN: token,
    });
    expect(revoked.status, revoked.stderr).toBe(0);
    expect(await tokens()).toBe(before + 1);
    const none = await shared().run(['db', 'creds', 'none', ...words.slice(3, 5)], { ...server(), ID_TOKEN: token });
    expect(none.status).toBe(4);
    expect(await tokens()).toBe(before + 1);
  });

  it('logs in by a certificate, which its renewals show too', async () => {
    const { ca, peers } = await generateClusterCertificates(['job']);
    await asRoot('POST', 'sys/auth/cert', { type: 'cert' });
    const role = {
      certificate: ca,
      token_policies: ['quorate-db-read-login'],
      token_no_default_policy: true,
      token_ttl: 8,
    };
    expect((await asRoot('POST', 'auth/cert/certs/job', role)).status).toBe(204);
    const { folder: cwd } = shared();
    await writeFile(join(cwd, 'job.pem'), peers[0]?.certificate ?? '');
    await writeFile(join(cwd, 'job.key'), peers[0]?.key.exposeText() ?? '', { mode: 0o600 });
    const login = 'cert,role=job,certificate=job.pem,key=job.key';
    const ended = await shared().run(['db', 'exec', 'read', '--login', login, '--', 'sleep', '11'], server());
    expect(ended.status, ended.stderr).toBe(0);
  });
});

describe('without quorate on the PATH', () => {
  it('takes that of its own checkout', async () => {
    // With what `npm test` has installed, so that nothing is fetched, and nothing of this checkout is touched.
    const checkout = await temporaryFolder();
    const parts = ['bin', 'ceremonies', 'dist', 'examples', 'node_modules', 'package.json', 'package-lock.json', 'src'];
    const copied = [...parts, 'action', 'rolldown.config.ts', '.setup/stamps', '.setup/node'];
    const present = copied.filter((path) => existsSync(join(ROOT, path)));
    await promisify(execFile)('cp', ['-a', '--parents', ...present, checkout], { cwd: ROOT });
    const given = { ...common, role: 'read', run: 'readlink -f "$(command -v quorate)"; echo "as $PGUSER"' };
    const job = new Job({ cwd: folder, env: jobEnv, checkout });
    const { status, log } = await job.use(given);
    expect(status, log).toBe(0);
    expect(log).toContain(join(checkout, 'bin/quorate'));
    expect(log).toMatch(/^as app-/m);
    expect((await job.run('quorate --version')).status).toBe(0);
  });
});

describe('a hostile role', () => {
  it('names nothing else on the server', async () => {
    const { status, log } = await run({ role: '../../sys/seal-status', run: 'true' });
    expect(status).toBe(125);
    expect(log).toContain('a role name may contain only');
  });
});
