import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { isQuorateError } from '../../../src/core/errors.ts';
import { isPgpMessage, decodePgpMessage } from '../../../src/core/openpgp/message.ts';

/** A new-format packet of tag 1 with any body: only its shape matters here. */
const message = fc.uint8Array({ minLength: 60, maxLength: 180 }).map((body) => Uint8Array.of(0xc1, ...body));

const armoured = (bytes: Uint8Array, newline: string) =>
  [
    '-----BEGIN PGP MESSAGE-----',
    'Comment: for Alice',
    '',
    ...(Buffer.from(bytes)
      .toString('base64')
      .match(/.{1,64}/g) ?? []),
    '=abcd',
    '-----END PGP MESSAGE-----',
    '',
  ].join(newline);

/** Every form in which a message can lie in a file. */
const forms = (bytes: Uint8Array, newline: string): readonly Uint8Array[] => [
  bytes,
  ...[
    armoured(bytes, newline),
    `${newline}${armoured(bytes, newline)}`,
    Buffer.from(bytes).toString('base64'),
    `${Buffer.from(bytes).toString('base64').replace(/.{20}/g, `$&${newline}`)}${newline}`,
    Buffer.from(bytes).toString('hex'),
  ].map((text) => Buffer.from(text)),
];
const newlines = fc.constantFrom('\n', '\r\n');

describe('isPgpMessage', () => {
  test('knows a message in every form, whatever key it is for', () => {
    fc.assert(
      fc.property(message, newlines, (bytes, newline) => {
        for (const form of forms(bytes, newline)) expect(isPgpMessage(form)).toBe(true);
      }),
    );
  });

  test('takes no share for one, with whatever a paste has around it', () => {
    const share = fc.uint8Array({ minLength: 32, maxLength: 33 }).map((bytes) => Buffer.from(bytes));
    const around = fc.constantFrom('', '\ufeff', '\u00a0', ' ', '\r\n');
    fc.assert(
      fc.property(share, around, around, fc.constantFrom('hex', 'base64'), (bytes, before, after, encoding) => {
        expect(isPgpMessage(Buffer.from(`${before}${bytes.toString(encoding)}${after}`))).toBe(false);
      }),
    );
  });
});

describe('decodePgpMessage', () => {
  test('gives the same bytes for every form', () => {
    fc.assert(
      fc.property(message, newlines, (bytes, newline) => {
        for (const form of forms(bytes, newline)) expect(decodePgpMessage(form)).toEqual(bytes);
      }),
    );
  });

  const sample = Uint8Array.of(0xc1, ...new Uint8Array(80).map((_, at) => at * 3));
  const base64 = Buffer.from(sample).toString('base64');
  const armour = armoured(sample, '\n');
  test.each([
    ['with a byte order mark', `\ufeff${armour}`],
    ['in UTF-16', Buffer.from(`\ufeff${armour}`, 'utf16le')],
    ['quoted in a mail', `Am Montag schrieb J\u00f6rg:\n${armour.replaceAll(/^/gm, '> ')}\nGr\u00fc\u00dfe`],
    ['with blank lines that a mail put in', armour.replaceAll('\n', '\n\n')],
    ['without the blank line behind its headers', armour.replace('\n\n', '\n')],
    ['in a signed mail', `-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n${armour.replaceAll(/^-/gm, '- -')}`],
    ['as an init prints it', `Unseal Key 1: ${base64}\n`],
    [
      'in JSON, in both encodings',
      JSON.stringify({ keys: [Buffer.from(sample).toString('hex')], keys_base64: [base64] }),
    ],
    ['in a secret of Kubernetes', Buffer.from(`${base64}\n`).toString('base64')],
    ['in base64 for URLs', Buffer.from(sample).toString('base64url')],
  ])('takes it %s', (_, input) => {
    const given = Buffer.from(input as string);
    expect(isPgpMessage(given)).toBe(true);
    expect(decodePgpMessage(given)).toEqual(sample);
  });

  test('several are messages, of which one has to be chosen', () => {
    const other = Buffer.from(sample).fill(7, 20).toString('base64');
    const printed = Buffer.from(`Unseal Key 1: ${base64}\nUnseal Key 2: ${other}\n`);
    expect(isPgpMessage(printed)).toBe(true);
    expect(() => decodePgpMessage(printed)).toThrow(/several OpenPGP messages \(2\)/);
  });

  test('throws nothing but share-undecryptable', () => {
    fc.assert(
      fc.property(
        fc.oneof(
          fc.uint8Array(),
          fc.string().map((text) => Buffer.from(text)),
        ),
        (input) => {
          try {
            const [first] = decodePgpMessage(input);
            expect((first ?? 0) >= 0x80).toBe(true);
          } catch (error) {
            if (!isQuorateError(error, 'share-undecryptable')) throw error;
          }
        },
      ),
    );
  });

  test.each([
    ['nothing', ''],
    ['a cut message', armoured(Uint8Array.of(0xc1, ...new Uint8Array(80)), '\n').slice(0, 150)],
    ['two messages', armoured(Uint8Array.of(0xc1, ...new Uint8Array(80)), '\n').repeat(2)],
    ['a key', '-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nmDME\n-----END PGP PUBLIC KEY BLOCK-----'],
    ['a plain share', 'ab'.repeat(33)],
  ])('refuses %s', (_, text) => {
    expect(() => decodePgpMessage(Buffer.from(text))).toThrow(
      expect.objectContaining({ code: 'share-undecryptable' }) as Error,
    );
  });
});
