import type { Outage } from './service-cluster.ts';
import type { CredentialKind, ServiceEvent } from './service-program.ts';
import {
  CREDENTIAL_KINDS,
  CREDENTIAL_NAMES,
  listWorkingIds,
  selectProbes,
  type ServiceRun,
  type Usage,
} from './service-run.ts';

export interface Verdict {
  readonly name: string;
  /** Empty if the check passed. */
  readonly problems: readonly string[];
  readonly figures: string;
  /** True if a machine that stalls for seconds, or a run of a few lifetimes, can fail the check without a bug. */
  readonly dependsOnTiming?: true;
}

/** The actions of the trial. Times are in milliseconds since 1970. */
export interface Timeline {
  readonly startedAt: number;
  readonly lifetimeMs: number;
  readonly outages: readonly Outage[];
  readonly changes: readonly { readonly at: number; readonly value: string }[];
}

/** quorate checks expiries once a second, and its message has to pass a pipe. */
const ANNOUNCEMENT_DELAY_MS = 2_000;
const MEBIBYTE = 2 ** 20;
const MAX_GROWTH: Usage = {
  // Compiled code still grows, and so does the receipt up to 100 entries for each credential.
  rssBytes: 8 * MEBIBYTE,
  // One idle connection to each node.
  descriptors: 3,
  children: 0,
  privateFiles: 0,
};

export const showSeconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;

export function checkRestarts(run: ServiceRun, { startedAt, lifetimeMs, outages, changes }: Timeline): Verdict {
  const events = run.readEvents();
  const starts = events.filter((event) => event.type === 'start');
  const problems: string[] = [];
  const used = new Set<string>();
  for (const [index, start] of starts.entries()) {
    const { variables } = start;
    const subject = `the restart at ${showSeconds(start.at - startedAt)}`;
    const combination = [variables['PGUSER'], variables['APP_SETTING']].join();
    if (used.has(combination)) problems.push(`${subject} brought neither a new database user nor a new KV value`);
    used.add(combination);
    const previous = starts[index - 1];
    if (previous === undefined) continue;
    // The order of lines in the file is the order of events, whatever the clock says.
    const isOverlap = events.findLastIndex(({ instance }) => instance === previous.instance) > events.indexOf(start);
    if (isOverlap) problems.push(`${subject} came while the old server was still running`);
  }
  // A server that is stopped before it has loaded leaves no event, so quorate's own count is the complete one.
  const announced = run.messages.filter(({ text }) => text.includes('was restarted'));
  const restarts = Math.max(announced.length, starts.length - 1);
  for (const { text } of announced) {
    if (!/database\/read|secret\/app/.test(text)) problems.push(`a restart was needless: ${text}`);
  }
  const users = run.messages.filter(({ text }) => /new credential for .*database\/read/.test(text)).length;
  const allowed = run.mode === 'reload' ? 0 : users + changes.length;
  if (restarts > allowed) problems.push(`${restarts} restarts, but only ${allowed} had a cause`);
  // Otherwise every needless restart could be excused by a needless database user.
  const maxUsers = ((events.at(-1)?.at ?? startedAt) - startedAt) / (lifetimeMs / 2) + outages.length;
  if (users > maxUsers) problems.push(`${users} database users lasted less than half of a lifetime on average`);
  const figures = `${restarts} restarts for ${users} new database users and ${changes.length} KV changes`;
  return { name: 'no needless restart', problems, figures };
}

export function checkKvChanges(run: ServiceRun, { changes }: Timeline): Verdict {
  const seen = run.readEvents().filter((event) => event.type === 'kv');
  const sequence = seen.map(({ value }) => value).filter((value, index, all) => value !== all[index - 1]);
  const expected = ['setting-0', ...changes.map(({ value }) => value)];
  const delays = changes.map(({ at, value }) => (seen.find((one) => one.value === value)?.at ?? Infinity) - at);
  return {
    name: 'each KV change arrives',
    problems: sequence.join() === expected.join() ? [] : [`the service saw ${sequence.join()}, not ${expected.join()}`],
    figures: `${changes.length} changes, the slowest after ${showSeconds(Math.max(0, ...delays))}`,
  };
}

export function checkReplacements(run: ServiceRun): Verdict {
  const events = run.readEvents();
  return {
    name: 'each certificate matches its key',
    problems: events.flatMap((event) => (event.type === 'key-mismatch' ? [`${event.serial} has another key`] : [])),
    figures:
      CREDENTIAL_KINDS.map((kind) => `${listWorkingIds(events, kind).length} ${kind}`).join(', ') + ' credentials used',
  };
}

/** Consecutive failed probes of one kind. */
interface DeadPeriod {
  readonly kind: CredentialKind;
  readonly error: string;
  /** The time at which the service first used the credential that then failed. */
  readonly usedSince: number;
  readonly from: number;
  to: number;
}

function findDeadPeriods(events: readonly ServiceEvent[], kind: CredentialKind): readonly DeadPeriod[] {
  const periods: DeadPeriod[] = [];
  let open: DeadPeriod | undefined;
  let current = { id: '', since: 0 };
  for (const { id, at, error } of selectProbes(events, kind)) {
    if (id !== '' && id !== current.id) current = { id, since: at };
    if (error === undefined) open = undefined;
    else if (open === undefined) periods.push((open = { kind, error, usedSince: current.since, from: at, to: at }));
    else open.to = at;
  }
  return periods;
}

export function checkAvailability(run: ServiceRun, { startedAt, lifetimeMs, outages }: Timeline): readonly Verdict[] {
  const events = run.readEvents();
  const periods = CREDENTIAL_KINDS.flatMap((kind) => findDeadPeriods(events, kind));
  const describe = ({ kind, from, to, error }: DeadPeriod): string =>
    `${kind} from ${showSeconds(from - startedAt)} to ${showSeconds(to - startedAt)}: ${error}`;
  const isAnnounced = ({ kind, usedSince, from }: DeadPeriod): boolean =>
    run.messages.some(
      ({ at, text }) =>
        at >= usedSince &&
        at <= from + ANNOUNCEMENT_DELAY_MS &&
        new RegExp(`the credential for ${CREDENTIAL_NAMES[kind]} (?:expires in|has expired|is no longer valid)`).test(
          text,
        ),
    );
  // A client that backs off cannot notice the end of an outage at once, so one more lifetime counts as part of it.
  const findOutage = (period: DeadPeriod): Outage | undefined =>
    outages.findLast(({ from, to }) => period.from >= from && period.from <= to + lifetimeMs);
  const isExcused = (period: DeadPeriod): boolean => period.to <= (findOutage(period)?.to ?? -Infinity) + lifetimeMs;
  const recoveries = outages.map((outage) => {
    const ends = periods.filter((period) => findOutage(period) === outage).map(({ to }) => Math.max(to, outage.to));
    const recovery = ends.length === 0 ? 'no failure' : `recovered ${showSeconds(Math.max(...ends) - outage.to)} later`;
    return `${outage.kind} of ${showSeconds(outage.to - outage.from)}: ${recovery}`;
  });
  const queries = selectProbes(events, 'database');
  const failed = queries.filter(({ error }) => error !== undefined).length;
  return [
    {
      name: 'each dead credential is announced',
      problems: periods.filter((period) => !isAnnounced(period)).map(describe),
      figures: `${periods.length} periods with a dead credential`,
      dependsOnTiming: true,
    },
    {
      name: 'no failure outside the outages',
      problems: periods.filter((period) => !isExcused(period)).map(describe),
      figures: [`${failed} of ${queries.length} queries failed`, ...recoveries].join('; '),
      dependsOnTiming: true,
    },
  ];
}

/** Operators learn to ignore warnings that appear while everything works. */
export function checkWarnings({ messages }: ServiceRun, { startedAt, lifetimeMs, outages }: Timeline): Verdict {
  const warnings = messages.filter(({ text }) => /^(?:warning|error) /.test(text));
  return {
    name: 'no warning outside the outages',
    problems: warnings
      .filter(({ at }) => !outages.some(({ from, to }) => at >= from && at <= to + lifetimeMs))
      .map(({ at, text }) => `at ${showSeconds(at - startedAt)}: ${text}`),
    figures: `${warnings.length} warnings in all`,
    dependsOnTiming: true,
  };
}

/**
 * Compares the lower quartiles of the run's second and last quarters: peaks are work in progress, and dips are restarts.
 * The first quarter has to cover the warm-up, which takes about two minutes.
 */
export function checkUsage({ usage }: ServiceRun): Verdict {
  const quarter = Math.ceil(usage.length / 4);
  const compared = (Object.keys(MAX_GROWTH) as readonly (keyof Usage)[]).map((quantity) => {
    const findLevel = (samples: readonly Usage[]): number =>
      samples.map((one) => one[quantity]).toSorted((a, b) => a - b)[Math.floor(samples.length / 4)] ?? Number.NaN;
    const [early, late] = [findLevel(usage.slice(quarter, 2 * quarter)), findLevel(usage.slice(-quarter))];
    const show = (value: number): string =>
      quantity.endsWith('Bytes') ? `${(value / MEBIBYTE).toFixed(2)} MiB` : String(value);
    const text = `${quantity.replace('Bytes', '')} ${show(early)} -> ${show(late)}`;
    return { text, isFlat: late - early <= MAX_GROWTH[quantity] };
  });
  const tenth = Math.max(1, Math.ceil(usage.length / 10));
  const curve = [...Map.groupBy(usage, (_, index) => Math.floor(index / tenth)).values()].map((samples) =>
    (Math.min(...samples.map(({ rssBytes }) => rssBytes)) / MEBIBYTE).toFixed(1),
  );
  return {
    name: 'flat use of resources',
    problems: compared.filter(({ isFlat }) => !isFlat).map(({ text }) => text),
    figures: `${compared.map(({ text }) => text).join(', ')}; rss by tenths ${curve.join(' ')}`,
    dependsOnTiming: true,
  };
}

/** The start script dies of the SIGTERM that quorate forwards. */
const TERMINATED_STATUS = 143;

export function checkReceipt(run: ServiceRun, status: number | null): Verdict {
  const [receipt, events] = [run.readReceipt(), run.readEvents()];
  const problems = status === TERMINATED_STATUS ? [] : [`quorate exited with ${String(status)}`];
  if (receipt?.program.signal !== 'SIGTERM')
    problems.push(`the receipt has the program ${JSON.stringify(receipt?.program)}`);
  const { credentials = [], omitted = 0, proved = false } = receipt ?? {};
  const unproved = credentials.filter((entry) => entry['proved'] !== true);
  if (!proved || unproved.length > 0) problems.push(`the receipt is not proved: ${JSON.stringify(unproved)}`);
  const text = JSON.stringify(credentials);
  const missing = CREDENTIAL_KINDS.flatMap((kind) => listWorkingIds(events, kind)).filter((id) => !text.includes(id));
  if (missing.length > omitted)
    problems.push(`the receipt omits ${omitted} credentials, but lacks ${missing.join(', ')}`);
  const figures = `status ${String(status)}, proved: ${String(proved)}, ${credentials.length} entries, ${omitted} omitted`;
  return { name: 'exit status and receipt', problems, figures };
}
