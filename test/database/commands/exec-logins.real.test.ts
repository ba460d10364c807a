// Servers: openbao, vault, vault-1.21
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { DatabaseLeaseReport } from '../../../src/database/lease-report.ts';
import { sharedHandMade, tokenOf } from '../../support/hand-made.ts';
import { at } from '../../support/http.ts';
import { makeIssuer } from '../../support/issuer.ts';
import { errorCode } from '../../support/quorate.ts';
import { SERVER } from '../../support/server.ts';

const CREDS = 'path "database/creds/readonly" { capabilities = ["read"] }';
const CHILD = 'path "auth/token/create" { capabilities = ["update"] }';
const REVOKE = 'path "sys/leases/revoke" { capabilities = ["update"] }';

/** Longer than a token of this time lives without being renewed. */
const BRIEF = ['--token-ttl', '5s'];
const LONGER = 'sleep 6; psql -X -A -t -c "SELECT 1"';

describe(`db exec with roles and logins that were there before, on ${SERVER}`, () => {
  const shared = sharedHandMade();
  const issuer = makeIssuer();

  beforeAll(async () => {
    const { admin, database, secretFile } = shared();
    const policies = { 'app': CREDS, 'app-child': `${CREDS}\n${CHILD}`, 'app-revoke': `${CREDS}\n${REVOKE}` };
    for (const [name, policy] of Object.entries(policies)) await admin('PUT', `sys/policies/acl/${name}`, { policy });
    await database.sql('CREATE TABLE IF NOT EXISTS item (id int)');
    for (const type of ['approle', 'userpass', 'jwt']) await admin('POST', `sys/auth/${type}`, { type });
    await admin('POST', 'auth/jwt/config', { jwt_validation_pubkeys: [issuer.publicKey] });
    const role = { role_type: 'jwt', user_claim: 'sub', bound_audiences: ['test'], bound_subject: 'job' };
    await admin('POST', 'auth/jwt/role/ci', { ...role, token_policies: ['app'], token_ttl: '20m' });
    await admin('POST', 'auth/userpass/users/ann', { password: 'pw-of-ann', token_policies: ['app-child'] });
    await secretFile('ann', 'pw-of-ann');
    await secretFile('jwt', issuer.token({ sub: 'job', aud: 'test' }));
  });

  const token = async (body: object): Promise<string> =>
    tokenOf(await shared().admin('POST', 'auth/token/create', { ttl: '1h', ...body }));
  const approle = async (name: string, settings: object): Promise<string> => {
    const { admin, secretFile } = shared();
    await admin('POST', `auth/approle/role/${name}`, settings);
    const id = String(at((await admin('GET', `auth/approle/role/${name}/role-id`)).body, 'data', 'role_id'));
    const secret = at((await admin('POST', `auth/approle/role/${name}/secret-id`, {})).body, 'data', 'secret_id');
    return `approle,role-id=${id},secret-id-file=${await secretFile(name, String(secret))}`;
  };
  const at5432 = (): string => `postgresql://127.0.0.1:${shared().database.port}/app?sslmode=disable`;

  /** Runs a job that outlives the time of a token, and sees that its login is gone. */
  async function works(
    options: readonly string[],
    given?: string,
  ): Promise<{ said: string; receipt: DatabaseLeaseReport }> {
    const { run, database, folder } = shared();
    const file = `receipt-${Math.random().toString(36).slice(2)}.json`;
    const words = ['db', 'exec', 'readonly', ...BRIEF, '--target', at5432(), '--receipt', file, ...options];
    const ended = await run([...words, '--', 'sh', '-c', LONGER], given);
    expect([ended.status, ended.stdout.trim()], ended.stderr).toEqual([0, '1']);
    const receipt = JSON.parse(await readFile(join(folder, file), 'utf8')) as DatabaseLeaseReport;
    expect(await database.sql(`SELECT 1 FROM pg_roles WHERE rolname = '${receipt.username}'`)).toEqual([]);
    return { said: ended.stderr, receipt };
  }

  it('lasts where the login may make tokens, and revokes by the end of its own', async () => {
    // Without the default policy a token cannot renew itself.
    const itself = 'path "auth/token/lookup-self" { capabilities = ["read"] }';
    const look = 'path "sys/leases/lookup" { capabilities = ["update"] }';
    await shared().admin('PUT', 'sys/policies/acl/bare', { policy: [CREDS, CHILD, REVOKE, itself, look].join('\n') });
    const [plain, user, periodic, bare] = await Promise.all([
      works(['--prove'], await token({ policies: ['app-child'] })),
      works(['--login', 'userpass,username=ann,password-file=ann']),
      works([], await token({ policies: ['app-child'], period: '1h' })),
      works([], await token({ policies: ['bare'], no_default_policy: true })),
    ]);
    expect([plain.said, user.said, periodic.said]).toEqual(['', '', '']);
    expect(plain.receipt).toMatchObject({ proved: true, proof: { token: 'gone' } });
    expect(bare.said).toContain("quorate's own Vault token cannot be renewed");
  });

  it('lasts where the login itself was made for the job, and may read credentials only', async () => {
    const plain = await approle('plain', { token_policies: ['app'], token_ttl: '20m' });
    const [job] = await Promise.all([works(['--login', 'jwt,role=ci,file=jwt']), works(['--login', plain])]);
    expect(job.receipt.proof.token).toBe('gone');
  });

  it('lasts as long as a batch token, or one of few uses, and says so before the program starts', async () => {
    const settings = { token_policies: ['app-revoke'], token_ttl: '20m' };
    const [batch, few] = await Promise.all([
      works(['--login', await approle('batch', { ...settings, token_type: 'batch' })]),
      works(['--login', await approle('few', { ...settings, token_num_uses: 20 })]),
    ]);
    expect(batch.said).toMatch(
      /the credential expires in (?:20m|19m \d+s): quorate's own Vault token cannot be renewed/,
    );
    expect(batch.receipt.proof.token).toBe('kept');
    expect(few.said).toContain("quorate's own Vault token cannot be renewed");
  });

  it('runs nothing where the credential could never be ended', async () => {
    const { run, left } = shared();
    const words = ['db', 'exec', 'readonly', '--target', at5432(), '--', 'touch', 'ran'];
    const ended = await run(words, await token({ policies: ['app'] }));
    expect([ended.status, errorCode(ended)], ended.stderr).toEqual([125, 'denied']);
    expect(ended.stderr).toContain('sys/leases/revoke');
    const last = await run(words, await token({ policies: ['app-revoke'], num_uses: 5 }));
    expect(errorCode(last), last.stderr).toBe('denied');
    expect(last.stderr).toContain('uses left');
    expect(await left()).toBe(0);
  });

  it('names what keeps a credential from being made', async () => {
    const { admin, run } = shared();
    await admin('PUT', 'sys/policies/acl/wide', { policy: 'path "*" { capabilities = ["read", "list", "update"] }' });
    await admin('POST', 'sys/mounts/kv', { type: 'kv' });
    await shared().database.sql("CREATE ROLE fixed LOGIN PASSWORD 'x'");
    const fixed = { db_name: 'shop', username: 'fixed', rotation_period: 86_400 };
    await admin('POST', 'database/static-roles/fixed', fixed);
    const says = async (words: readonly string[], given: string): Promise<string> => {
      const ended = await run(['db', 'exec', ...words, '--target', at5432(), '--', 'true'], given);
      expect(ended.status).toBe(125);
      return ended.stderr.replaceAll(/\s+/g, ' ');
    };
    const [wide, narrow] = [await token({ policies: ['wide'] }), await token({ policies: ['app-child'] })];
    expect(await says(['readonly', '--mount', 'nowhere'], wide)).toContain(
      'no database secrets engine is mounted at nowhere',
    );
    expect(await says(['readonly', '--mount', 'kv'], wide)).toContain('of type kv');
    expect(await says(['nobody'], wide)).toContain('no role nobody at database');
    expect(await says(['fixed'], wide)).toContain('is a static role');
    const lacking = await says(['other'], narrow);
    expect(lacking).toContain('no policy of this token (app-child, default)');
    expect(lacking).toContain('path "database/creds/other" { capabilities = ["read"] }');
    const ended = await token({ policies: ['wide'] });
    await admin('POST', 'auth/token/revoke', { token: ended });
    expect(await says(['readonly'], ended)).toContain('The token has expired, was revoked');
    const login = await approle('away', { token_policies: ['wide'], token_bound_cidrs: '192.0.2.0/24' });
    const away = await run(['db', 'exec', 'readonly', '--login', login, '--target', at5432(), '--', 'true']);
    expect(errorCode(away), away.stderr).toBe('denied');
    expect(away.stderr).toContain('token_bound_cidrs');
  });
});
