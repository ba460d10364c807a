import { createHash } from 'node:crypto';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { ExpectedPromptInput } from '../../../src/cli/terminal/terminal.ts';
import {
  createSecretRecogniser,
  createVisibleCharacterCounter,
  looksLikePassword,
  checkPromptAnswerForSecret,
  maskInput,
} from '../../../src/cli/terminal/input-mask.ts';

const hex = 'a3f09b1c'.repeat(8) + '01';
const base64 = 'o/Cbqx7Kp92LmQqT3vYw0ZrUeN5dHsJ1iBgXc8FtMkAa';
const token = 's.Qm7kZp2VxT9bLrN4cWdYhJ3e';

/** The most that is ever seen of a text on its way in, by key or by paste. */
function seenOf(expected: ExpectedPromptInput, text: string): number {
  const known = createVisibleCharacterCounter(expected);
  return Math.max(...Array.from(text, (_, at) => maskInput(text.slice(0, at + 1), known).replaceAll('*', '').length));
}

const shows = (expected: ExpectedPromptInput, text: string): boolean =>
  maskInput(text, createVisibleCharacterCounter(expected)) === text;

describe('what is seen of an answer', () => {
  let folder: string;
  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), 'quorate-'));
    await mkdir(join(folder, 'records'));
    for (const name of ['alice.share', 'records/bo.pgp']) await writeFile(join(folder, name), '');
  });
  afterAll(() => rm(folder, { recursive: true, force: true }));

  it('is hardly anything of a share, a token or a PIN, whatever was asked', () => {
    const questions: ExpectedPromptInput[] = [
      'words',
      { path: folder },
      { start: '{"proof"' },
      { answers: ['yes'] },
      { answers: [] },
    ];
    for (const expected of questions) {
      for (const secret of [hex, base64, token, '4711', 'x7Kp-92Lm-Qq']) {
        expect(seenOf(expected, secret), JSON.stringify(expected)).toBeLessThan(8);
      }
    }
    for (let count = 0; count < 200; count += 1) {
      // Not random: about one random share in 50,000 begins like a word or like an existing path.
      const share = createHash('sha512').update(count.toString()).digest().subarray(0, 33);
      for (const form of ['hex', 'base64'] as const) {
        expect(seenOf('words', share.toString(form))).toBeLessThan(16);
        expect(seenOf({ path: folder }, share.toString(form))).toBeLessThanOrEqual(2);
      }
    }
  });

  it('is a path as far as it leads to something', () => {
    const seen = (text: string): string => maskInput(text, createVisibleCharacterCounter({ path: folder }));
    expect(['al', 'ali', 'alice.share', 'alix', 'records/bo.', './records/bo.pgp', 'records/x1'].map(seen)).toEqual([
      '**',
      'ali',
      'alice.share',
      '****',
      'records/bo.',
      './records/bo.pgp',
      'records/**',
    ]);
  });

  it('is a path in the syntax of a shell as far as it leads to something', () => {
    const seen = (text: string): string =>
      maskInput(text, createVisibleCharacterCounter({ path: '/' }, { HOME: folder }));
    expect(['~/alice.share ', '"$HOME/records/bo.pgp"', '~/records/x1', "'x7Kp"].map(seen)).toEqual([
      '~/alice.share ',
      '"$HOME/records/bo.pgp"',
      '~/records/**',
      '*****',
    ]);
  });

  it('is all of what people say', () => {
    for (const text of [
      'Alice, Bo and Jean-Luc O’Neill',
      'none',
      'निशा, 李雷',
      '2027-01-12 10:30Z, room 12',
      'second HSM in rack B, vault-2.example.com',
    ]) {
      expect(shows('words', text), text).toBe(true);
    }
    expect(shows({ answers: ['take over'] }, 'take')).toBe(true);
    expect(shows({ start: '{"proof"' }, '{"proof":"share"}')).toBe(true);
  });
});

it('tells what went astray from an answer', () => {
  const hidden = createSecretRecogniser();
  hidden.add(' 4711 ');
  expect(checkPromptAnswerForSecret('4711', hidden)).toContain('hidden');
  expect(checkPromptAnswerForSecret('bag 4711', hidden)).toContain('hidden');
  expect(checkPromptAnswerForSecret(hex, hidden)).toContain('share');
  expect(checkPromptAnswerForSecret(`it is ${token}`, hidden)).toContain('token');
  expect(checkPromptAnswerForSecret('bag 4712', hidden)).toBeUndefined();
  expect(['x7Kp-92Lm-Qq', 'Tq8zWn4Lp1'].map(looksLikePassword)).toEqual([true, true]);
  expect(['Backup1.snap', 'Room-4B', 'ABC-1234567', 'Alice and Bo 7', '/safe/Kx7.snap'].map(looksLikePassword)).toEqual(
    Array(5).fill(false),
  );
});
