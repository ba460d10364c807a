import { beforeAll, describe, expect, it } from 'vitest';
import { callPeer } from '../../support/cluster.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { mountKv, sharedKv } from '../../support/kv.ts';
import { errorCode, quorate } from '../../support/quorate.ts';
import { FLAVOUR, SERVER } from '../../support/server.ts';

interface Result {
  readonly secrets: readonly { readonly path: string; readonly state: string; readonly owner: string | null }[];
  readonly unread: readonly { readonly path: string; readonly why: string }[];
  readonly examined: number;
}

describe(`secrets due on ${SERVER}`, () => {
  const shared = sharedKv();
  const put = async (path: string, custom_metadata?: object): Promise<void> => {
    const { admin } = shared();
    await admin('POST', `secret/data/${path}`, { data: { 'api-key': 'never-read' } });
    if (custom_metadata !== undefined) await admin('POST', `secret/metadata/${path}`, { custom_metadata });
  };
  const due = (args: readonly string[], env = shared().env()) =>
    quorate(['secrets', 'due', ...args], { cwd: shared().folder, env });
  const resultOf = async (args: readonly string[], env = shared().env()) => {
    const { status, stdout, stderr } = await due([...args, '--format', 'json'], env);
    return { status, stderr, result: JSON.parse(stdout) as Result };
  };
  const pathsOf = ({ secrets }: Result): readonly string[] => secrets.map(({ path }) => path);

  beforeAll(async () => {
    const { admin } = shared();
    await put('good', { 'owner': 'team-a', 'rotate-every': '90d' });
    await put('team/old', { 'owner': 'team-b', 'rotate-every': '0d' });
    await put('team/deep/er/odd%20name%3F%23%25', { owner: 'team-c' });
    await put('team/unclear', { 'owner': 'team-b', 'rotate-every': 'often' });
    await put('team/gone', { 'rotate-every': '0d' });
    await admin('DELETE', 'secret/data/team/gone');
    await mountKv(shared().live, 'quorate');
    await admin('POST', 'quorate/data/ceremony-lock', { data: {} });
    await admin('POST', 'sys/mounts/empty', { type: 'kv', options: { version: '2' } });
  });

  it('lists what is old, in a whole store or a folder, and reads no value', async () => {
    const wire = await startCuttingProxy(shared().live.cluster);
    const { status, stderr, result } = await resultOf(['secret'], { ...shared().env(), BAO_ADDR: wire.address });
    expect(status, stderr).toBe(5);
    expect(result).toMatchObject({ examined: 4, unread: [] });
    expect(result.secrets.map(({ path, state }) => [path, state])).toEqual([
      ['secret/team/old', 'due'],
      ['secret/team/unclear', 'unclear'],
    ]);
    expect(wire.requests.filter((request) => request.includes('/data/'))).toEqual([]);
    expect((await resultOf(['secret/team/deep/'])).status).toBe(0);
    expect(await due(['secret/good'])).toMatchObject({ status: 0, stdout: '' });
    const everywhere = (await resultOf([])).result;
    expect([everywhere.examined, everywhere.secrets.length]).toEqual([4, 2]);
    expect((await resultOf(['empty'])).status).toBe(0);
  });

  it('judges by options what secrets do not say themselves', async () => {
    const deep = 'secret/team/deep/';
    expect((await resultOf([deep, '--every', '0d'])).status).toBe(5);
    expect((await resultOf([deep, '--every', '30d', '--within', '40d'])).result.secrets[0]?.state).toBe('soon');
    await put('nobodys');
    expect((await resultOf(['secret/nobodys'])).status).toBe(0);
    const owned = await resultOf(['secret/nobodys', 'secret/good', '--require-owner']);
    expect([owned.status, pathsOf(owned.result)]).toEqual([5, ['secret/nobodys']]);
    const all = await due([deep, 'secret/team/old', '--all']);
    expect(all.stdout).toMatch(/^secret\/team\/deep\/er\/odd name\?#% +team-c +no rotate-every /m);
    expect(all.stdout).toMatch(/^secret\/team\/old +team-b +overdue by /m);
    expect(errorCode(await due(['secret', '--every', 'often']))).toBe('usage');
  });

  it('names what it could not look at, and does not take it for good', async () => {
    const { admin, tokenFor, env } = shared();
    await put('locked/one', { 'rotate-every': '90d' });
    await admin('POST', 'sys/mounts/old', { type: 'kv', options: { version: '1' } });
    const rules = [
      'path "secret/metadata/*" { capabilities = ["list", "read"] }',
      'path "secret/metadata/locked/*" { capabilities = ["deny"] }',
      'path "secret/metadata/good" { capabilities = ["deny"] }',
    ];
    const limited = env(await tokenFor(rules.join('\n')));
    const { status, result } = await resultOf(['secret'], limited);
    expect(status).toBe(5);
    expect(result.unread.toSorted((a, b) => a.path.localeCompare(b.path))).toEqual([
      { path: 'secret/good', why: 'denied' },
      // Vault lists a folder whose contents are denied.
      { path: FLAVOUR === 'openbao' ? 'secret/locked/' : 'secret/locked/one', why: 'denied' },
    ]);
    const missing = await due(
      ['secret/nowhere/', 'secret/no-such', 'old', 'no-such-store', 'secret/team/deep/'],
      limited,
    );
    expect(missing.status).toBe(5);
    const said = missing.stderr.replaceAll(/\s+/g, ' ');
    expect(said).toContain('not checked: secret/nowhere/ (not there)');
    expect(said).toContain('not checked: secret/no-such (not there)');
    expect(said).toContain('not checked: old (denied, or there is no such store)');
    expect(said).toContain('not checked: no-such-store (denied, or there is no such store)');
    expect((await resultOf(['old'])).result.unread).toEqual([
      { path: 'old', why: 'a store of version 1 has no metadata' },
    ]);
  });

  it('fails where the login ends in the midst of it', async () => {
    const { live, env, tokenFor } = shared();
    const token = await tokenFor('path "secret/*" { capabilities = ["list", "read"] }');
    const wire = await startCuttingProxy(live.cluster);
    const revoke = () => callPeer(live.cluster, 0, 'POST', 'auth/token/revoke-self', { token });
    void wire.cut({ path: 'secret/metadata/good', fault: { kind: 'around', before: revoke } });
    const ended = await due(['secret'], { ...env(token), BAO_ADDR: wire.address });
    expect([ended.status, errorCode(ended)], ended.stderr).toEqual([4, 'denied']);
    const before = await due(['secret'], env(token));
    expect([before.status, errorCode(before)], before.stderr).toEqual([4, 'denied']);
  });
});
