import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { MAX_TIMER_MS, startTimer } from '../../src/core/timer.ts';

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
});
afterEach(() => {
  vi.useRealTimers();
});

it.each([10, MAX_TIMER_MS, MAX_TIMER_MS + 1, 3 * MAX_TIMER_MS])('expires after exactly %i ms', (delayMs) => {
  const onExpired = vi.fn<() => void>();
  startTimer(onExpired, delayMs);
  vi.advanceTimersByTime(delayMs - 1);
  expect(onExpired).not.toHaveBeenCalled();
  vi.advanceTimersByTime(1);
  expect(onExpired).toHaveBeenCalledOnce();
});

it("can be cancelled after Node's longest delay", () => {
  const cancel = startTimer(() => undefined, 2 * MAX_TIMER_MS);
  vi.advanceTimersByTime(MAX_TIMER_MS + 1);
  cancel();
  expect(vi.getTimerCount()).toBe(0);
});
