import type { RequestKind } from '../../../src/watch/baseline/request-kinds.ts';
import { Chance } from './random.ts';

/** One request as the baseline counts it. */
export interface Call {
  /** Milliseconds since 1970. */
  readonly time: number;
  readonly who: string;
  readonly kind: RequestKind;
  /** The secret that is read, or what this call alone has. */
  readonly item: string;
}

export interface TrafficOptions {
  readonly seed?: number;
  /** A Monday, 0:00 UTC. */
  readonly start?: number;
  readonly days: number;
  readonly nodes?: number;
  readonly roles?: number;
  /** With what goes wrong in a year: outages, crashing nodes, broken policies. */
  readonly incidents?: boolean;
  /** Calls to mix in, in the order of their times. */
  readonly planted?: readonly Call[];
}

export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
export const START = Date.UTC(2026, 0, 5);

const WINDOW = 10 * MINUTE;
const A_DAY = DAY / WINDOW;
/** All nodes are restarted on Tuesdays at 9:00 UTC. */
const ROLLOUT = A_DAY + 54;

/** The logins, reads and credentials of a job: what a CI role does changes about once a year. */
interface Role {
  readonly name: string;
  /** The day on which it is set up. */
  readonly since: number;
  /** Jobs in ten minutes of working hours. */
  rate: number;
  /** How many secrets it has, how many of them a job reads, and where they are. */
  secrets: number;
  reads: number;
  folder: string;
  /** Whether each job has a secret of its own. */
  readonly hasJobSecrets: boolean;
  readonly makesCredentials: boolean;
}

/**
 * Requests of nodes that boot, and of CI roles, in the order of their times. People work in Berlin, with its summer time,
 * weekends and holidays. Jobs come in bursts, as of a merge or a matrix build.
 */
export function* traffic(options: TrafficOptions): Generator<Call> {
  const { seed = 1, start = START, days, nodes = 1000, roles = 200, planted = [] } = options;
  const chance = new Chance(seed);
  const ci = Array.from({ length: roles }, (_, index) => makeRole(chance, index));
  const trouble =
    options.incidents === true ? incidents(new Chance(seed + 1), days, nodes, roles) : new Map<number, Trouble[]>();
  let serial = 0;
  let next = 0;

  for (let window = 0; window < days * A_DAY; window += 1) {
    const at = start + window * WINDOW;
    const day = Math.floor(window / A_DAY);
    const now = trouble.get(window) ?? [];
    const calls: Call[] = [];
    const add = (who: string, kind: RequestKind, time: number, item = String((serial += 1))): void => {
      calls.push({ time: Math.floor(time), who, kind, item });
    };
    const boot = (node: number, time: number, tries = 1): void => {
      const name = `node-${node}`;
      for (let attempt = 0; attempt < tries; attempt += 1) add(name, 'logins', time + attempt * 5000);
      add(name, 'secrets', time + tries * 5000, `mpc/data/treasury/${name}`);
      add(name, 'secrets', time + tries * 5000, 'mpc/data/treasury/epoch');
    };

    if (window % (7 * A_DAY) === ROLLOUT || now.some(({ what }) => what === 'power cut')) {
      // Logins time out where all come at once, and a node tries again.
      const tries = (): number => (chance.next() < 0.1 ? 2 + chance.poisson(1) : 1);
      for (let node = 0; node < nodes; node += 1) boot(node, at + chance.next() * 3 * MINUTE, tries());
    }
    for (let alone = chance.poisson(nodes * 0.0007); alone > 0; alone -= 1) {
      boot(chance.below(nodes), at + chance.next() * WINDOW);
    }
    for (const { what, which } of now) {
      const pause = (): number => (0.5 + 4.5 * chance.next()) * MINUTE;
      if (what === 'crashes') for (let time = pause(); time < WINDOW; time += pause()) boot(which, at + time);
    }

    const busy = business(at);
    for (const [index, role] of ci.entries()) {
      if (day < role.since) continue;
      if (window % A_DAY === 0 && chance.next() < 1 / 365) change(chance, role);
      if (window % A_DAY === 0 && chance.next() < 1 / 30) role.secrets += 1;
      const isBroken = now.some(({ what, which }) => what === 'outage' || (what === 'policy' && which === index));
      for (let jobs = chance.poisson((chance.gamma(1.5) * role.rate * busy) / 1.5); jobs > 0; jobs -= 1) {
        const time = at + chance.next() * WINDOW;
        add(role.name, 'logins', time);
        const first = chance.below(role.secrets);
        for (let read = 0; read < role.reads; read += 1) {
          const path = `ci/data/${role.folder}/${(first + read) % role.secrets}`;
          if (!isBroken) add(role.name, 'secrets', time + read * 50, path);
          // Jobs try three times.
          else for (let tries = 0; tries < 3; tries += 1) add(role.name, 'refusals', time + read * 50 + tries * 1000);
        }
        if (role.hasJobSecrets && !isBroken) add(role.name, 'secrets', time, `ci/data/jobs/${(serial += 1)}`);
        if (role.makesCredentials && !isBroken) add(role.name, 'credentials', time + 1000);
        if (chance.next() < 0.002) add(role.name, 'refusals', time + 1000);
      }
    }

    for (let call = planted[next]; call !== undefined && call.time < at + WINDOW; call = planted[next]) {
      calls.push(call);
      next += 1;
    }
    yield* calls.sort((one, other) => one.time - other.time);
  }
}

function makeRole(chance: Chance, index: number): Role {
  const secrets = 2 + Math.round(Math.exp(2 + 0.9 * chance.normal()));
  return {
    name: `ci-${index}`,
    since: index % 8 === 7 ? chance.below(365) : 0,
    rate: 0.35 * Math.exp(chance.normal()),
    secrets,
    reads: readsOf(chance, secrets),
    folder: `ci-${index}`,
    hasJobSecrets: index % 20 === 3,
    makesCredentials: index % 2 === 0,
  };
}

const readsOf = (chance: Chance, secrets: number): number => 1 + chance.below(Math.min(secrets, 12));

/** More or less to do, new secrets, and for one in four all secrets elsewhere. */
function change(chance: Chance, role: Role): void {
  role.secrets += chance.poisson(5);
  if (chance.next() < 0.25) role.folder += '-moved';
  role.rate *= Math.exp(0.7 * chance.normal());
  role.reads = readsOf(chance, role.secrets);
}

const HOLIDAYS = new Set(['1-1', '4-3', '4-6', '5-1', '5-14', '5-25', '10-3', '12-24', '12-25', '12-26', '12-31']);

/** How much people work at a time: 1 in working hours. */
function business(at: number): number {
  const year = new Date(at).getUTCFullYear();
  const isSummer = at >= lastSunday(year, 2) && at < lastSunday(year, 9);
  const local = new Date(at + (isSummer ? 2 : 1) * HOUR);
  const date = `${local.getUTCMonth() + 1}-${local.getUTCDate()}`;
  const isOff = local.getUTCDay() % 6 === 0 || HOLIDAYS.has(date);
  const isWorking = local.getUTCHours() >= 8 && local.getUTCHours() < 19;
  return (isWorking ? 1 : 0.06) * (isOff ? 0.15 : 1);
}

/** 1:00 UTC, when summer time begins and ends. @param month from 0 */
function lastSunday(year: number, month: number): number {
  const last = Date.UTC(year, month + 1, 0, 1);
  return last - new Date(last).getUTCDay() * DAY;
}

interface Trouble {
  readonly what: 'power cut' | 'outage' | 'policy' | 'crashes';
  /** The CI role whose policy is broken, or the node that crashes as soon as it is up. */
  readonly which: number;
}

function incidents(chance: Chance, days: number, nodes: number, roles: number): ReadonlyMap<number, Trouble[]> {
  const found = new Map<number, Trouble[]>();
  const plan = (what: Trouble['what'], perYear: number, longest: number, among: number): void => {
    for (let left = chance.poisson((perYear * days) / 365); left > 0; left -= 1) {
      const first = chance.below(days * A_DAY);
      const trouble = { what, which: chance.below(among) };
      const last = first + chance.below(longest);
      for (let window = first; window <= last; window += 1) found.set(window, [...(found.get(window) ?? []), trouble]);
    }
  };
  plan('power cut', 2, 1, 1);
  plan('outage', 4, 12, 1);
  plan('policy', 52, 36, roles);
  plan('crashes', 52, 72, nodes);
  return found;
}
