// Servers: none
import { createDecipheriv } from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { findHsmKey, listHsmKeys } from '../../src/hsm/seal-keys.ts';
import { generateSealKey, generateAndTestSealKey } from '../../src/hsm/keygen.ts';
import { testSealKey } from '../../src/hsm/key-self-test.ts';
import {
  openPkcs11LibraryInChildProcess,
  type OutOfProcessPkcs11Library,
} from '../../src/hsm/pkcs11/isolated-library.ts';
import type { HsmToken } from '../../src/hsm/pkcs11/token.ts';
import type { OutOfProcessPkcs11Session } from '../../src/hsm/pkcs11/ipc-messages.ts';
import { Secret } from '../../src/core/secret.ts';
import { codeOf } from '../support/errors.ts';
import { type Manner, otherToken } from '../support/pkcs11-stub.ts';
import { SOFTHSM_MODULE, type SoftHsm, softHsm, type SoftToken } from '../support/softhsm.ts';

const signal = new AbortController().signal;
let hsm: SoftHsm;
let token: SoftToken;
let plain: OutOfProcessPkcs11Library;
let shim: Awaited<ReturnType<typeof otherToken>>;

beforeAll(async () => {
  hsm = await softHsm();
  token = await hsm.addToken('seal');
  shim = await otherToken();
  plain = await openPkcs11LibraryInChildProcess(SOFTHSM_MODULE, { env: hsm.env, signal });
  return () => {
    plain.close();
  };
});

/** A session that is logged in, on SoftHSM or on SoftHSM with the manner of another token. */
async function on<T>(
  manner: Manner | undefined,
  use: (session: OutOfProcessPkcs11Session, library: OutOfProcessPkcs11Library, token: HsmToken) => Promise<T>,
): Promise<T> {
  const library =
    manner === undefined
      ? plain
      : await openPkcs11LibraryInChildProcess(shim.path, { env: { ...hsm.env, ...shim.env(manner) }, signal });
  try {
    const found = await library.findToken({ label: 'seal' });
    return await library.withSession(found, { write: true }, async (session) => {
      await session.login(Secret.fromText(token.pin));
      return use(session, library, found);
    });
  } finally {
    if (library !== plain) library.close();
  }
}

const options = { rounds: 3, oaepHash: 'sha1' } as const;
const login = (): string[] => ['--token-label', 'seal', '--login', '--pin', token.pin];

describe('keygen', () => {
  it('makes what pkcs11-tool sees with the same attributes, under a name that nothing else has', async () => {
    await on(undefined, async (session) => {
      const made = await generateSealKey(session, { type: 'aes', bits: 256, label: 'aes-1', id: 'a1' });
      expect(made).toMatchObject({ label: 'aes-1', id: 'a1', type: 'AES-256', mechanisms: ['aes-gcm'], faults: [] });
      await generateSealKey(session, { type: 'rsa', bits: 2048, label: 'rsa-1', id: 'b1' });
      for (const again of [
        { label: 'aes-1' },
        { label: 'new', id: 'a1' },
        { label: 'rsa-1' },
        { label: 'y', id: 'b1' },
      ]) {
        expect(await codeOf(generateSealKey(session, { type: 'aes', bits: 256, ...again }))).toBe('hsm-key-exists');
      }
    });
    const seen = await hsm.tool(...login(), '--list-objects');
    const about = (label: string): string[] =>
      seen.split(/(?=^\S.* Key Object)/m).filter((part) => part.includes(label));
    expect(about('aes-1')).toHaveLength(1);
    expect(about('aes-1')[0]).toMatch(/AES length 32[\s\S]*ID: +a1\s+Usage: +encrypt, decrypt\n/);
    expect(about('aes-1')[0]).toMatch(/Access: +sensitive, always sensitive, never extra[ct]*able, local/);
    expect(about('rsa-1')).toHaveLength(2);
    expect(about('rsa-1').join('')).toMatch(
      /Usage: +decrypt\n[\s\S]*sensitive, always sensitive, never extra[ct]*able, local/,
    );
    expect(await codeOf(hsm.tool(...login(), '--read-object', '--type', 'secrkey', '--id', 'a1'))).not.toBe(
      'nothing was thrown',
    );
  });

  it('destroys again what a token made otherwise than ordered', async () => {
    await on('extractable', async (session) => {
      expect(await codeOf(generateSealKey(session, { type: 'aes', bits: 256, label: 'loose' }))).toBe('hsm-key-unfit');
    });
    await on(undefined, async (session) => {
      expect(await codeOf(findHsmKey(session, { label: 'loose' }))).toBe('hsm-key-missing');
    });
  });
});

describe('keygen on other tokens', () => {
  const aes = { type: 'aes', bits: 256 } as const;
  const rsa = { type: 'rsa', bits: 2048 } as const;

  it('makes no key that a seal could not use there', async () => {
    await on('no-gcm', async (session, library, found) => {
      const code = codeOf(generateAndTestSealKey(library, session, found, { ...aes, label: 'idle' }));
      expect(await code).toBe('hsm-mechanism-missing');
      expect(await codeOf(findHsmKey(session, { label: 'idle' }))).toBe('hsm-key-missing');
    });
  });

  it('does without what a token refuses to be told, and takes no key for a copy that it just made', async () => {
    await on('positive', async (session, library, found) => {
      const made = await generateAndTestSealKey(library, session, found, { ...rsa, label: 'positive' });
      // SoftHSM does no other.
      expect(made).toMatchObject({ key: { mechanisms: ['rsa-oaep'] }, oaepHash: 'sha1' });
      for (const half of [made.key.key, made.key.publicKey]) if (half !== undefined) await session.destroyKey(half);
    });
    await on('forgetful', async (session, library, found) => {
      const { key } = await generateAndTestSealKey(library, session, found, { ...aes, label: 'forgotten' });
      expect(key.faults).toEqual([]);
      await session.destroyKey(key.key);
    });
  });
});

describe('the search for a key', () => {
  it('reads no other key than the one that is meant', async () => {
    await on(undefined, async (session) => {
      const asked: string[] = [];
      const watched = new Proxy(session, {
        get(target, name, receiver) {
          asked.push(String(name));
          return Reflect.get(target, name, receiver) as unknown;
        },
      });
      await findHsmKey(watched, { label: 'aes-1' });
      await findHsmKey(watched, { id: 'b1' });
      expect(asked).toEqual(['findKeys', 'findKeys']);
    });
  });
});

describe('the trial of a key', () => {
  it('passes on a key of pkcs11-tool that cannot be read out, and refuses one that can', async () => {
    await hsm.addKey(token, 'AES:32', 'tool', 'c1', '--sensitive', '--usage-decrypt', '--private');
    await hsm.addKey(token, 'AES:32', 'open', 'c2', '--extractable');
    // As the documentation of OpenBao makes its key: not called sensitive, and never to be read out.
    await hsm.addKey(token, 'AES:32', 'plain', 'c3');
    await on(undefined, async (session, library) => {
      const result = await testSealKey(library, session, await findHsmKey(session, { label: 'tool' }), options);
      expect(result).toMatchObject({ mechanism: 'CKM_AES_GCM', rounds: 3 });
      expect(result.refused).toEqual(['ciphertext', 'tag', 'IV', 'additional data']);
      expect(result.encrypt.median).toBeGreaterThan(0);
      expect(await codeOf(testSealKey(library, session, await findHsmKey(session, { id: 'c2' }), options))).toBe(
        'hsm-key-unfit',
      );
      await testSealKey(library, session, await findHsmKey(session, { label: 'plain' }), options);
    });
  });

  it.each(['own-iv', 'strict-iv'] as const)('uses the IV of a token that chooses it (%s)', async (manner) => {
    await on(manner, async (session, library) => {
      const key = await findHsmKey(session, { label: 'aes-1' });
      expect((await session.encryptGcm(key.key, Uint8Array.of(1))).iv[0]).toBe(0xee);
      expect(await testSealKey(library, session, key, options)).toMatchObject({ rounds: 3 });
    });
  });

  it('goes on where a decryption that was refused stays active', async () => {
    await on('stuck', async (session, library) => {
      expect(await testSealKey(library, session, await findHsmKey(session, { label: 'aes-1' }), options)).toMatchObject(
        {
          refused: ['ciphertext', 'tag', 'IV', 'additional data'],
        },
      );
    });
  });

  it('finds the IV that a token appends to the ciphertext', async () => {
    await on('appended-iv', async (session, library) => {
      const key = await findHsmKey(session, { label: 'aes-1' });
      const { iv, ciphertext } = await session.encryptGcm(key.key, Uint8Array.of(1));
      expect([iv.length, ciphertext.length]).toEqual([16, 17]);
      expect(await testSealKey(library, session, key, options)).toMatchObject({ rounds: 3 });
    });
  });

  it('encrypts with a public key whose token only decrypts', async () => {
    await on('decrypts-only', async (session, library) => {
      const pair = await findHsmKey(session, { label: 'rsa-1' });
      expect(await testSealKey(library, session, pair, options)).toMatchObject({ rounds: 3 });
      await expect(testSealKey(library, session, pair, { ...options, oaepHash: 'sha256' })).rejects.toMatchObject({
        code: 'hsm-mechanism-missing',
        hint: expect.stringContaining('rsa_oaep_hash = "sha1"') as string,
      });
      const { key, publicKey } = pair;
      if (publicKey === undefined) throw new Error('there is no public key');
      const text = await session.encryptOaep(publicKey, Uint8Array.of(1, 2), 'sha1');
      expect(await session.decryptOaep(key, text, 'sha1')).toEqual(Uint8Array.of(1, 2));
      expect(await codeOf(session.encryptOaep(publicKey, Uint8Array.of(1), 'sha1', { onToken: true }))).toBe(
        'hsm-mechanism-missing',
      );
    });
  });

  it('makes what others can decrypt: OpenSSL with the same AES key, pkcs11-tool with the RSA key', async () => {
    const text = new TextEncoder().encode('what the server keeps');
    const [gcm, oaep] = await on(undefined, async (session) => {
      const open = await findHsmKey(session, { label: 'open' });
      const { publicKey } = await findHsmKey(session, { label: 'rsa-1' });
      if (publicKey === undefined) throw new Error('there is no public key');
      return [await session.encryptGcm(open.key, text), await session.encryptOaep(publicKey, text, 'sha1')] as const;
    });
    const value = join(hsm.folder, 'value');
    await hsm.tool(...login(), '--read-object', '--type', 'secrkey', '--id', 'c2', '--output-file', value);
    const decipher = createDecipheriv('aes-256-gcm', await readFile(value), gcm.iv);
    decipher.setAuthTag(gcm.ciphertext.subarray(-16));
    const plain = Buffer.concat([decipher.update(gcm.ciphertext.subarray(0, -16)), decipher.final()]);
    expect(plain.toString()).toBe('what the server keeps');

    const [from, to] = [join(hsm.folder, 'from'), join(hsm.folder, 'to')];
    await writeFile(from, oaep);
    const mechanism = ['--mechanism', 'RSA-PKCS-OAEP', '--hash-algorithm', 'SHA-1', '--mgf', 'MGF1-SHA1'];
    await hsm.tool(...login(), '--decrypt', '--id', 'b1', ...mechanism, '--input-file', from, '--output-file', to);
    expect(await readFile(to, 'utf8')).toBe('what the server keeps');
  });
});

it('names the keys that are there when the one that is meant is not', async () => {
  await on(undefined, async (session) => {
    expect((await listHsmKeys(session)).map(({ label }) => label)).toEqual(['aes-1', 'open', 'plain', 'rsa-1', 'tool']);
    await expect(findHsmKey(session, { label: 'none' })).rejects.toMatchObject({ hint: /"aes-1", "open"/ });
    expect(await codeOf(findHsmKey(session, {}))).toBe('hsm-key-ambiguous');
  });
});
