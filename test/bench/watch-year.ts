import { UsageBaseline } from '../../src/watch/baseline/baseline.ts';
import { type Call, DAY, HOUR, START, traffic } from '../watch/baseline/traffic.ts';
import { Chance } from '../watch/baseline/random.ts';
import type { Sample } from './case.ts';

const DAYS = 365;
/** Until then both only learn. */
const LEARNT = 28;
const MONTHS = (DAYS - LEARNT) / 30.4;
/** As in the rule of Microsoft Sentinel for Azure Key Vault, but in ten minutes. */
const FIXED = 25;
const WINDOW = 10 * 60_000;

/** What a thief does with one login, and when. */
interface Misuse {
  readonly who: string;
  readonly calls: readonly Call[];
}

/** Every third week: many secrets by a node, by a CI role, many credentials, and more secrets each day. */
function misuses(chance: Chance): Misuse[] {
  const found: Misuse[] = [];
  for (let day = LEARNT + 7; day < DAYS - 40; day += 21) {
    const from = START + day * DAY + chance.below(24) * HOUR;
    const role = `ci-${8 * chance.below(25)}`;
    const node = `node-${chance.below(1000)}`;
    const burst = (who: string, kind: Call['kind'], count: number, at = from): Call[] =>
      Array.from({ length: count }, (_, index) => ({
        who,
        kind,
        time: at + index * 500,
        item: `stolen ${at} ${index}`,
      }));
    const slowly = Array.from({ length: 40 }, (_, index) =>
      burst(node, 'secrets', Math.round(3 * 1.1 ** index), from + index * DAY),
    );
    const all = [
      { who: node, calls: burst(node, 'secrets', 150) },
      { who: role, calls: burst(role, 'secrets', 150) },
      { who: role, calls: burst(role, 'credentials', 600) },
      { who: node, calls: slowly.flat() },
    ];
    found.push(all[found.length % all.length] ?? { who: node, calls: [] });
  }
  return found;
}

/** What an identity came to in the last ten minutes that it was seen in. */
interface Seen extends Record<Call['kind'], number> {
  readonly window: number;
}

interface Outcome {
  readonly ours: Sample;
  readonly fixed: Sample;
}

/**
 * A year of 1,000 nodes and 200 CI roles, with weekly rollouts, holidays and incidents. An alert is one identity on one
 * day, and many at once are one, as people get it. A dump is tried every quarter of an hour or so by asking whether 40 more
 * secrets would be told of, so that the trials change nothing.
 */
export function watchYear(seed: number): Outcome {
  const chance = new Chance(seed + 100);
  const planted = misuses(chance);
  const guilty = new Map(planted.flatMap((misuse, index) => misuse.calls.map((call) => [call, index] as const)));
  const calls = [...guilty.keys()].sort((one, other) => one.time - other.time);
  const baseline = new UsageBaseline();
  const [ours, fixed] = [new Tally(planted, guilty), new Tally(planted, guilty)];
  const seen = new Map<string, Seen>();
  let probe = START + LEARNT * DAY;

  for (const call of traffic({ seed, days: DAYS, incidents: true, planted: calls })) {
    const { who, kind, item, time } = call;
    const spike = baseline.see(kind, who, who, item, time);
    const window = Math.floor(time / WINDOW);
    let counts = seen.get(who);
    if (counts?.window !== window)
      seen.set(who, (counts = { window, secrets: 0, credentials: 0, logins: 0, refusals: 0 }));
    counts[kind] += 1;
    if (time >= START + LEARNT * DAY) {
      if (spike !== undefined) ours.alert(call, spike.among?.first);
      if (counts[kind] === FIXED + 1) fixed.alert(call);
    }
    while (time > probe) {
      probe += chance.next() * 0.5 * HOUR;
      const victim = chance.next() < 0.5 ? `node-${chance.below(1000)}` : `ci-${chance.below(200)}`;
      const theirs = seen.get(victim);
      if (theirs === undefined) continue;
      const { count: before, limit } = baseline.at('secrets', victim, time);
      ours.dump(before + 40 > limit);
      fixed.dump((theirs.window === window ? theirs.secrets : 0) + 40 > FIXED);
    }
  }
  return { ours: ours.sample, fixed: fixed.sample };
}

/** All nodes are restarted on Tuesdays at 9:00 UTC. */
const isRollout = ({ who, time }: Call): boolean =>
  Math.floor((time - START) / DAY) % 7 === 1 && new Date(time).getUTCHours() === 9 && who.startsWith('node');

class Tally {
  readonly #planted: readonly Misuse[];
  /** Which misuse a call is of. */
  readonly #guilty: ReadonlyMap<Call, number>;
  readonly #told = new Set<string>();
  readonly #found = new Set<number>();
  #false = 0;
  #storm = 0;
  #dumps = 0;
  #seen = 0;

  constructor(planted: readonly Misuse[], guilty: ReadonlyMap<Call, number>) {
    this.#planted = planted;
    this.#guilty = guilty;
  }

  /** @param together the first of the many that this alert is about. */
  alert(call: Call, together = call.who): void {
    const misuse = this.#guilty.get(call);
    if (misuse !== undefined) {
      this.#found.add(misuse);
      return;
    }
    const key = `${call.kind} ${together} ${Math.floor(call.time / DAY)}`;
    if (this.#told.has(key)) return;
    this.#told.add(key);
    this.#false += 1;
    if (isRollout(call)) this.#storm += 1;
  }

  dump(isSeen: boolean): void {
    this.#dumps += 1;
    if (isSeen) this.#seen += 1;
  }

  get sample(): Sample {
    return {
      'false alarms': this.#false / MONTHS,
      'alerts in boot storms': this.#storm,
      'dumps of 40 seen': (100 * this.#seen) / this.#dumps,
      'misuse found': (100 * this.#found.size) / this.#planted.length,
    };
  }
}
