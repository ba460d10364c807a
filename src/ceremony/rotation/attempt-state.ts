import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { ActiveNodeSession } from '../cluster/active-node.ts';
import { findRecordedChecks, type RecordLine } from '../record/events.ts';
import { VALID_SHARES_CHECK_CODE } from '../record/issued-shares.ts';
import { getStartedKeyOperationNonce } from '../quorum/started-key-operations.ts';

/**
 * How far a rotation got, from its record. The servers say what is; the record says which of it is ours, and which
 * calls may have left.
 */

/** Which set of shares opens the cluster, and what showed it. */
export interface OldOrNewSharesVerdict {
  readonly set: 'new' | 'old';
  readonly by: string;
}

export interface RotationAttempt {
  /** From 1; each start counts, so that files of an attempt that came to nothing stay apart. */
  readonly number: number;
  readonly nonce: string;
  /** From its start on. */
  readonly events: readonly RecordLine[];
  /** The share that completes the verification may have been sent: from then on nothing is cancelled. */
  readonly lastCallSent: boolean;
  readonly live: OldOrNewSharesVerdict | undefined;
  /** From the last call until it is settled nothing is cancelled: what a leader still holds is the repair. */
  readonly isUnsettled: boolean;
  /** From the last call on until the end, the cluster is this ceremony's: nobody else gets the lock. */
  readonly keepsLock: boolean;
  /** The last call of an earlier attempt may have been written in part: the snapshot from before it is what brings the data back. */
  readonly followsPartlyWritten: boolean;
}

const LAST_CALL = 'last-call';
const IN_HAND = 'in hand';
/** No set of shares opens anything: only the snapshot is left. */
const NO_LIVE_SET = 'no-live-set';

/** The rotation that counts: the newest one, unless it was found to have changed nothing. */
export function getCurrentRotationAttempt(events: readonly RecordLine[]): RotationAttempt | undefined {
  const starts = events.flatMap((event, index) =>
    getStartedKeyOperationNonce(event, 'rotation') === undefined ? [] : [index],
  );
  const last = starts.at(-1);
  const first = last === undefined ? undefined : events[last];
  if (last === undefined || first === undefined) return undefined;
  const own = events.slice(last);
  const live = findRecordedValidSet(own);
  if (live?.set === 'old') return undefined;
  const lastCallSent = wasLastCallSent(own);
  const followsPartlyWritten = mayBePartlyWritten(events.slice(0, last));
  return {
    number: starts.length,
    nonce: getStartedKeyOperationNonce(first, 'rotation') ?? '',
    events: own,
    lastCallSent,
    live,
    isUnsettled: lastCallSent && live === undefined,
    keepsLock: lastCallSent || followsPartlyWritten,
    followsPartlyWritten,
  };
}

/** Whether the last call of any of these attempts may have been written in part, and nothing has written all anew since. */
function mayBePartlyWritten(events: readonly RecordLine[]): boolean {
  const whole = events.findLastIndex(
    (event) =>
      (event.event === 'check' && event.code === VALID_SHARES_CHECK_CODE && event.ok) ||
      event.event === 'quorum.unproved',
  );
  const since = events.slice(whole + 1);
  const starts = since.flatMap((event, index) =>
    getStartedKeyOperationNonce(event, 'rotation') === undefined ? [] : [index],
  );
  return [0, ...starts].some((start, index) => wasLastCallSent(since.slice(start, starts[index])));
}

function wasLastCallSent(attempt: readonly RecordLine[]): boolean {
  const last = attempt.findLast(
    (one) => (one.event === 'last-share.sending' || one.event === 'last-share.void') && one.operation === 'rotation',
  );
  return last?.event === 'last-share.sending';
}

/**
 * To be called right before the call that may make a rotation take effect: from here on nothing but a 200 counts. In
 * the room the last share is in hand then; remote custodians are only about to be invited.
 */
export async function recordRotationAboutToComplete(
  run: Pick<CeremonyContext, 'record' | 'remote'>,
  { peer, term }: ActiveNodeSession,
): Promise<void> {
  const finding = `${peer.name} is the active node, and receives the request that completes the rotation`;
  const facts = { leader: term ?? null, [IN_HAND]: run.remote === undefined };
  await run.record({ event: 'check', code: LAST_CALL, ok: true, finding, facts });
  await run.record({ event: 'last-share.sending', operation: 'rotation' });
}

/** Whether the last share was in hand when the last call was recorded, and all others had been given. */
export function wasLastShareEnteredLocally(attempt: RotationAttempt): boolean {
  return lastCallFacts(attempt)?.[IN_HAND] === true;
}

/**
 * Whether the last call went to the very leadership that there is now. What it had begun it has ended then: nothing
 * of it can be missing.
 */
export function hasSameLeaderSinceLastShare(attempt: RotationAttempt, { term }: ActiveNodeSession): boolean {
  return term !== undefined && lastCallFacts(attempt)?.['leader'] === term;
}

function lastCallFacts({ events }: RotationAttempt): Readonly<Record<string, unknown>> | undefined {
  return findRecordedChecks(events, LAST_CALL).at(-1)?.facts;
}

export async function recordNoValidShares(run: CeremonyContext, finding: string): Promise<void> {
  await run.record({ event: 'check', code: NO_LIVE_SET, ok: false, finding: finding.slice(0, 390) });
}

/** Whether a rotation ended there: then its snapshot is the way back, even while a peer still serves from memory. */
export function didRotationLeaveNoValidShares(events: readonly RecordLine[]): boolean {
  const last = events.findLast(
    (event) => event.event === 'check' && (event.code === NO_LIVE_SET || event.code === VALID_SHARES_CHECK_CODE),
  );
  return last?.event === 'check' && last.code === NO_LIVE_SET;
}

function findRecordedValidSet(events: readonly RecordLine[]): OldOrNewSharesVerdict | undefined {
  const found = findRecordedChecks(events, VALID_SHARES_CHECK_CODE).findLast(({ ok }) => ok);
  if (found === undefined) return undefined;
  const { set, by } = found.facts ?? {};
  return set === 'new' || set === 'old' ? { set, by: String(by) } : undefined;
}
