import { expect, it, vi } from 'vitest';
import { retryWhileRedirected } from '../../../src/ceremony/rotation/find-pending-rekey-or-generate-root.ts';
import { QuorateError } from '../../../src/core/errors.ts';

const { signal } = new AbortController();

it('asks a standby again while it redirects', async () => {
  const request = vi.fn<() => Promise<string>>().mockResolvedValue('answer');
  request.mockRejectedValueOnce(new QuorateError('server-redirect', 'redirected'));
  expect(await retryWhileRedirected(request, signal)).toBe('answer');
});

it('does not repeat a request that failed for another reason', async () => {
  const request = vi.fn<() => Promise<string>>().mockRejectedValue(new QuorateError('denied', 'denied'));
  await expect(retryWhileRedirected(request, signal)).rejects.toMatchObject({ code: 'denied' });
  expect(request).toHaveBeenCalledOnce();
});
