import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { toFileError, isFileSystemError } from '../../../src/core/files/file-errors.ts';
import {
  writeNewFileWithCallback,
  readSecretFromFd,
  readSecretFile,
  readTextFile,
} from '../../../src/core/files/files.ts';
import { codeOf } from '../../support/errors.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-files-'));
afterAll(() => {
  rmSync(folder, { recursive: true });
});

function fault(code: string): Error {
  return Object.assign(new Error('made up'), { code, syscall: 'write' });
}

describe('a new file', () => {
  it('is there with what was written, for its owner alone', async () => {
    const path = join(folder, 'good');
    expect(await writeNewFileWithCallback(path, (handle) => handle.writeFile('text').then(() => 7))).toBe(7);
    expect([await readFile(path, 'utf8'), (await stat(path)).mode & 0o777]).toEqual(['text', 0o600]);
    expect(await codeOf(writeNewFileWithCallback(path, () => Promise.resolve()))).toBe('file-exists');
    expect(await readFile(path, 'utf8')).toBe('text');
  });

  it.each([
    ['the disk is full', fault('ENOSPC'), 'file-invalid'],
    ['something else fails', new QuorateError('denied', 'no'), 'denied'],
  ])('is gone again when %s, so that it can be tried again', async (_, error, code) => {
    const path = join(folder, 'bad');
    const failing = writeNewFileWithCallback(path, async (handle) => {
      await handle.writeFile('half');
      throw error;
    });
    expect(await codeOf(failing)).toBe(code);
    expect(await readdir(folder)).not.toContain('bad');
  });
});

it('tells a full disk, with what to do, and lets faults of quorate be faults', () => {
  expect(isFileSystemError(fault('ENOSPC'))).toBe(true);
  expect(toFileError('x', fault('ENOSPC'))).toMatchObject({ code: 'file-invalid', hint: expect.any(String) as string });
  for (const error of [
    new TypeError('x'),
    Object.assign(new Error('x'), { code: 'ENOSPC' }),
    fault('EWHATEVER'),
    undefined,
  ])
    expect(isFileSystemError(error)).toBe(false);
});

it.each([
  ['a private key', '-----BEGIN EC PRIVATE KEY-----\nMHcCAQEEIC/x\n-----END EC PRIVATE KEY-----'],
  ['a certificate', '-----BEGIN CERTIFICATE-----\nMIIB//x'],
  ['a key or a certificate', Buffer.from('-----BEGIN PRIVATE KEY-----\n').toString('base64')],
  ['a JSON Web Token', `eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJ4In0.${'c2ln'.repeat(9)}`],
  ['a token', 's.Qm3xZ8rT1vKp7LwN2cYb5HdA'],
  ['a value that looks like a share or a token', 'ab'.repeat(33)],
  ['multi-line text', 'one\ntwo'],
])('names %s in place of a path by its kind, and does not repeat it', async (kind, given) => {
  for (const path of [given, join(folder, given)]) {
    const error = await readTextFile(path).catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ message: `expected a file path, but got ${kind} (not shown)` });
  }
});

it('shows the name of a missing file, unless it may be the secret that belongs in it', async () => {
  const said = async (path: string) => readSecretFile(path).then(String, (error: unknown) => (error as Error).message);
  for (const path of [join(folder, 'none'), resolve('none.key'), resolve('src/none')])
    expect(await said(path)).toBe(`${path} does not exist`);
  for (const path of ['hunter2', resolve('4711'), 'not/here']) expect(await said(path)).not.toContain(path.slice(-4));
});

it('reads a file whole whose size the kernel does not tell', async () => {
  expect(await readTextFile('/proc/self/status')).toMatch(/^Name:[^]*\nThreads:\t\d/);
});

describe('a secret', () => {
  const ways = {
    'a file': (path: string, form?: 'text' | 'bytes') => readSecretFile(path, omitUndefined({ form })),
    'a descriptor': async (path: string, form?: 'text' | 'bytes') => {
      const descriptor = openSync(path, 'r');
      try {
        return await readSecretFromFd(descriptor, omitUndefined({ form }));
      } finally {
        closeSync(descriptor);
      }
    },
  };

  it.each(Object.entries(ways))(
    'from %s keeps all its bytes, unless it is text with line ends behind it',
    async (_, read) => {
      const path = join(folder, 'secret');
      for (const end of ['\n', '\r\n', '\r', '\n\n']) {
        await writeFile(path, `text${end}`, { mode: 0o600 });
        expect((await read(path, 'bytes')).exposeText()).toBe(`text${end}`);
        expect((await read(path)).exposeText()).toBe('text');
        await writeFile(path, `\ufefftext${end}`, 'utf16le');
        expect((await read(path)).exposeText()).toBe('text');
      }
    },
  );
});
