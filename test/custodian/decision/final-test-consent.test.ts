import { describe, it, expect } from 'vitest';
import { parseRemoteScript } from '../../../src/ceremony-protocol/scripts/remote-scripts.ts';
import type { ShareUse } from '../../../src/custodian/decision/facts.ts';
import { FinalTestConsent, listFinalTestsAfter } from '../../../src/custodian/decision/final-test-consent.ts';
import { type ScriptName, renderScript, SCRIPT_FIELDS } from './cases.ts';

const operation = {
  purpose: 'rotate-root-key',
  nonce: 'a-nonce',
  quorum: { holders: [], threshold: 2 },
} as const;
const verification: ShareUse = { use: 'verification', share: 'new', ...operation };
const newShareTest: ShareUse = { use: 'unseal', share: 'new', peers: ['one'], after: undefined };
const oldShareTest: ShareUse = { use: 'drill', share: 'current', ...operation };

function consentAfter(use: ShareUse, script: ScriptName = 'rotation'): FinalTestConsent {
  const consent = new FinalTestConsent();
  consent.grant(listFinalTestsAfter(use, parseRemoteScript(renderScript(SCRIPT_FIELDS[script]))), 0);
  return consent;
}

describe("the consent to a rotation's final tests", () => {
  it('covers each test once', () => {
    const consent = consentAfter(verification);
    expect([newShareTest, newShareTest, oldShareTest, oldShareTest].map((use) => consent.take(use, 0))).toEqual([
      true,
      false,
      true,
      false,
    ]);
  });

  it.each<ShareUse>([
    { ...oldShareTest, use: 'rotation' },
    { ...oldShareTest, share: 'unlisted' },
    { ...newShareTest, share: 'current' },
    verification,
    { use: 'root-token', share: 'new', nonce: 'a-nonce' },
  ])('does not cover $use with the $share share', (use) => {
    expect(consentAfter(verification).take(use, 0)).toBe(false);
  });

  it('expires', () => {
    expect(consentAfter(verification).take(newShareTest, 16 * 60_000)).toBe(false);
  });

  it('does not exist in another ceremony', () => {
    expect(consentAfter(newShareTest, 'init').take(oldShareTest, 0)).toBe(false);
  });
});
