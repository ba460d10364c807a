import { afterEach, expect, it, vi } from 'vitest';
import type { ChildProcessGroup } from '../../src/core/programs/child-process-group.ts';
import { systemClock } from '../../src/core/retry.ts';
import { SupervisedProgram } from '../../src/credentials/child-process-supervisor.ts';

const DAY_MS = 24 * 3_600_000;

afterEach(() => {
  vi.restoreAllMocks();
});

it("waits for the whole of a delay that exceeds the limit of Node's timers", async () => {
  let now = 0;
  vi.spyOn(systemClock, 'now').mockImplementation(() => now);
  vi.spyOn(systemClock, 'sleep').mockImplementation((ms) => {
    now += Math.min(ms, 2 ** 31 - 1);
    return Promise.resolve();
  });
  const job = { ended: new Promise(() => undefined) } as ChildProcessGroup;
  const program = new SupervisedProgram(job, { watch: () => undefined, dismiss: () => undefined }, () => undefined);
  const times: number[] = [];
  await program.after(32 * DAY_MS, () => times.push(now));
  expect(times).toEqual([32 * DAY_MS]);
});
