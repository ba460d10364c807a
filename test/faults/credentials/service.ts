import { setTimeout as pause } from 'node:timers/promises';
import { LIMIT, waitUntil } from '../../support/wait.ts';
import type { Chance } from '../random.ts';
import { type Outage, type OutageKind, ServiceCluster } from './service-cluster.ts';
import { CREDENTIAL_KINDS, CREDENTIAL_NAMES, listWorkingIds, selectProbes, ServiceRun } from './service-run.ts';
import {
  checkAvailability,
  checkKvChanges,
  checkReceipt,
  checkReplacements,
  checkRestarts,
  checkUsage,
  checkWarnings,
  showSeconds,
  type Timeline,
  type Verdict,
} from './service-verdicts.ts';

type Step = OutageKind | 'kv';

interface ServiceTrial {
  /** The minimum duration. The trial takes longer if its plan does. */
  readonly lifetimes: number;
  /** The maximum TTL of a database user, and the TTL of both certificates. */
  readonly lifetimeMs: number;
  /** The steps, which are spread evenly over the duration. */
  readonly plan: readonly Step[];
  readonly chance: Chance;
}

/** The seal is part of the warm-up: a failed revocation makes quorate load the database driver, which is not a leak. */
export const FULL_PLAN: readonly Step[] = [
  'seal',
  'kv',
  'step-down',
  'kv',
  'kill',
  'kv',
  'no-quorum',
  'kv',
  'kill',
  'kv',
];

/** Helper processes exit by themselves when quorate's pipes close, so a moment after quorate. */
const HELPER_EXIT_MS = 20_000;

/**
 * Runs two services, each under one `quorate exec`, through the plan: one is restarted for a change, and one reloads.
 * @returns the verdicts, and a log of the steps and of quorate's messages.
 */
export async function playService(
  trial: ServiceTrial,
): Promise<{ readonly verdicts: readonly Verdict[]; readonly log: string }> {
  const cluster = await ServiceCluster.start(trial.lifetimeMs);
  const timeline: Recording = { startedAt: Date.now(), lifetimeMs: trial.lifetimeMs, outages: [], changes: [] };
  const runs = await Promise.all([ServiceRun.start(cluster, 'restart'), ServiceRun.start(cluster, 'reload')]);
  const problems = await followPlan(cluster, runs, trial, timeline).then(
    () => [],
    (error: unknown) => [String(error)],
  );
  const statuses = await Promise.all(runs.map((run) => stopBetweenReplacements(run, trial.lifetimeMs)));
  const elapsedMs = Date.now() - timeline.startedAt;
  const figures = `${(elapsedMs / trial.lifetimeMs).toFixed(1)} lifetimes in ${showSeconds(elapsedMs)}`;
  const verdicts = [
    { name: 'the services run through the plan', problems, figures },
    await checkLeftovers(cluster, runs, timeline),
    ...runs.flatMap((run, index) =>
      [
        checkRestarts(run, timeline),
        checkKvChanges(run, timeline),
        checkReplacements(run),
        ...checkAvailability(run, timeline),
        checkWarnings(run, timeline),
        checkUsage(run),
        checkReceipt(run, statuses[index] ?? null),
      ].map((verdict) => ({ ...verdict, name: `${run.mode}: ${verdict.name}` })),
    ),
  ];
  return { verdicts, log: renderLog(runs, timeline) };
}

interface Recording extends Timeline {
  readonly outages: Outage[];
  readonly changes: Timeline['changes'][number][];
}

/** Each step waits for its effect, so that a slow machine makes the trial longer instead of failing it. */
async function followPlan(
  cluster: ServiceCluster,
  runs: readonly ServiceRun[],
  { lifetimes, lifetimeMs, plan, chance }: ServiceTrial,
  { startedAt, outages, changes }: Recording,
): Promise<void> {
  const waitForEach = async (what: string, condition: (run: ServiceRun) => boolean): Promise<void> => {
    for (const run of runs) {
      await waitUntil(`${what} (${run.mode})`, () => {
        if (run.hasExited) throw new Error(`quorate exited before ${what} (${run.mode})`);
        return condition(run);
      });
    }
  };
  const waitForNewCredentials = (since: number): Promise<void> =>
    waitForEach('the service works with new credentials', (run) => {
      const events = run.readEvents();
      const earlier = events.filter(({ at }) => at < since);
      return CREDENTIAL_KINDS.every((kind) => {
        const last = selectProbes(events, kind).at(-1);
        return last !== undefined && last.error === undefined && !listWorkingIds(earlier, kind).includes(last.id);
      });
    });
  const pauseUntil = (time: number): Promise<void> => pause(Math.max(0, time - Date.now()));

  await waitForNewCredentials(startedAt);
  const intervalMs = (lifetimes * lifetimeMs) / (plan.length + 1);
  for (const [index, step] of plan.entries()) {
    // The jitter moves the step through the phases of a credential's lifetime.
    await pauseUntil(startedAt + (index + 1) * intervalMs - chance.fraction() * Math.min(lifetimeMs, intervalMs));
    if (step === 'kv') {
      const value = `setting-${changes.length + 1}`;
      await cluster.writeSetting(value);
      changes.push({ at: Date.now(), value });
      await waitForEach(`${value} arrives`, (run) =>
        run.readEvents().some((one) => one.type === 'kv' && one.value === value),
      );
    } else {
      const outage = await cluster.causeOutage(step);
      outages.push(outage);
      await waitForNewCredentials(outage.to);
    }
  }
  // No client can revoke a token or a certificate whose reply an outage has lost, so those get the time to expire.
  await pauseUntil(Math.max(startedAt + lifetimes * lifetimeMs, (outages.at(-1)?.to ?? 0) + lifetimeMs));
}

/** A stop cancels the requests in progress, which loses their replies as an outage does. */
async function stopBetweenReplacements(run: ServiceRun, lifetimeMs: number): Promise<number | null> {
  const isFresh = (name: string): boolean =>
    run.messages.some(
      ({ at, text }) => Date.now() - at < lifetimeMs / 2 && text.includes('new credential for') && text.includes(name),
    );
  const isQuiet = (): boolean => run.hasExited || Object.values(CREDENTIAL_NAMES).every(isFresh);
  // If no such moment comes, the verdicts show the reason.
  await waitUntil('no replacement is due', isQuiet, LIMIT / 4).catch(() => undefined);
  return run.stop();
}

async function checkLeftovers(
  cluster: ServiceCluster,
  runs: readonly ServiceRun[],
  { outages }: Timeline,
): Promise<Verdict> {
  const credentials = await cluster.listValidCredentials(Date.now());
  const known = JSON.stringify(runs.map((run) => [run.readReceipt(), listWorkingIds(run.readEvents(), 'database')]));
  const users = await cluster.listDatabaseUsers();
  // A node that dies between CREATE ROLE and storing the lease leaves a user whose name no client has learnt.
  const orphans = users.filter(({ name, hasExpired }) => hasExpired && !known.includes(name)).slice(0, outages.length);
  const listProcesses = (): readonly string[] => runs.flatMap((run) => run.listProcesses());
  const files = runs.flatMap((run) => run.listPrivateFiles());
  await waitUntil('all processes have exited', () => listProcesses().length === 0, HELPER_EXIT_MS).catch(
    () => undefined,
  );
  return {
    name: 'nothing is left alive',
    problems: [
      ...credentials,
      ...users.filter((user) => !orphans.includes(user)).map(({ name }) => `the database user ${name}`),
      ...listProcesses().map((command) => `the process ${command}`),
      ...files.map((file) => `the private file ${file}`),
    ],
    figures: `${orphans.length} expired database users that the server lost in an outage`,
  };
}

function renderLog(runs: readonly ServiceRun[], { startedAt, outages, changes }: Timeline): string {
  return [
    ...runs.flatMap(({ mode, messages }) => messages.map(({ at, text }) => ({ at, text: `${mode}: ${text}` }))),
    ...changes.map(({ at, value }) => ({ at, text: `trial: wrote ${value}` })),
    ...outages.flatMap(({ kind, from, to }) => [
      { at: from, text: `trial: ${kind}` },
      { at: to, text: 'trial: a node is active' },
    ]),
  ]
    .toSorted((first, second) => first.at - second.at)
    .map(({ at, text }) => `${showSeconds(at - startedAt).padStart(8)}  ${text}`)
    .join('\n');
}
