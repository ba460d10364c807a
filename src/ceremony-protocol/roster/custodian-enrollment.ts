import * as v from 'valibot';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { parseYamlDocument, renderYaml } from '../../core/documents/yaml.ts';
import { QuorateError } from '../../core/errors.ts';
import { fingerprintShare, type Share } from '../shares/share.ts';
import { renderRoster } from './roster.ts';
import { CLUSTER_NAME_PATTERN, rosterEntrySchema, type Roster, type RosterEntry } from './schema.ts';

/**
 * A claim: the fingerprint of a share that a custodian of an existing cluster holds, sent to the administrator. It
 * contains no secrets, and is unverified until a drill has tested the share.
 */
const claim = v.strictObject({
  'cluster': v.pipe(
    v.string(),
    v.regex(CLUSTER_NAME_PATTERN, 'must be a cluster name, optionally followed by /NAMESPACE'),
  ),
  'cluster-id': v.optional(v.pipe(v.string(), v.uuid('must be the cluster ID that the server reports (a UUID)'))),
  'share': v.pipe(
    rosterEntrySchema,
    v.check(
      (entry) => entry.status === 'claimed',
      'the share status in a share fingerprint file (claim) must be `claimed` (not yet verified); only a ceremony can set `proved`',
    ),
  ),
});

type Claim = v.InferOutput<typeof claim>;

/** Creates a claim for `share`. The share is not retained. */
export function createCustodianEnrollment(
  share: Share,
  details: {
    readonly cluster: string;
    readonly clusterId?: string | undefined;
    readonly holder: string;
    readonly pgp?: string | undefined;
    readonly ssh?: string | undefined;
  },
): Claim {
  return checkClaim({
    cluster: details.cluster,
    ...omitUndefined({ 'cluster-id': details.clusterId }),
    share: {
      holder: details.holder,
      x: share.x,
      fingerprint: fingerprintShare(share),
      ...omitUndefined({ pgp: details.pgp, ssh: details.ssh }),
      status: 'claimed',
    },
  });
}

/**
 * Parses a claim file; `file` names it in messages.
 * @throws QuorateError `document-invalid`.
 */
export function parseCustodianEnrollmentFile(text: string, file: string): Claim {
  return parseYamlDocument(text, claim, { file });
}

export function renderCustodianEnrollmentFile(one: Claim): string {
  return renderYaml(one, {
    comment: "A custodian's claim to hold a share, for `quorate custodian enroll --merge`. Nothing here is secret.",
  });
}

/**
 * Returns the roster with these claims added, for review. Existing entries never change: a holder or x-coordinate that
 * is already listed is an error, unless the entry is identical.
 * @throws QuorateError `cluster-mismatch`; `share-duplicate` (two claims with one x-coordinate, or a holder with two
 * shares); `roster-invalid` if there are more claims than unlisted shares.
 */
export function mergeEnrollmentsIntoRoster(roster: Roster, claims: readonly Claim[]): Roster {
  const shares: RosterEntry[] = [...roster.shares];
  for (const { cluster, 'cluster-id': id, share } of claims) {
    const hasOtherClusterId = id !== undefined && roster['cluster-id'] !== undefined && id !== roster['cluster-id'];
    if (cluster !== roster.cluster || hasOtherClusterId) {
      throw new QuorateError(
        'cluster-mismatch',
        `${share.holder}'s share fingerprint file (claim) is for a cluster other than ${roster.cluster}`,
        { hint: 'Ask the custodian to enroll again, with the cluster name and ID that quorate adopt prints.' },
      );
    }
    const existing = shares.find((one) => one.holder === share.holder || one.x === share.x);
    if (existing === undefined) shares.push(share);
    else if (existing.holder !== share.holder || !haveSameFingerprint(existing, share))
      throw createConflictError(existing, share);
  }
  const added = shares.length - roster.shares.length;
  const unlisted = (roster.unlisted ?? 0) - added;
  if (unlisted < 0) {
    throw new QuorateError(
      'roster-invalid',
      `${roster.cluster} has ${roster.unlisted ?? 0} shares that are not in its roster, but the custodians' share fingerprint files (claims) add ${added} shares`,
      {
        hint: "Check that every custodian's claim file is for this cluster and its current shares, and that `unlisted` in the roster (the number of shares not yet enrolled) is correct.",
      },
    );
  }
  const merged: Roster = {
    ...roster,
    shares,
    unlisted,
  };
  renderRoster(merged);
  return merged;
}

/**
 * Creates an existing cluster's first roster from claims.
 * @throws QuorateError as `mergeEnrollmentsIntoRoster`.
 */
export function createRosterFromEnrollments(
  claims: readonly Claim[],
  cluster: { readonly shares: number; readonly threshold: number; readonly seal: Roster['seal'] },
): Roster {
  const [first, ...rest] = claims;
  if (first === undefined)
    throw new QuorateError('usage', 'no share fingerprint file (claim) was given', {
      hint: 'Pass the files that the custodians created with quorate custodian enroll.',
    });
  const id = claims.find((one) => one['cluster-id'] !== undefined)?.['cluster-id'];
  return mergeEnrollmentsIntoRoster(
    {
      cluster: first.cluster,
      ...omitUndefined({ 'cluster-id': id }),
      generation: 1,
      threshold: cluster.threshold,
      seal: cluster.seal,
      shares: [first.share],
      unlisted: cluster.shares - 1,
    },
    rest,
  );
}

function checkClaim(value: unknown): Claim {
  const result = v.safeParse(claim, value);
  if (result.success) return result.output;
  throw new QuorateError('usage', `invalid share fingerprint file (claim): ${result.issues[0].message}`);
}

function haveSameFingerprint(one: RosterEntry, other: RosterEntry): boolean {
  return one.fingerprint.salt === other.fingerprint.salt && one.fingerprint.sha256 === other.fingerprint.sha256;
}

function createConflictError(existing: RosterEntry, claimed: RosterEntry): QuorateError {
  const message =
    existing.holder === claimed.holder
      ? `${claimed.holder} is already in the roster with a different share or fingerprint`
      : `${existing.holder} and ${claimed.holder} enrolled shares with the same x-coordinate, ${claimed.x}`;
  return new QuorateError('share-duplicate', message, {
    hint: 'Enrolling a share twice gives it two different fingerprints. Keep the first enrollment. A custodian with new keys gets them into the roster by a rotation: see quorate help custodian recover.',
  });
}
