import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { mkdir, stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { ensurePrivateFolder } from '../../../src/core/files/make-folder.ts';
import { codeOf } from '../../support/errors.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-folders-'));
afterAll(() => {
  rmSync(folder, { recursive: true });
});

const mode = async (path: string): Promise<number> => (await stat(path)).mode & 0o777;

it('makes a folder and those above it, for their owner alone', async () => {
  await ensurePrivateFolder(join(folder, 'a/b/c'));
  expect(await Promise.all(['a', 'a/b', 'a/b/c'].map((name) => mode(join(folder, name))))).toEqual([
    0o700, 0o700, 0o700,
  ]);
});

it('leaves one that is there as it is, and bears to be outrun', async () => {
  await mkdir(join(folder, 'open'), { mode: 0o755 });
  await ensurePrivateFolder(join(folder, 'open'));
  expect(await mode(join(folder, 'open'))).toBe(0o755);
  await Promise.all(Array.from({ length: 8 }, () => ensurePrivateFolder(join(folder, 'race/of/several'))));
  expect(await mode(join(folder, 'race/of/several'))).toBe(0o700);
});

it.each([
  ['a file', 'file'],
  ['below a file', 'file/below'],
  ['far below a file', 'file/far/below'],
])('refuses %s', async (_, path) => {
  writeFileSync(join(folder, 'file'), '');
  expect(await codeOf(ensurePrivateFolder(join(folder, path)))).toBe('file-invalid');
});

it.each(['/proc/quorate', '/proc/quorate/records'])('ends where no folder can be made: %s', async (path) => {
  expect(await codeOf(ensurePrivateFolder(path))).toBe('file-invalid');
});
