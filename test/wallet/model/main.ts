import { registerHooks } from 'node:module';
import type { Options, Recovery } from './outcome.ts';

/*
 * node test/wallet/model/main.ts FIRST-SEED COUNT [resharing | keyring] [backups] [losses] [careless]
 *
 * Plays histories, and prints their summary as JSON. It is a process of its own, because test workers share their modules,
 * and the stand-ins for cryptography must reach no other test.
 */

export interface Summary {
  /** One entry for each history that lost the wallet, destroyed an epoch too early, or allowed no further refresh. */
  readonly failures: string[];
  /** How many histories needed each kind of recovery. */
  readonly recoveries: Partial<Record<Recovery, number>>;
  /** How many histories reached each change. */
  readonly reached: Record<string, number>;
  retirements: number;
}

/** The imports that get the stand-ins, by the file that has them. */
const REPLACED: Readonly<Record<string, string>> = {
  'sign-and-parse-status-statement.ts': './signing.ts',
  'envelope.ts': './hpke.ts',
  'confirm-new-and-retire-old-shares.ts': './test-signature.ts',
};

registerHooks({
  resolve(specifier, context, next) {
    const importer = /\/src\/wallet\/shares\/([^/]+)$/.exec(context.parentURL ?? '')?.[1] ?? '';
    const isReplaced = REPLACED[importer] === specifier;
    return next(isReplaced ? new URL('fast-crypto.ts', import.meta.url).href : specifier, context);
  },
});

const { playHistory } = await import('./history.ts');
const { playKeyringHistory } = await import('./keyring-history.ts');
const [first, count, ...flags] = process.argv.slice(2);
const kind = (['resharing', 'keyring'] as const).find((one) => flags.includes(one));
const options: Options = {
  ...(kind !== undefined && { kind }),
  backups: flags.includes('backups'),
  losses: flags.includes('losses'),
  careless: flags.includes('careless'),
};
const summary: Summary = { failures: [], recoveries: {}, reached: {}, retirements: 0 };
for (let seed = Number(first); seed < Number(first) + Number(count); seed += 1) {
  const outcome = await (kind === 'keyring' ? playKeyringHistory : playHistory)(seed, options);
  if (!outcome.isAlive || outcome.violations.length > 0)
    summary.failures.push(`seed ${seed}: ${JSON.stringify(outcome)}`);
  for (const recovery of outcome.recoveries) summary.recoveries[recovery] = (summary.recoveries[recovery] ?? 0) + 1;
  for (const change of outcome.reached) summary.reached[change] = (summary.reached[change] ?? 0) + 1;
  summary.retirements += outcome.retirements;
}
console.log(JSON.stringify(summary));
