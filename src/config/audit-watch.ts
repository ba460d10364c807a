import { resolve } from 'node:path';
import * as v from 'valibot';
import { cidrSchema } from '../core/cidr.ts';
import { authSchema, filePathSchema, resolveAuthFilePaths } from './auth-methods.ts';

/** What `quorate.yaml` says of `quorate watch`: which logs it follows, whom it tells, and what is to be expected. */

const text = v.pipe(v.string(), v.minLength(1));
const name = v.pipe(
  v.string(),
  v.regex(/^[a-z][a-z0-9-]{0,62}$/, 'expected only lower-case letters, digits and dashes'),
);
/** A date, which means its first moment in UTC, or a date and time. */
const time = v.pipe(
  v.string(),
  v.regex(
    /^\d{4}-\d\d-\d\d(?:T\d\d:\d\d(?::\d\d)?(?:Z|[+-]\d\d:\d\d))?$/,
    'expected a time such as 2027-01-31 or 2027-01-31T18:00Z',
  ),
  v.check((one) => !Number.isNaN(Date.parse(one)), 'expected a valid calendar date'),
);
/** As in a policy: `+` is one part of a path, and `*` anything. */
const apiPath = v.pipe(v.string(), v.regex(/^[^\s*]+(?:\*[^\s*]*){0,3}$/, 'expected a path such as kv/data/payroll/*'));

/** As audit logs name them. */
const operation = v.picklist(['read', 'list', 'create', 'update', 'patch', 'delete']);

const oneOrMore = <T extends string>(item: v.GenericSchema<string, T>) =>
  v.pipe(
    v.unknown(),
    v.transform((value) => (Array.isArray(value) ? (value as unknown[]) : [value])),
    v.array(item),
    v.minLength(1),
  );

const exception = v.strictObject({
  /** The rules that are silent. */
  rules: v.pipe(v.array(name), v.minLength(1)),
  /** Words of the alert, such as a path in it. */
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
  /** How to log in, to be told of API keys that are about to expire; all else needs no login. */
  'auth': v.optional(authSchema),
  'alertmanager': v.optional(
    v.strictObject({
      'address': v.pipe(
        v.string(),
        v.regex(/^https?:\/\/[^\s?#@]+$/, 'expected an address such as http://127.0.0.1:9093'),
      ),
      'ca': v.optional(filePathSchema),
      /** For a proxy in front of it that wants one. */
      'token-file': v.optional(filePathSchema),
    }),
  ),
  /** Where people find docs/watch.md; `#` and the rule's name are put behind it. */
  'manual': v.optional(v.pipe(v.string(), v.regex(/^[^\s#]+$/, 'expected a URL without a # fragment'))),
  /** How many spikes that are none people accept: with more of them, more is found. */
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

/** The same with its files named absolutely; relative ones start from `folder`. */
export function resolveAuditWatchFilePaths(watch: AuditWatchConfig, folder: string): AuditWatchConfig {
  const { logs, auth, alertmanager, ...rest } = watch;
  const absolute = {
    ...rest,
    logs: logs.map((log) => resolve(folder, log)),
    ...(auth === undefined ? {} : { auth: resolveAuthFilePaths(auth, folder) }),
  };
  if (alertmanager === undefined) return absolute;
  const { address, ca, 'token-file': token } = alertmanager;
  return {
    ...absolute,
    alertmanager: {
      address,
      ...(ca === undefined ? {} : { ca: resolve(folder, ca) }),
      ...(token === undefined ? {} : { 'token-file': resolve(folder, token) }),
    },
  };
}
