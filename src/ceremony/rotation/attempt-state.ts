import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { ActiveNodeSession } from '../../ceremony-protocol/cluster/active-node.ts';
import {
  filterRecordLines,
  findRecordedChecks,
  type RecordLine,
  type RecordLineByEventName,
} from '../../record/events.ts';
import { VALID_SHARE_SET_CHECK } from '../../record/issued-shares.ts';
import { getStartedKeyOperationNonce } from '../quorum/start-rekey-or-generate-root.ts';

/**
 * Derives a rotation's progress from its record. The servers report the current state; the record shows which
 * operations are this ceremony's and which requests may have been sent. The "last call" is the request that commits the
 * rotation.
 */

/** The set of shares that is valid for the cluster, and the evidence for it. */
export interface OldOrNewSharesVerdict {
  readonly set: 'new' | 'old';
  readonly by: string;
}

export interface RotationAttempt {
  /** Counts every start, from 1, so that the files of an abandoned attempt stay separate. */
  readonly number: number;
  readonly nonce: string;
  /** The record lines from the attempt's start onwards. */
  readonly events: readonly RecordLine[];
  /** True if the share that completes the verification may have been sent. From then on, nothing is cancelled. */
  readonly lastCallSent: boolean;
  readonly live: OldOrNewSharesVerdict | undefined;
  /**
   * True from the last call until its outcome is known. Nothing is cancelled meanwhile: repair needs the leader's
   * state.
   */
  readonly isUnsettled: boolean;
  /** True from the last call until the ceremony ends. The ceremony lock is not released meanwhile. */
  readonly keepsLock: boolean;
  /**
   * True if an earlier attempt's last call may have been partly written. Recovery needs the snapshot from before it.
   */
  readonly followsPartlyWritten: boolean;
}

const LAST_CALL_CHECK = 'last-call';
const LAST_SHARE_ENTERED_FACT = 'in hand';
/** Code of the check that found neither set of shares valid, which leaves only the snapshot. */
const NO_VALID_SHARES_CHECK = 'no-live-set';

/** Returns the latest attempt, or undefined if there is none or it was found to have changed nothing. */
export function getCurrentRotationAttempt(events: readonly RecordLine[]): RotationAttempt | undefined {
  const starts = events.flatMap((event, index) =>
    getStartedKeyOperationNonce(event, 'rotation') === undefined ? [] : [index],
  );
  const startIndex = starts.at(-1);
  const startEvent = startIndex === undefined ? undefined : events[startIndex];
  if (startIndex === undefined || startEvent === undefined) return undefined;
  const attemptEvents = events.slice(startIndex);
  const live = findRecordedValidSet(attemptEvents);
  if (live?.set === 'old') return undefined;
  const lastCallSent = wasLastCallSent(attemptEvents);
  const followsPartlyWritten = mayBePartlyWritten(events.slice(0, startIndex));
  return {
    number: starts.length,
    nonce: getStartedKeyOperationNonce(startEvent, 'rotation') ?? '',
    events: attemptEvents,
    lastCallSent,
    live,
    isUnsettled: lastCallSent && live === undefined,
    keepsLock: lastCallSent || followsPartlyWritten,
    followsPartlyWritten,
  };
}

/** Reports whether a last call in `events` may have been partly written, with no complete rewrite since. */
function mayBePartlyWritten(events: readonly RecordLine[]): boolean {
  const lastRewriteIndex = events.findLastIndex(
    (event) =>
      (event.event === 'check' && event.code === VALID_SHARE_SET_CHECK && event.ok) ||
      event.event === 'quorum.unproved',
  );
  const laterEvents = events.slice(lastRewriteIndex + 1);
  const starts = laterEvents.flatMap((event, index) =>
    getStartedKeyOperationNonce(event, 'rotation') === undefined ? [] : [index],
  );
  return [0, ...starts].some((start, index) => wasLastCallSent(laterEvents.slice(start, starts[index])));
}

function wasLastCallSent(attempt: readonly RecordLine[]): boolean {
  const last = attempt.findLast(
    (one) => (one.event === 'last-share.sending' || one.event === 'last-share.void') && one.operation === 'rotation',
  );
  return last?.event === 'last-share.sending';
}

/**
 * Must be called just before the request that may commit a rotation; afterwards only a 200 counts as success. With
 * local custodians the last share has been entered by then; remote custodians are only about to be invited.
 */
export async function recordFinalRotationRequest(
  run: Pick<CeremonyContext, 'record' | 'remote'>,
  { peer, term }: ActiveNodeSession,
): Promise<void> {
  const finding = `${peer.name} is the active node, and receives the request that completes the rotation`;
  const facts = { leader: term ?? null, [LAST_SHARE_ENTERED_FACT]: run.remote === undefined };
  await run.record({ event: 'check', code: LAST_CALL_CHECK, ok: true, finding, facts });
  await run.record({ event: 'last-share.sending', operation: 'rotation' });
}

/** Reports whether the last share had been entered, and all others submitted, when the last call was recorded. */
export function wasLastShareEnteredLocally(attempt: RotationAttempt): boolean {
  return lastCallFacts(attempt)?.[LAST_SHARE_ENTERED_FACT] === true;
}

/**
 * Reports whether the leadership term is unchanged since the last call. If so, the leader finished every write that it
 * began.
 */
export function hasSameLeaderSinceLastShare(attempt: RotationAttempt, { term }: ActiveNodeSession): boolean {
  return term !== undefined && lastCallFacts(attempt)?.['leader'] === term;
}

function lastCallFacts({ events }: RotationAttempt): Readonly<Record<string, unknown>> | undefined {
  return findRecordedChecks(events, LAST_CALL_CHECK).at(-1)?.facts;
}

export async function recordNoValidShares(run: CeremonyContext, finding: string): Promise<void> {
  await run.record({ event: 'check', code: NO_VALID_SHARES_CHECK, ok: false, finding: finding.slice(0, 390) });
}

/**
 * Reports whether a rotation ended with no valid shares. Only its snapshot can then recover the cluster, even if a peer
 * is still unsealed.
 */
export function didRotationLeaveNoValidShares(events: readonly RecordLine[]): boolean {
  const last = events.findLast(
    (event) =>
      event.event === 'check' && (event.code === NO_VALID_SHARES_CHECK || event.code === VALID_SHARE_SET_CHECK),
  );
  return last?.event === 'check' && last.code === NO_VALID_SHARES_CHECK;
}

function findRecordedValidSet(events: readonly RecordLine[]): OldOrNewSharesVerdict | undefined {
  const check = findRecordedChecks(events, VALID_SHARE_SET_CHECK).findLast(({ ok }) => ok);
  if (check === undefined) return undefined;
  const { set, by } = check.facts ?? {};
  return set === 'new' || set === 'old' ? { set, by: String(by) } : undefined;
}

/** Code of the check that shows that the new key was verified. */
export const NEW_KEY_VERIFIED_CHECK = 'cold';

/** Returns the last snapshot under the old keys. A snapshot that follows the new key's verification has the new keys. */
export function findPreRotationSnapshot(lines: readonly RecordLine[]): RecordLineByEventName<'snapshot'> | undefined {
  const verifiedSeq = findRecordedChecks(lines, NEW_KEY_VERIFIED_CHECK).find(({ ok }) => ok)?.seq ?? Infinity;
  return filterRecordLines(lines, 'snapshot').findLast(({ seq }) => seq < verifiedSeq);
}
