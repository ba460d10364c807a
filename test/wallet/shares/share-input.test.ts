import * as fc from 'fast-check';
import * as v from 'valibot';
import { describe, expect, it } from 'vitest';
import { isQuorateError } from '../../../src/core/errors.ts';
import { shareHeaderSchema, MAX_SHARE_INDEX } from '../../../src/wallet/shares/envelope.ts';
import { parseShareIndex, parseKeyShareJson } from '../../../src/wallet/shares/share-input.ts';

const parse = (fields: object) => parseKeyShareJson(JSON.stringify(fields));

describe('a share document', () => {
  it('is read in the spellings of MPC libraries', () => {
    expect(parse({ scheme: 'DKLs23', index: 0, commitment: ['0x02AB'], run: 'A:1', shareHex: '0x00Ff' })).toEqual({
      scheme: 'dkls23',
      index: 0,
      commitment: ['02ab'],
      run: 'A:1',
      share: Uint8Array.of(0, 255),
    });
  });

  it('gives back any bytes, in base64, base64url and hexadecimal', () => {
    fc.assert(
      fc.property(fc.uint8Array(), (bytes) => {
        const as = (encoding: BufferEncoding): string => Buffer.from(bytes).toString(encoding);
        for (const fields of [{ share: as('base64') }, { share: as('base64url') }, { shareHex: as('hex') }]) {
          expect(parse(fields).share).toEqual(Uint8Array.from(bytes));
        }
      }),
    );
  });

  it.each([
    '',
    'error: the peer did not answer',
    '{"error":"timeout"}',
    '["AAAA"]',
    '{"share":"AAAA"} {"share":"AAAA"}',
    '{"share":"AAAA"',
    '{"share":"not base64!"}',
    '{"share":"AAAAA"}',
    '{"share":"AA="}',
    '{"shareHex":"abc"}',
    '{"share":"AAAA","shareHex":"00"}',
    '{"share":"AAAA","index":9007199254740993}',
    '{"share":"AAAA","index":-1}',
    '{"share":"AAAA","commitment":"02ab"}',
    '{"share":"AAAA","run":"two words"}',
    '{"share":"AAAA","epoch":0}',
  ])('is not %j', (text) => {
    expect(() => parseKeyShareJson(text)).toThrow(expect.objectContaining({ code: 'share-invalid' }));
  });

  it('is either read or refused, without a quote from it', () => {
    const value = fc.oneof(fc.jsonValue(), fc.constant('CANARY!'), fc.constant('AAAA'));
    const key = fc.constantFrom('share', 'shareHex', 'scheme', 'index', 'commitment', 'run', 'epoch', 'CANARY');
    fc.assert(
      fc.property(fc.dictionary(key, value), (fields) => {
        try {
          expect(parse(fields).share).toBeInstanceOf(Uint8Array);
        } catch (error) {
          expect(isQuorateError(error, 'share-invalid') && JSON.stringify(error)).not.toContain('CANARY');
          expect(error).toMatchObject({ code: 'share-invalid' });
        }
      }),
      { numRuns: 500 },
    );
  });
});

describe('an index', () => {
  it('has one spelling, which a header takes', () => {
    const any = fc.oneof(fc.bigInt(0n, 70_000n), fc.bigInt(0n, MAX_SHARE_INDEX));
    fc.assert(
      fc.property(any, (index) => {
        const parsed = parseShareIndex(index.toString());
        expect(parseShareIndex(`0x00${index.toString(16).toUpperCase()}`)).toBe(parsed);
        expect(BigInt(v.parse(shareHeaderSchema.entries.index, parsed))).toBe(index);
      }),
    );
  });

  it.each([(MAX_SHARE_INDEX + 1n).toString(), '1.5', '', '0x', 'ab'])('is not %j', (text) => {
    expect(() => parseShareIndex(text)).toThrow(expect.objectContaining({ code: 'usage' }));
  });
});
