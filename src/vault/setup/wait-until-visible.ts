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
 * @throws QuorateError `outcome-unknown` after ten seconds; any error from `readState`.
 */
export async function waitUntilChangeVisible<T>(
  path: string,
  readState: () => Promise<T>,
  isOld: (state: T) => boolean,
  { signal, what = 'written' }: { readonly signal: AbortSignal; readonly what?: 'written' | 'deleted' },
): Promise<T> {
  const deadline = Date.now() + READ_BACK_TIMEOUT_MS;
  for (let delayMs = FIRST_DELAY_MS; ; delayMs = Math.min(2 * delayMs, MAX_DELAY_MS)) {
    const state = await readState();
    if (!isOld(state)) return state;
    if (Date.now() + delayMs > deadline) {
      throw new QuorateError('outcome-unknown', `${path} was ${what}, but the change is not visible yet`, {
        hint: 'The server accepted the change, but still returns the old state. Check quorate status for a lagging standby, and run the command again: completed steps are skipped.',
      });
    }
    await pause(delayMs, undefined, { signal }).catch(() => {
      throw new QuorateError('cancelled', `cancelled before ${path} was read back`);
    });
  }
}
