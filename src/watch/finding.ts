import * as v from 'valibot';

const text = v.string();

/**
 * Something in the logs, or on the servers, that a person should know of. Its texts may hold what clients sent: control
 * characters are escaped where findings become alerts, not by the rules.
 */
export interface WatchFinding extends Readonly<v.InferOutput<typeof findingSchema>> {
  /** The released wording of a reworded `what`. Users' exceptions match it by `about`, so it must never change. */
  readonly releasedWhat?: string;
}
const findingSchema = v.object({
  /** Which rule found it, as docs/watch.md explains it under this name: `root-token`. */
  rule: text,
  severity: v.picklist(['critical', 'warning', 'info']),
  /** What is one alert: findings of one rule with the same subject are the same trouble that goes on. */
  subject: text,
  /** By `formatClientName`, where a call shows it. */
  who: v.exactOptional(text),
  /** The address that a call came from. */
  from: v.exactOptional(text),
  /** The request that it is about, if it is about one. The path includes the namespace. */
  request: v.exactOptional(v.object({ operation: text, path: text, refused: v.boolean() })),
  /** What happened, in a sentence without its full stop. */
  what: text,
  /** When, by the clock of the server: milliseconds since 1970. */
  at: v.number(),
  why: text,
  /** What to do now, in full sentences. */
  next: text,
  /** How many seconds after it was last seen it is over; without it, once the rule that found it says so. */
  quiet: v.exactOptional(v.number()),
  /** For routing: short, and of few different values. `rule` and `severity` are added to them. */
  labels: v.exactOptional(v.record(text, text)),
});

export type AlertSeverity = WatchFinding['severity'];

/** A finding that somebody was told of, or will be. */
export interface Alert extends OpenAlert {
  readonly state: 'opened' | 'resolved';
}
type OpenAlert = Readonly<Omit<v.InferOutput<typeof activeAlertSchema>, 'state'>>;
/** One that goes on, as it is saved. */
export const activeAlertSchema = v.object({
  state: v.literal('opened'),
  /** As it was last seen. */
  finding: findingSchema,
  first: v.number(),
  last: v.number(),
  /** How often it was seen. */
  count: v.number(),
});
