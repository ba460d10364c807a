import { execFile } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { at } from '../../support/http.ts';
import { PASSWORD } from '../../support/password.ts';
import {
  certificateLogin,
  ENTRY,
  FILES,
  type Name,
  NODES,
  rule,
  SHARE,
  type Told,
  twoClusters,
} from './two-clusters.ts';

const both = twoClusters();
const { ask, clusters, exportBoth, logIn, must, policy, prove, run, told, user } = both;

describe('an export', () => {
  it('is whole with the shipped policy alone, which reads no share and changes nothing', async () => {
    for (const name of NODES) {
      const token = await readFile(join(both.folder, `${name}.token`), 'utf8');
      const tries = [
        ask(name, 'GET', ENTRY, undefined, token),
        ask(name, 'POST', ENTRY, { data: {} }, token),
        ask(name, 'POST', 'sys/policies/acl/separation-export', { policy: rule('*', 'sudo') }, token),
        ask(name, 'POST', `auth/approle/role/treasury-${name}/secret-id`, {}, token),
        ask(name, 'POST', 'auth/token/create', {}, token),
        ask(name, 'GET', 'secret/data/x', undefined, token),
      ];
      expect((await Promise.all(tries)).map(({ status }) => status)).toEqual(tries.map(() => 403));
    }
  });

  it('holds no secret', async () => {
    for (const name of NODES) {
      const text = await readFile(join(both.folder, `${name}.separation.json`), 'utf8');
      const token = await readFile(join(both.folder, `${name}.token`), 'utf8');
      expect(text).toContain(`treasury-${name}`);
      for (const secret of [SHARE, PASSWORD, token, clusters[name]().rootToken]) expect(text).not.toContain(secret);
    }
  });

  it('is checked with stock tools', async () => {
    const args = [
      '-Y',
      'verify',
      '-f',
      'signers',
      '-I',
      'auditor',
      '-n',
      'quorate-separation',
      '-s',
      'north.separation.json.sig',
    ];
    const command = `ssh-keygen ${args.join(' ')} < north.separation.json`;
    const { stdout } = await promisify(execFile)('sh', ['-c', command], { cwd: both.folder });
    expect(stdout).toContain('Good');
  });

  it('overwrites nothing, and says what it could not read', async () => {
    const { status } = await run(['separation', 'export', '--cluster', 'north', '--unsigned']);
    expect(status).toBe(1);
    const blind = String(at(await must('north', 'auth/token/create', { policies: ['web'] }), 'auth', 'client_token'));
    await writeFile(
      join(both.folder, 'blind.yaml'),
      `clusters:\n  north:\n    ca: ${clusters.north().cluster.caFile}\n    peers: [{ name: n, address: "${clusters.north().cluster.peers[0]?.address ?? ''}" }]\n`,
    );
    const args = ['--config', 'blind.yaml', 'separation', 'export', '--unsigned', '--output', 'blind.json'];
    const ended = await run(args, { BAO_TOKEN: blind });
    expect([ended.status, ended.stdout]).toEqual([5, expect.stringContaining('unread  sys/policies/acl: denied')]);
  });
});

describe('a proof', () => {
  it('is given for separate clusters', async () => {
    const { status, value } = await told();
    expect(value).toMatchObject({ verdict: 'apart', breaches: [], doubts: [] });
    expect(value.exports.map(({ signedBy }) => signedBy)).toEqual(['auditor', 'auditor']);
    expect(value.notes.filter(({ code }) => code === 'root-token')).toHaveLength(2);
    // The login of the export itself needs it for the accessors of tokens.
    expect(value.notes.filter(({ code }) => code === 'sudo').map(({ what }) => what)).toContainEqual(
      expect.stringContaining('auth/token/accessors'),
    );
    expect(status).toBe(0);
  });

  it('fails where an export is missing, changed, or of somebody who is not known', async () => {
    const one = await run(['separation', 'prove', FILES[0] ?? '', '--allowed-signers', 'signers', '--format', 'json']);
    expect([one.status, (JSON.parse(one.stdout) as Told).doubts.map(({ code }) => code)]).toEqual([
      5,
      ['export-missing'],
    ]);
    const file = join(both.folder, 'south.separation.json');
    const text = await readFile(file, 'utf8');
    await writeFile(file, text.replace('"web"', '"wEb"'));
    const { value } = await told();
    expect(value.doubts.map(({ code }) => code)).toEqual(['export-unsigned']);
    expect(value).toMatchObject({ verdict: 'unproved', error: { code: 'separation-unproved' } });
    await writeFile(file, text);
  });

  it('finds a custodian of both seals', async () => {
    const roster = await readFile(join(both.folder, 'south.roster.yaml'), 'utf8');
    await writeFile(join(both.folder, 'south.roster.yaml'), roster.replace(/holder: (.*) 1$/m, 'holder: $1 0'));
    const { value } = await told();
    expect(value.breaches.map(({ code }) => code)).toEqual(['custodians-overlap']);
    await writeFile(join(both.folder, 'south.roster.yaml'), roster);
  });

  it('finds planted breaches, each of which is real', async () => {
    const accessor = at((await ask('south', 'GET', 'sys/auth')).body, 'data', 'userpass/', 'accessor');
    // Alice: a glob in the north; in the south a group in a group, and a token role.
    await policy('north', 'glob', rule('mpc*', 'read'));
    await user('north', 'alice', 'web', 'glob');
    await policy('south', 'lend', rule('auth/token/create/lender', 'update'));
    await policy('south', 'lent', rule('+/data/+/envelopes', 'read'));
    await must('south', 'auth/token/roles/lender', { allowed_policies: ['lent'] });
    const entity = String(at(await must('south', 'identity/entity', { name: 'alice' }), 'data', 'id'));
    await must('south', 'identity/entity-alias', {
      name: 'alice',
      canonical_id: entity,
      mount_accessor: accessor,
    });
    const inner = at(
      await must('south', 'identity/group', { name: 'inner', member_entity_ids: [entity] }),
      'data',
      'id',
    );
    await must('south', 'identity/group', { name: 'outer', member_group_ids: [inner], policies: ['lend'] });
    // Bob: a deny that does not hold in the north; a node's secret id in the south.
    await policy('north', 'walled', rule('mpc/*', 'deny'), rule(ENTRY, 'read'));
    await user('north', 'bob', 'web', 'walled');
    await policy(
      'south',
      'helpdesk',
      rule('auth/approle/role/+/secret-id', 'update'),
      rule('auth/approle/role/+/role-id', 'read'),
    );
    await user('south', 'bob', 'web', 'helpdesk');
    await exportBoth();

    const { status, value } = await told('--check-with-server');
    expect([status, value.verdict, value.error?.code]).toEqual([5, 'broken', 'separation-broken']);
    expect(value.doubts).toEqual([]);
    expect(value.secondEngine).toMatchObject({ agreed: true });
    const ways = (who: string) =>
      value.breaches
        .filter((one) => one.code === 'read-threshold' && one.who.includes(who))
        .flatMap((one) => one.ways.map(({ node, steps }) => [node, steps.map(({ text }) => text).join(', ')]));
    expect(ways('alice')).toEqual([
      ['north', `reads ${ENTRY}`],
      ['south', expect.stringMatching(/^creates a token with auth\/token\/create\/lender, reads mpc/)],
    ]);
    expect(ways('bob')).toEqual([
      ['north', `reads ${ENTRY}`],
      ['south', expect.stringMatching(/^logs in as treasury-south with .*secret-id, reads mpc/)],
    ]);
    expect(value.breaches.filter(({ who }) => who.includes('carol'))).toEqual([]);

    const read = async (name: Name, token: string) =>
      at((await ask(name, 'GET', ENTRY, undefined, token)).body, 'data', 'data', 'share');
    for (const who of ['alice', 'bob']) expect(await read('north', await logIn('north', who))).toBe(`${SHARE}-north`);
    const alice = await logIn('south', 'alice');
    const lent = await ask('south', 'POST', 'auth/token/create/lender', {}, alice);
    expect(await read('south', String(at(lent.body, 'auth', 'client_token')))).toBe(`${SHARE}-south`);
    const bob = await logIn('south', 'bob');
    const role = 'auth/approle/role/treasury-south';
    const secret = at((await ask('south', 'POST', `${role}/secret-id`, {}, bob)).body, 'data', 'secret_id');
    const id = at((await ask('south', 'GET', `${role}/role-id`, undefined, bob)).body, 'data', 'role_id');
    const made = await ask('south', 'POST', 'auth/approle/login', { role_id: id, secret_id: secret });
    expect(await read('south', String(at(made.body, 'auth', 'client_token')))).toBe(`${SHARE}-south`);
    for (const name of NODES)
      expect((await ask(name, 'GET', ENTRY, undefined, await logIn(name, 'carol'))).status).toBe(403);
  });

  it('is a table for people, with every way and its mend', async () => {
    const { status, stdout, stderr } = await prove();
    expect(status).toBe(5);
    expect(stderr).toContain('separation-broken');
    expect(stdout).toMatch(/userpass alice.* +read +via read +BREACH/);
    expect(stdout).toMatch(/hint: remove `.*` from policy/);
    expect(Math.max(...stdout.split('\n').map((line) => line.length))).toBeLessThanOrEqual(80);
  });

  it('knows somebody by all names of their entity, and what they can call themselves', async () => {
    // Dave: another user name in the north; metadata of his own, which a policy asks for, in the south.
    await policy('north', 'support', rule('mpc/*', 'read'));
    await user('north', 'dsmith', 'support');
    const entities = { north: 'dsmith', south: 'dave' };
    for (const name of NODES) {
      const accessor = at((await ask(name, 'GET', 'sys/auth')).body, 'data', 'userpass/', 'accessor');
      const id = at(await must(name, 'identity/entity', { name: 'dave-smith' }), 'data', 'id');
      const alias = { name: entities[name], canonical_id: id, mount_accessor: accessor };
      await must(name, 'identity/entity-alias', alias);
    }
    const own = `path "identity/entity/id/{{identity.entity.id}}" {
      capabilities = ["read", "update"]
      allowed_parameters = { "metadata" = [] }
    }\n`;
    await policy('south', 'own', own, rule('mpc/data/{{identity.entity.metadata.wallet}}/*', 'read'));
    await user('south', 'dave', 'own');
    await exportBoth();

    const { value } = await told('--check-with-server');
    expect(value.secondEngine).toMatchObject({ agreed: true });
    const [breach] = value.breaches.filter(({ who }) => /dave|dsmith/.test(who));
    expect(breach?.ways.map(({ node }) => node)).toEqual(['north', 'south']);
    expect(breach?.ways[1]?.steps[0]?.text).toMatch(/^changes its entity's name or metadata with identity/);

    const dave = await logIn('south', 'dave');
    expect((await ask('south', 'GET', ENTRY, undefined, dave)).status).toBe(403);
    const id = at((await ask('south', 'GET', 'auth/token/lookup-self', undefined, dave)).body, 'data', 'entity_id');
    const written = await ask(
      'south',
      'POST',
      `identity/entity/id/${String(id)}`,
      { metadata: { wallet: 'treasury' } },
      dave,
    );
    expect(written.status).toBeLessThan(300);
    expect((await ask('south', 'GET', ENTRY, undefined, dave)).status).toBe(200);
    expect((await ask('north', 'GET', ENTRY, undefined, await logIn('north', 'dsmith'))).status).toBe(200);
  });

  it('finds who becomes another by a first login, a certificate or a role id, each of which is real', async () => {
    const accessor = String(at((await ask('south', 'GET', 'sys/auth')).body, 'data', 'userpass/', 'accessor'));
    const own = rule(`auth/userpass/users/{{identity.entity.aliases.${accessor}.name}}/policies`, 'update');
    await policy('south', 'self', own);
    await must('south', 'sys/mounts/pki', { type: 'pki' });
    const made = await must('south', 'pki/root/generate/internal', { common_name: 'own' });
    await must('south', 'pki/roles/any', { allow_any_name: true });
    const certificate = at(made, 'data', 'certificate');
    await policy('south', 'reader', rule(ENTRY, 'read'));
    const node = { certificate, allowed_common_names: ['node'], token_policies: ['reader'] };
    await must('south', 'auth/cert/certs/node', node);
    await policy('south', 'issue', rule('pki/issue/any', 'update'));
    await policy('north', 'support', rule('mpc/*', 'read'));
    for (const who of ['frank', 'grace']) await user('north', who, 'support');
    await user('south', 'frank', 'issue');
    await user('south', 'grace', 'self');
    await exportBoth();
    const whoReads = async (): Promise<string> =>
      (await told()).value.breaches.map(({ who, ways }) => `${who}: ${JSON.stringify(ways)}`).join('\n');
    const before = await whoReads();
    expect(before).toMatch(/userpass frank.*certificate that it issues with pki\/issue\/any/);
    expect(before).toMatch(/userpass grace.*users\/grace\/policies/);

    const issued = await ask(
      'south',
      'POST',
      'pki/issue/any',
      { common_name: 'node', ttl: '1h' },
      await logIn('south', 'frank'),
    );
    const { certificate: cert, private_key: key } = at(issued.body, 'data') as Record<string, string>;
    const { cluster } = clusters.south();
    const ca = await readFile(cluster.caFile, 'utf8');
    const token = await certificateLogin(`${cluster.peers[0]?.address ?? ''}/v1/auth/cert/login`, { ca, cert, key });
    expect((await ask('south', 'GET', ENTRY, undefined, token)).status).toBe(200);
    const grace = await logIn('south', 'grace');
    const taken = { token_policies: ['reader'] };
    expect((await ask('south', 'POST', 'auth/userpass/users/grace/policies', taken, grace)).status).toBeLessThan(300);
    expect((await ask('south', 'GET', ENTRY, undefined, await logIn('south', 'grace'))).status).toBe(200);

    const open = { bind_secret_id: false, token_bound_cidrs: ['127.0.0.0/8'], token_policies: ['reader'] };
    await must('south', 'auth/approle/role/status', open);
    await exportBoth();
    expect(await whoReads()).toContain('approle treasury-north and approle status');
    const id = at((await ask('south', 'GET', 'auth/approle/role/status/role-id')).body, 'data', 'role_id');
    const entered = at(
      (await ask('south', 'POST', 'auth/approle/login', { role_id: id })).body,
      'auth',
      'client_token',
    );
    expect((await ask('south', 'GET', ENTRY, undefined, String(entered))).status).toBe(200);
  });
});
