import { expect, it } from 'vitest';
import { QuorateError } from '../../../src/core/errors.ts';
import { type HsmTokenClient, OverdueResponseError } from '../../../src/hsm/kms/hsm-token-client.ts';
import { HsmTokenGroup } from '../../../src/hsm/kms/call-multiple-hsms.ts';
import { SealHealthMonitor } from '../../../src/hsm/kms/seal-health.ts';

it('logs a failure once, although the time since the last response grows', async () => {
  const messages: string[] = [];
  const log = (_level: string, message: string): void => {
    messages.push(message);
  };
  const group = new HsmTokenGroup(
    [{ name: 'a' } as unknown as HsmTokenClient],
    new SealHealthMonitor(['a'], log, () => undefined),
  );
  const missing = new QuorateError('hsm-token-missing', 'removed');
  for (const error of [new OverdueResponseError(11_000), new OverdueResponseError(12_000), missing, missing])
    await group.askAll(() => Promise.reject(error));
  expect(messages).toEqual([expect.stringContaining('11 s'), expect.stringContaining('removed')]);
});
