import * as v from 'valibot';
import { SkewTolerantClock } from './skew-tolerant-clock.ts';
import { logScaleToRequestCount, type IdentityUsageBaseline } from './identity-baseline.ts';
import { type RequestKind, REQUEST_KINDS } from './request-kinds.ts';
import {
  HOUR_MS,
  CrossIdentityBaseline,
  crossIdentityBaselineSchema,
  type RequestSpike,
} from './cross-identity-baseline.ts';

const DAYS_A_MONTH = 30.4;
const HOURS_A_WEEK = 168;

/** The baseline of one identity for one kind of request. */
export interface IdentityBaselineSummary {
  readonly kind: RequestKind;
  readonly id: string;
  readonly name: string;
  /** Number of days on which the identity was active. */
  readonly days: number;
  /** The typical daily peak of its ten-minute count. */
  readonly usual: number;
  /** The threshold for ten-minute counts in each hour of the week, from Monday 0:00 UTC. */
  readonly limits: readonly number[];
}

const state = v.strictObject({
  ...{
    version: v.literal(1),
    secrets: crossIdentityBaselineSchema,
    credentials: crossIdentityBaselineSchema,
    logins: crossIdentityBaselineSchema,
    refusals: crossIdentityBaselineSchema,
  },
});

/**
 * Learns each identity's normal usage from its own history and that of all others. An identity's peak ten-minute count
 * is compared with its typical peak. The allowed deviation is estimated across all identities, to keep false alarms
 * within the configured rate.
 */
export class UsageBaseline {
  readonly #populations: Readonly<Record<RequestKind, CrossIdentityBaseline>> = {
    secrets: new CrossIdentityBaseline('secrets'),
    credentials: new CrossIdentityBaseline('credentials'),
    logins: new CrossIdentityBaseline('logins'),
    refusals: new CrossIdentityBaseline('refusals'),
  };
  readonly #clock = new SkewTolerantClock();
  readonly #falseAlarmsPerMonth: number;
  /** Expected number of identities active per day, summed over all request kinds. */
  #activePerDay = 0;

  constructor(falseAlarmsPerMonth = 1) {
    this.#falseAlarmsPerMonth = falseAlarmsPerMonth;
  }

  /**
   * Counts one request.
   * @param item the key for deduplication: a secret's path, otherwise the request ID.
   */
  see(kind: RequestKind, id: string, name: string, item: string, time: number): RequestSpike | undefined {
    const at = this.#clock.at(time);
    const population = this.#populations[kind];
    const spike = population.see(id, name, item, at);
    if (population.ended >= Math.max(50, this.#activePerDay / REQUEST_KINDS.length)) this.#learn(at);
    return spike;
  }

  /** Returns an identity's threshold at `time` and its current ten-minute count. */
  at(kind: RequestKind, id: string, time: number): { readonly count: number; readonly limit: number } {
    const identity = this.#populations[kind].identities.get(id);
    return {
      count: identity?.window?.count ?? 0,
      limit: this.#populations[kind].limit(identity, Math.floor(time / HOUR_MS)),
    };
  }

  /** Returns the baselines of all known identities by request kind, busiest first. */
  normal(): IdentityBaselineSummary[] {
    return REQUEST_KINDS.flatMap((kind) =>
      [...this.#populations[kind].identities]
        .filter(([, { days }]) => days > 0)
        .sort(([, one], [, other]) => other.level - one.level)
        .map(([id, identity]) => this.#summarise(kind, id, identity)),
    );
  }

  #summarise(kind: RequestKind, id: string, identity: IdentityUsageBaseline): IdentityBaselineSummary {
    // The first hour of 1970 was on a Thursday.
    const limits = Array.from({ length: HOURS_A_WEEK }, (_, hour) =>
      this.#populations[kind].limit(identity, hour + 4 * 24),
    );
    return {
      kind,
      id,
      name: identity.name,
      days: identity.days,
      usual: logScaleToRequestCount(identity.level),
      limits,
    };
  }

  /** Returns the state as JSON. */
  save(): unknown {
    return { version: 1, ...Object.fromEntries(REQUEST_KINDS.map((kind) => [kind, this.#populations[kind].save()])) };
  }

  /**
   * Restores the state from `save`.
   * @returns false, leaving the baseline empty, if the state is invalid.
   */
  restore(saved: unknown): boolean {
    const { success, output } = v.safeParse(state, saved);
    if (!success) return false;
    for (const kind of REQUEST_KINDS) this.#populations[kind].restore(output[kind]);
    this.#learn(0);
    return true;
  }

  #learn(at: number): void {
    const populations = REQUEST_KINDS.map((kind) => this.#populations[kind]);
    this.#activePerDay = 0;
    for (const { identities } of populations) for (const { gap } of identities.values()) this.#activePerDay += 1 / gap;
    // Reserve most of the false alarm budget for changes that history cannot predict.
    const falseAlarmRate = this.#falseAlarmsPerMonth / 4 / (DAYS_A_MONTH * Math.max(1, this.#activePerDay));
    for (const one of populations) one.learn(falseAlarmRate, Math.max(5000, 60 * this.#activePerDay), at);
  }
}
