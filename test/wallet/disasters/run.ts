import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import type { ServerName } from '../../servers.ts';
import { endAll } from '../../support/at-end.ts';
import { LIBRARIES, type Library } from '../programs/driver.ts';
import { CONTROL, type Disaster, DISASTERS, type Outcome, playDisaster } from './disasters.ts';
import { createSite } from './site.ts';

const SERVERS = ['openbao', 'vault'] as const;
const ALL = [...DISASTERS, CONTROL];
const PARTS = ['disasters', 'strikes', ...ALL.map(({ name }) => name)];
/** A disaster waits for the other node about half of its time. */
const CONCURRENT_DISASTERS = 3;

const USAGE = `npm run faults:shares -- [OPTIONS]

Plays disasters on wallets and keyrings, and then strikes every request of a refresh. Exits with 1 if a wallet is lost,
or a check fails.

  --server NAME   ${SERVERS.join(' or ')} (default: both)
  --library NAME  can be repeated: frost (default), or dkls, which installs a library for non-commercial use only
  --only PART     can be repeated: ${PARTS.join(', ')}
  --moves N       the number of refreshes that are struck (default: 6, every strike at every request)`;

interface Trial extends Outcome {
  readonly disaster: Disaster;
  readonly server: ServerName;
  readonly library: Library;
}

let isInterrupted = false;

function exitWithUsage(message: string): never {
  console.error(`${message}\n\n${USAGE}`);
  process.exit(2);
}

function select<T extends string>(option: string, known: readonly T[], given: readonly string[] = known): T[] {
  const unknown = given.find((name) => !known.some((one) => one === name));
  if (unknown !== undefined) exitWithUsage(`${option} does not know "${unknown}"`);
  return known.filter((name) => given.includes(name));
}

async function playOn(
  server: ServerName,
  libraries: readonly Library[],
  disasters: readonly Disaster[],
): Promise<Trial[]> {
  const queue = disasters.flatMap((disaster) =>
    libraries
      .filter((library) => library === 'frost' || !disaster.needsFrost)
      .map((library) => ({ disaster, library })),
  );
  const trials: Trial[] = [];
  try {
    const site = await createSite(server);
    const work = async (): Promise<void> => {
      for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
        const trial = { ...next, server, ...(await playDisaster(site, next.library, next.disaster)) };
        // A trial whose servers were just stopped has no result.
        if (isInterrupted) await new Promise(() => undefined);
        console.error(`${server}, ${trial.library}, ${trial.disaster.name}: ${describeOutcome(trial)}`);
        if (trial.problem !== undefined) console.error(trial.problem);
        trials.push(trial);
      }
    };
    await Promise.all(Array.from({ length: CONCURRENT_DISASTERS }, work));
  } finally {
    await endAll();
  }
  return trials;
}

function isExpected({ disaster, signs, problem }: Trial): boolean {
  return problem === undefined && signs === (disaster !== CONTROL);
}

function describeOutcome(trial: Trial): string {
  if (isExpected(trial)) return trial.signs ? 'signs' : 'lost, as expected';
  return trial.signs ? 'signs, CHECK FAILED' : trial.disaster === CONTROL ? 'CHECK FAILED' : 'LOST';
}

function printTable(trials: readonly Trial[]): void {
  const columnOf = ({ server, library }: Trial): string => `${server} ${library}`;
  const columns = [...new Set(trials.map(columnOf))].sort();
  const printRow = (cells: readonly string[]): void => {
    console.log(
      cells
        .map((cell) => cell.padEnd(22))
        .join('')
        .trimEnd(),
    );
  };
  printRow(['disaster', ...columns]);
  for (const disaster of ALL) {
    const row = trials.filter((one) => one.disaster === disaster);
    const cells = columns.map((column) => row.find((one) => columnOf(one) === column));
    if (row.length > 0)
      printRow([disaster.name, ...cells.map((one) => (one === undefined ? '-' : describeOutcome(one)))]);
  }
}

/** The test support chooses its server when it is imported, so each server gets a process. */
async function strikeOn(server: ServerName, moves: string): Promise<boolean> {
  const script = join(import.meta.dirname, '../shares/strike-all.ts');
  const env = { ...process.env, QUORATE_TEST_SERVER: server };
  const child = spawn(process.execPath, [script, '--moves', moves], { env, stdio: 'inherit' });
  await once(child, 'exit');
  return child.exitCode === 0;
}

const list = { type: 'string', multiple: true } as const;
const { values } = parseArgs({
  options: {
    server: list,
    library: list,
    only: list,
    moves: { type: 'string', default: '6' },
    help: { type: 'boolean' },
  },
});
if (values.help === true) {
  console.log(USAGE);
  process.exit(0);
}
if (!/^[1-9]\d*$/.test(values.moves)) exitWithUsage('--moves takes a positive whole number');
const servers = select('--server', SERVERS, values.server);
const libraries = select('--library', LIBRARIES, values.library ?? ['frost']);
const parts = select('--only', PARTS, values.only);
const disasters = ALL.filter(({ name }) => parts.includes('disasters') || parts.includes(name));

// The custodians' gpg-agent would outlive an interrupted run.
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => {
    isInterrupted = true;
    void endAll().finally(() => process.kill(process.pid, signal));
  });
}

const trials: Trial[] = [];
if (disasters.length > 0) {
  for (const server of servers) trials.push(...(await playOn(server, libraries, disasters)));
  printTable(trials);
}
const failedStrikes: ServerName[] = [];
if (parts.includes('strikes')) {
  for (const server of servers) if (!(await strikeOn(server, values.moves))) failedStrikes.push(server);
}

const lost = trials.filter(({ disaster, signs }) => disaster !== CONTROL && !signs).length;
const unexpected = trials.filter((trial) => !isExpected(trial)).length;
console.log();
if (unexpected > 0) console.log(`${unexpected} of ${trials.length} trials did not go as expected`);
if (failedStrikes.length > 0) console.log(`the strikes failed on ${failedStrikes.join(' and ')}`);
console.log(`${lost} wallets lost`);
process.exitCode = unexpected + failedStrikes.length === 0 ? 0 : 1;
