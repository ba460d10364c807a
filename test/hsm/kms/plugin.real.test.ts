// Servers: openbao (the free edition of Vault has no HSM seals)
import { readdir, readFile } from 'node:fs/promises';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { KmsPluginClient } from '../../../src/hsm/kms/plugin-client.ts';
import type { InstalledPlugin } from '../../../src/hsm/kms/install.ts';
import { encodeProtobuf } from '../../../src/core/protobuf.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import {
  endPlugins,
  installed,
  launched,
  oneToken,
  sealTokens,
  severalTokens,
  slowLibrary,
  type SlowLibrary,
} from '../../support/kms.ts';
import { isRunning } from '../../support/processes.ts';
import { softHsm, type SoftHsm, type SoftToken } from '../../support/softhsm.ts';
import { waitUntil } from '../../support/wait.ts';

let program: InstalledPlugin;
let hsm: SoftHsm;
let tokens: SoftToken[];
let slow: SlowLibrary;

beforeAll(async () => {
  program = await installed();
  hsm = await softHsm();
  slow = await slowLibrary();
  tokens = await sealTokens(hsm, 'hsm-a', 'hsm-b', 'hsm-c');
});

afterEach(endPlugins);

const token = (index: number): SoftToken => tokens[index]!;
const ROOT_KEY = new TextEncoder().encode('the root key, 32 bytes of it ...');
const PROGRAM_FAILED = 'program-failed';

async function warnings(plugin: KmsPluginClient, text: string): Promise<void> {
  await waitUntil(`a warning: ${text}`, () =>
    plugin.log.some((one) => one.level === 'warn' && one.message.includes(text)),
  );
}

describe('the plugin with one token', () => {
  it('encrypts and decrypts, by AES-GCM on the token, also after the signals that a whole group or unit gets', async () => {
    const plugin = await launched(program, hsm.env, oneToken(token(0)));
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGUSR1'] as const) process.kill(plugin.pid ?? 0, signal);
    await plugin.init();
    const blob = await plugin.encrypt(ROOT_KEY);
    expect(await plugin.decrypt(blob)).toEqual(ROOT_KEY);
    expect([await plugin.type(), await plugin.keyId()]).toEqual(['quorate-kms', blob.keyId]);
    const changed = {
      ...blob,
      ciphertext: Uint8Array.from(blob.ciphertext, (byte, index) => (index === 3 ? byte ^ 1 : byte)),
    };
    await expect(plugin.decrypt(changed)).rejects.toMatchObject({ code: PROGRAM_FAILED });
    // As the protocol has it.
    await expect(plugin.call('/pb.Wrapper/None', encodeProtobuf())).rejects.toMatchObject({
      message: 'function not implemented',
    });
    await expect(plugin.call('/pb.Wrapper/Type', encodeProtobuf([1, 'nobody']))).rejects.toMatchObject({
      message: 'instance not found',
    });
    expect(await plugin.stop()).toBe(true);
  });

  it('does so with an RSA pair too, and moves to a new key while the old one still decrypts', async () => {
    await hsm.addKey(token(0), 'rsa:2048', 'pair', '02', '--sensitive');
    const rsa = { key_label: 'pair', mechanism: 'CKM_RSA_PKCS_OAEP', rsa_oaep_hash: 'sha1' };
    const plugin = await launched(program, hsm.env, oneToken(token(0), rsa));
    const old = await plugin.encrypt(ROOT_KEY);
    await plugin.finalize();
    await plugin.setConfig(oneToken(token(0)));
    expect(await plugin.decrypt(old)).toEqual(ROOT_KEY);
    // By this the server knows that it has to encrypt anew.
    expect(await plugin.keyId()).not.toBe(old.keyId);
  });

  it('tries again what may have failed by chance, and the server hears nothing of it', async () => {
    const plugin = await launched(program, { ...hsm.env, ...slow.env }, oneToken(token(0), { lib: slow.lib }));
    await plugin.init();
    slow.failOnce();
    expect(await plugin.decrypt(await plugin.encrypt(ROOT_KEY))).toEqual(ROOT_KEY);
    expect(slow.isToFail()).toBe(false);
    expect(plugin.log.filter(({ level }) => level !== 'info')).toEqual([]);
  });

  it('gives up a library that hangs after the time-out, and goes on when it answers again', async () => {
    const env = { ...hsm.env, ...slow.env };
    const plugin = await launched(program, env, oneToken(token(0), { lib: slow.lib, timeout: '2' }));
    await plugin.init();
    slow.hang();
    try {
      await expect(plugin.encrypt(ROOT_KEY)).rejects.toMatchObject({
        message: expect.stringContaining('no response within 2 s: the PKCS#11 library is hanging') as string,
      });
      await expect(plugin.encrypt(ROOT_KEY)).rejects.toMatchObject({
        message: expect.stringMatching(/library has not responded for \d+ s/) as string,
      });
    } finally {
      slow.goOn();
    }
    const blob = await waitUntil('the token answers', () => plugin.encrypt(ROOT_KEY).catch(() => undefined));
    expect(await plugin.decrypt(blob)).toEqual(ROOT_KEY);
  });

  it('gives back what it no longer needs when it rests', async () => {
    const plugin = await launched(program, hsm.env, oneToken(token(0)));
    for (let round = 0; round < 20; round += 1) await plugin.decrypt(await plugin.encrypt(ROOT_KEY));
    const mostAndNow = async (): Promise<readonly [number, number]> => {
      const status = await readFile(`/proc/${String(plugin.pid)}/status`, 'utf8');
      return [Number(/VmHWM:\s+(\d+) kB/.exec(status)?.[1]), Number(/VmRSS:\s+(\d+) kB/.exec(status)?.[1])];
    };
    await waitUntil('it holds less than it did by 1.5 MB', async () => {
      const [most, now] = await mostAndNow();
      return now < most - 1_500;
    });
    expect(await plugin.decrypt(await plugin.encrypt(ROOT_KEY))).toEqual(ROOT_KEY);
  });

  it('ends in time although its library hangs, and leaves no folder', async () => {
    const env = { ...hsm.env, ...slow.env, TMPDIR: await temporaryFolder() };
    const plugin = await launched(program, env, oneToken(token(0), { lib: slow.lib, timeout: '2' }));
    await plugin.init();
    expect(await readdir(env.TMPDIR)).toHaveLength(1);
    slow.hang();
    try {
      await expect(plugin.encrypt(ROOT_KEY)).rejects.toMatchObject({ code: PROGRAM_FAILED });
      expect(await plugin.stop()).toBe(true);
    } finally {
      slow.goOn();
    }
    expect(await readdir(env.TMPDIR)).toEqual([]);
    expect(isRunning(plugin.pid ?? 0)).toBe(false);
  });
});

describe('the plugin with 2 of 3 tokens', () => {
  it('does without one that hangs in a library of its own', async () => {
    const mixed = severalTokens(tokens, 2, { token3_lib: slow.lib, encrypt_min: '2', timeout: '6' });
    const plugin = await launched(program, { ...hsm.env, ...slow.env }, mixed);
    const blob = await plugin.encrypt(ROOT_KEY);
    slow.hang();
    try {
      const started = performance.now();
      expect(await plugin.decrypt(blob)).toEqual(ROOT_KEY);
      expect(performance.now() - started).toBeLessThan(5_900);
      await plugin.encrypt(ROOT_KEY);
      await warnings(plugin, 'degraded: encrypted with 2 of 3 tokens (hsm-c/seal: no response within 6 s');
    } finally {
      slow.goOn();
    }
    await waitUntil('all three answer', async () => (await plugin.encrypt(ROOT_KEY)).keyId === blob.keyId);
  });

  it('encrypts with all or not at all where the stanza does not say otherwise', async () => {
    const plugin = await launched(program, hsm.env, severalTokens(tokens, 2));
    const blob = await plugin.encrypt(ROOT_KEY);
    await hsm.takeAway(token(2));
    try {
      await plugin.stop();
      const again = await launched(program, hsm.env, severalTokens(tokens, 2));
      await expect(again.encrypt(ROOT_KEY)).rejects.toMatchObject({
        message: 'encryption needs 3 of 3 tokens, 2 responded (hsm-c/seal: there is no token with label "hsm-c")',
      });
      expect(await again.decrypt(blob)).toEqual(ROOT_KEY);
    } finally {
      await hsm.putBack(token(2));
    }
  });

  it('starts without an HSM that cannot be reached, and takes it when it can be', async () => {
    slow.reachable(false);
    const mixed = severalTokens(tokens, 2, { token3_lib: slow.lib, encrypt_min: '2' });
    const plugin = await launched(program, { ...hsm.env, ...slow.env }, mixed);
    expect((await plugin.encrypt(ROOT_KEY)).keyId).not.toContain('hsm-c');
    const said = { level: 'info', message: 'from a PKCS#11 library: libslow: no route to the HSM' };
    await waitUntil('its library is heard', () => plugin.log.some(({ message }) => message === said.message));
    expect(plugin.log).toContainEqual(said);
    slow.reachable(true);
    await waitUntil('it takes part', async () => (await plugin.encrypt(ROOT_KEY)).keyId.includes('hsm-c'));
    await plugin.stop();
    // The library has printed the PIN at each login.
    const log = plugin.log.map(({ message }) => message).join('\n');
    expect(log).not.toContain(token(2).pin);
    expect(log).not.toContain('pPin');
  });

  it('leaves one alone that is away, and those in peace that are not, until it is back', async () => {
    const stanza = severalTokens(tokens, 1, { lib: slow.lib, encrypt_min: '1' });
    const plugin = await launched(program, { ...hsm.env, ...slow.env }, stanza);
    const { keyId } = await plugin.encrypt(ROOT_KEY);
    await hsm.takeAway(token(2));
    try {
      const before = slow.logins();
      for (let round = 0; round < 10; round += 1) await plugin.decrypt(await plugin.encrypt(ROOT_KEY));
      expect(slow.logins()).toBe(before);
    } finally {
      await hsm.putBack(token(2));
    }
    await waitUntil('all take part', async () => (await plugin.encrypt(ROOT_KEY)).keyId === keyId);
  });

  it('loads where one of the libraries is broken, and refuses where too many are', async () => {
    const broken = { token3_lib: '/nowhere/lib.so' };
    await launched(program, hsm.env, severalTokens(tokens, 2, broken));
    await expect(
      launched(program, hsm.env, severalTokens(tokens, 2, { ...broken, token2_lib: program.path })),
    ).rejects.toMatchObject({
      message: expect.stringMatching(
        /hsm-b\/seal: .*it is not a library for this machine; hsm-c\/seal: \/nowhere\/lib\.so: there is no such file/,
      ) as string,
    });
  });
});
