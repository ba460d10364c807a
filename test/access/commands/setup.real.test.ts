// Servers: openbao, vault, vault-1.21
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { BUILD, ELSEWHERE, HOME, logInFrom, sharedBench } from '../../support/access.ts';
import { makeChain } from '../../support/certificate-chain.ts';
import { at, type HttpReply } from '../../support/http.ts';
import { makeIssuer } from '../../support/issuer.ts';
import { errorCode } from '../../support/quorate.ts';
import { FLAVOUR, SERVER } from '../../support/server.ts';

const [ci] = BUILD.roles;
describe(`access setup on ${SERVER}`, () => {
  const shared = sharedBench();

  it('shows what would change, and asks', async () => {
    const { access, asRoot, write } = await shared();
    await write('build.yaml', BUILD);
    const asked = await access('setup', 'build.yaml');
    expect(errorCode(asked), asked.stderr).toBe('terminal-needed');
    expect(asked.stderr).toContain('+ path "kv/data/build/*" {');
    expect(asked.stderr).toContain(`+ secret_id_bound_cidrs: ["${HOME}/32"]`);
    expect((await asRoot('GET', 'sys/policies/acl/quorate-access.build.ci')).status).toBe(404);
    expect((await access('setup', 'build.yaml', '--check')).status).toBe(5);
  });

  it('makes it so, finds nothing to do afterwards, and finds what somebody changed', async () => {
    const { access, asRoot, write } = await shared();
    await write('build.yaml', {
      ...BUILD,
      'check-and-set': { stores: ['kv'], policies: FLAVOUR === 'openbao' },
      'audit-idempotency-key': true,
    });
    const made = await access('setup', 'build.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    const again = await access('setup', 'build.yaml', '--check');
    expect(again.status, again.stderr).toBe(0);
    // As `bao kv get` takes it, which is no path of the API.
    await write('kv.yaml', { ...BUILD, name: 'kv', roles: [{ ...ci, name: 'kv', allow: { 'kv/build/x': ['read'] } }] });
    expect((await access('setup', 'kv.yaml', '--check')).stderr).toContain('secrets are at kv/data/build/x');
    const token_bound_cidrs = ['127.0.0.0/8'];
    expect((await asRoot('POST', 'auth/approle/role/ci', { token_bound_cidrs })).status).toBe(204);
    const check = await access('setup', 'build.yaml', '--check');
    expect(check.status).toBe(5);
    expect(check.stderr).toContain('- token_bound_cidrs: ["127.0.0.0/8"]');
    expect((await access('setup', 'build.yaml', '--yes')).status).toBe(0);
    expect((await access('setup', 'build.yaml', '--check')).status).toBe(0);
    // Others have to say what they replace, from now on.
    expect((await asRoot('POST', 'kv/data/build/x', { data: { a: 1 } })).status).toBe(400);
    expect((await asRoot('POST', 'kv/data/build/x', { data: { a: 1 }, options: { cas: 0 } })).status).toBe(200);
    if (FLAVOUR === 'openbao') {
      const policy = 'path "*" { capabilities = ["read"] }';
      expect((await asRoot('POST', 'sys/policies/acl/quorate-access.build.ci', { policy })).status).toBe(400);
    }
  });

  it('makes logins that work from their network only, and may do what the file says only', async () => {
    const bench = await shared();
    const { body } = await bench.asRoot('POST', 'auth/approle/role/ci/secret-id', {});
    const key = String(at(body, 'data', 'secret_id'));
    expect((await logInFrom(bench, ELSEWHERE, key)).status).toBeGreaterThanOrEqual(400);
    const login = await logInFrom(bench, HOME, key);
    const token = String(at(login.body, 'auth', 'client_token'));
    expect((await bench.from(HOME, 'kv/data/build/x', undefined, token)).status).toBe(200);
    expect((await bench.from(HOME, 'kv/data/other', undefined, token)).status).toBe(403);
    // A stolen token is of no use elsewhere either.
    expect((await bench.from(ELSEWHERE, 'kv/data/build/x', undefined, token)).status).toBe(403);
  });

  it('lets a certificate in by its name and its network', async () => {
    const bench = await shared();
    const [own, other] = await Promise.all([makeChain('billing.example', [-1, 1]), makeChain('x.example', [-1, 1])]);
    await writeFile(join(bench.folder, 'clients.pem'), `${own.root}${other.root}`);
    const role = {
      'method': 'cert',
      'certificate': 'clients.pem',
      'dns-names': ['billing.example'],
      'allow': ci.allow,
    };
    const roles = [ci, { ...role, 'name': 'billing', 'logins-per-minute': 4 }];
    await bench.write('build.yaml', { ...BUILD, roles });
    const made = await bench.access('setup', 'build.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    expect((await bench.access('setup', 'build.yaml', '--check')).status).toBe(0);
    const enter = async (from: string, { server: cert, key }: { server: string; key: string }): Promise<number> =>
      (await bench.from(from, 'auth/cert/login', { name: 'billing' }, undefined, { cert, key })).status;
    expect(await enter(HOME, own)).toBe(200);
    expect(await enter(ELSEWHERE, own)).toBeGreaterThanOrEqual(400);
    expect(await enter(HOME, other)).toBeGreaterThanOrEqual(400);
    const rest = [await enter(HOME, own), await enter(HOME, own), await enter(HOME, own), await enter(HOME, own)];
    expect(rest).toContain(429);
  });

  it('lets in the jobs of one project by the tokens that their CI signs', async () => {
    const bench = await shared();
    const issuer = makeIssuer();
    await writeFile(join(bench.folder, 'ci.pem'), issuer.publicKey);
    const address = 'https://token.actions.githubusercontent.com';
    const role = {
      ...{ name: 'github', method: 'jwt', issuer: address, audience: 'https://vault.example' },
      ...{ 'public-keys': 'ci.pem', 'network': [], 'allow': ci.allow, 'match': 'glob' },
      claims: { repository: 'acme/shop', ref: 'refs/heads/release-*' },
    };
    await bench.write('jobs.yaml', { ...BUILD, name: 'jobs', roles: [role] });
    const made = await bench.access('setup', 'jobs.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    const check = await bench.access('setup', 'jobs.yaml', '--check');
    expect(check.status, check.stderr).toBe(0);
    // As GitHub has them for a job.
    const job = {
      ...{ iss: address, aud: role.audience, sub: 'repo:acme/shop:ref:refs/heads/release-1', jti: 'a1' },
      ...{ repository: 'acme/shop', repository_owner: 'acme', ref: 'refs/heads/release-1', run_attempt: '1' },
    };
    const logIn = (jwt: string): Promise<HttpReply> => bench.from(ELSEWHERE, 'auth/jwt/login', { role: 'github', jwt });
    const login = await logIn(issuer.token(job));
    expect(login.status, JSON.stringify(login.body)).toBe(200);
    const token = String(at(login.body, 'auth', 'client_token'));
    expect((await bench.from(ELSEWHERE, 'kv/data/build/x', undefined, token)).status).toBe(200);
    expect((await bench.from(ELSEWHERE, 'kv/data/other', undefined, token)).status).toBe(403);
    for (const refused of [
      issuer.token({ ...job, repository: 'thief/shop' }),
      issuer.token({ ...job, ref: 'refs/heads/main' }),
      issuer.token({ ...job, aud: 'https://elsewhere.example' }),
      issuer.token({ ...job, iss: 'https://gitlab.example' }),
      issuer.token({ ...job, exp: Math.floor(Date.now() / 1000) - 600 }),
      makeIssuer().token(job),
    ]) {
      expect((await logIn(refused)).status).toBeGreaterThanOrEqual(400);
    }
    const doctor = await bench.access('doctor', 'jobs.yaml', 'github');
    expect(doctor.status, doctor.stderr + doctor.stdout).toBe(0);
  });

  it('takes networks as people write them, and finds no difference afterwards', async () => {
    const { access, asRoot, write } = await shared();
    const network = ['127.0.0.2', '10.0.0.5/24', 'FD00:0:0::/64', '2001:DB8:0000:0001:0:0:0:0/64'];
    await write('written.yaml', { ...BUILD, name: 'written', network, roles: [{ ...ci, name: 'written' }] });
    const made = await access('setup', 'written.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    const check = await access('setup', 'written.yaml', '--check');
    expect(check.status, check.stderr).toBe(0);
    const part = ['--network', 'fd00:0000::5', '--network', '10.0.0.9/30'];
    const issued = await access('key', 'issue', 'written', '--holder', 'x', '--output', 'written.key', ...part);
    expect(issued.status, issued.stderr).toBe(0);
    const token_bound_cidrs = ['127.0.0.2/32', '10.0.0.0/24', 'fd00::/64'];
    await asRoot('POST', 'auth/approle/role/written', { token_bound_cidrs });
    expect((await access('setup', 'written.yaml', '--check')).status).toBe(5);
  });

  it('limits the logins of one role, and of no other', async () => {
    const bench = await shared();
    const roles = [
      { ...ci, 'logins-per-minute': 3 },
      { ...ci, name: 'deploy' },
    ];
    await bench.write('build.yaml', { ...BUILD, roles });
    const made = await bench.access('setup', 'build.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    // The role that the file has no more is gone, with its policy and its limit.
    expect(made.stderr).toContain('removed  auth/cert/certs/billing');
    expect((await bench.asRoot('GET', 'sys/quotas/rate-limit/quorate-access.build.billing')).status).toBe(404);
    expect((await bench.asRoot('GET', 'sys/policies/acl/quorate-access.build.billing')).status).toBe(404);
    const statuses = async (role: string): Promise<readonly number[]> => {
      const { body } = await bench.asRoot('POST', `auth/approle/role/${role}/secret-id`, {});
      const all: number[] = [];
      for (let count = 0; count < 6; count += 1) {
        all.push((await logInFrom(bench, HOME, String(at(body, 'data', 'secret_id')), role)).status);
      }
      return all;
    };
    expect(await statuses('ci')).toContain(429);
    expect(await statuses('deploy')).toEqual(Array(6).fill(200));
  });

  it('limits the logins of a jwt role on Vault, and refuses that where the request would crash', async () => {
    const bench = await shared();
    const issuer = makeIssuer();
    await writeFile(join(bench.folder, 'limited.pem'), issuer.publicKey);
    const job = { iss: 'https://ci.example', aud: 'https://vault.example', sub: 'shop' };
    const role = {
      ...{
        name: 'limited',
        method: 'jwt',
        mount: 'limited',
        issuer: job.iss,
        audience: job.aud,
        claims: { sub: 'shop' },
      },
      ...{ 'public-keys': 'limited.pem', 'network': [], 'allow': ci.allow, 'logins-per-minute': 2 },
    };
    await bench.write('limited.yaml', { name: 'limited', roles: [role] });
    const made = await bench.access('setup', 'limited.yaml', '--yes');
    if (FLAVOUR === 'openbao') {
      expect([made.status, errorCode(made)]).toEqual([1, 'document-invalid']);
      expect((await bench.asRoot('GET', 'sys/auth/limited')).status).toBe(400);
      return;
    }
    expect(made.status, made.stderr).toBe(0);
    const statuses: number[] = [];
    for (let count = 0; count < 5; count += 1) {
      statuses.push((await bench.from(HOME, 'auth/limited/login', { role: 'limited', jwt: issuer.token(job) })).status);
    }
    expect([statuses[0], statuses.at(-1)]).toEqual([200, 429]);
  });

  it('leaves a role of others alone, unless it is told to take it over', async () => {
    const { access, asRoot, write } = await shared();
    const theirs = { token_policies: ['theirs'], token_bound_cidrs: ['10.0.0.0/8'] };
    expect((await asRoot('POST', 'auth/approle/role/shop', theirs)).status).toBe(204);
    await write('shop.yaml', { ...BUILD, name: 'shop', roles: [{ ...ci, name: 'shop' }] });
    const refused = await access('setup', 'shop.yaml', '--yes');
    expect(errorCode(refused), refused.stderr).toBe('preflight-failed');
    expect(refused.stderr).toContain('- token_policies: ["theirs"]');
    const { body } = await asRoot('GET', 'auth/approle/role/shop');
    expect(at(body, 'data', 'token_policies')).toEqual(['theirs']);
    const taken = await access('setup', 'shop.yaml', '--yes', '--take-over');
    expect(taken.status, taken.stderr).toBe(0);
    expect((await access('setup', 'build.yaml', '--check')).status).toBe(0);
  });
});

describe('an access setup file', () => {
  const shared = sharedBench();

  it.each([
    ['a role for every address', { ...BUILD, network: ['0.0.0.0/0'] }, 'every address'],
    ['a role without a network', { name: 'build', roles: [ci] }, 'set network for every'],
    [
      'a path that would end its line',
      { ...BUILD, roles: [{ ...ci, allow: { 'a" {}': ['read'] } }] },
      'a path such as',
    ],
    ['everything', { ...BUILD, roles: [{ ...ci, allow: { '*': ['read'] } }] }, 'a path such as'],
  ])('is refused with %s', async (_what, setup, says) => {
    const { access, folder, write } = await shared();
    await write('bad.yaml', setup);
    const ended = await access('setup', 'bad.yaml', '--yes');
    expect(errorCode(ended), await readFile(join(folder, 'bad.yaml'), 'utf8')).toBe('document-invalid');
    expect(ended.stderr.replaceAll(/\s+/g, ' ')).toContain(says);
  });
});
