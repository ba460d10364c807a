import { isQuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from './ceremony-kind.ts';
import { filterRecordLines } from '../../record/events.ts';
import { getCurrentRotationAttempt } from '../rotation/attempt-state.ts';
import { cancelStaleKeyOperations } from '../rotation/cancel-stale-rekey-or-generate-root.ts';

/**
 * Handles an input timeout: records who submitted a share, and cancels this ceremony's operations on every peer so that
 * no submitted share stays in a server's memory. Cancels nothing if a rotation's outcome is unknown.
 */
export async function cancelOperationsAfterTimeout(run: CeremonyContext): Promise<void> {
  const isOutcomeUnknown = getCurrentRotationAttempt(run.events)?.isUnsettled === true;
  await recordInputTimeout(
    run,
    isOutcomeUnknown
      ? "nothing is cancelled, because the outcome of the rotation's final request is unknown"
      : "this ceremony's operations in progress are cancelled on every peer",
  );
  if (isOutcomeUnknown) return;
  try {
    await cancelStaleKeyOperations(run, { tolerate: true, ownOnly: true });
  } catch (error) {
    // The original error is more informative, and a resume retries the cleanup.
    if (!isQuorateError(error)) throw error;
    run.people.say(`Could not clean up: ${error.message}. Resume the ceremony to retry.`);
  }
}

/** Reports and records an input timeout, naming the custodians who had submitted a share. */
export async function recordInputTimeout(run: CeremonyContext, decision: string): Promise<void> {
  const submitters = new Set(filterRecordLines(run.events, 'share.accepted').map(({ who, x }) => who ?? `x ${x}`));
  const summary =
    submitters.size === 0 ? 'no share was submitted' : `shares were submitted by ${[...submitters].join(', ')}`;
  run.people.say(`Timed out waiting for an answer; ${summary}. ${decision.replace(/^./, (one) => one.toUpperCase())}.`);
  await run.record({
    event: 'exception',
    expected: 'input from a participant before the timeout',
    happened: `timed out; ${summary}`.slice(0, 390),
    decision,
    by: 'quorate',
  });
}
