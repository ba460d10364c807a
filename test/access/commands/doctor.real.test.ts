import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { BUILD, sharedBench } from '../../support/access.ts';
import { makeChain } from '../../support/certificate-chain.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { at } from '../../support/http.ts';
import { makeIssuer } from '../../support/issuer.ts';
import { type Ended, errorCode, startQuorate } from '../../support/quorate.ts';
import { SERVER } from '../../support/server.ts';

const [ci] = BUILD.roles;
const SETUP = {
  ...BUILD,
  roles: [
    { ...ci, allow: { 'kv/data/build/*': ['read'], 'pki/issue/web': ['update'] } },
    { ...ci, name: 'here', network: ['127.0.0.1/32'] },
    {
      'name': 'billing',
      'method': 'cert',
      'certificate': 'clients.pem',
      'dns-names': ['billing.example'],
      'network': ['127.0.0.1/32'],
      'allow': ci.allow,
    },
    {
      'name': 'job',
      'method': 'jwt',
      'issuer': 'https://ci.example',
      'public-keys': 'ci.pem',
      'audience': 'vault',
      'claims': { repository: 'example/app' },
      'network': [],
      'allow': ci.allow,
    },
  ],
  certificates: [
    {
      authority: { 'name': 'Example root', 'self-signed': '3650d' },
      roles: [{ name: 'web', domains: ['app.internal'], ttl: '24h' }],
    },
  ],
  ssh: [{ roles: [{ name: 'admin', principals: ['deploy', 'backup'], ttl: '30m' }] }],
};

const issuer = makeIssuer();

interface Role {
  readonly role: string;
  readonly findings: readonly { readonly level: string; readonly code: string; readonly text: string }[];
}
const rolesOf = ({ stdout }: Ended): readonly Role[] => (JSON.parse(stdout) as { roles: readonly Role[] }).roles;
const textsOf = (ended: Ended, about: string): readonly (string | undefined)[] =>
  rolesOf(ended).map(({ findings }) => findings.find(({ code }) => code === about)?.text);
const faultsOf = (ended: Ended): readonly string[] =>
  rolesOf(ended).flatMap(({ role, findings }) =>
    findings.filter(({ level }) => level !== 'ok').map(({ level, code }) => `${role} ${level} ${code}`),
  );

describe(`access doctor on ${SERVER}`, () => {
  const shared = sharedBench();

  /** All that can be used of what the server has: tokens, keys, and certificates that are not revoked. */
  const alive = async (): Promise<readonly string[]> => {
    const { asRoot } = await shared();
    const list = async (path: string): Promise<readonly string[]> =>
      ((at((await asRoot('GET', `${path}?list=true`)).body, 'data', 'keys') ?? []) as string[]).toSorted();
    const certificates: string[] = [];
    for (const serial of await list('pki/certs')) {
      const { body } = await asRoot('GET', `pki/cert/${serial}`);
      if (at(body, 'data', 'revocation_time') === 0) certificates.push(serial);
    }
    const keys = [
      ...(await list('auth/approle/role/ci/secret-id')),
      ...(await list('auth/approle/role/here/secret-id')),
    ];
    return [...(await list('auth/token/accessors')), ...keys, ...certificates];
  };

  it('finds roles as the file says, and leaves nothing behind', async () => {
    const { access, folder, write } = await shared();
    const clients = await makeChain('billing.example', [-1, 1]);
    await writeFile(join(folder, 'clients.pem'), clients.root);
    await writeFile(join(folder, 'billing.pem'), clients.server);
    await writeFile(join(folder, 'billing.key'), clients.key, { mode: 0o600 });
    await writeFile(join(folder, 'ci.pem'), issuer.publicKey);
    await write('build.yaml', SETUP);
    const made = await access('setup', 'build.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    const before = await alive();
    const ended = await access('doctor', 'build.yaml', '--format', 'json');
    expect([ended.status, faultsOf(ended)], ended.stdout + ended.stderr).toEqual([
      0,
      ['billing warning login', 'job warning login'],
    ]);
    expect(textsOf(ended, 'login').slice(0, 2)).toEqual([
      'login from this machine denied, as expected: the role is restricted to 127.0.0.2/32',
      'the key can log in from this machine',
    ]);
    expect(await alive()).toEqual(before);
    const shown = await access('doctor', 'build.yaml', 'web', 'admin');
    expect(shown.status, shown.stderr).toBe(0);
    expect(shown.stdout).toMatchInlineSnapshot(`
      "pki/roles/web
      ok       setup: the server matches the setup file
      ok       certificate: the server issued a valid certificate for app.internal
      ok       authority: Example root
      ok       end: the test certificate is revoked, as confirmed by the server

      ssh/roles/admin
      ok       setup: the server matches the setup file
      ok       certificate: the server issued a valid certificate for backup, deploy
      ok       end: the test certificate's private key is deleted

      All roles passed the checks.
      "
    `);
  });

  it('logs in with what the user has, where quorate issues no keys', async () => {
    const { access, accessAs, write } = await shared();
    const before = await alive();
    const tries = (certificate: string, audience: string): readonly string[] => [
      ...['--try', `cert,role=billing,certificate=${certificate}.pem,key=billing.key`],
      ...['--try', `jwt,role=job,variable=${audience}`],
    ];
    const claims = { iss: 'https://ci.example', sub: 'a', repository: 'example/app' };
    const env = { RIGHT: issuer.token({ ...claims, aud: 'vault' }), WRONG: issuer.token({ ...claims, aud: 'other' }) };
    const doctor = ['doctor', 'build.yaml', 'billing', 'job', '--format', 'json'];
    const ended = await accessAs(env, ...doctor, ...tries('billing', 'RIGHT'));
    expect([ended.status, faultsOf(ended)], ended.stdout + ended.stderr).toEqual([0, []]);
    expect(textsOf(ended, 'login')).toEqual([
      'the certificate can log in from this machine',
      'the token can log in from this machine',
    ]);
    const { stdout } = await accessAs(env, ...doctor, ...tries('billing', 'WRONG'));
    expect(textsOf({ ...ended, stdout }, 'login')[1]).toBe("the JWT's audience does not match the role job");
    expect(await alive()).toEqual(before);
    const away = SETUP.roles.map((one) => (one.name === 'job' ? { ...one, network: BUILD.network } : one));
    for (const roles of [away, SETUP.roles]) {
      await write('build.yaml', { ...SETUP, roles });
      expect((await access('setup', 'build.yaml', '--yes')).status).toBe(0);
      if (roles !== away) continue;
      const refused = await accessAs(env, ...doctor, ...tries('billing', 'RIGHT'));
      expect(textsOf(refused, 'login')[1]).toMatch(/^login from this machine denied, as expected/);
    }
    for (const wrong of ['cert,role=ci', 'cert,role=web', 'userpass,username=ci', 'cert']) {
      expect(errorCode(await access('doctor', 'build.yaml', '--try', wrong)), wrong).toBe('usage');
    }
  });

  it('reports the token of a --try login whose response was lost', async () => {
    const { accessAs, asRoot, live } = await shared();
    const wire = await startCuttingProxy(live.cluster);
    const claims = { iss: 'https://ci.example', sub: 'a', repository: 'example/app', aud: 'vault' };
    const doctor = (jwt: string): Promise<Ended> =>
      accessAs(
        { BAO_ADDR: wire.address, JWT: jwt },
        ...['doctor', 'build.yaml', 'job', '--format', 'json', '--try', 'jwt,role=job,variable=JWT'],
      );
    const before = await alive();
    void wire.cut({ method: 'POST', path: 'auth/jwt/login', fault: { kind: 'before-reply' } });
    const ended = await doctor(issuer.token(claims));
    const left = (await alive()).filter((one) => !before.includes(one));
    for (const accessor of left) await asRoot('POST', 'auth/token/revoke-accessor', { accessor });
    expect(left).toHaveLength(1);
    expect([ended.status, faultsOf(ended)]).toEqual([5, ['job fault login', 'job fault end']]);
    expect(textsOf(ended, 'end')[0]).toContain('may still be valid');
    // A rejected login creates no token.
    expect(faultsOf(await doctor(issuer.token({ ...claims, exp: 1000 })))).toEqual(['job fault login']);
  });

  it('finds what somebody changed', async () => {
    const { access, asRoot } = await shared();
    const policy = 'path "kv/data/build/*" {\n  capabilities = ["read", "update"]\n}\n';
    const { body } = await asRoot('GET', 'sys/policies/acl/quorate-access.build.here');
    const changed = { policy, cas: at(body, 'data', 'version') };
    expect((await asRoot('POST', 'sys/policies/acl/quorate-access.build.here', changed)).status).toBeLessThan(300);
    await asRoot('POST', 'pki/roles/web', { allowed_domains: ['other.internal'] });
    await asRoot('POST', 'ssh/roles/admin', { key_type: 'ca', allow_user_certificates: true, allowed_users: 'root' });
    await asRoot('POST', 'auth/approle/role/ci', { secret_id_ttl: 0 });
    await asRoot('POST', 'auth/approle/role/ci/secret-id', {});
    const killed = ['--holder', 'quorate access doctor', '--ttl', '5m', '--output', 'killed.key'];
    expect((await access('key', 'issue', 'here', ...killed)).status).toBe(0);
    const before = await alive();
    const ended = await access('doctor', 'build.yaml', '--format', 'json');
    expect(ended.status, ended.stderr).toBe(5);
    expect(faultsOf(ended)).toEqual([
      'ci fault setup',
      'ci fault key',
      'here fault setup',
      'here fault rights',
      'here warning key',
      'billing warning login',
      'job warning login',
      'web fault setup',
      'web fault issue',
      'admin fault setup',
      'admin fault issue',
    ]);
    expect(await alive()).toEqual(before);
    expect((await access('setup', 'build.yaml', '--yes')).status).toBe(0);
    for (const role of ['ci', 'here']) {
      const keys = at((await asRoot('GET', `auth/approle/role/${role}/secret-id?list=true`)).body, 'data', 'keys');
      expect((await access('key', 'revoke', role, ...(keys as string[]))).status).toBe(0);
    }
  });

  it('finds a role that is allowed what its KV store does not have', async () => {
    const { access, asRoot, write } = await shared();
    await asRoot('POST', 'sys/mounts/shop', { type: 'kv', options: { version: '2' } });
    const roles = [{ ...ci, name: 'reader', allow: { 'shop/app': ['read'] } }];
    await write('shop.yaml', { ...BUILD, name: 'shop', roles });
    expect((await access('setup', 'shop.yaml', '--yes')).status).toBe(0);
    const ended = await access('doctor', 'shop.yaml', '--format', 'json');
    expect([ended.status, faultsOf(ended)], ended.stderr).toEqual([5, ['reader fault rights']]);
    expect(ended.stdout).toContain('the secrets are at shop/data/app');
  });

  it.each([
    ['inside', ['127.0.0.0/24'], ['permission denied']],
    ['outside', BUILD.network, []],
  ])("does not expect every 403 from %s a role's networks", async (_where, network, errors) => {
    const { access, accessAs, live, write } = await shared();
    const roles = SETUP.roles.slice(2).map((one) => ({ ...one, name: `bound-${one.name}`, network }));
    await write('bound.yaml', { ...BUILD, name: 'bound', roles });
    expect((await access('setup', 'bound.yaml', '--yes')).status).toBe(0);
    const wire = await startCuttingProxy(live.cluster, 0, (request) =>
      request.endsWith('/login') ? { kind: 'instead', status: 403, body: { errors } } : undefined,
    );
    const ended = await accessAs(
      { BAO_ADDR: wire.address, JWT: issuer.token({}) },
      ...['doctor', 'bound.yaml', '--format', 'json', '--try', 'jwt,role=bound-job,variable=JWT'],
      ...['--try', 'cert,role=bound-billing,certificate=billing.pem,key=billing.key'],
    );
    expect([ended.status, faultsOf(ended)], ended.stdout).toEqual([
      5,
      ['bound-billing fault login', 'bound-job fault login'],
    ]);
  });

  it('leaves nothing behind where each reply was lost', async () => {
    const { accessAs, live } = await shared();
    const wire = await startCuttingProxy(live.cluster);
    const before = await alive();
    const struck = [
      /custom-secret-id$/,
      /^auth\/approle\/login$/,
      /^auth\/token\/create$/,
      /revoke-accessor$/,
      /accessor\/destroy$/,
      /revoke-with-key$/,
      /^ssh\/sign/,
    ].map((path) => wire.cut({ method: 'POST', path, fault: { kind: 'before-reply' } }));
    const ended = await accessAs({ BAO_ADDR: wire.address }, 'doctor', 'build.yaml', '--format', 'json');
    expect([ended.status, faultsOf(ended)], ended.stdout + ended.stderr).toEqual([
      0,
      ['billing warning login', 'job warning login'],
    ]);
    await Promise.all(struck);
    expect(await alive()).toEqual(before);
  });

  it('ends what it made when it is interrupted', async () => {
    const { folder, live } = await shared();
    const wire = await startCuttingProxy(live.cluster);
    const alone = await alive();
    const env = { BAO_ADDR: wire.address, BAO_CACERT: live.cluster.caFile, BAO_TOKEN: live.rootToken };
    for (const [role, path] of [
      ['here', 'auth/approle/login'],
      ['web', 'pki/issue/web'],
    ] as const) {
      const running = startQuorate(['access', 'doctor', 'build.yaml', role], { cwd: folder, env });
      const before = (): Promise<unknown> => Promise.resolve(running.child.kill('SIGINT'));
      void wire.cut({ method: 'POST', path, fault: { kind: 'around', before } });
      const ended = await running.ended;
      expect(errorCode(ended), ended.stderr).toBe('cancelled');
      expect(await alive(), role).toEqual(alone);
    }
  });
});
