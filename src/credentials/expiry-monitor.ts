import type { CredentialHeldByProgram } from './credential.ts';
import type { CredentialReplacementPolicy, ReplaceableCredential } from './replace-expiring-credential.ts';

/** The minimum time between SIGTERM and SIGKILL. */
export const MIN_KILL_DELAY_MS = 1_000;
/** The grace period for a program whose credential became invalid without warning. */
const REVOKED_GRACE_MS = 5_000;

/** Warns about each credential that expires without a replacement, and decides whether to stop the program. */
export class CredentialExpiryMonitor {
  readonly #onExpiry: CredentialReplacementPolicy['onExpiry'];
  readonly #warn: (text: string) => void;
  readonly #reportedStages = new WeakMap<CredentialHeldByProgram, 'ending' | 'overdue' | 'ended'>();

  constructor({ onExpiry }: CredentialReplacementPolicy, warn: (text: string) => void) {
    this.#onExpiry = onExpiry;
    this.#warn = warn;
  }

  /** @returns the time at which to kill the program, if it has to be terminated now. */
  check(slot: ReplaceableCredential, now: number): number | undefined {
    const { credential, replacement, expiresAt } = slot;
    if (now < slot.drainsAt) {
      // A renewal may have succeeded after a warning.
      this.#reportedStages.delete(credential);
      return undefined;
    }
    if (replacement !== undefined && !slot.isReplacementFailing) {
      // The replacement has just started, or is queued behind another. It may succeed, so do not terminate the program
      // yet.
      if (now < expiresAt || this.#reportedStages.get(credential) === 'overdue') return undefined;
      this.#reportedStages.set(credential, 'overdue');
      this.#warn(`${slot.describe()}, and its replacement is not ready yet`);
      return undefined;
    }
    const stage = now < expiresAt ? 'ending' : 'ended';
    const description = `${slot.describe()}${stage === 'ending' ? ' and cannot be renewed' : ''}`;
    if (replacement === undefined ? this.#onExpiry !== 'ignore' : this.#onExpiry === 'term') {
      this.#warn(`${description}: asking the program to terminate`);
      return stage === 'ending' ? Math.max(expiresAt, now + MIN_KILL_DELAY_MS) : now + REVOKED_GRACE_MS;
    }
    // Before the expiry, the warning about the failed replacement is enough.
    if (this.#reportedStages.get(credential) === stage || (replacement !== undefined && stage === 'ending'))
      return undefined;
    this.#reportedStages.set(credential, stage);
    this.#warn(`${description}; the program continues without a valid credential`);
    return undefined;
  }
}
