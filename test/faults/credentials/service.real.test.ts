import { expect, it } from 'vitest';
import { chanceOf } from '../random.ts';
import { playService } from './service.ts';

/** `npm run faults:credentials -- --only service` runs the long version, which also checks the timing and the memory. */
it('keeps a service supplied through replacements and a failover, and leaves nothing alive', async () => {
  const chance = chanceOf('short', 'service');
  const { verdicts, log } = await playService({
    lifetimes: 2.5,
    lifetimeMs: 10_000,
    plan: ['kv', 'kill', 'kv'],
    chance,
  });
  const failed = verdicts.filter(({ problems, dependsOnTiming }) => problems.length > 0 && dependsOnTiming !== true);
  expect(failed, log).toEqual([]);
});
