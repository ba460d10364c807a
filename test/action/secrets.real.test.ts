import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeAll, describe, expect, it } from 'vitest';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import type { ExecRunReport } from '../../src/credentials/exec-run-report.ts';
import { sharedBroker } from '../support/broker.ts';
import { callPeer } from '../support/cluster.ts';
import { waitUntil } from '../support/wait.ts';
import { Job, type StepResult } from './runner.ts';
import { createQuorateFolder } from './stand-in.ts';

const shared = sharedBroker({ engine: 'postgresql' });
const SECRET = { password: 'kv-password-1', key: 'first-line-of-key\nEOF\nINJECTED=last-line-of-key\n' };
const ACCESS = {
  'name': 'build',
  'network': ['127.0.0.1/32'],
  'roles': [{ name: 'job', method: 'approle', allow: { 'kv/app': ['read'] } }],
  'encryption-keys': [{ name: 'payments' }],
};
let path = '';

const request = (method: string, to: string, body?: unknown, token = shared().live.rootToken) =>
  callPeer(shared().live.cluster, 0, method, to, { token, body });

beforeAll(async () => {
  path = await createQuorateFolder();
  await mkdir(join(shared().folder, 'memory'));
  const writes = {
    ...Object.fromEntries(['kv', 'pki', 'ssh'].map((type) => [`sys/mounts/${type}`, { type }])),
    'kv/app': SECRET,
    'pki/root/generate/internal': { common_name: 'Test root', ttl: '720h', key_type: 'ec' },
    'pki/roles/web': { allow_any_name: true, key_type: 'ec', key_bits: 256, ttl: '1h' },
    'ssh/config/ca': { generate_signing_key: true, key_type: 'ed25519' },
    'ssh/roles/admin': { key_type: 'ca', allow_user_certificates: true, allowed_users: '*', ttl: '5m' },
  };
  for (const [to, body] of Object.entries(writes)) {
    const reply = await request('POST', to, body);
    if (reply.status >= 300) throw new Error(`${to}: ${JSON.stringify(reply.body)}`);
  }
  await writeFile(join(shared().folder, 'access.yaml'), renderYaml(ACCESS));
  const applied = await shared().run(['access', 'setup', 'access.yaml', '--yes'], shared().root);
  if (applied.status !== 0) throw new Error(applied.stderr);
});

function startJob(): Job {
  const { folder, root } = shared();
  return new Job({ cwd: folder, path, env: { ...root, XDG_RUNTIME_DIR: join(folder, 'memory') } });
}

const readReceipt = ({ outputs }: StepResult): ExecRunReport =>
  JSON.parse(readFileSync(outputs['receipt'] ?? '', 'utf8')) as ExecRunReport;

async function expectNothingLeft(job: Job): Promise<void> {
  expect(await shared().left()).toBe(0);
  expect(readdirSync(join(shared().folder, 'memory'))).toEqual([]);
  await waitUntil('no process of the job runs', () => job.processes().length === 0, 20_000);
}

const EVERYTHING = {
  'role': 'read',
  'kv': 'kv/app#password=API_KEY\nkv/app#key=KEY',
  'kv-file': 'kv/app#password=KEY_FILE',
  'cert': 'web,common-name=app.internal',
  'ssh': 'admin,principal=deploy',
  'transit': 'payments,token=PAYMENTS_TOKEN',
};
const USE_EVERYTHING = [
  'psql -X -A -t -c "SELECT session_user"',
  'openssl x509 -in "$TLS_CERT_FILE" -noout -subject',
  'ssh-add -L | grep -e -cert- | ssh-keygen -L -f - | grep -o deploy',
  'echo "$API_KEY $(cat "$KEY_FILE") $PGPASSWORD $PAYMENTS_TOKEN"',
].join('\n');
const USED_EVERYTHING = /^app-.*\nsubject=.*app\.internal\ndeploy\n.* .* .* .*\n$/;

describe('the inputs of quorate exec, with run', () => {
  it('give the script everything, and revoke it when the script exits', async () => {
    const job = startJob();
    const step = await job.use({ ...EVERYTHING, run: `${USE_EVERYTHING}\nexit 7` });
    expect([step.status, step.env], step.log).toEqual([7, {}]);
    expect(step.log).toMatch(USED_EVERYTHING);
    expect(step.log).toContain('*** *** *** ***');
    expect(readReceipt(step)).toMatchObject({ proved: true, program: { status: 7 } });
    await expectNothingLeft(job);
    expect(await job.finish()).toMatchObject([{ status: 0, log: '' }]);
  });

  it('revoke in the post step if the cancellation did not reach the script, as in a container job', async () => {
    const job = startJob();
    const cancel = waitUntil('the script runs', () => existsSync(join(job.temp, 'begun')));
    await job.use({ db: 'read', run: 'touch "$RUNNER_TEMP/begun"; exec sleep 300' }, { cancel, inContainer: true });
    expect(await shared().left()).toBe(1);
    expect(await job.finish()).toMatchObject([{ status: 0 }]);
    await expectNothingLeft(job);
  });
});

describe('the inputs of quorate exec, for later steps', () => {
  it('export everything, masked, until the post step revokes it', async () => {
    const job = startJob();
    const step = await job.use(EVERYTHING);
    expect(step.status, step.log).toBe(0);
    expect(step.env['KEY']).toBe(SECRET.key);
    const later = await job.run(USE_EVERYTHING);
    expect(later.log).toMatch(USED_EVERYTHING);
    expect(later.log).toContain('*** *** *** ***');
    const { PAYMENTS_TOKEN: token = '', PGPASSWORD: password = '' } = step.env;
    const encrypt = () => request('POST', 'transit/encrypt/payments', { plaintext: 'AAAA' }, token);
    expect((await encrypt()).status).toBe(200);
    const hasSecret = (text: string): boolean => [token, password, SECRET.password].some((one) => text.includes(one));
    expect(job.processes().filter(({ args }) => args.some(hasSecret))).toEqual([]);

    const [post] = await job.finish();
    expect([post?.status, post?.raw]).toEqual([
      0,
      `quorate has cleaned up. Receipt: ${step.outputs['receipt'] ?? ''}\n`,
    ]);
    expect(readReceipt(step)).toMatchObject({ proved: true, program: { status: 0 } });
    expect((await encrypt()).status).toBe(403);
    await expectNothingLeft(job);
    const withSecrets = readdirSync(job.temp, { recursive: true, withFileTypes: true }).filter(
      (entry) => entry.isFile() && hasSecret(readFileSync(join(entry.parentPath, entry.name), 'utf8')),
    );
    expect(withSecrets.map(({ name }) => name)).toEqual(['GITHUB_ENV']);
  });

  it("export exactly the added variables, also one that the step's own env has too", async () => {
    const job = startJob();
    await writeFile(join(shared().folder, 'app.env'), 'LEVEL=info\nAPI_KEY=kv://kv/app/password\n');
    const { env, log } = await job.use({ 'env-file': 'app.env' }, { env: { LEVEL: 'info', OTHER: 'x' } });
    expect(env, log).toEqual({ LEVEL: 'info', API_KEY: SECRET.password });
    expect(await job.finish()).toMatchObject([{ status: 0 }]);
  });

  it('renew between steps, for several uses in one job, and revoke after a cancelled step', async () => {
    const job = startJob();
    const first = await job.use({ 'db': 'read', 'token-ttl': '10s' });
    const second = await job.use({ db: 'write', env: 'WRITER=username' });
    expect([first.status, second.status], first.log + second.log).toEqual([0, 0]);
    await sleep(13_000);
    expect((await job.run('psql -X -A -t -c "SELECT 1"')).log).toBe('1\n');
    expect(await shared().left()).toBe(2);
    await job.run('exec sleep 300', { cancel: sleep(200) });
    expect(await job.finish()).toMatchObject([{ status: 0 }, { status: 0 }]);
    await expectNothingLeft(job);
  });

  it("fail with quorate's error if one secret is missing, and leave nothing", async () => {
    const job = startJob();
    const { status, log, env } = await job.use({ db: 'read', kv: 'kv/missing' });
    expect([status, env]).toEqual([125, {}]);
    expect(log).toMatch(/kv\/missing[^]*::error::quorate did not provide the secrets/);
    await expectNothingLeft(job);
    expect(await job.finish()).toMatchObject([{ status: 0, log: '' }]);
  });

  it('fail in the post step if the revocation is not confirmed', async () => {
    const job = startJob();
    const step = await job.use({ 'db': 'read', 'revoke-timeout': '3s' });
    shared().proxy.down();
    const [post] = await job.finish();
    shared().proxy.up();
    await waitUntil('the user is removed', async () => {
      await request('PUT', 'sys/leases/revoke-prefix/database/creds/read', { sync: true });
      return (await shared().left()) === 0;
    });
    expect(post?.status, post?.log).toBe(125);
    expect(post?.log).toContain(step.env['PGUSER']);
    expect(post?.log).toMatch(/^::error::quorate could not confirm/m);
  });

  it.each([
    ['SIGTERM', 'quorate.cjs', 'status 143'],
    ['SIGKILL', 'supervisor.ts', 'its supervisor is gone'],
  ] as const)('revoke at once after %s for %s, and say so in the post step', async (signal, file, how) => {
    const job = startJob();
    await job.use({ db: 'read' });
    const target = job.processes().find(({ args }) => basename(args[2] ?? '') === file);
    process.kill(target!.pid, signal);
    await waitUntil('quorate has exited', () => !job.processes().some(({ args }) => args[3] === 'exec'));
    const [post] = await job.finish();
    expect(post?.status, post?.log).toBe(0);
    expect(post?.log).toContain(`::warning::quorate ended before the job did (${how}`);
    await expectNothingLeft(job);
  });

  it("revoke without a post step when the runner's worker has died", async () => {
    const job = startJob();
    const worker = join(job.temp, 'Runner.Worker');
    await symlink('/bin/sh', worker);
    const step = await job.use({ db: 'read' }, { parent: [worker, '-c', '"$@"; exit $?', 'worker'] });
    expect(step.status, step.log).toBe(0);
    await waitUntil('no process of the job runs', () => job.processes().length === 0);
    await expectNothingLeft(job);
  });

  it('revoke without a post step when the runner has emptied RUNNER_TEMP', async () => {
    const job = startJob();
    expect((await job.use({ db: 'read' })).status).toBe(0);
    await rm(job.temp, { recursive: true });
    await waitUntil('no process of the job runs', () => job.processes().length === 0);
    await expectNothingLeft(job);
  });
});
