import { vi } from 'vitest';
import { type Options, playHistory, type Recovery } from './history.ts';

vi.mock('../../../src/wallet/shares/signing.ts', async () => ({
  verifies: (await import('./fast-crypto.ts')).verifies,
}));
vi.mock('../../../src/wallet/shares/hpke.ts', async () => ({ sealTo: (await import('./fast-crypto.ts')).sealTo }));
vi.mock('../../../src/wallet/shares/test-signature.ts', async () => ({
  findAlgorithm: (await import('./fast-crypto.ts')).findAlgorithm,
}));

interface Summary {
  /** One entry for each history that lost the wallet, destroyed an epoch too early, or allowed no further refresh. */
  readonly failures: readonly string[];
  /** How many histories needed each kind of recovery. */
  readonly recoveries: Partial<Record<Recovery, number>>;
  readonly retirements: number;
}

/** Plays the histories with the seeds from `first` on. A failure names its seed, which plays it again. */
export async function playHistories(first: number, count: number, options: Options): Promise<Summary> {
  const failures: string[] = [];
  const recoveries: Summary['recoveries'] = {};
  let retirements = 0;
  for (let seed = first; seed < first + count; seed += 1) {
    const outcome = await playHistory(seed, options).catch((error: unknown) => String(error));
    if (typeof outcome === 'string') {
      failures.push(`seed ${seed}: ${outcome}`);
      continue;
    }
    for (const recovery of outcome.recoveries) recoveries[recovery] = (recoveries[recovery] ?? 0) + 1;
    retirements += outcome.retirements;
    if (!outcome.isAlive || outcome.violations.length > 0) failures.push(`seed ${seed}: ${JSON.stringify(outcome)}`);
    // The histories never wait for anything, and the test runner needs the event loop.
    if (seed % 100 === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  return { failures, recoveries, retirements };
}
