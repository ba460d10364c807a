import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { type PgpKeysByOwner, requirePgpKey } from '../shares/pgp-keys.ts';
import { QuorateError } from '../../core/errors.ts';
import {
  buildRosterEntries,
  type RecordedShareDecryption,
  readRecordedShareDecryptions,
} from '../shares/confirm-share-decryption.ts';
import { createRosterForNewShares } from '../roster/roster.ts';
import type { Roster } from '../roster/schema.ts';
import {
  COMMON_CEREMONY_SCRIPT_FIELDS,
  type Custodian,
  custodianSchema,
  scriptFilePathSchema,
  singleLineTextSchema,
  validateParticipants,
  validateShareCounts,
} from '../engine/ceremony-script-schema.ts';
import { type RotationAttempt, getCurrentRotationAttempt } from './attempt-state.ts';
import type { KeyRotationKind } from './rotation-api.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import type { PgpPublicKeyInfo } from '../../core/openpgp/openpgp.ts';

/** What a rotation is to do, from its script. */
export interface RotationPlan {
  readonly purpose: KeyRotationKind;
  readonly shares: number;
  readonly threshold: number;
  readonly custodians: readonly Custodian[];
  readonly keys: PgpKeysByOwner;
  /** Where snapshots go (default: beside the record), and what the script says of them. */
  readonly snapshot?: { readonly folder?: string | undefined; readonly kept: string; readonly destroyed: string };
  /** The peer that is restarted; by default a standby. */
  readonly cold?: string;
  /** The namespace whose shares they are. */
  readonly namespace?: string;
}

/** @throws QuorateError `bug` before the collect step. */
export function requireRotationAttempt(run: Pick<CeremonyContext, 'events'>): RotationAttempt {
  const attempt = getCurrentRotationAttempt(run.events);
  if (attempt === undefined) throw new QuorateError('bug', 'no rotation is in progress');
  return attempt;
}

/** The key of each custodian, in the order of the script, which is that of the shares. */
export function listCustodianPgpKeys(plan: RotationPlan): readonly (PgpPublicKeyInfo & { readonly name: string })[] {
  return plan.custodians.map(({ name }) => ({ name, ...requirePgpKey(plan.keys, name) }));
}

/** The proofs of this attempt's shares, the latest of each custodian. */
export function getNewShareDecryptionConfirmations(
  attempt: RotationAttempt,
): ReadonlyMap<string, RecordedShareDecryption> {
  return readRecordedShareDecryptions(attempt.events);
}

/** The generation that the new shares are of. */
export function getNextShareGenerationNumber(run: Pick<CeremonyContext, 'roster'>): number {
  return (run.roster?.generation ?? 0) + 1;
}

/** The roster with the new shares, from the custodians' proofs. */
export function buildRotatedRoster(
  run: Pick<CeremonyContext, 'roster' | 'cluster' | 'events'>,
  plan: RotationPlan,
): Roster {
  const entries = buildRosterEntries(plan.custodians, getNewShareDecryptionConfirmations(requireRotationAttempt(run)));
  // The preflight has named unlisted shares; whoever accepted that goes on.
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

import * as v from 'valibot';

const size = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(255));

/** What the scripts of both rotations have in common. */
export const ROTATION_SCRIPT_FIELDS = {
  ...COMMON_CEREMONY_SCRIPT_FIELDS,
  shares: size,
  threshold: size,
  /** Who will hold the new shares; today's holders are in the roster. */
  custodians: v.pipe(v.array(custodianSchema), v.minLength(1)),
  /** Where the snapshot from right before the last call goes, and what becomes of it. */
  snapshot: v.optional(
    v.strictObject({
      folder: v.optional(scriptFilePathSchema),
      kept: singleLineTextSchema,
      destroyed: singleLineTextSchema,
    }),
  ),
} as const;

export type RotationScript = v.InferOutput<v.ObjectSchema<typeof ROTATION_SCRIPT_FIELDS, undefined>> & {
  readonly ceremony: string;
  readonly cold?: string | undefined;
};

export function validateRotationScript(script: RotationScript): readonly string[] {
  const { custodians } = script;
  const faults = [...validateParticipants(script, custodians), ...validateShareCounts(script)];
  for (const { name, pgp } of custodians) if (pgp === undefined) faults.push(`${name} has no OpenPGP key`);
  if (script.namespace !== undefined && script.cold !== undefined)
    faults.push(
      '`cold` (the peer to restart) cannot be combined with `namespace`: the namespace is sealed and unsealed instead',
    );
  return faults;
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
