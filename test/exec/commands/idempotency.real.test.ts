import { createHash, X509Certificate } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { sharedBroker } from '../../support/broker.ts';
import { callPeer } from '../../support/cluster.ts';
import { at } from '../../support/http.ts';
import { waitUntil } from '../../support/wait.ts';

const shared = sharedBroker({ engine: 'postgresql' });

const call = async (method: string, path: string, body?: object): Promise<unknown> => {
  const { live } = shared();
  const reply = await callPeer(live.cluster, 0, method, path, { token: live.rootToken, body });
  if (reply.status >= 300) throw new Error(`${method} ${path} answered ${reply.status}`);
  return reply.body;
};

beforeAll(async () => {
  for (const type of ['pki', 'ssh', 'transit']) await call('POST', `sys/mounts/${type}`, { type });
  await call('POST', 'pki/root/generate/internal', { common_name: 'Test root', ttl: '720h' });
  await call('POST', 'pki/roles/web', { allow_any_name: true, key_type: 'ec', key_bits: 256, ttl: '1h' });
  await call('POST', 'ssh/config/ca', { generate_signing_key: true, key_type: 'ed25519' });
  const user = { key_type: 'ca', allow_user_certificates: true, allowed_users: '*', ttl: '30m' };
  await call('POST', 'ssh/roles/admin', user);
  await call('POST', 'transit/keys/payments', {});
  const [key, self] = [
    'quorate-key.transit.payments',
    ['renew', 'lookup', 'revoke'].map((how) => `auth/token/${how}-self`),
  ];
  const own = self.map((path) => `path "${path}" { capabilities = ["read", "update"] }`).join('\n');
  await call('POST', `sys/policies/acl/${key}`, { policy: own });
  await call('POST', `auth/token/roles/${key}`, {
    allowed_policies: [key],
    orphan: true,
    token_no_default_policy: true,
  });
  const paths = ['pki/issue/web', 'pki/revoke-with-key', 'ssh/sign/admin', `auth/token/create/${key}`];
  const policy = paths.map((path) => `path "${path}" { capabilities = ["update"] }`).join('\n');
  await call('POST', 'sys/policies/acl/exec', { policy });
  // The CI login gets it by its identity.
  const login = await callPeer(shared().live.cluster, 0, 'GET', 'auth/token/lookup-self', {
    token: shared().ci['BAO_TOKEN'] ?? '',
  });
  await call('POST', `identity/entity/id/${String(at(login.body, 'data', 'entity_id'))}`, { policies: ['exec'] });
});

/** What a job got: the certificate's serial number, the agent's keys, and the login. */
interface Got {
  readonly certificate: string;
  readonly keys: string;
  readonly user: string;
  readonly token: string;
}

const WORDS = [
  'exec',
  '--db',
  'read',
  '--cert',
  'web,common-name=app.internal',
  '--ssh',
  'admin,principal=root',
  '--transit',
  'payments',
];
const script = (name: string, last: string): string =>
  `cp "$TLS_CERT_FILE" ${name}.pem; ssh-add -L | cut -d" " -f1,2 > ${name}.keys; echo "$PGUSER" > ${name}.user; echo "$BAO_TOKEN" > ${name}.token; ${last}`;
const got = (name: string): Got => {
  const read = (ending: string): string => readFileSync(join(shared().folder, `${name}.${ending}`), 'utf8');
  return {
    certificate: new X509Certificate(read('pem')).serialNumber,
    keys: read('keys'),
    user: read('user'),
    token: read('token'),
  };
};
const revoked = async ({ certificate }: Got): Promise<boolean> => {
  const serial = certificate.toLowerCase().replaceAll(/(..)(?=.)/g, '$1:');
  return Number(at(await call('GET', `pki/cert/${serial}`), 'data', 'revocation_time')) > 0;
};
const logins = (): Promise<number> => shared().left();

describe('exec with an idempotency key', () => {
  it('gives a repeated job what the killed one had, and ends that', async () => {
    const { start, run, folder } = shared();
    const words = [...WORDS, '--idempotency-key', 'job-1', '--', 'sh', '-c'];
    const killed = start([...words, script('first', 'touch ready; exec sleep 300')]);
    await waitUntil('the program runs', () => existsSync(join(folder, 'ready')));
    killed.child.kill('SIGKILL');
    const again = await run([...words, script('second', 'exit 6')]);
    expect(again.status, again.stderr).toBe(6);
    expect(got('second')).toEqual(got('first'));
    expect([await revoked(got('first')), await logins()]).toEqual([true, 0]);
    const third = await run([...words, script('third', 'exit 0')]);
    expect(third.status, third.stderr).toBe(0);
    expect(got('third').certificate).not.toBe(got('first').certificate);
    expect(got('third').keys).not.toBe(got('first').keys);
    expect(got('third').token).not.toBe(got('first').token);
    expect([await revoked(got('third')), await logins()]).toEqual([true, 0]);
  });

  it('keeps the released names and members of its entries, and restores a lease that has no stored token', async () => {
    const { start, run, folder, ci, live } = shared();
    const words = [...WORDS, '--idempotency-key', 'released', '--', 'sh', '-c'];
    const killed = start([...words, script('stored', 'touch stored; exec sleep 300')]);
    await waitUntil('the program runs', () => existsSync(join(folder, 'stored')));
    killed.child.kill('SIGKILL');
    const self = await callPeer(live.cluster, 0, 'GET', 'auth/token/lookup-self', { token: ci['BAO_TOKEN'] ?? '' });
    const entity = String(at(self.body, 'data', 'entity_id'));
    const pathFor = (names: readonly string[]): string =>
      `quorate-db/data/${entity}/${createHash('sha256')
        .update(JSON.stringify([...names, 'released']))
        .digest('hex')}`;
    const read = async (...names: readonly string[]): Promise<Record<string, unknown>> => {
      const ciphertext = at(await call('GET', pathFor(names)), 'data', 'data', 'box');
      const plaintext = at(
        await call('POST', `quorate-transit/decrypt/${entity}`, { ciphertext }),
        'data',
        'plaintext',
      );
      return JSON.parse(Buffer.from(String(plaintext), 'base64').toString()) as Record<string, unknown>;
    };
    const entries = await Promise.all([
      read('database', 'read'),
      read('pki', 'web', '[["common-name",["app.internal"]]]'),
      read('ssh', 'admin', '[["principal",["root"]]]'),
      read('transit', 'payments', '[]'),
    ]);
    expect(entries.map((entry) => Object.keys(entry).toSorted().join())).toEqual([
      'lease,password,token,username',
      'certificate,chain,key',
      'certificate,key',
      'token',
    ]);
    // Released versions stored a Kubernetes lease without its token.
    const plaintext = Buffer.from(JSON.stringify({ ...entries[0], token: undefined })).toString('base64');
    const box = at(await call('POST', `quorate-transit/encrypt/${entity}`, { plaintext }), 'data', 'ciphertext');
    await call('POST', pathFor(['database', 'read']), {
      data: { state: 'issued', claim: '0', box },
      options: { cas: 2 },
    });
    const again = await run([...words, script('restored', 'true')]);
    expect([again.status, got('restored'), await logins()], again.stderr).toEqual([0, got('stored'), 0]);
  });

  it('is another request where something else is asked for', async () => {
    const { run } = shared();
    const ask = (name: string) => [
      ...['exec', '--cert', `web,common-name=${name}`, '--idempotency-key', 'job-2', '--'],
      ...['sh', '-c', 'openssl x509 -noout -subject -in "$TLS_CERT_FILE"'],
    ];
    expect((await run(ask('a.internal'))).stdout).toContain('a.internal');
    expect((await run(ask('b.internal'))).stdout).toContain('b.internal');
  });
});
