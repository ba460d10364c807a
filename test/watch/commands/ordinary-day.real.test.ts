import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { beforeAll, expect, it } from 'vitest';
import { callPeer, sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { makeIssuer } from '../../support/issuer.ts';
import { mountKv } from '../../support/kv.ts';
import { PASSWORD } from '../../support/password.ts';
import { quorate } from '../../support/quorate.ts';
import { addUser, briefly, callerOf, type Found } from '../support.ts';

const MAX_ATTEMPTS = 20;
const HOURS = 24;
const HOUR_MS = 3_600_000;
const POLICY = 'path "*" { capabilities = ["create", "read", "update", "patch", "delete", "list"] }';
const REDIRECT = 'http://127.0.0.1/callback';
const SSH_KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIOMqqnkVzrm0SdG6UOoqKLsabgH5C9okWi0dh2l9GKJl';

const shared = sharedCluster({ peers: 3 });
const issuer = makeIssuer();
let [roleId, client]: unknown[] = [];

beforeAll(async () => {
  const call = callerOf(shared());
  const post = (path: string, body: object = {}): Promise<unknown> => call('POST', path, { body });
  await mountKv(shared(), 'kv');
  for (const type of ['transit', 'pki', 'ssh', 'totp']) await post(`sys/mounts/${type}`, { type });
  for (const type of ['userpass', 'approle', 'jwt']) await post(`sys/auth/${type}`, { type });
  // The slips of a day happen within seconds here, and would add up to a lockout.
  for (const type of ['userpass', 'approle'])
    await post(`sys/auth/${type}/tune`, { user_lockout_config: { lockout_disable: true } });
  await post('sys/mounts/old', { type: 'kv' });
  await addUser(shared(), 'ada', POLICY);
  await post('auth/approle/role/job', { token_policies: 'ada' });
  await post('auth/approle/role/batch', {
    token_policies: 'ada',
    token_type: 'batch',
    bind_secret_id: false,
    token_bound_cidrs: '127.0.0.0/8',
  });
  await post('auth/approle/role/batch/role-id', { role_id: 'batch' });
  await post('auth/jwt/config', { jwt_validation_pubkeys: [issuer.publicKey] });
  await post('auth/jwt/role/ci', {
    role_type: 'jwt',
    user_claim: 'sub',
    bound_audiences: ['vault'],
    token_policies: 'ada',
  });
  await post('transit/keys/pay', { type: 'aes256-gcm96' });
  await post('transit/keys/sign', { type: 'ed25519' });
  await post('pki/root/generate/internal', { common_name: 'root', key_type: 'ec', ttl: '48h' });
  await post('pki/roles/web', { allow_any_name: true, key_type: 'ec', ttl: '1h' });
  await post('ssh/config/ca', { key_type: 'ed25519' });
  await post('ssh/roles/ops', {
    key_type: 'ca',
    allow_user_certificates: true,
    allowed_users: '*',
    default_user: 'ops',
  });
  await post('totp/keys/shop', { generate: true, issuer: 'shop', account_name: 'ada' });
  await post('identity/oidc/client/wiki', { redirect_uris: [REDIRECT], assignments: ['allow_all'] });
  client = at(await call('GET', 'identity/oidc/client/wiki'), 'data');
  roleId = at(await call('GET', 'auth/approle/role/job/role-id'), 'data', 'role_id');
});

/** The requests of people and jobs in one hour, all sent to one peer. */
async function work(peer: number): Promise<void> {
  // An OpenBao standby answers reads itself, and may not have a write yet.
  const send = async (token: string, method: string, path: string, body?: object): Promise<unknown> => {
    const options = { ...(token === '' ? {} : { token }), body };
    for (let attempt = 1; ; attempt += 1) {
      const reply = await callPeer(shared().cluster, peer, method, path, options);
      if (reply.status < 300) return reply.body;
      if (attempt === MAX_ATTEMPTS) throw new Error(`peer ${peer}: ${method} ${path}: ${JSON.stringify(reply.body)}`);
      await pause(100 * attempt);
    }
  };
  const logIn = async (path: string, body: object): Promise<string> =>
    String(at(await send('', 'POST', `auth/${path}`, body), 'auth', 'client_token'));

  const ada = await logIn('userpass/login/ada', { password: PASSWORD });
  const secretId = at(await send(ada, 'POST', 'auth/approle/role/job/secret-id', {}), 'data');
  const key = { role_id: roleId, secret_id: at(secretId, 'secret_id') };
  const job = await logIn('approle/login', key);
  for (let restarts = 0; restarts < 25; restarts += 1) await logIn('approle/login', key);
  const ci = await logIn('jwt/login', { role: 'ci', jwt: issuer.token({ sub: 'repo', aud: 'vault' }) });
  const batch = await logIn('approle/login', { role_id: 'batch' });

  await send(ada, 'POST', 'kv/data/mail/envelopes', { data: { size: 'C5' } });
  await send(batch, 'GET', 'kv/data/mail/envelopes');
  await send(ada, 'POST', 'kv/metadata/mail/envelopes', { custom_metadata: { owner: 'ada' } });
  await send(ada, 'POST', 'kv/destroy/mail/envelopes', { versions: [1] });
  await send(ada, 'GET', 'kv/metadata/mail/?list=true');
  for (const path of ['old/config', 'old/roles/web', 'cubbyhole/note']) await send(ada, 'POST', path, { a: 'b' });
  const ciphertext = at(await send(job, 'POST', 'transit/encrypt/pay', { plaintext: 'YQ==' }), 'data', 'ciphertext');
  for (const verb of ['decrypt', 'rewrap']) await send(job, 'POST', `transit/${verb}/pay`, { ciphertext });
  await send(job, 'POST', 'transit/datakey/plaintext/pay', {});
  await send(job, 'POST', 'transit/sign/sign', { input: 'YQ==' });
  const serial = at(await send(ci, 'POST', 'pki/issue/web', { common_name: 'web' }), 'data', 'serial_number');
  await send(ci, 'POST', 'pki/revoke', { serial_number: serial });
  await send(ada, 'POST', 'ssh/sign/ops', { public_key: SSH_KEY });
  await send(ada, 'GET', 'totp/code/shop');

  const [id, secret] = [String(at(client, 'client_id')), at(client, 'client_secret')];
  const query = `client_id=${id}&redirect_uri=${REDIRECT}&response_type=code&scope=openid&state=s&nonce=n`;
  const code = at(await send(ada, 'GET', `identity/oidc/provider/default/authorize?${query}`), 'code');
  const grant = {
    client_id: id,
    client_secret: secret,
    code,
    grant_type: 'authorization_code',
    redirect_uri: REDIRECT,
  };
  const idToken = at(await send('', 'POST', 'identity/oidc/provider/default/token', grant), 'id_token');
  await callPeer(shared().cluster, peer, 'POST', 'identity/oidc/introspect', { token: ada, body: { token: idToken } });

  const child = String(at(await send(job, 'POST', 'auth/token/create', { ttl: '5m' }), 'auth', 'client_token'));
  await send(child, 'POST', 'auth/token/renew-self', {});
  await send(child, 'POST', 'sys/capabilities-self', { paths: ['kv/data/a'] });
  await send(child, 'POST', 'sys/tools/random', {});
  await send(ada, 'POST', 'auth/approle/role/job/secret-id-accessor/destroy', {
    secret_id_accessor: at(secretId, 'secret_id_accessor'),
  });
  for (const token of [job, ci]) await send(token, 'POST', 'auth/token/revoke-self', {});

  // The usual slips: a revoked token, a mistyped password, and a missing secret.
  await callPeer(shared().cluster, peer, 'GET', 'auth/token/lookup-self', { token: child });
  await callPeer(shared().cluster, peer, 'POST', 'auth/userpass/login/ada', { body: { password: 'typo' } });
  await callPeer(shared().cluster, peer, 'GET', 'kv/data/missing', { token: ada });
  await callPeer(shared().cluster, 0, 'POST', 'auth/userpass/login/ada', { body: { password: PASSWORD } });
}

it('raises no alert for a day of ordinary requests to three peers', async () => {
  const { peers } = shared().cluster;
  // A Vault standby that was never active has no log.
  const readAll = (): Promise<string[]> =>
    Promise.all(peers.map(({ auditFile }) => readFile(auditFile, 'utf8').catch(() => '')));
  const days = peers.map((): string[] => []);
  let before = await readAll();
  for (let hour = 0; hour < HOURS; hour += 1) {
    await work(hour % peers.length);
    const after = await readAll();
    // Each round of real requests is moved into its own hour.
    const shift = (_: string, time: string): string =>
      `"time":"${new Date(Date.parse(time) + hour * HOUR_MS).toISOString()}"`;
    for (const [peer, log] of after.entries())
      days[peer]?.push(log.slice(before[peer]?.length).replaceAll(/"time":"([^"]+)"/g, shift));
    before = after;
  }
  const cwd = await temporaryFolder();
  const names = peers.map(({ name }) => `${name}.log`);
  await Promise.all(names.map((name, peer) => writeFile(join(cwd, name), days[peer] ?? [])));
  const ended = await quorate(['watch', '--once', '--format', 'json', ...names], { cwd });
  const { alerts, logs } = JSON.parse(ended.stdout) as { alerts: Found[]; logs: { evaluated: number }[] };
  expect([briefly(alerts), ended.status, ended.stderr]).toEqual([[], 0, '']);
  expect(logs.reduce((sum, { evaluated }) => sum + evaluated, 0)).toBeGreaterThan(HOURS * 100);
});
