import type { RemoteScript } from '../../ceremony-protocol/scripts/remote-scripts.ts';
import type { ShareUse } from './facts.ts';

/*
 * A rotation ends with two tests: the new shares work, and the old ones do not. The prompt before them covers each test
 * once. The decision still examines both.
 */

type FinalTest = 'new share' | 'old share';

/** Enough for the restart of a peer. A later request could be for a cluster that was sealed on purpose. */
const FINAL_TEST_CONSENT_MS = 15 * 60_000;

function classifyFinalTest({ use, share }: ShareUse): FinalTest | undefined {
  if (share === 'new' && (use === 'unseal' || use === 'drill')) return 'new share';
  return share === 'current' && use === 'drill' ? 'old share' : undefined;
}

/** Returns the tests that follow this use in a rotation. */
export function listFinalTestsAfter(use: ShareUse, { ceremony }: RemoteScript): readonly FinalTest[] {
  if (ceremony !== 'rotate-root-key' && ceremony !== 'rotate-recovery-key') return [];
  if (use.use === 'verification') return ['new share', 'old share'];
  return classifyFinalTest(use) === 'new share' ? ['old share'] : [];
}

export function describeFinalTests(tests: readonly FinalTest[]): string {
  const newShareTest = tests.includes('new share') ? 'your new share will be tested in an unseal or a drill, and ' : '';
  return `Then ${newShareTest}your old share will be sent to a drill, to verify that it no longer works.`;
}

export class FinalTestConsent {
  #tests: readonly FinalTest[] = [];
  #expiresAt = 0;

  grant(tests: readonly FinalTest[], now = Date.now()): void {
    this.#tests = tests;
    this.#expiresAt = now + FINAL_TEST_CONSENT_MS;
  }

  /** Reports whether the custodian has agreed to this use in advance, and uses that consent up. */
  take(use: ShareUse, now = Date.now()): boolean {
    const test = classifyFinalTest(use);
    if (test === undefined || !this.#tests.includes(test) || now > this.#expiresAt) return false;
    this.#tests = this.#tests.filter((one) => one !== test);
    return true;
  }
}
