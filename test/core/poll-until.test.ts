import { expect, it, vi } from 'vitest';
import { pollUntil } from '../../src/core/retry.ts';

it('returns the first accepted result', async () => {
  let count = 0;
  const next = (): Promise<number> => Promise.resolve((count += 1));
  expect(await pollUntil(next, (result) => result >= 3, { timeoutMs: 60_000, intervalMs: 1 })).toBe(3);
});

it('checks once and returns the rejected result when there is no time', async () => {
  const check = vi.fn(() => Promise.resolve('sealed'));
  expect(await pollUntil(check, () => false, { timeoutMs: 0, intervalMs: 60_000 })).toBe('sealed');
  expect(check).toHaveBeenCalledOnce();
});

it('stops waiting when the signal is aborted', async () => {
  const controller = new AbortController();
  const options = { timeoutMs: 600_000, intervalMs: 600_000, signal: controller.signal };
  const polling = pollUntil(() => Promise.resolve(false), Boolean, options);
  controller.abort();
  await expect(polling).rejects.toMatchObject({ name: 'AbortError' });
});
