/** The longest delay of a Node timer, about 24.8 days. Node fires longer timers immediately. */
export const MAX_TIMER_MS = 2 ** 31 - 1;

/**
 * Like `setTimeout`, but also for delays above `MAX_TIMER_MS`, which a user's duration can reach.
 * @returns a function that cancels the timer.
 */
export function startTimer(onExpired: () => void, delayMs: number): () => void {
  let timer: NodeJS.Timeout;
  const schedule = (remainingMs: number): void => {
    timer =
      remainingMs > MAX_TIMER_MS
        ? setTimeout(schedule, MAX_TIMER_MS, remainingMs - MAX_TIMER_MS)
        : setTimeout(onExpired, remainingMs);
  };
  schedule(delayMs);
  return () => {
    clearTimeout(timer);
  };
}
