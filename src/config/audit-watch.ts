import { resolve } from 'node:path';
import * as v from 'valibot';
import { cidrSchema } from '../core/cidr.ts';
import { authSchema, filePathSchema, resolveAuthFilePaths } from './auth-methods.ts';

/** Schema of the `watch` section of `quorate.yaml`: audit logs, alert destination, custom rules and exceptions. */

const text = v.pipe(v.string(), v.minLength(1));
const name = v.pipe(
  v.string(),
  v.regex(/^[a-z][a-z0-9-]{0,62}$/, 'expected only lower-case letters, digits and dashes'),
);
/** A date and time, or a date alone, which means midnight UTC. */
const time = v.pipe(
  v.string(),
  v.regex(
    /^\d{4}-\d\d-\d\d(?:T\d\d:\d\d(?::\d\d)?(?:Z|[+-]\d\d:\d\d))?$/,
    'expected a time such as 2027-01-31 or 2027-01-31T18:00Z',
  ),
  v.check((one) => !Number.isNaN(Date.parse(one)), 'expected a valid calendar date'),
);
/** An API path pattern. As in a policy, `+` matches one path segment and `*` matches anything. */
const apiPath = v.pipe(v.string(), v.regex(/^[^\s*]+(?:\*[^\s*]*){0,3}$/, 'expected a path such as kv/data/payroll/*'));

/** Operation names, as they appear in audit logs. */
const operation = v.picklist(['read', 'list', 'create', 'update', 'patch', 'delete']);

const oneOrMore = <T extends string>(item: v.GenericSchema<string, T>) =>
  v.pipe(
    v.unknown(),
    v.transform((value) => (Array.isArray(value) ? (value as unknown[]) : [value])),
    v.array(item),
    v.minLength(1),
  );

const exception = v.strictObject({
  /** Names of the rules to silence. */
  rules: v.pipe(v.array(name), v.minLength(1)),
  /** Text that the alert must contain, such as a path. */
  about: v.optional(text),
  path: v.optional(oneOrMore(apiPath)),
  operation: v.optional(oneOrMore(operation)),
  /** True for refused requests only, false for successful ones only. */
  refused: v.optional(v.boolean()),
  who: v.optional(text),
  from: v.optional(cidrSchema),
  reason: text,
  since: v.optional(time),
  until: time,
});

const rule = v.strictObject({
  name,
  severity: v.optional(v.picklist(['critical', 'warning', 'info']), 'warning'),
  paths: v.pipe(v.array(apiPath), v.minLength(1)),
  /** Default: all. */
  operations: v.optional(v.pipe(v.array(operation), v.minLength(1))),
  why: text,
  next: text,
});

export const auditWatchSchema = v.strictObject({
  'logs': v.optional(v.array(filePathSchema), []),
  /** Auth settings for alerts on expiring API keys. No other check needs a token. */
  'auth': v.optional(authSchema),
  'alertmanager': v.optional(
    v.strictObject({
      'address': v.pipe(
        v.string(),
        v.regex(/^https?:\/\/[^\s?#@]+$/, 'expected an address such as http://127.0.0.1:9093'),
      ),
      'ca': v.optional(filePathSchema),
      /** Bearer token for an authenticating proxy in front of Alertmanager. */
      'token-file': v.optional(filePathSchema),
    }),
  ),
  /** URL of docs/watch.md. Alerts link to it with `#` and the rule's name appended. */
  'manual': v.optional(v.pipe(v.string(), v.regex(/^[^\s#]+$/, 'expected a URL without a # fragment'))),
  /** Accepted number of false spike alerts per month. A higher value makes detection more sensitive. */
  'false-alarms-a-month': v.optional(v.pipe(v.number(), v.minValue(0.01), v.maxValue(1000)), 1),
  'exceptions': v.optional(v.array(exception), []),
  'rules': v.optional(
    v.pipe(
      v.array(rule),
      v.check(
        (rules) => new Set(rules.map((one) => one.name)).size === rules.length,
        'two alert rules have the same name',
      ),
    ),
    [],
  ),
});

export type AuditWatchConfig = v.InferOutput<typeof auditWatchSchema>;
export type AlertSuppressionRule = AuditWatchConfig['exceptions'][number];
export type CustomAlertRule = AuditWatchConfig['rules'][number];

/** Returns `watch` with relative file paths resolved against `folder`. */
export function resolveAuditWatchFilePaths(watch: AuditWatchConfig, folder: string): AuditWatchConfig {
  const { logs, auth, alertmanager, ...rest } = watch;
  const resolved = {
    ...rest,
    logs: logs.map((log) => resolve(folder, log)),
    ...(auth === undefined ? {} : { auth: resolveAuthFilePaths(auth, folder) }),
  };
  if (alertmanager === undefined) return resolved;
  const { address, ca, 'token-file': tokenFile } = alertmanager;
  return {
    ...resolved,
    alertmanager: {
      address,
      ...(ca === undefined ? {} : { ca: resolve(folder, ca) }),
      ...(tokenFile === undefined ? {} : { 'token-file': resolve(folder, tokenFile) }),
    },
  };
}
