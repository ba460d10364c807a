import { setTimeout as pause } from 'node:timers/promises';
import { QuorateError } from '../../core/errors.ts';

/** A standby catches up within milliseconds, or seconds under load. */
const READ_BACK_TIMEOUT_MS = 10_000;
const FIRST_DELAY_MS = 50;
const MAX_DELAY_MS = 1000;

/**
 * Polls until a write or deletion is visible, and returns the new state. A standby that serves reads itself briefly
 * returns the old state.
 * @param isOld reports whether a result may still be the old state.
 * @throws QuorateError `outcome-unknown` after ten seconds; any error from `look`.
 */
export async function waitUntilChangeVisible<T>(
  path: string,
  look: () => Promise<T>,
  isOld: (found: T) => boolean,
  { signal, what = 'written' }: { readonly signal: AbortSignal; readonly what?: 'written' | 'deleted' },
): Promise<T> {
  const until = Date.now() + READ_BACK_TIMEOUT_MS;
  for (let wait = FIRST_DELAY_MS; ; wait = Math.min(2 * wait, MAX_DELAY_MS)) {
    const found = await look();
    if (!isOld(found)) return found;
    if (Date.now() + wait > until) {
      throw new QuorateError('outcome-unknown', `${path} was ${what}, but the change is not visible yet`, {
        hint: 'The server accepted the change, but still returns the old state. Check quorate status for a lagging standby, and run the command again: completed steps are skipped.',
      });
    }
    await pause(wait, undefined, { signal }).catch(() => {
      throw new QuorateError('cancelled', `cancelled before ${path} was read back`);
    });
  }
}
