import * as v from 'valibot';

const text = v.string();

/**
 * An event in the logs or on the servers that an operator should know about. Its text may contain client input: control
 * characters are escaped when findings become alerts, not by the rules.
 */
export interface WatchFinding extends Readonly<v.InferOutput<typeof findingSchema>> {
  /** The released wording of a reworded `what`. Users' exceptions match it by `about`, so it must never change. */
  readonly releasedWhat?: string;
}
const findingSchema = v.object({
  /** The name of the rule, such as `root-token`, under which docs/watch.md explains it. */
  rule: text,
  severity: v.picklist(['critical', 'warning', 'info']),
  /** The deduplication key: findings of one rule with the same subject belong to the same alert. */
  subject: text,
  /** The client's name from `formatClientName`, if the request has one. */
  who: v.exactOptional(text),
  /** The client's address. */
  from: v.exactOptional(text),
  /** The request that the finding is about, if any. The path includes the namespace. */
  request: v.exactOptional(v.object({ operation: text, path: text, refused: v.boolean() })),
  /** What happened, in a sentence without its full stop. */
  what: text,
  /** The time by the server's clock, in milliseconds since 1970. */
  at: v.number(),
  why: text,
  /** The recommended action, in full sentences. */
  next: text,
  /** Seconds after the last finding at which the alert is resolved. If unset, the rule resolves it. */
  quiet: v.exactOptional(v.number()),
  /** Short, low-cardinality labels for routing. `rule` and `severity` are added to them. */
  labels: v.exactOptional(v.record(text, text)),
});

export type AlertSeverity = WatchFinding['severity'];

/** An alert that has been reported, or is about to be. */
export interface Alert extends OpenAlert {
  readonly state: 'opened' | 'resolved';
}
type OpenAlert = Readonly<Omit<v.InferOutput<typeof activeAlertSchema>, 'state'>>;
/** The saved form of an open alert. */
export const activeAlertSchema = v.object({
  state: v.literal('opened'),
  /** The latest finding. */
  finding: findingSchema,
  first: v.number(),
  last: v.number(),
  /** Number of findings. */
  count: v.number(),
});
