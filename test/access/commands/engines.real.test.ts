// Servers: openbao, vault, vault-1.21
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { BUILD, HOME, sharedBench } from '../../support/access.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { tokenOf } from '../../support/hand-made.ts';
import { at } from '../../support/http.ts';
import { type Ended, errorCode, quorate } from '../../support/quorate.ts';
import { FLAVOUR, SERVER } from '../../support/server.ts';
import { startSshd } from '../../support/sshd.ts';
import { waitUntil } from '../../support/wait.ts';

const web = { name: 'web', domains: ['app.internal'], ttl: '24h' };
const own = { authority: { 'name': 'Example root', 'self-signed': '3650d' }, roles: [web] };
const signed = {
  mount: 'services',
  authority: { name: 'Example services', request: 'services.csr', certificate: 'services.pem' },
  roles: [web],
};
const admin = { name: 'admin', principals: ['root'], ttl: '30m' };
const words = ({ stderr }: Ended): string => stderr.replaceAll(/\s+/g, ' ');

describe(`the engines of access setup on ${SERVER}`, () => {
  const shared = sharedBench();

  /** What `quorate exec` gives to a job that has one policy. */
  const execute = async (policy: string, options: readonly string[], script: string): Promise<Ended> => {
    const { asRoot, folder, live } = await shared();
    const token = tokenOf(await asRoot('POST', 'auth/token/create', { policies: [policy], ttl: '10m' }));
    const env = { BAO_ADDR: live.cluster.peers[0]?.address ?? '', BAO_CACERT: live.cluster.caFile, BAO_TOKEN: token };
    return quorate(['exec', ...options, '--receipt', `${policy}.json`, '--', 'sh', '-c', script], { cwd: folder, env });
  };
  const issuers = async (mount: string): Promise<readonly string[]> =>
    at((await (await shared()).asRoot('GET', `${mount}/issuers?list=true`)).body, 'data', 'keys') as string[];
  /** As a root that is elsewhere does it, by the commands of the manual. */
  const sign = async (): Promise<void> => {
    const { folder: cwd } = await shared();
    const openssl = (...args: readonly string[]): unknown => execFileSync('openssl', args, { cwd, stdio: 'pipe' });
    if (!existsSync(join(cwd, 'root.key'))) {
      const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', 'root.key'];
      openssl('req', '-x509', ...key, '-subj', '/CN=Offline root', '-days', '3650', '-out', 'root.pem');
    }
    const extensions = 'basicConstraints=critical,CA:true\nkeyUsage=critical,keyCertSign,cRLSign\n';
    await writeFile(join(cwd, 'authority.ext'), `${extensions}subjectKeyIdentifier=hash\n`);
    const by = ['-CA', 'root.pem', '-CAkey', 'root.key', '-extfile', 'authority.ext'];
    openssl('x509', '-req', '-in', 'services.csr', ...by, '-days', '1825', '-out', 'signed.pem');
    const chain = ['signed.pem', 'root.pem'].map((name) => readFileSync(join(cwd, name), 'utf8')).join('');
    await writeFile(join(cwd, 'services.pem'), chain);
  };

  it('give certificates that openssl and sshd take, to whom the file lets have them', async () => {
    const { access, asRoot, folder, from, write } = await shared();
    const allow = { 'pki/issue/web': ['update'], 'pki/revoke-with-key': ['update'], 'ssh/sign/admin': ['update'] };
    const roles = [{ ...BUILD.roles[0], allow }];
    await write('build.yaml', { ...BUILD, roles, certificates: [own], ssh: [{ roles: [admin] }] });
    expect((await access('setup', 'build.yaml', '--check')).status).toBe(5);
    const made = await access('setup', 'build.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    expect(made.stderr).toContain('+ a root CA whose private key is on this server: Example root');
    const again = await access('setup', 'build.yaml', '--check');
    expect(again.status, again.stderr).toBe(0);

    const [authority = ''] = /ssh-ed25519 \S+/.exec(made.stderr) ?? [];
    const sshd = await startSshd(authority);
    const script = [
      'cp "$TLS_CA_FILE" ca.pem && openssl verify -CAfile ca.pem -verify_hostname app.internal "$TLS_CERT_FILE"',
      `${sshd.ssh.map((word) => `'${word}'`).join(' ')} echo from the other side`,
    ].join(' && ');
    const options = ['--cert', 'web,common-name=app.internal', '--ssh', 'admin'];
    const ended = await execute('quorate-access.build.ci', options, script);
    expect(ended.stdout, ended.stderr).toMatch(/: OK\nfrom the other side\n$/);
    const receipt = readFileSync(join(folder, 'quorate-access.build.ci.json'), 'utf8');
    expect(receipt).toMatch(/"revoked": ?true/);

    const later = { common_name: 'app.internal', not_after: '2030-01-01T00:00:00Z' };
    const token = tokenOf(await asRoot('POST', 'auth/token/create', { policies: ['quorate-access.build.ci'] }));
    const longer = await from(HOME, 'pki/issue/web', later, token);
    expect(longer.status, JSON.stringify(longer.body)).toBe(FLAVOUR === 'openbao' ? 400 : 403);
    for (const common_name of ['other.internal', 'x.app.internal', '*.app.internal', 'localhost']) {
      expect((await asRoot('POST', 'pki/issue/web', { common_name })).status, common_name).toBe(400);
    }
  });

  it('are compared, and their roles removed with those of the file', async () => {
    const { access, asRoot, write } = await shared();
    await asRoot('POST', 'pki/roles/web', { allow_any_name: true });
    await asRoot('POST', 'ssh/roles/admin', { key_type: 'ca', allow_user_certificates: true, allowed_users: '*' });
    const check = await access('setup', 'build.yaml', '--check');
    expect(check.status).toBe(5);
    expect(check.stderr).toContain('- allow_any_name: true');
    expect(check.stderr).toContain('- allowed_users: *');
    const before = await issuers('pki');
    await write('build.yaml', { ...BUILD, certificates: [{ ...own, roles: [{ ...web, name: 'mail' }] }] });
    const made = await access('setup', 'build.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    expect(made.stderr).toContain('removed  pki/roles/web');
    expect(made.stderr).toContain('removed  ssh/roles/admin');
    expect(await issuers('pki')).toEqual(before);
    expect((await access('setup', 'build.yaml', '--check')).status).toBe(0);
  });

  it('wait for a root that is elsewhere, and take what it signs', async () => {
    const { access, asRoot, folder, write } = await shared();
    const urls = { crl: ['http://pki.example/services.crl'] };
    await write('services.yaml', { name: 'services', certificates: [{ ...signed, urls }] });
    const asked = await access('setup', 'services.yaml', '--yes');
    expect(asked.status, asked.stderr).toBe(5);
    expect(asked.stdout).toContain('services needs services.pem: have your root CA sign services.csr');
    const request = readFileSync(join(folder, 'services.csr'), 'utf8');
    const waiting = await access('setup', 'services.yaml', '--yes');
    expect([waiting.status, readFileSync(join(folder, 'services.csr'), 'utf8')], waiting.stderr).toEqual([5, request]);
    expect(waiting.stderr).not.toContain('written');
    // As after a run that was killed: there is a key, and no request. The import below takes no other key.
    await rm(join(folder, 'services.csr'));
    expect((await access('setup', 'services.yaml', '--yes')).stderr).toContain('+ a CSR for your root CA to sign');

    await sign();
    expect((await access('setup', 'services.yaml', '--check')).status).toBe(5);
    const imported = await access('setup', 'services.yaml', '--yes');
    expect(imported.status, imported.stderr).toBe(0);
    const again = await access('setup', 'services.yaml', '--check');
    expect(again.status, again.stderr).toBe(0);
    const verify = 'openssl verify -CAfile root.pem -untrusted "$TLS_CERT_FILE" "$TLS_CERT_FILE"';
    // Vault backdates a certificate by 30 s, and refuses where that is before the start of its CA.
    const ended = await waitUntil('the CA is old enough', async () => {
      const one = await execute('root', ['--cert', 'services/web,common-name=app.internal'], verify);
      if (!one.stderr.includes('not_before_duration')) return one;
      await sleep(5000);
      return undefined;
    });
    expect(ended.stdout, ended.stderr).toMatch(/: OK\n$/);

    // The same key, signed by a root on a server, as the manual has it for `bao`.
    const body = { csr: request, use_csr_values: true, format: 'pem_bundle', ttl: '4800h' };
    const bundle = await asRoot('POST', 'pki/root/sign-intermediate', body);
    await writeFile(join(folder, 'services.pem'), String(at(bundle.body, 'data', 'certificate')));
    const renewed = await access('setup', 'services.yaml', '--yes');
    expect(renewed.status, renewed.stderr).toBe(0);
    expect(renewed.stderr).toMatch(/- CN ?= ?Example services, expires .*\n.*\+ CN ?= ?Example services, expires/);
    expect((await access('setup', 'services.yaml', '--check')).status).toBe(0);
  });

  it('take no certificate for another key, and replace no authority', async () => {
    const { access, folder, write } = await shared();
    const before = await issuers('services');
    await writeFile(join(folder, 'other.pem'), readFileSync(join(folder, 'root.pem')));
    const authority = { ...signed.authority, certificate: 'other.pem' };
    await write('services.yaml', { name: 'services', certificates: [{ ...signed, authority }] });
    const wrong = await access('setup', 'services.yaml', '--yes');
    expect(errorCode(wrong), wrong.stderr).toBe('preflight-failed');
    await write('services.yaml', { name: 'services', certificates: [{ ...own, mount: 'services' }] });
    const replaced = await access('setup', 'services.yaml', '--yes', '--take-over');
    expect(errorCode(replaced), replaced.stderr).toBe('preflight-failed');
    expect(words(replaced)).toContain('services already has a different CA');
    expect(await issuers('services')).toEqual(before);
  });

  it('encrypt with keys that cannot leave the server, and are rotated', async () => {
    const { access, asRoot, write } = await shared();
    const payments = { 'name': 'payments', 'rotate-every': '90d' };
    const keys = (...all: readonly object[]): Promise<void> =>
      write('keys.yaml', { 'name': 'keys', 'encryption-keys': all });
    await keys(payments, { name: 'receipts', type: 'ed25519' });
    const made = await access('setup', 'keys.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    expect(made.stderr).toContain('+ a non-exportable transit key: aes256-gcm96, rotated every 90d');
    expect((await access('setup', 'keys.yaml', '--check')).status).toBe(0);
    const { body } = await asRoot('GET', 'transit/keys/payments');
    const period = 90 * 86_400;
    expect(at(body, 'data')).toMatchObject({ exportable: false, deletion_allowed: false, auto_rotate_period: period });
    const healthy = await access('doctor', 'keys.yaml');
    expect(healthy.status, healthy.stdout).toBe(0);
    expect(healthy.stdout).toMatch(/encryption and decryption work[^]*signing and verification work/);

    const encrypted = await asRoot('POST', 'transit/encrypt/payments', { plaintext: 'AAAA' });
    await asRoot('POST', 'transit/keys/payments/config', { deletion_allowed: true, auto_rotate_period: '0s' });
    const check = await access('setup', 'keys.yaml', '--check');
    expect([check.status, check.stderr.includes('- no automatic rotation, deletion allowed')]).toEqual([5, true]);
    expect((await access('doctor', 'keys.yaml', 'payments')).status).toBe(5);
    expect((await access('setup', 'keys.yaml', '--yes')).status).toBe(0);
    expect((await access('setup', 'keys.yaml', '--check')).status).toBe(0);
    // Nothing that was encrypted is lost, also where the file has the key no more.
    await keys({ name: 'receipts', type: 'ed25519' });
    expect((await access('setup', 'keys.yaml', '--yes')).status).toBe(0);
    expect((await asRoot('GET', 'auth/token/roles/quorate-key.transit.payments')).status).toBe(404);
    expect((await asRoot('GET', 'auth/token/roles/quorate-key.transit.receipts')).status).toBe(200);
    const ciphertext = at(encrypted.body, 'data', 'ciphertext');
    expect((await asRoot('POST', 'transit/decrypt/payments', { ciphertext })).status).toBe(200);
  });

  it('keep what cannot be undone of an encryption key', async () => {
    const { access, asRoot, write } = await shared();
    await asRoot('POST', 'transit/keys/open', { exportable: true });
    const wrong = [
      [{ name: 'open' }, 'transit/keys/open is exportable'],
      [{ name: 'receipts' }, 'transit/keys/receipts has type ed25519'],
    ] as const;
    for (const [key, why] of wrong) {
      await write('wrong.yaml', { 'name': 'keys', 'encryption-keys': [key] });
      const refused = await access('setup', 'wrong.yaml', '--yes', '--take-over');
      expect([errorCode(refused), words(refused)]).toEqual(['preflight-failed', expect.stringContaining(why)]);
    }
    await write('others.yaml', { 'name': 'others', 'encryption-keys': [{ 'name': 'payments', 'rotate-every': '1h' }] });
    expect(errorCode(await access('setup', 'others.yaml', '--yes'))).toBe('preflight-failed');
  });

  it('leave a role of another engine alone, unless told to take it over', async () => {
    const { access, write } = await shared();
    const roles = [{ ...web, name: 'mail', domains: ['other.internal'] }];
    await write('other.yaml', { name: 'other', certificates: [{ ...own, roles }] });
    const refused = await access('setup', 'other.yaml', '--yes');
    expect(errorCode(refused), refused.stderr).toBe('preflight-failed');
    expect((await access('setup', 'build.yaml', '--check')).status).toBe(0);
    expect((await access('setup', 'other.yaml', '--yes', '--take-over')).status).toBe(0);
  });

  it('have one authority each where every reply was lost', async () => {
    const { accessAs, asRoot, folder, live, write } = await shared();
    const wire = await startCuttingProxy(live.cluster);
    const lose = (path: RegExp, times = 1): Promise<void> =>
      wire.cut({ method: 'POST', path, times, fault: { kind: 'before-reply' } });
    const authority = { ...signed.authority, request: 'lost.csr', certificate: 'lost.pem' };
    const certificates = [
      { ...own, mount: 'lost-root' },
      { ...signed, mount: 'lost-services', authority },
    ];
    await write('lost.yaml', { name: 'lost', certificates, ssh: [{ mount: 'lost-ssh', roles: [admin] }] });
    const run = (): Promise<Ended> => accessAs({ BAO_ADDR: wire.address }, 'setup', 'lost.yaml', '--yes');
    void lose(/^lost-root\/root\/generate/, 100);
    const first = await run();
    expect(errorCode(first), first.stderr).toBe('server-unreachable');
    wire.mend();
    const struck = [
      lose(/^lost-services\/intermediate\/generate\/internal$/),
      lose(/^lost-services\/intermediate\/generate\/existing$/),
      lose(/^lost-ssh\/(config\/ca|issuers\/import\/quorate)$/),
    ];
    const second = await run();
    expect(second.status, second.stderr).toBe(5);
    await Promise.all(struck);
    expect(await issuers('lost-root')).toHaveLength(1);
    const keys = await asRoot('GET', 'lost-services/keys?list=true');
    expect(at(keys.body, 'data', 'keys')).toHaveLength(1);
    expect(existsSync(join(folder, 'lost.csr'))).toBe(true);
    if (FLAVOUR === 'openbao') expect(await issuers('lost-ssh')).toHaveLength(1);
  });
});

describe('engines in a setup file', () => {
  const shared = sharedBench();

  it.each([
    ['nothing in it', { name: 'x' }, 'define at least one of roles'],
    [
      'a root that is nowhere',
      { name: 'x', certificates: [{ ...own, authority: { name: 'x' } }] },
      "set either both 'request' and 'certificate'",
    ],
    [
      'every domain',
      { name: 'x', certificates: [{ ...own, roles: [{ ...web, domains: ['*'] }] }] },
      'a domain such as',
    ],
    ['every user', { name: 'x', ssh: [{ roles: [{ ...admin, principals: ['*'] }] }] }, 'a user name'],
    ['one mount for two', { name: 'x', certificates: [own, own] }, 'the same mount'],
  ])('are refused with %s', async (_what, setup, says) => {
    const { access, write } = await shared();
    await write('bad.yaml', setup);
    const ended = await access('setup', 'bad.yaml', '--yes');
    expect(errorCode(ended), ended.stderr).toBe('document-invalid');
    expect(words(ended)).toContain(says);
  });
});
