import { resolve } from 'node:path';
import * as v from 'valibot';
import { DEFAULT_MAX_AGE_DAYS, type EvidenceKind, type EvidencePolicy } from '../core/evidence.ts';
import { storageLocationSchema, storagePathSchema } from './storage-location.ts';

/** Schema of the `readiness` section of `quorate.yaml`. */

const days = v.pipe(v.number(), v.minValue(0), v.maxValue(3660));
const maxAge = (kind: EvidenceKind) => v.optional(days, DEFAULT_MAX_AGE_DAYS[kind]);

/** The losses about which `quorate readiness` answers, in the order of its report. */
export const LOSSES = ['custodian', 'administrator', 'server', 'cluster', 'seal', 'node', 'region'] as const;
export type Loss = (typeof LOSSES)[number];

const line = v.pipe(v.string(), v.regex(/^[^\p{Cc}]{1,400}$/u, 'expected one line of text'));
const isCalendarDate = v.check((text: string) => !Number.isNaN(Date.parse(text)), 'expected a valid calendar date');

const acceptedRisk = v.pipe(
  v.strictObject({
    cluster: v.optional(line),
    wallet: v.optional(line),
    loss: v.picklist(LOSSES),
    reason: line,
    /** The last day, in UTC, on which the risk is accepted. */
    until: v.optional(v.pipe(v.string(), v.isoDate('expected a date such as 2027-06-30'), isCalendarDate)),
  }),
  v.check(({ cluster, wallet }) => (cluster === undefined) !== (wallet === undefined), 'set either cluster or wallet'),
);

const numbersByName = v.optional(v.record(line, v.pipe(v.number(), v.integer(), v.minValue(0))), {});

/** A person who has left, or a machine that is lost, as `quorate offboard` records it. */
const departure = v.strictObject({
  kind: v.picklist(['person', 'laptop', 'node']),
  name: line,
  time: v.pipe(v.string(), v.isoTimestamp(), isCalendarDate),
  /** The fingerprints of the exposed OpenPGP and SSH keys, or a node's signing keys. */
  keys: v.optional(v.array(line), []),
  /** The last exposed share generation of each cluster or namespace, and the last exposed epoch of each wallet. */
  generations: numbersByName,
  epochs: numbersByName,
  /** The clusters whose ceremony credentials are exposed. */
  logins: v.optional(v.array(line), []),
});

export type AcceptedRisk = v.InferOutput<typeof acceptedRisk>;
export type Departure = v.InferOutput<typeof departure>;

export const readinessSchema = v.strictObject({
  'max-age-days': v.optional(
    v.strictObject({
      'drill': maxAge('drill'),
      'snapshot': maxAge('snapshot'),
      'snapshot-test': maxAge('snapshot-test'),
      'backup': maxAge('backup'),
      'trial-restore': maxAge('trial-restore'),
      'kit': maxAge('kit'),
    }),
    {},
  ),
  /** The off-site copy of the recovery kit. */
  'kit': v.optional(storageLocationSchema),
  /** The allowed signers files with which auditors verify records. */
  'signers': v.optional(v.array(storagePathSchema), []),
  'expiry-warning-days': v.optional(days, 30),
  'accept': v.optional(v.array(acceptedRisk), []),
  'departures': v.optional(v.array(departure), []),
});

export type ReadinessConfig = v.InferOutput<typeof readinessSchema>;

export function resolveReadinessFilePaths(readiness: ReadinessConfig, folder: string): ReadinessConfig {
  const { kit, signers } = readiness;
  return {
    ...readiness,
    kit: kit && { ...kit, folder: resolve(folder, kit.folder) },
    signers: signers.map((file) => resolve(folder, file)),
  };
}

/** Returns the age limits of quorate.yaml, or the defaults if there is no such file. */
export function getEvidencePolicy(
  config: { readonly readiness: ReadinessConfig } | undefined,
  now = new Date(),
): EvidencePolicy {
  return { now, maxAgeDays: config?.readiness['max-age-days'] ?? DEFAULT_MAX_AGE_DAYS };
}
