import '../server-option.ts';
import { randomBytes } from 'node:crypto';
import { parseArgs } from 'node:util';
import { endAll } from '../../support/at-end.ts';
import { startBroker, type TestBroker } from '../../support/broker.ts';
import { SERVER } from '../../support/server.ts';
import { chanceOf } from '../random.ts';
import { FULL_PLAN, playService } from './service.ts';
import { playJobs, playKills, playRaces, type Trials } from './trials.ts';

/*
 * npm run faults:credentials -- [--server openbao|vault] [--only kills,races,jobs,service] [--seed S]
 *   [--kills N] [--races N] [--jobs N] [--lanes L] [--lifetimes N] [--lifetime SECONDS] [--verbose]
 *
 * Credentials on real servers and a real PostgreSQL: jobs that are killed at any moment, races for one idempotency key,
 * many jobs at once, and a service that runs through many credential lifetimes, failovers and a sealed interval. The seed
 * decides the moments. --verbose prints quorate's messages of the service trial. Exits with 1 when a check fails.
 */

const TRIALS = ['kills', 'races', 'jobs', 'service'];

const { values } = parseArgs({
  options: {
    server: { type: 'string' },
    only: { type: 'string', default: TRIALS.join() },
    kills: { type: 'string', default: '100' },
    races: { type: 'string', default: '30' },
    jobs: { type: 'string', default: '200' },
    lanes: { type: 'string', default: '16' },
    lifetimes: { type: 'string', default: '50' },
    lifetime: { type: 'string', default: '10' },
    verbose: { type: 'boolean', default: false },
    seed: { type: 'string', default: randomBytes(4).toString('hex') },
  },
});
const { seed } = values;
const selected = values.only.split(',');

function report(summary: string, problems: readonly string[]): void {
  console.log(summary);
  for (const line of problems) console.log(`  ${line}`);
  if (problems.length > 0) process.exitCode = 1;
}

async function runJobTrials(): Promise<void> {
  const trials: Readonly<Record<string, (broker: TestBroker) => Promise<Trials>>> = {
    kills: (broker) => playKills(broker, Number(values.kills), chanceOf(seed, 'kills')),
    races: (broker) => playRaces(broker, Number(values.races), chanceOf(seed, 'races')),
    jobs: (broker) => playJobs(broker, Number(values.jobs), Number(values.lanes)),
  };
  let broker: TestBroker | undefined;
  for (const play of selected.flatMap((name) => trials[name] ?? [])) {
    broker ??= await startBroker({ engine: 'postgresql', ttl: '30m', maxTtl: '1h' });
    const { name, played, bad, note } = await play(broker);
    report(`${played - bad.length} of ${played} ${name}: as they should (${note})`, bad);
  }
}

async function main(): Promise<void> {
  const [lifetimes, lifetimeMs] = [Number(values.lifetimes), Number(values.lifetime) * 1000];
  if (selected.some((name) => !TRIALS.includes(name))) throw new Error(`--only takes ${TRIALS.join(', ')}`);
  if (!(lifetimes > 0 && lifetimeMs > 0)) throw new Error('--lifetimes and --lifetime take positive numbers');
  console.error(`on ${SERVER} with --seed ${seed}`);
  await runJobTrials();
  if (!selected.includes('service')) return;
  const chance = chanceOf(seed, 'service');
  const { verdicts, log } = await playService({ lifetimes, lifetimeMs, plan: FULL_PLAN, chance });
  if (values.verbose || verdicts.some(({ problems }) => problems.length > 0)) console.error(log);
  for (const { name, problems, figures } of verdicts) {
    report(`${problems.length === 0 ? 'passed' : 'FAILED'}  ${name} (${figures})`, problems);
  }
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => {
    void endAll().finally(() => process.exit(130));
  });
}

main()
  .finally(endAll)
  .catch((error: unknown) => {
    console.error(error);
    process.exitCode = 1;
  });
