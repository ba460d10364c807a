import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { isQuorateError } from '../../../src/core/errors.ts';
import { decodeKeyringKeys, encodeKeyringKeys } from '../../../src/wallet/keyring/keys.ts';
import { openKeyringSamples } from '../../../src/wallet/keyring/samples.ts';
import { createKeyring } from '../../../src/wallet/library/keyring.ts';
import type { ShareHeader } from '../../../src/wallet/shares/envelope.ts';

const created = '2027-01-12T09:00:00.000Z';
const listVersions = (count: number, imported: boolean) =>
  Array.from({ length: count }, (_, index) => ({ version: index + 1, created, imported }));

describe("a keyring's share", () => {
  it('decodes to the keys that were encoded', () => {
    fc.assert(
      fc.property(fc.array(fc.uint8Array({ minLength: 1, maxLength: 1024, size: 'max' }), { minLength: 1 }), (keys) => {
        expect(
          decodeKeyringKeys({ versions: listVersions(keys.length, true) }, encodeKeyringKeys(keys)).map(
            ({ key }) => key,
          ),
        ).toEqual(keys);
      }),
    );
  });

  it('is refused unless it is exactly the encoding of its keys', () => {
    const bytes = fc.array(fc.nat(3), { maxLength: 9 }).map((values) => Uint8Array.from(values));
    fc.assert(
      fc.property(bytes, fc.nat(2), (share, count) => {
        try {
          const keys = decodeKeyringKeys({ versions: listVersions(count, true) }, share);
          return Buffer.from(encodeKeyringKeys(keys.map(({ key }) => key))).equals(share);
        } catch (error) {
          return isQuorateError(error, 'share-invalid');
        }
      }),
      { numRuns: 5000 },
    );
  });
});

describe('samples', () => {
  const key = new Uint8Array(32).fill(7);
  const header = {
    wallet: 'customers',
    node: 'north',
    epoch: 1,
    hash: '0'.repeat(64),
    versions: listVersions(1, false),
  } as ShareHeader;
  const createSample = (node: string): string => {
    const keyring = createKeyring({
      name: 'customers',
      node,
      epoch: 1,
      challenge: header.hash,
      current: 1,
      keys: [{ version: 1, imported: false, key }],
    });
    return JSON.stringify({ keyId: 'ann', sealed: Buffer.from(keyring.seal('ann', key)).toString('base64') });
  };
  const open = (text: string) => openKeyringSamples(header, encodeKeyringKeys([key]), text);

  it('must all open', () => {
    expect(open(`${createSample('north')}\r\n\r\n${createSample('north')}`)).toEqual({ count: 2, versions: [1] });
    expect(() => open(`${createSample('north')}\n${createSample('south')}\n`)).toThrow(
      /does not open the sample in line 2/,
    );
    expect(() => open('\n')).toThrow(/is empty/);
    expect(() => open('{"keyId":"ann"}')).toThrow(/line 1 .* is not a sample/);
  });
});
