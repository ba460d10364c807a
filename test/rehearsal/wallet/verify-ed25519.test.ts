import { expect, it } from 'vitest';
import { verifyEd25519Signature } from '../../../src/rehearsal/wallet/verify-ed25519.ts';

// RFC 8032, section 7.1, test 2.
const KEY = '3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c';
const SIGNATURE =
  '92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da' +
  '085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00';

it('accepts a valid signature', () => {
  expect(verifyEd25519Signature(KEY, '72', SIGNATURE)).toBe(true);
});

it.each([
  ['another message', KEY, '73', SIGNATURE],
  ['another key', KEY.replace('3d', '3e'), '72', SIGNATURE],
  ['text after the signature', KEY, '72', `${SIGNATURE} ok`],
  ['a missing key', '', '72', SIGNATURE],
])('rejects %s', (_name, key, message, signature) => {
  expect(verifyEd25519Signature(key, message, signature)).toBe(false);
});
