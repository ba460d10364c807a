import { describe, expect, it } from 'vitest';
import { selectHsmToken, type HsmToken } from '../../../src/hsm/pkcs11/token.ts';

const token = (label: string, serial: string): HsmToken =>
  ({ label, serial, flags: { initialised: true } }) as HsmToken;
const there = [token('hsm-a', 'a1'), token('hsm-b', 'b2')];

describe('the choice of a token', () => {
  it('tells of the one that may have taken the place of a lost one', () => {
    expect(() => selectHsmToken(there, { label: 'hsm-b', serial: 'b1' })).toThrow(
      expect.objectContaining({
        code: 'hsm-token-missing',
        hint: 'An HSM token with the serial number b2 has this label: if it is the replacement, use that serial number.',
      }) as Error,
    );
  });

  it('tells what else is there', () => {
    expect(() => selectHsmToken(there, { label: 'hsm-c' })).toThrow(
      expect.objectContaining({
        code: 'hsm-token-missing',
        hint: expect.stringContaining(': "hsm-a", "hsm-b".') as string,
      }) as Error,
    );
  });
});
