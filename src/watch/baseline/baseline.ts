import * as v from 'valibot';
import { SkewTolerantClock } from './skew-tolerant-clock.ts';
import { logScaleToCount, type IdentityUsageBaseline } from './identity-baseline.ts';
import { type RequestKind, REQUEST_KINDS } from './request-kinds.ts';
import {
  HOUR_MS,
  AllIdentitiesUsageBaseline,
  allIdentitiesUsageBaselineSchema,
  type RequestSpike,
} from './all-identities-usage-baseline.ts';

const DAYS_A_MONTH = 30.4;
const HOURS_A_WEEK = 168;

/** What is normal for an identity. */
export interface IdentityBaselineSummary {
  readonly kind: RequestKind;
  readonly id: string;
  readonly name: string;
  /** On how many days it came. */
  readonly days: number;
  /** What it comes to in ten minutes of its busiest hour, on most days. */
  readonly usual: number;
  /** How many in ten minutes are normal at most, for each hour of a week from Monday 0:00 UTC on. */
  readonly limits: readonly number[];
}

const state = v.strictObject({
  ...{
    version: v.literal(1),
    secrets: allIdentitiesUsageBaselineSchema,
    credentials: allIdentitiesUsageBaselineSchema,
    logins: allIdentitiesUsageBaselineSchema,
    refusals: allIdentitiesUsageBaselineSchema,
  },
});

/**
 * What is normal for each identity, learnt from what it and all others did before. An identity's highest count in ten
 * minutes is compared with what is usual for it; how far that may differ comes from all identities together, so that
 * there are no more false alarms than people want.
 */
export class UsageBaseline {
  readonly #norms: Readonly<Record<RequestKind, AllIdentitiesUsageBaseline>> = {
    secrets: new AllIdentitiesUsageBaseline('secrets'),
    credentials: new AllIdentitiesUsageBaseline('credentials'),
    logins: new AllIdentitiesUsageBaseline('logins'),
    refusals: new AllIdentitiesUsageBaseline('refusals'),
  };
  readonly #clock = new SkewTolerantClock();
  readonly #falseAlarmsAMonth: number;
  /** How many identities come on a day. */
  #daily = 0;

  constructor(falseAlarmsAMonth = 1) {
    this.#falseAlarmsAMonth = falseAlarmsAMonth;
  }

  /**
   * Counts one request.
   * @param item what counts once however often it is logged or read: a secret's path, else the id of the call
   */
  see(kind: RequestKind, id: string, name: string, item: string, time: number): RequestSpike | undefined {
    const at = this.#clock.at(time);
    const seen = this.#norms[kind];
    const spike = seen.see(id, name, item, at);
    if (seen.ended >= Math.max(50, this.#daily / REQUEST_KINDS.length)) this.#learn(at);
    return spike;
  }

  /** What is normal for an identity at a time, and how many it came to in the ten minutes before. */
  at(kind: RequestKind, id: string, time: number): { readonly count: number; readonly limit: number } {
    const habit = this.#norms[kind].habits.get(id);
    return {
      count: habit?.window?.count ?? 0,
      limit: this.#norms[kind].limit(habit, Math.floor(time / HOUR_MS)),
    };
  }

  /** Of all identities that are known, each kind of request from the busiest down. */
  normal(): IdentityBaselineSummary[] {
    return REQUEST_KINDS.flatMap((kind) =>
      [...this.#norms[kind].habits]
        .filter(([, { days }]) => days > 0)
        .sort(([, one], [, other]) => other.level - one.level)
        .map(([id, habit]) => this.#normalOf(kind, id, habit)),
    );
  }

  #normalOf(kind: RequestKind, id: string, habit: IdentityUsageBaseline): IdentityBaselineSummary {
    // The first hour of 1970 was on a Thursday.
    const limits = Array.from({ length: HOURS_A_WEEK }, (_, hour) => this.#norms[kind].limit(habit, hour + 4 * 24));
    return { kind, id, name: habit.name, days: habit.days, usual: logScaleToCount(habit.level), limits };
  }

  /** As JSON. */
  save(): unknown {
    return { version: 1, ...Object.fromEntries(REQUEST_KINDS.map((kind) => [kind, this.#norms[kind].save()])) };
  }

  /** @returns false, and learns anew, where this is not what `save` gave. */
  restore(saved: unknown): boolean {
    const { success, output } = v.safeParse(state, saved);
    if (!success) return false;
    for (const kind of REQUEST_KINDS) this.#norms[kind].restore(output[kind]);
    this.#learn(0);
    return true;
  }

  #learn(at: number): void {
    const norms = REQUEST_KINDS.map((kind) => this.#norms[kind]);
    this.#daily = 0;
    for (const { habits } of norms) for (const { gap } of habits.values()) this.#daily += 1 / gap;
    // Most false alarms are left to what no history foresees.
    const share = this.#falseAlarmsAMonth / 4 / (DAYS_A_MONTH * Math.max(1, this.#daily));
    for (const one of norms) one.learn(share, Math.max(5000, 60 * this.#daily), at);
  }
}
