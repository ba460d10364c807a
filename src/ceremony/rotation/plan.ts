import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { type PgpKeysByOwner, requirePgpKey } from '../shares/pgp-keys.ts';
import { QuorateError } from '../../core/errors.ts';
import {
  buildRosterEntries,
  type RecordedShareDecryption,
  readRecordedShareDecryptions,
} from '../shares/confirm-share-decryption.ts';
import { createRosterForNewShares } from '../../ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../ceremony-protocol/roster/schema.ts';
import type { Custodian } from '../../ceremony-protocol/scripts/common-fields.ts';
import { type RotationAttempt, getCurrentRotationAttempt } from './attempt-state.ts';
import type { KeyRotationKind } from '../../ceremony-protocol/operations/rotation-api.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import type { PgpPublicKeyInfo } from '../../core/openpgp/openpgp.ts';
import type { RotationScript } from '../../ceremony-protocol/scripts/rotation.ts';

/** The parameters of a rotation, from its script. */
export interface RotationPlan {
  readonly purpose: KeyRotationKind;
  readonly shares: number;
  readonly threshold: number;
  readonly custodians: readonly Custodian[];
  readonly keys: PgpKeysByOwner;
  /** The snapshot folder (default: beside the record), and the script's statements on retention and destruction. */
  readonly snapshot?: { readonly folder?: string | undefined; readonly kept: string; readonly destroyed: string };
  /** The peer to restart. Default: a standby. */
  readonly cold?: string;
  /** The namespace whose shares are rotated. */
  readonly namespace?: string;
}

/**
 * Returns the current rotation attempt.
 * @throws QuorateError `bug` before the collect step.
 */
export function requireRotationAttempt(run: Pick<CeremonyContext, 'events'>): RotationAttempt {
  const attempt = getCurrentRotationAttempt(run.events);
  if (attempt === undefined) throw new QuorateError('bug', 'no rotation is in progress');
  return attempt;
}

/** Returns the custodians' OpenPGP keys in script order, which is also the order of the shares. */
export function listCustodianPgpKeys(plan: RotationPlan): readonly (PgpPublicKeyInfo & { readonly name: string })[] {
  return plan.custodians.map(({ name }) => ({ name, ...requirePgpKey(plan.keys, name) }));
}

/** Returns each custodian's latest proof of decrypting a share of this attempt. */
export function getDecryptionProofs(attempt: RotationAttempt): ReadonlyMap<string, RecordedShareDecryption> {
  return readRecordedShareDecryptions(attempt.events);
}

/** Returns the generation number of the new shares. */
export function getNextShareGenerationNumber(run: Pick<CeremonyContext, 'roster'>): number {
  return (run.roster?.generation ?? 0) + 1;
}

/** Builds the roster of the new shares from the custodians' proofs. */
export function buildRotatedRoster(
  run: Pick<CeremonyContext, 'roster' | 'cluster' | 'events'>,
  plan: RotationPlan,
): Roster {
  const entries = buildRosterEntries(plan.custodians, getDecryptionProofs(requireRotationAttempt(run)));
  // Unlisted shares do not block this: the preflight has already reported them.
  if (run.roster !== undefined)
    return createRosterForNewShares(run.roster, entries, { threshold: plan.threshold, leaveUnlisted: true });
  return {
    cluster: run.cluster.name,
    generation: 1,
    threshold: plan.threshold,
    seal: plan.purpose === 'rotate-recovery-key' ? 'recovery' : 'shamir',
    shares: [...entries],
    previous: [],
  };
}

export function getNewShareSet(
  run: Pick<CeremonyContext, 'roster' | 'cluster' | 'events'>,
  plan: RotationPlan,
): ShareSet {
  return { name: 'the new shares', isNew: true, roster: buildRotatedRoster(run, plan) };
}

export function createRotationPlan(
  script: RotationScript,
  purpose: KeyRotationKind,
  keys: PgpKeysByOwner,
): RotationPlan {
  const { shares, threshold, custodians, snapshot, cold, namespace } = script;
  return {
    purpose,
    shares,
    threshold,
    custodians,
    keys,
    ...omitUndefined({ snapshot, cold, namespace }),
  };
}
