import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { validateHsmPin, readPin } from '../../../src/hsm/kms/pin.ts';
import { Secret } from '../../../src/core/secret.ts';
import { codeOf } from '../../support/errors.ts';

const folder = mkdtempSync(join(tmpdir(), 'quorate-pin-'));
afterAll(() => {
  rmSync(folder, { recursive: true });
});

const bytes = (held: string): Uint8Array => Buffer.from(held, 'latin1');
const utf8 = (text: string): string => Buffer.from(text).toString('latin1');

describe('a PIN', () => {
  it.each([
    ['as it is', '1234', '1234'],
    ['without the end of its line', '1234\n', '1234'],
    ['without one of Windows', '1234\r\n', '1234'],
    ['with blanks, which may be meant', ' 12 34 \n', ' 12 34 '],
    ['in any script', utf8('пароль ö ¡'), 'пароль ö ¡'],
  ])('is taken %s', (_how, held, pin) => {
    const raw = new Secret(bytes(held));
    expect(validateHsmPin(raw, 'FILE').exposeText()).toBe(pin);
    expect(raw.wiped).toBe(true);
  });

  it.each([
    ['nothing', ''],
    ['an end of line alone', '\n'],
    ['a second end of line', '1234\n\n'],
    ['a carriage return without its line feed', '1234\r'],
    ['two lines', '1234\n5678\n'],
    ['a tab', '12\t34'],
    ['a NUL', '1234\0'],
    ['a delete', '1234\x7f'],
    ['a control character of Latin-1', utf8('1234\u0085')],
    ['Latin-1', 'gr\xfcn'],
    ['what was not UTF-8 before it was text', utf8('gr\ufffdn')],
    ['bytes', '\x8a\x91\xd3\x02\x7f\xfe\x10\x99'],
  ])('is none with %s', async (_what, held) => {
    const raw = new Secret(bytes(held));
    expect(await codeOf(() => validateHsmPin(raw, 'FILE'))).toBe('pin-unusable');
    expect(raw.wiped).toBe(true);
  });

  it('is read from a credential, which systemd guards, however its folder is written', async () => {
    const path = join(folder, 'credential');
    writeFileSync(path, '1234', { mode: 0o440 });
    const read = (directory: string): string =>
      readPin({ kind: 'file', path }, { CREDENTIALS_DIRECTORY: directory }).exposeText();
    for (const directory of [folder, `${folder}/`, `${folder}//.`]) expect(read(directory)).toBe('1234');
    for (const directory of ['', '/', `${folder}x`]) expect(await codeOf(() => read(directory))).toBe('file-mode');
  });

  it('is the same from every source', async () => {
    const path = join(folder, 'pin');
    for (const [held, pin] of [
      ['1234\n', '1234'],
      ['1234\n\n', undefined],
    ] as const) {
      writeFileSync(path, held, { mode: 0o600 });
      for (const source of [
        { kind: 'file', path },
        { kind: 'environment', name: 'PIN' },
        { kind: 'stanza', pin: held },
      ] as const) {
        const read = (): string => readPin(source, { PIN: held }).exposeText();
        if (pin === undefined) expect(await codeOf(read)).toBe('pin-unusable');
        else expect(read()).toBe(pin);
      }
    }
  });
});
