import { setTimeout as pause } from 'node:timers/promises';
import { QuorateError } from '../../core/errors.ts';

/** A standby follows within milliseconds, and within seconds where it has a lot to do. */
const READ_BACK_TIMEOUT_MS = 10_000;
const FIRST_DELAY_MS = 50;
const MAX_DELAY_MS = 1000;

/**
 * What the server tells after a write, or a deletion. A standby that answers by itself shows what was there before for a
 * moment: it is asked again while it does.
 * @param isOld whether an answer may still be what was there before.
 * @throws QuorateError `outcome-unknown` when it goes on for ten seconds; what `look` throws.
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
