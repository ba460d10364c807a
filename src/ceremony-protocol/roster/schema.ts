import * as v from 'valibot';
import { slugifyPersonName, personNameSchema } from '../scripts/common-fields.ts';

/**
 * The roster file lists the holder, fingerprint and verification status of each share of a cluster. It is reviewed and
 * committed, and contains no secrets.
 */

const MAX_SHARES = 255;

/** A cluster's name in quorate.yaml, optionally followed by a namespace path: `prod-eu/team/a`. */
export const CLUSTER_NAME_PATTERN = /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}(\/[A-Za-z0-9][A-Za-z0-9._-]{0,63})*$/;

const positiveIntegerSchema = v.pipe(v.number(), v.integer(), v.minValue(1));
const utc = v.pipe(v.string(), v.isoTimestamp());

const coordinate = v.pipe(v.string(), v.regex(/^[0-9a-f]{2}$/, 'must be two lower-case hexadecimal digits'));

/** SHA-256 over the salt's bytes and then the share's; see `fingerprintShare`. */
const fingerprint = v.strictObject({
  salt: v.pipe(v.string(), v.regex(/^[0-9a-f]{32}$/, 'must be 32 lower-case hexadecimal digits')),
  sha256: v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/, 'must be 64 lower-case hexadecimal digits')),
});

const pgp = v.pipe(
  v.string(),
  v.transform((text) => text.replace(/\s+/g, '').toUpperCase()),
  v.regex(/^([0-9A-F]{40}|[0-9A-F]{64})$/, 'must be the full fingerprint: 40 or 64 hexadecimal digits'),
);

const ssh = v.pipe(
  v.string(),
  v.regex(/^SHA256:[A-Za-z0-9+/]{43}$/, 'must be a fingerprint as printed by ssh-keygen -l: SHA256:...'),
);

const entries = {
  'holder': personNameSchema,
  'x': coordinate,
  fingerprint,
  /** The OpenPGP key that the share was encrypted to, and the SSH key that its holder signs with. */
  'pgp': v.optional(pgp),
  'ssh': v.optional(ssh),
  /** `proved`: a server issued the share to this holder, or a drill tested it. `claimed`: only the holder says so. */
  'status': v.picklist(['proved', 'claimed']),
  'proved-at': v.optional(utc),
};
const entry = v.pipe(
  v.strictObject(entries),
  v.check(
    (one) => (one.status === 'proved') === (one['proved-at'] !== undefined),
    "`proved-at` is required when a share's `status` is `proved`, and not allowed when it is `claimed`",
  ),
);

const previousEntrySchema = v.strictObject({
  generation: positiveIntegerSchema,
  holder: personNameSchema,
  x: coordinate,
  fingerprint,
});

const roster = v.pipe(
  v.strictObject({
    'cluster': v.pipe(
      v.string(),
      v.regex(CLUSTER_NAME_PATTERN, 'must be a cluster name, optionally followed by /NAMESPACE'),
    ),
    'cluster-id': v.optional(v.pipe(v.string(), v.uuid('must be the cluster ID that the server reports (a UUID)'))),
    'generation': positiveIntegerSchema,
    'threshold': positiveIntegerSchema,
    /** The key that the shares split: the unseal key of a Shamir seal, or the recovery key of an auto-unseal seal. */
    'seal': v.optional(v.picklist(['shamir', 'recovery']), 'shamir'),
    'shares': v.pipe(v.array(entry), v.minLength(1), v.maxLength(MAX_SHARES)),
    /** The number of shares whose holders have not enrolled yet. */
    'unlisted': v.optional(v.pipe(v.number(), v.integer(), v.minValue(0))),
    /** Shares of earlier generations, kept so that they can be recognised. */
    'previous': v.optional(v.array(previousEntrySchema)),
  }),
  v.forward(
    v.check((one) => one.threshold <= countShares(one), 'the threshold is larger than the number of shares'),
    ['threshold'],
  ),
  v.forward(
    v.check((one) => areDistinct(one.shares.map(({ x }) => x)), 'two shares have the same x-coordinate'),
    ['shares'],
  ),
  v.forward(
    v.check(
      (one) => areDistinct(one.shares.map(({ holder }) => slugifyPersonName(holder))),
      'two custodians have the same name, ignoring case and punctuation',
    ),
    ['shares'],
  ),
  v.forward(
    v.check(
      (one) => areDistinct(one.shares.flatMap((share) => share.pgp ?? [])),
      'two shares have the same OpenPGP key',
    ),
    ['shares'],
  ),
  v.forward(
    v.check(
      (one) => one.shares.every(({ x }) => x !== '00') || countShares(one) === 1,
      "a share's x-coordinate may be 00 only if the cluster has a single share",
    ),
    ['shares'],
  ),
  v.forward(
    v.check(
      (one) => (one.previous ?? []).every(({ generation }) => generation < one.generation),
      'shares listed under `previous` must be from an earlier share generation',
    ),
    ['previous'],
  ),
);

export const rosterEntrySchema = entry;
export const rosterSchema = roster;

export type RosterEntry = v.InferOutput<typeof entry>;
export type PreviousRosterEntry = v.InferOutput<typeof previousEntrySchema>;
export type Roster = v.InferOutput<typeof roster>;

/** Returns the cluster's total number of shares, listed or not. */
export function countShares(one: {
  readonly shares: readonly unknown[];
  readonly unlisted?: number | undefined;
}): number {
  return one.shares.length + (one.unlisted ?? 0);
}

function areDistinct(values: readonly string[]): boolean {
  return new Set(values).size === values.length;
}
