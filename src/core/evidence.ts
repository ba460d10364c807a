/**
 * The one rule for a stored "yes". Evidence counts while it is younger than the limit for its kind, and while the
 * thing that it was about is unchanged.
 */

const DAY_MS = 86_400_000;
/** The clocks of two machines may differ. */
export const CLOCK_TOLERANCE_MS = DAY_MS;

/** The default of `readiness.max-age-days` in quorate.yaml. */
export const DEFAULT_MAX_AGE_DAYS = {
  /** A custodian showed that they hold their share, or can decrypt their piece of a backup's passphrase. */
  'drill': 366,
  /** A snapshot was saved. */
  'snapshot': 2,
  /** Custodians decrypted a snapshot. */
  'snapshot-test': 366,
  /** An MPC node read its backup copies back. */
  'backup': 35,
  /** Custodians decrypted an MPC node's backup. */
  'trial-restore': 366,
  /** A recovery kit was written. */
  'kit': 366,
} as const;

export type EvidenceKind = keyof typeof DEFAULT_MAX_AGE_DAYS;

export interface EvidencePolicy {
  readonly now: Date;
  readonly maxAgeDays: Readonly<Record<EvidenceKind, number>>;
}

export interface Evidence {
  readonly kind: EvidenceKind;
  /** An ISO timestamp; undefined if the evidence has no date. */
  readonly time: string | undefined;
  /** The change that has invalidated the evidence, as a clause: `the shares were rotated`. */
  readonly invalidatedBy?: string | undefined;
}

/** Returns the time at which dated evidence becomes too old. */
export function getEvidenceExpiry(kind: EvidenceKind, time: string, policy: Pick<EvidencePolicy, 'maxAgeDays'>): Date {
  return new Date(Date.parse(time) + policy.maxAgeDays[kind] * DAY_MS);
}

/** Returns the reason why evidence no longer counts, as a predicate (`is older than 2 days`), or undefined if it counts. */
export function explainStaleEvidence(
  { kind, time, invalidatedBy }: Evidence,
  policy: EvidencePolicy,
): string | undefined {
  if (invalidatedBy !== undefined) return `is outdated, because ${invalidatedBy}`;
  if (time === undefined || Number.isNaN(Date.parse(time))) return 'has no date';
  if (Date.parse(time) > policy.now.getTime() + CLOCK_TOLERANCE_MS) return 'is dated in the future';
  const days = policy.maxAgeDays[kind];
  return getEvidenceExpiry(kind, time, policy) < policy.now
    ? `is older than ${days} ${days === 1 ? 'day' : 'days'}`
    : undefined;
}

export const isEvidenceCurrent = (evidence: Evidence, policy: EvidencePolicy): boolean =>
  explainStaleEvidence(evidence, policy) === undefined;
