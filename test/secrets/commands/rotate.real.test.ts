// Servers: openbao, vault, vault-1.21
import { existsSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { at } from '../../support/http.ts';
import { sharedKv } from '../../support/kv.ts';
import { errorCode, quorate, startQuorate } from '../../support/quorate.ts';
import { SERVER } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';

describe(`secrets rotate on ${SERVER}`, () => {
  const shared = sharedKv();
  const METADATA = { 'owner': 'payments', 'rotate-every': '90d' };
  const args = (script: string, options: readonly string[] = []): readonly string[] => [
    ...['secrets', 'rotate', 'secret/shop', ...options, '--', 'sh', '-c', script],
  ];
  const rotate = (script: string, options: readonly string[] = [], env = shared().env()) =>
    quorate(args(script, options), { cwd: shared().folder, env });
  const stored = async (): Promise<{ version: unknown; data: unknown }> => {
    const { body } = await shared().admin('GET', 'secret/data/shop');
    return { version: at(body, 'data', 'metadata', 'version'), data: at(body, 'data', 'data') };
  };
  const put = (data: object): Promise<unknown> => shared().admin('POST', 'secret/data/shop', { data });
  const file = (name: string): string => join(shared().folder, name);
  /** A program for `--undo`, which keeps what it is given. */
  const undo = async (): Promise<string> => {
    await writeFile(file('undo'), '#!/bin/sh\ncat > undone; echo undone-key\n', { mode: 0o700 });
    return file('undo');
  };

  beforeEach(async () => {
    await shared()
      .admin('DELETE', 'secret/metadata/shop')
      .catch(() => undefined);
    await put({ 'api-key': 'old-key', 'user': 'shop' });
    await shared().admin('POST', 'secret/metadata/shop', { custom_metadata: METADATA });
    for (const name of ['undone', 'started', 'go']) await rm(file(name), { force: true });
  });

  it('stores what the program makes of the old value; other fields and the metadata stay', async () => {
    const ended = await rotate('echo "{\\"api-key\\": \\"new-$API_KEY-$USER\\"}"; env | grep -c _TOKEN= >&2 || true');
    expect(ended.status, ended.stderr).toBe(0);
    expect(ended).toMatchObject({
      stdout: 'rotated  secret/shop, version 2\n',
      stderr: '0\nstoring the new value ...\n',
    });
    expect(await stored()).toEqual({ version: 2, data: { 'api-key': 'new-old-key-shop', 'user': 'shop' } });
    const { body } = await shared().admin('GET', 'secret/metadata/shop');
    expect(at(body, 'data', 'custom_metadata')).toEqual(METADATA);
  });

  it.each([
    ['fails', 'echo \'{"api-key": "new-key"}\'; exit 3'],
    ['is ended by a signal', 'echo \'{"api-key": "new-key"}\'; kill $$'],
    ['prints something else', 'echo new-key'],
    ['prints an empty field', 'echo \'{"api-key": null}\''],
    ["prints an API's error", 'echo \'{"error": "rate limited"}\''],
    ["prints the variable's name for the field", 'echo \'{"API_KEY": "new-key"}\''],
    ['adds a field to the old value', 'echo \'{"api-key": "old-key", "error": "busy"}\''],
    ['prints the old value', 'echo \'{"api-key": "old-key"}\''],
  ])('writes nothing when the program %s', async (_, script) => {
    const ended = await rotate(script, ['--undo', await undo()]);
    expect([ended.status, errorCode(ended)], ended.stderr).toEqual([2, 'program-failed']);
    expect(ended.stdout + ended.stderr).not.toMatch(/new-key|old-key/);
    expect(await stored()).toEqual({ version: 1, data: { 'api-key': 'old-key', 'user': 'shop' } });
    // It could be the value that is in use.
    expect(existsSync(file('undone'))).toBe(false);
  });

  it('lets one of two win, and has the value of the other taken back', async () => {
    const script = 'touch started; while [ ! -e go ]; do sleep 0.1; done; echo \'{"api-key": "slow-key"}\'';
    const options = { cwd: shared().folder, env: shared().env() };
    const slow = startQuorate(args(script, ['--undo', await undo()]), options);
    await waitUntil('the program runs', () => existsSync(file('started')));
    expect((await rotate('echo \'{"api-key": "quick-key"}\'')).status).toBe(0);
    await writeFile(file('go'), '');
    const ended = await slow.ended;
    expect([ended.status, errorCode(ended)], ended.stderr).toEqual([2, 'secret-conflict']);
    expect(ended.stderr.replaceAll(/\s+/g, ' ')).toContain('revoked the new value');
    expect(ended.stdout + ended.stderr).not.toMatch(/slow-key|undone-key/);
    expect(await readFile(file('undone'), 'utf8')).toBe('{"api-key": "slow-key"}\n');
    expect(await stored()).toMatchObject({ version: 2, data: { 'api-key': 'quick-key' } });
  });

  it('says what to do with a value that is left', async () => {
    const write =
      'curl -s --cacert "$BAO_CACERT" -H "X-Vault-Token: $T" "$BAO_ADDR/v1/secret/data/shop" -d "$D" > /dev/null';
    const env = { ...shared().env(), T: shared().live.rootToken, D: '{"data": {"api-key": "theirs"}}' };
    for (const options of [[], ['--undo', 'false'], ['--undo', './no-such-program']]) {
      const ended = await rotate(`${write}; echo '{"api-key": "new-key"}'`, options, env);
      expect([ended.status, errorCode(ended)], ended.stderr).toEqual([2, 'secret-conflict']);
      expect(ended.stderr.replaceAll(/\s+/g, ' ')).toContain('still valid: revoke it in the system that issued it');
    }
  });

  it.each(['before-request', 'before-reply', 'internal-error'] as const)(
    'writes one version when the wire fails: %s',
    async (kind) => {
      const wire = await startCuttingProxy(shared().live.cluster);
      const struck = wire.cut({ method: 'POST', path: 'secret/data/shop', fault: { kind } });
      const env = { ...shared().env(), BAO_ADDR: wire.address };
      const ended = await rotate('echo \'{"api-key": "new-key"}\'', [], env);
      expect(ended.status, ended.stderr).toBe(0);
      await struck;
      expect(await stored()).toMatchObject({ version: 2, data: { 'api-key': 'new-key' } });
    },
  );

  it('starts no program whose value could not be stored', async () => {
    const { env, tokenFor, admin } = shared();
    const reader = env(await tokenFor('path "secret/data/shop" { capabilities = ["read"] }'));
    const denied = await rotate('touch started', [], reader);
    expect([denied.status, errorCode(denied)], denied.stderr).toEqual([4, 'denied']);
    await admin('DELETE', 'secret/data/shop');
    expect(errorCode(await rotate('touch started'))).toBe('server-error');
    expect(existsSync(file('started'))).toBe(false);
  });

  it('waits for no program that the first one left running, once it gets a signal', async () => {
    const script =
      'sleep 60 2> /dev/null & echo $! > left; echo \'{"api-key": "new-key"}\'; echo $$ > program; touch started';
    const running = startQuorate(args(script), { cwd: shared().folder, env: shared().env() });
    await waitUntil('the program has started', () => existsSync(file('started')));
    const program = `/proc/${(await readFile(file('program'), 'utf8')).trim()}`;
    await waitUntil('the program has ended', () => !existsSync(program));
    running.child.kill('SIGTERM');
    const ended = await running.ended;
    process.kill(Number(await readFile(file('left'), 'utf8')));
    expect(ended.status, ended.stderr).toBe(0);
    expect(await stored()).toMatchObject({ version: 2, data: { 'api-key': 'new-key' } });
  });
});
