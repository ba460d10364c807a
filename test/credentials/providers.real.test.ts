import { existsSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { startCuttingProxy } from '../support/cutting-proxy.ts';
import { forged } from '../support/forge.ts';
import { sharedHandMade, tokenOf } from '../support/hand-made.ts';
import { at } from '../support/http.ts';
import { mountKv } from '../support/kv.ts';
import { errorCode, startQuorate } from '../support/quorate.ts';
import { askRabbitmq, startRabbitmq } from '../support/rabbitmq.ts';
import { waitUntil } from '../support/wait.ts';

const shared = sharedHandMade();
const post = (path: string, body: object = {}) => shared().admin('POST', path, body);
const start = (options: readonly string[], script: string, env: Readonly<Record<string, string>> = {}) =>
  startQuorate(['exec', ...options, '--', 'sh', '-c', script], {
    cwd: shared().folder,
    env: { ...shared().with(shared().live.rootToken), ...env },
  });
const run = (...call: Parameters<typeof start>) => start(...call).ended;
const read = (name: string): string => {
  const path = join(shared().folder, name);
  return existsSync(path) ? readFileSync(path, 'utf8') : '';
};

/** Returns the variable of a token that has the default policy and these capabilities. */
async function tokenFor(name: string, rules: Readonly<Record<string, string>>): Promise<{ BAO_TOKEN: string }> {
  const policy = Object.entries(rules).map(
    ([path, capability]) => `path "${path}" { capabilities = ["${capability}"] }`,
  );
  await post(`sys/policies/acl/${name}`, { policy: policy.join('\n') });
  return { BAO_TOKEN: tokenOf(await post('auth/token/create', { policies: [name], ttl: '1h' })) };
}

describe('--kv', () => {
  beforeAll(async () => {
    await mountKv(shared().live, 'secret');
    for (const password of ['first-value', 'second-value']) {
      await post('secret/data/prod/app', { data: { password, 'db.port': 5432, 'debug': true } });
    }
    await post('secret/data/encoded', { data: { text: 'aGVsbG8g\nd29ybGQ=', binary: '/wAB', plain: 'no base64!' } });
  });

  it('takes a version, a variable in the path, a prefix and names as written', async () => {
    const options = [
      '--kv',
      'secret/$STAGE/app#password=OLD,version=1',
      '--kv',
      'secret/${STAGE}/app,prefix=app_,names=keep',
    ];
    const { stdout } = await startQuorate(['exec', ...options, '--pristine', '--', 'env'], {
      cwd: shared().folder,
      env: { ...shared().with(shared().live.rootToken), STAGE: 'prod' },
    }).ended;
    const variables = stdout.split('\n').filter((line) => /^(?:OLD|app_)/.test(line));
    expect(variables.toSorted()).toEqual([
      'OLD=first-value',
      'app_db.port=5432',
      'app_debug=true',
      'app_password=second-value',
    ]);
  });

  it('decodes base64 into variables and files, and masks both forms', async () => {
    const options = [
      '--kv',
      'secret/encoded#text,decode=base64',
      '--kv-file',
      'secret/encoded#binary,decode=base64',
      '--mask',
    ];
    const { stdout, stderr } = await run(options, 'echo "$TEXT"; od -An -tx1 "$BINARY"', { GITHUB_ACTIONS: 'true' });
    expect(stdout).toBe('hello world\n ff 00 01\n');
    for (const value of ['hello world', 'd29ybGQ=']) expect(stderr).toContain(`::add-mask::${value}\n`);
  });

  it.each([
    ['secret/encoded#binary,decode=base64', 'usage'],
    ['secret/encoded#plain,decode=base64', 'usage'],
    ['secret/prod/app,version=9', 'server-error'],
  ])('refuses %s', async (selector, code) => {
    const ended = await run(['--kv', selector], 'true');
    expect([ended.status, errorCode(ended)]).toEqual([125, code]);
  });

  it('masks no port or boolean', async () => {
    expect((await run(['--kv', 'secret/prod/app', '--mask'], 'true', { GITHUB_ACTIONS: 'true' })).stderr).toBe(
      '::add-mask::second-value\n',
    );
  });

  it("reads the API's path with a policy for that secret alone", async () => {
    const token = await tokenFor('one', { 'secret/data/prod/app': 'read' });
    expect((await run(['--kv', 'secret/data/prod/app'], 'echo "$PASSWORD"', token)).stdout).toBe('second-value\n');
  });

  it('reads many secrets with few requests at a time', async () => {
    const numbers = Array.from({ length: 100 }, (_, number) => number);
    for (const number of numbers) await post(`secret/data/many/${number}`, { data: { v: `value-${number}` } });
    await writeFile(
      join(shared().folder, 'many.env'),
      numbers.map((number) => `V${number}=kv://secret/many/${number}#v\n`).join(''),
    );
    const count = { open: 0, most: 0 };
    const proxy = await startCuttingProxy(shared().live.cluster, 0, () => {
      count.most = Math.max(count.most, (count.open += 1));
      return {
        kind: 'around',
        before: () =>
          new Promise((resolve) =>
            setTimeout(() => {
              resolve((count.open -= 1));
            }, 20),
          ),
      };
    });
    expect((await run(['--env-file', 'many.env'], 'echo "$V99"', { BAO_ADDR: proxy.address })).stdout).toBe(
      'value-99\n',
    );
    expect(count.most).toBeLessThanOrEqual(9);
  });

  it.each([
    [[], /keeps the old value of the variable PASSWORD/, 'old-value\n'],
    [['--on-expiry', 'restart'], /was restarted/, 'old-value\nnew-value\n'],
  ])('with --reload %j does not leave a variable stale unannounced', async (options, announcement, starts) => {
    const name = `reload-${options.length}`;
    await post(`secret/data/${name}`, { data: { password: 'old-value' } });
    const watch = ['--kv', `secret/${name}`, '--watch', '--watch-interval', '1s', '--reload', 'HUP', ...options];
    const running = start(watch, `trap "" HUP; echo "$PASSWORD" >> ${name}; exec sleep 300`);
    let stderr = '';
    running.child.stderr?.on('data', (chunk: Buffer) => (stderr += chunk.toString()));
    await waitUntil('the program runs', () => read(name) !== '');
    await post(`secret/data/${name}`, { data: { password: 'new-value' } });
    await waitUntil('the change is announced', () => announcement.test(stderr) && read(name) === starts);
    running.child.kill('SIGTERM');
    expect((await running.ended).status).toBe(143);
  });
});

describe('several databases', () => {
  it('each have their own user and variables, and are proved to be gone', async () => {
    const options = [
      '--db',
      'readonly',
      '--db',
      'readonly,prefix=OTHER_,preset=url',
      '--prove',
      '--receipt',
      'two.json',
    ];
    const query = '-XAtc "SELECT session_user"';
    const ended = await run(options, `psql ${query}; psql "$OTHER_DATABASE_URL" ${query}`);
    expect(new Set(ended.stdout.trim().split('\n')).size, ended.stderr).toBe(2);
    const gone = { kind: 'database', proof: { database: { login: 'refused' } } };
    expect(JSON.parse(read('two.json'))).toMatchObject({ proved: true, credentials: [gone, gone] });
    expect(await shared().left()).toBe(0);
  });

  it('are refused if they would set one variable', async () => {
    const ended = await run(['--db', 'readonly', '--db', 'readonly'], 'true');
    expect([errorCode(ended), await shared().left()]).toEqual(['usage', 0]);
  });
});

it('an env file cannot send the program to another database', async () => {
  await writeFile(join(shared().folder, 'service.env'), 'PGSERVICE=other\nPGUSER=other\n');
  const { stdout, stderr } = await run(['--db', 'readonly', '--env-file', 'service.env'], 'psql -XAtc "SELECT user"');
  expect(stdout).toMatch(/^v-/);
  expect(stderr).toMatch(/PGSERVICE in the env file is ignored[^]*PGUSER in the env file is ignored/);
});

describe('a service whose token ends', () => {
  it('is terminated at the next check if it has no other login', async () => {
    const env = await tokenFor('parent', { 'database/*': 'read', 'auth/token/create': 'update' });
    const options = ['--db', 'readonly', '--watch-interval', '1s', '--token-ttl', '1h'];
    const running = start(options, 'echo > child; exec sleep 900', env);
    await waitUntil('the program runs', () => read('child') !== '');
    // Otherwise the token's first renewal may notice the revocation before the check does.
    await waitUntil('the token was renewed', async () => {
      const { body } = await post('auth/token/lookup', { token: env.BAO_TOKEN });
      return typeof at(body, 'data', 'last_renewal_time') === 'number';
    });
    await post('auth/token/revoke', { token: env.BAO_TOKEN });
    expect((await running.ended).stderr).toContain('is no longer valid: asking the program to terminate');
    await waitUntil('the user is gone', async () => (await shared().left()) === 0);
  });

  it('does not lock its AppRole out with a spent secret ID, and takes a new one', async () => {
    await tokenFor('spent', { 'secret/data/spent': 'read' });
    await post('secret/data/spent', { data: { password: 'old-value' } });
    await post('sys/auth/approle', { type: 'approle' });
    await post('auth/approle/role/once', {
      role_id: 'once',
      secret_id_num_uses: 1,
      token_policies: ['spent'],
      token_ttl: '4s',
      token_max_ttl: '4s',
    });
    const writeSecretId = async () =>
      shared().secretFile(
        'once',
        String(at((await post('auth/approle/role/once/secret-id')).body, 'data', 'secret_id')),
      );
    await writeSecretId();
    const proxy = await startCuttingProxy(shared().live.cluster);
    const options = [
      '--kv',
      'secret/spent',
      '--watch',
      '--watch-interval',
      '1s',
      '--login',
      'approle,role-id=once,secret-id-file=once',
    ];
    const running = start(options, 'echo "$PASSWORD" > spent; exec sleep 300', { BAO_ADDR: proxy.address });
    const count = (path: string): number => proxy.requests.filter((one) => one.endsWith(path)).length;
    await waitUntil('many checks have failed', () => count('secret/data/spent') > 11);
    expect(count('approle/login')).toBe(2);
    await post('secret/data/spent', { data: { password: 'new-value' } });
    await post('auth/approle/role/once', { token_ttl: '1h', token_max_ttl: '1h' });
    await writeSecretId();
    await waitUntil('the change arrives', () => read('spent') === 'new-value\n');
    running.child.kill('SIGTERM');
    await running.ended;
  });
});

describe('an option without effect', () => {
  it.each([
    [['--kv', 'secret/prod/app', '--preset', 'url'], '--preset has no effect'],
    [['--kv', 'secret/prod/app', '--idempotency-key', 'job'], '--idempotency-key has no effect'],
    [
      ['--kv', 'secret/prod/app', '--revoke-timeout', '1s', '--revoke-timeout', '2s'],
      '--revoke-timeout is given more than once',
    ],
    [['--db', 'readonly', '--token-ttl', '5s'], '--token-ttl has no effect'],
    [['--db', 'readonly', '--file', 'json', '--preset', 'url'], '--preset and --env have no effect'],
  ])('is reported: %j', async (options, warning) => {
    expect(await run(options, 'true')).toMatchObject({ status: 0, stderr: expect.stringContaining(warning) as string });
  });
});

describe('--read', () => {
  it("follows a static role's rotation, and nothing else", async () => {
    await shared().database.sql("CREATE ROLE fixed LOGIN PASSWORD 'x'");
    await post('database/static-roles/fixed', { db_name: 'shop', username: 'fixed', rotation_period: 86_400 });
    const proxy = await startCuttingProxy(shared().live.cluster);
    const env = { ...(await tokenFor('static', { 'database/static-creds/fixed': 'read' })), BAO_ADDR: proxy.address };
    const options = ['--read', 'database/static-creds/fixed', '--on-expiry', 'restart', '--watch-interval', '1s'];
    const running = start(options, 'echo "$PASSWORD" >> passwords; exec sleep 300', env);
    const passwords = (): readonly string[] => read('passwords').split('\n').slice(0, -1);
    await waitUntil(
      'the role is checked',
      () => proxy.requests.filter((one) => one.includes('static-creds')).length > 3,
    );
    await post('database/rotate-role/fixed');
    await waitUntil('the program is restarted', () => passwords().length > 1);
    running.child.kill('SIGTERM');
    await running.ended;
    const valid = await Promise.all(
      passwords().map((password) => shared().database.canLogIn({ user: 'fixed', password })),
    );
    expect(valid).toEqual([false, true]);
  });

  it('gives a TOTP code to a token that may do nothing else', async () => {
    await post('sys/mounts/totp', { type: 'totp' });
    await post('totp/keys/bank', { generate: true, issuer: 'test', account_name: 'ci' });
    const ended = await run(
      ['--read', 'totp/code/bank#code=OTP'],
      'printf %s "$OTP"',
      await tokenFor('totp', { 'totp/code/bank': 'read' }),
    );
    expect(at((await post('totp/code/bank', { code: ended.stdout })).body, 'data', 'valid'), ended.stderr).toBe(true);
  });

  it('fails if a lease could not be revoked', async () => {
    const token = await tokenFor('creds', { 'database/creds/readonly': 'read' });
    const ended = await run(['--read', 'database/creds/readonly', '--receipt', 'left.json'], 'true', token);
    expect([ended.status, JSON.parse(read('left.json'))]).toMatchObject([125, { proved: false }]);
    await post('sys/leases/revoke-prefix/database/creds', { sync: true });
  });

  it('revokes a lease whose reply lacks the field', async () => {
    const ended = await run(['--read', 'database/creds/readonly#token'], 'true');
    expect([errorCode(ended), await shared().left()]).toEqual(['server-error', 0]);
  });

  const rabbitmq = forged('rabbitmq', 'rabbitmq-server') ?? '';

  it.skipIf(rabbitmq === '')('gives a RabbitMQ user, renews it and revokes it', async () => {
    const address = await startRabbitmq(rabbitmq);
    await post('sys/mounts/rabbitmq', { type: 'rabbitmq' });
    await post('rabbitmq/config/connection', { connection_uri: address, username: 'guest', password: 'guest' });
    await post('rabbitmq/config/lease', { ttl: 8, max_ttl: 3_600 });
    await post('rabbitmq/roles/app', { tags: 'management' });
    const proxy = await startCuttingProxy(shared().live.cluster);
    const options = ['--read', 'rabbitmq/creds/app#username=U', '--read', 'rabbitmq/creds/app#password=P'];
    const token = await tokenFor('rabbitmq', { 'rabbitmq/creds/app': 'read', 'auth/token/create': 'update' });
    const running = start(options, 'printf %s "$U:$P" > amqp; exec sleep 300', { ...token, BAO_ADDR: proxy.address });
    await waitUntil(
      'the first TTL is over',
      () => proxy.requests.filter((one) => one.endsWith('leases/renew')).length > 2,
    );
    expect(await askRabbitmq(address, read('amqp'))).toBe(200);
    running.child.kill('SIGTERM');
    expect([(await running.ended).status, await askRabbitmq(address, read('amqp'))]).toEqual([143, 401]);
  });
});

describe('--write', () => {
  beforeAll(async () => {
    await post('sys/mounts/transit', { type: 'transit' });
    await post('transit/keys/data');
  });
  const DATA_KEY = 'transit/datakey/plaintext/data?bits=128';

  it('sends its parameters, and takes all fields from one reply', async () => {
    const options = ['--write', `${DATA_KEY}#plaintext=KEY,decode=base64,as=file`, '--write', `${DATA_KEY}#ciphertext`];
    const ended = await run(options, 'base64 "$KEY"; echo "$CIPHERTEXT"');
    const [plaintext = '', ciphertext] = ended.stdout.split('\n');
    expect(Buffer.from(plaintext, 'base64'), ended.stderr).toHaveLength(16);
    expect(at((await post('transit/decrypt/data', { ciphertext })).body, 'data', 'plaintext')).toBe(plaintext);
  });

  it('reports a parameter that the server ignored, and claims no revocation', async () => {
    const { stderr } = await run(['--write', 'transit/random/8?fromat=hex', '--receipt', 'random.json'], 'true');
    expect(stderr).toContain('unrecognized parameters: [fromat]');
    expect(JSON.parse(read('random.json'))).toMatchObject({ proved: false, credentials: [{ revoked: 'no-lease' }] });
  });

  it("follows a certificate's expiry", async () => {
    await post('sys/mounts/pki', { type: 'pki' });
    await post('pki/root/generate/internal', { common_name: 'Test root', key_type: 'ec', not_before_duration: '1h' });
    await post('pki/roles/web', { allow_any_name: true, key_type: 'ec', key_bits: 256 });
    const ended = await run(['--write', 'pki/issue/web?common_name=app&ttl=5s#certificate'], 'exec sleep 300');
    expect([ended.status, ended.stderr]).toEqual([143, expect.stringContaining('asking the program to terminate')]);
  });

  it('leaves no token that the path created, and keeps its own', async () => {
    const accessors = async (): Promise<unknown> =>
      at((await shared().admin('LIST', 'auth/token/accessors')).body, 'data', 'keys');
    const env = await tokenFor('orphans', { 'auth/token/create-orphan': 'update' });
    const before = new Set((await accessors()) as string[]);
    for (const path of ['auth/token/create-orphan?policies=default', 'auth/token/renew-self']) {
      expect(errorCode(await run(['--write', path], 'true', env))).toBe('usage');
    }
    expect(((await accessors()) as string[]).filter((accessor) => !before.has(accessor))).toEqual([]);
    await post('auth/token/lookup', { token: env.BAO_TOKEN });
  });

  it('is not repeated after a lost reply', async () => {
    const proxy = await startCuttingProxy(shared().live.cluster);
    void proxy.cut({ path: 'transit/datakey/plaintext/data', fault: { kind: 'before-reply' } });
    const token = await tokenFor('datakey', { 'transit/datakey/*': 'update', 'auth/token/create': 'update' });
    expect(errorCode(await run(['--write', DATA_KEY], 'true', { ...token, BAO_ADDR: proxy.address }))).toBe(
      'credential-reply-lost',
    );
  });
});
