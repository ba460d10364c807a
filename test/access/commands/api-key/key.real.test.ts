import { createHash } from 'node:crypto';
import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { beforeAll, describe, expect, it } from 'vitest';
import { BUILD, ELSEWHERE, HOME, logInFrom, sharedBench } from '../../../support/access.ts';
import { startCuttingProxy } from '../../../support/cutting-proxy.ts';
import { at } from '../../../support/http.ts';
import { type Ended, errorCode, startQuorate } from '../../../support/quorate.ts';
import { SERVER } from '../../../support/server.ts';

interface Listed {
  readonly accessor: string;
  readonly holder: string;
  readonly state: string;
  readonly lastUse: { readonly from: string | null } | null;
}

describe(`access key on ${SERVER}`, () => {
  const shared = sharedBench();
  /** Of somebody who may look after the keys, and nothing else. */
  let keeper: Readonly<Record<string, string>> = {};

  beforeAll(async () => {
    const { access, asRoot, from, write } = await shared();
    await write('build.yaml', BUILD);
    const made = await access('setup', 'build.yaml', '--yes');
    expect(made.status, made.stderr).toBe(0);
    await asRoot('POST', 'auth/approle/role/keeper', { token_policies: ['quorate-access.build'] });
    // One after the other: both change a new role, and OpenBao 2.7.2 then refuses one (500 `transaction commit failed`).
    const id = await asRoot('GET', 'auth/approle/role/keeper/role-id');
    const secret = await asRoot('POST', 'auth/approle/role/keeper/secret-id', {});
    const body = { role_id: at(id.body, 'data', 'role_id'), secret_id: at(secret.body, 'data', 'secret_id') };
    const login = await from(HOME, 'auth/approle/login', body);
    expect(login.status, JSON.stringify(login.body)).toBe(200);
    keeper = { BAO_TOKEN: String(at(login.body, 'auth', 'client_token')) };
  });

  const key = async (env: Readonly<Record<string, string>>, ...args: readonly string[]): Promise<Ended> =>
    (await shared()).accessAs({ ...keeper, ...env }, 'key', ...args);
  const issue = (holder: string, file: string, ...more: readonly string[]): Promise<Ended> =>
    key({}, 'issue', 'ci', '--holder', holder, '--output', file, ...more);
  const read = async (file: string): Promise<string> => readFile(join((await shared()).folder, file), 'utf8');
  const listed = async (...args: readonly string[]): Promise<readonly Listed[]> => {
    const ended = await key({}, 'list', 'ci', '--format', 'json', ...args);
    return (JSON.parse(ended.stdout) as { keys: readonly Listed[] }).keys;
  };
  const keysOf = async (holder: string): Promise<readonly Listed[]> =>
    (await listed()).filter((one) => one.holder === holder);

  it('is written to a file, never shown, and works from its network only', async () => {
    const bench = await shared();
    const ended = await issue('github', 'github.key');
    expect(ended.status, ended.stderr).toBe(0);
    const secret = await read('github.key');
    expect((await stat(join(bench.folder, 'github.key'))).mode & 0o777).toBe(0o600);
    expect(`${ended.stdout}${ended.stderr}`).not.toContain(secret);
    expect((await logInFrom(bench, HOME, secret)).status).toBe(200);
    expect((await logInFrom(bench, ELSEWHERE, secret)).status).toBeGreaterThanOrEqual(400);
    // The file can be used as it is, by the line that was printed; here it comes from the wrong address.
    const login = /--login (\S+)/.exec(ended.stdout)?.[1] ?? '';
    const leaked = await bench.accessAs({ BAO_TOKEN: '' }, 'key', 'list', 'ci', '--login', login);
    expect(errorCode(leaked)).toBe('denied');
    expect(leaked.stderr).toContain('bound CIDRs');
    expect(errorCode(await key({}, 'issue', 'ci', '--holder', 'github'))).toBe('usage');
    expect(errorCode(await issue('github', 'github.key'))).toBe('file-exists');
    expect(await keysOf('github')).toHaveLength(1);
  });

  it('shows who has it, when it was last used and from where, and warns before it expires', async () => {
    const bench = await shared();
    expect(await keysOf('github')).toMatchObject([{ state: 'good', lastUse: null, networks: [`${HOME}/32`] }]);
    const log = await readFile(bench.live.cluster.peers[0]?.auditFile ?? '');
    await writeFile(join(bench.folder, 'audit.log.1'), gzipSync(log));
    const seen = (await listed('--audit-log', 'audit.log.1')).find(({ holder }) => holder === 'github');
    expect(seen?.lastUse?.from).toBe(HOME);
    await writeFile(join(bench.folder, 'cut.log'), log.subarray(0, 100));
    const cut = await key({}, 'list', 'ci', '--audit-log', 'cut.log');
    expect([cut.status, cut.stdout.includes('unknown'), cut.stdout.includes('not in the log')]).toEqual([
      5,
      true,
      false,
    ]);
    expect((await key({}, 'list')).status).toBe(4);
    const [soon, late] = [await key({}, 'list', 'ci', '--days', '31'), await key({}, 'list', 'ci', '--days', '29')];
    expect([soon.status, late.status], soon.stderr).toEqual([5, 0]);
    expect(soon.stdout).toContain('github');
  });

  it('says when the server ends it earlier than the role does', async () => {
    const { asRoot } = await shared();
    expect((await asRoot('POST', 'sys/auth/approle/tune', { max_lease_ttl: '10d' })).status).toBe(204);
    const ended = await issue('short', 'short.key');
    expect(ended.stderr.replaceAll(/\s+/g, ' ')).toContain('after 10d instead of 30d');
    expect((await asRoot('POST', 'sys/auth/approle/tune', { max_lease_ttl: '768h' })).status).toBe(204);
  });

  it('works on while somebody keeps trying wrong ones', async () => {
    const bench = await shared();
    for (let tries = 0; tries < 8; tries += 1) await logInFrom(bench, HOME, 'an-old-key');
    expect((await logInFrom(bench, HOME, await read('github.key'))).status).toBe(200);
  });

  it('can be wrapped for somebody, who alone opens it', async () => {
    const bench = await shared();
    const ended = await issue('erin', 'for-erin', '--wrap', '10m');
    expect(ended.status, ended.stderr).toBe(0);
    const token = await read('for-erin');
    const opened = await bench.from(HOME, 'sys/wrapping/unwrap', {}, token);
    const secret = String(at(opened.body, 'data', 'secret_id'));
    expect((await logInFrom(bench, HOME, secret)).status).toBe(200);
    expect((await bench.from(HOME, 'sys/wrapping/unwrap', {}, token)).status).toBeGreaterThanOrEqual(400);
  });

  it('is the same again for a retried job, and a new one after it was revoked', async () => {
    const once = ['--idempotency-key', 'job-1'];
    for (const file of ['one', 'two']) {
      const ended = await issue('retried', file, ...once);
      expect(ended.status, ended.stderr).toBe(0);
    }
    expect(await read('two')).toBe(await read('one'));
    const [only, ...others] = await keysOf('retried');
    expect(others).toEqual([]);
    expect((await key({}, 'revoke', 'ci', only?.accessor ?? '')).status).toBe(0);
    expect((await issue('retried', 'three', ...once)).status).toBe(0);
    expect(await read('three')).not.toBe(await read('one'));
    expect((await logInFrom(await shared(), HOME, await read('one'))).status).toBeGreaterThanOrEqual(400);
    expect((await logInFrom(await shared(), HOME, await read('three'))).status).toBe(200);
  });

  it('is one, whatever reply was lost', async () => {
    const bench = await shared();
    const wire = await startCuttingProxy(bench.live.cluster);
    const env = { BAO_ADDR: wire.address };
    const lost = { method: 'POST', fault: { kind: 'before-reply' } } as const;
    const through = (holder: string, ...more: readonly string[]): Promise<Ended> =>
      key(env, 'issue', 'ci', '--holder', holder, '--output', `${holder}.key`, ...more);
    void wire.cut({ ...lost, path: 'auth/approle/role/ci/custom-secret-id' });
    expect((await through('plain')).status).toBe(0);
    expect(await keysOf('plain')).toHaveLength(1);
    expect((await logInFrom(bench, HOME, await read('plain.key'))).status).toBe(200);
    void wire.cut({ ...lost, path: 'auth/approle/role/ci/secret-id' });
    expect((await through('wrapped', '--wrap', '5m')).status).toBe(0);
    expect(await keysOf('wrapped')).toHaveLength(1);
    // Nobody hears of the key, and nobody has it.
    void wire.cut({ ...lost, path: 'auth/approle/role/ci/custom-secret-id', times: 9 });
    const failed = await through('silent');
    expect(errorCode(failed), failed.stderr).toBe('outcome-unknown');
    expect(await keysOf('silent'), failed.stderr).toEqual([]);
    // With an idempotency key, the next try goes on where the last one was cut off.
    expect(errorCode(await through('again', '--idempotency-key', 'cut'))).toBe('outcome-unknown');
    wire.mend();
    expect((await through('again', '--idempotency-key', 'cut')).status).toBe(0);
    expect(await keysOf('again')).toHaveLength(1);
  });

  it('never works again once it was revoked, whoever was about to make it meanwhile', async () => {
    const bench = await shared();
    const wire = await startCuttingProxy(bench.live.cluster);
    const issuing = { method: 'POST', path: 'auth/approle/role/ci/custom-secret-id' } as const;
    const revokeAll = async (): Promise<void> => {
      const found = (await keysOf('raced')).map(({ accessor }) => accessor);
      expect((await key({}, 'revoke', 'ci', ...found)).status).toBe(0);
    };
    const late = (file: string): Promise<Ended> =>
      key({ BAO_ADDR: wire.address }, 'issue', 'ci', '--holder', 'raced', '--output', file, ...once);
    const once = ['--idempotency-key', 'raced'];
    // Another run gets the key first, and it is revoked, before the request of this one arrives.
    const before = async (): Promise<void> => {
      expect((await issue('raced', 'first.key', ...once)).status).toBe(0);
      await revokeAll();
    };
    void wire.cut({ ...issuing, fault: { kind: 'around', before } });
    const second = await late('second.key');
    expect(second.status, second.stderr).toBe(0);
    expect(second.stderr.replaceAll(/\s+/g, ' ')).toContain('was revoked or has expired; issued a new key');
    expect((await logInFrom(bench, HOME, await read('first.key'))).status).toBeGreaterThanOrEqual(400);
    expect((await logInFrom(bench, HOME, await read('second.key'))).status).toBe(200);
    expect(await keysOf('raced')).toHaveLength(1);
    // It is made, its reply is lost, and it is revoked before the next try.
    await revokeAll();
    void wire.cut({ ...issuing, fault: { kind: 'before-reply', after: revokeAll } });
    expect((await late('third.key')).status).toBe(0);
    expect(await keysOf('raced')).toHaveLength(1);
    expect((await logInFrom(bench, HOME, await read('second.key'))).status).toBeGreaterThanOrEqual(400);
    expect((await logInFrom(bench, HOME, await read('third.key'))).status).toBe(200);
    // Somebody else rotates it: whoever tries again is told.
    expect((await key({}, 'rotate', 'ci', '--holder', 'raced', '--output', 'rotated.key')).status).toBe(0);
    const again = await late('fourth.key');
    expect(await read('fourth.key')).toBe(await read('third.key'));
    expect(again.stderr).toContain('this API key has been rotated');
  });

  it("is issued with a warning about the holder's other valid keys", async () => {
    expect((await issue('twice', 'twice-1.key')).stderr).not.toContain('other valid key');
    const [first] = await keysOf('twice');
    const rotate = (file: string) => key({}, 'rotate', 'ci', '--holder', 'twice', '--output', file);
    expect((await rotate('twice-2.key')).stderr).not.toContain('other valid key');
    for (const ended of [await rotate('twice-3.key'), await issue('twice', 'twice-4.key')]) {
      expect(ended.status, ended.stderr).toBe(0);
      expect(ended.stderr.replaceAll(/\s+/g, ' ')).toContain(`access key revoke ci ${first?.accessor}`);
    }
  });

  it('is another one where an earlier version of quorate died before it gave it to anybody', async () => {
    const bench = await shared();
    const token = keeper['BAO_TOKEN'] ?? '';
    const ask = async (path: string, body?: unknown): Promise<unknown> => {
      const reply = await bench.from(HOME, path, body, token);
      expect(reply.status, path).toBe(200);
      return reply.body;
    };
    // That chose the secret, stored it, and had the server make a key of it.
    const secret_id = 'a-secret-that-was-chosen-before';
    await ask('auth/approle/role/ci/custom-secret-id', { secret_id, metadata: '{"holder":"before"}' });
    const entity = String(at(await ask('auth/token/lookup-self'), 'data', 'entity_id'));
    const plaintext = Buffer.from(JSON.stringify({ secret: secret_id })).toString('base64');
    const box = at(await ask(`quorate-transit/encrypt/${entity}`, { plaintext }), 'data', 'ciphertext');
    const name = createHash('sha256')
      .update(JSON.stringify(['access', 'approle', 'ci', 'before']))
      .digest('hex');
    const entry = { data: { state: 'claimed', claim: 'x', box }, options: { cas: 0 } };
    await ask(`quorate-db/data/${entity}/${name}`, entry);
    expect((await issue('before', 'before.key', '--idempotency-key', 'before')).status).toBe(0);
    expect(await keysOf('before')).toHaveLength(1);
    expect((await logInFrom(bench, HOME, secret_id)).status).toBeGreaterThanOrEqual(400);
    expect((await logInFrom(bench, HOME, await read('before.key'))).status).toBe(200);
  });

  it('is still one where a rotation was killed and tried again', async () => {
    const { folder, live } = await shared();
    expect((await issue('killed', 'killed.key')).status).toBe(0);
    const wire = await startCuttingProxy(live.cluster);
    const args = ['rotate', 'ci', '--holder', 'killed', '--idempotency-key', 'killed', '--output'];
    const env = { BAO_ADDR: wire.address, BAO_CACERT: live.cluster.caFile, ...keeper };
    const running = startQuorate(['access', 'key', ...args, 'lost.key'], { cwd: folder, env });
    const after = (): Promise<unknown> => Promise.resolve(running.child.kill('SIGKILL'));
    const path = 'auth/approle/role/ci/custom-secret-id';
    void wire.cut({ method: 'POST', path, fault: { kind: 'before-reply', after } });
    await running.ended;
    const [old, orphan, ...others] = await keysOf('killed');
    expect([old?.state, orphan?.state, others]).toEqual(['replaced', 'good', []]);
    const ended = await key({}, ...args, 'next.key');
    expect(ended.status, ended.stderr).toBe(0);
    const left = await keysOf('killed');
    expect(left).toMatchObject([{ accessor: old?.accessor, state: 'replaced' }, { replaces: old?.accessor }]);
    expect(left.map(({ accessor }) => accessor)).not.toContain(orphan?.accessor);
  });

  it('is rotated while the old one works, and ends when it was said', async () => {
    const bench = await shared();
    const rotated = await key({}, 'rotate', 'ci', '--holder', 'github', '--output', 'new.key', '--overlap', '1h');
    expect(rotated.status, rotated.stderr).toBe(0);
    for (const file of ['github.key', 'new.key']) {
      expect((await logInFrom(bench, HOME, await read(file))).status).toBe(200);
    }
    expect((await keysOf('github')).map(({ state }) => state)).toEqual(['replaced', 'good']);
    // Its time is not over.
    expect((await key({}, 'revoke', 'ci', '--replaced')).stdout).toContain('No key was revoked');
    const waited = await key(
      {},
      ...['rotate', 'ci', '--holder', 'github', '--output', 'newer.key', '--overlap', '1s', '--wait'],
    );
    expect(waited.status, waited.stderr).toBe(0);
    expect((await logInFrom(bench, HOME, await read('new.key'))).status).toBeGreaterThanOrEqual(400);
    expect((await logInFrom(bench, HOME, await read('newer.key'))).status).toBe(200);
  });

  it('stays valid during an overlap that is longer than one timer can wait', async () => {
    const bench = await shared();
    const { folder, live } = bench;
    expect((await issue('monthly', 'monthly.key')).status).toBe(0);
    const env = { ...keeper, BAO_ADDR: live.cluster.peers[0]?.address ?? '', BAO_CACERT: live.cluster.caFile };
    const args = ['rotate', 'ci', '--holder', 'monthly', '--output', 'next-month.key', '--overlap', '30d', '--wait'];
    const running = startQuorate(['access', 'key', ...args], { cwd: folder, env });
    running.child.stderr?.on('data', (chunk: Buffer) => {
      if (chunk.includes('The new key is in')) setTimeout(() => running.child.kill('SIGINT'), 1000);
    });
    const ended = await running.ended;
    expect((await logInFrom(bench, HOME, await read('monthly.key'))).status, ended.stderr).toBe(200);
    expect(errorCode(ended), ended.stderr).toBe('cancelled');
  });

  it('is revoked even if another one cannot be', async () => {
    const { live } = await shared();
    for (const holder of ['stuck', 'free']) expect((await issue(holder, `${holder}.key`)).status).toBe(0);
    const [[stuck], [free]] = [await keysOf('stuck'), await keysOf('free')];
    const wire = await startCuttingProxy(live.cluster);
    const path = 'auth/approle/role/ci/secret-id-accessor/destroy';
    void wire.cut({ method: 'POST', path, fault: { kind: 'instead', status: 500, body: { errors: ['no'] } } });
    const args = ['revoke', 'ci', stuck?.accessor ?? '', free?.accessor ?? ''];
    const ended = await key({ BAO_ADDR: wire.address }, ...args);
    expect(errorCode(ended), ended.stderr).toBe('server-error');
    expect([(await keysOf('stuck')).length, (await keysOf('free')).length]).toEqual([1, 0]);
  });

  it('is revoked, and a wrong name is no success', async () => {
    const bench = await shared();
    const [first] = await keysOf('plain');
    const ended = await key({}, 'revoke', 'ci', first?.accessor ?? '');
    expect(ended.status, ended.stderr).toBe(0);
    expect(ended.stdout).toContain('expire within 10m');
    expect((await logInFrom(bench, HOME, await read('plain.key'))).status).toBeGreaterThanOrEqual(400);
    expect(errorCode(await key({}, 'revoke', 'ci', first?.accessor ?? ''))).toBe('lease-unknown');
    const typed = await key({}, 'revoke', 'ci', await read('newer.key'));
    expect(errorCode(typed)).toBe('usage');
    expect(typed.stderr).not.toContain(await read('newer.key'));
  });
});
