import type { Run } from '../kind.ts';
import { type ScriptKeys, usableKey } from '../keys.ts';
import { QuorateError } from '../../core/errors.ts';
import { provedEntries, type ProvedShare, provedShares } from '../proving.ts';
import { nextGeneration } from '../roster/roster.ts';
import type { Roster } from '../roster/schema.ts';
import { COMMON, type Custodian, custodian, filePath, line, participantFaults, sizeFaults } from '../script.ts';
import { type Attempt, currentAttempt } from './attempt.ts';
import type { RotationPurpose } from './operation.ts';
import type { ShareSet } from '../quorum/share-set.ts';
import { defined } from '../../core/defined.ts';
import type { PublicKeyFacts } from '../../core/openpgp/openpgp.ts';

/** What a rotation is to do, from its script. */
export interface Plan {
  readonly purpose: RotationPurpose;
  readonly shares: number;
  readonly threshold: number;
  readonly custodians: readonly Custodian[];
  readonly keys: ScriptKeys;
  /** Where snapshots go (default: beside the record), and what the script says of them. */
  readonly snapshot?: { readonly folder?: string | undefined; readonly kept: string; readonly destroyed: string };
  /** The peer that is restarted; by default a standby. */
  readonly cold?: string;
  /** The namespace whose shares they are. */
  readonly namespace?: string;
}

/** @throws QuorateError `bug` before the collect step. */
export function mustBeUnderWay(run: Pick<Run, 'events'>): Attempt {
  const attempt = currentAttempt(run.events);
  if (attempt === undefined) throw new QuorateError('bug', 'no rotation is in progress');
  return attempt;
}

/** The key of each custodian, in the order of the script, which is that of the shares. */
export function custodianKeys(plan: Plan): readonly (PublicKeyFacts & { readonly name: string })[] {
  return plan.custodians.map(({ name }) => ({ name, ...usableKey(plan.keys, name) }));
}

/** The proofs of this attempt's shares, the latest of each custodian. */
export function proofsOf(attempt: Attempt): ReadonlyMap<string, ProvedShare> {
  return provedShares(attempt.events);
}

/** The generation that the new shares are of. */
export function newGeneration(run: Pick<Run, 'roster'>): number {
  return (run.roster?.generation ?? 0) + 1;
}

/** The roster with the new shares, from the custodians' proofs. */
export function newRoster(run: Pick<Run, 'roster' | 'cluster' | 'events'>, plan: Plan): Roster {
  const entries = provedEntries(plan.custodians, proofsOf(mustBeUnderWay(run)));
  // The preflight has named unlisted shares; whoever accepted that goes on.
  if (run.roster !== undefined)
    return nextGeneration(run.roster, entries, { threshold: plan.threshold, leaveUnlisted: true });
  return {
    cluster: run.cluster.name,
    generation: 1,
    threshold: plan.threshold,
    seal: plan.purpose === 'rotate-recovery-key' ? 'recovery' : 'shamir',
    shares: [...entries],
    previous: [],
  };
}

export function newShares(run: Pick<Run, 'roster' | 'cluster' | 'events'>, plan: Plan): ShareSet {
  return { name: 'the new shares', isNew: true, roster: newRoster(run, plan) };
}

import * as v from 'valibot';

const size = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(255));

/** What the scripts of both rotations have in common. */
export const ROTATION = {
  ...COMMON,
  shares: size,
  threshold: size,
  /** Who will hold the new shares; today's holders are in the roster. */
  custodians: v.pipe(v.array(custodian), v.minLength(1)),
  /** Where the snapshot from right before the last call goes, and what becomes of it. */
  snapshot: v.optional(v.strictObject({ folder: v.optional(filePath), kept: line, destroyed: line })),
} as const;

export type RotationScript = v.InferOutput<v.ObjectSchema<typeof ROTATION, undefined>> & {
  readonly ceremony: string;
  readonly cold?: string | undefined;
};

export function rotationFaults(script: RotationScript): readonly string[] {
  const { custodians } = script;
  const faults = [...participantFaults(script, custodians), ...sizeFaults(script)];
  for (const { name, pgp } of custodians) if (pgp === undefined) faults.push(`${name} has no OpenPGP key`);
  if (script.namespace !== undefined && script.cold !== undefined)
    faults.push('cold cannot be combined with namespace: no peer is restarted, the namespace is sealed and unsealed');
  return faults;
}

export function planOf(script: RotationScript, purpose: RotationPurpose, keys: ScriptKeys): Plan {
  const { shares, threshold, custodians, snapshot, cold, namespace } = script;
  return {
    purpose,
    shares,
    threshold,
    custodians,
    keys,
    ...defined({ snapshot, cold, namespace }),
  };
}
