import { setTimeout as sleep } from 'node:timers/promises';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { cancelOperationsAfterTimeout } from '../engine/input-timeout.ts';
import { isFailedCheckOverridden } from '../preflight/findings.ts';
import { readRecordOfCrashedCeremony } from '../engine/ceremony-history.ts';
import { type CeremonyContext, overrideCeremonyContext, type CeremonyStep } from '../engine/ceremony-kind.ts';
import { requireClusterLeader, type ActiveNodeSession, withPeerSession } from './active-node.ts';
import {
  acquireCeremonyLock,
  describeLockHolder,
  type CeremonyLockHolder,
  readCeremonyLock,
  releaseCeremonyLock,
  isLockRecordedAsHeld,
  writeOperationNonceToLock,
} from './ceremony-lock.ts';
import { getCeremonyOpenedEvent } from '../record/events.ts';
import { findAdministrator } from '../record/participants.ts';
import { cancelRecordedKeyOperations } from '../rotation/cancel-stale-key-operations.ts';
import { findPendingOperations } from '../rotation/pending-key-operations.ts';
import { fetchPeerStatuses } from './peer-status.ts';

export const CEREMONY_LOCK_CHECK = 'lock';
/** After these a write may have taken effect: a change of the active node ends requests in each of these ways. */
const UNKNOWN_OUTCOME_CODES = new Set<string>([
  'outcome-unknown',
  'server-timeout',
  'server-unreachable',
  'server-error',
  'sealed',
]);
const MAX_LOCK_ATTEMPTS = 3;
const LOCK_RETRY_MS = 500;

/** The claim of this ceremony, from its record: a resumed one has the same. */
function buildLockHolder({ events }: CeremonyContext): CeremonyLockHolder {
  const { id, kind } = getCeremonyOpenedEvent(events);
  return { ceremony: id, kind, who: findAdministrator(events) ?? 'the administrator', nonce: '' };
}

/** One ceremony at a time: taken before anything else happens, freed by `releaseLockStep`. */
export const acquireLockStep: CeremonyStep = withLockReleaseOnError({
  id: CEREMONY_LOCK_CHECK,
  title: 'take the ceremony lock, so that no other ceremony runs on this cluster',
  who: 'administrator',
  done: (run) => withLeaderRetry(run, (session) => holdsCeremonyLock(run, session)),
  run: acquireAndRecordLock,
});

export const releaseLockStep: CeremonyStep = withLockReleaseOnError({
  id: 'unlock',
  title: 'release the ceremony lock',
  who: 'administrator',
  done: (run) => withLeaderRetry(run, async (session) => !(await holdsCeremonyLock(run, session))),
  run: (run) => withLeaderRetry(run, (session, isRepeat) => releaseAndRecordLock(run, session, isRepeat)),
});

/**
 * A step whose failure leaves nothing under way: the lock is freed then, so that others need not wait for a resume,
 * which takes it again. So it is when somebody leaves while people are asked something before the step.
 * @param isClean false keeps the lock.
 */
export function withLockReleaseOnError(
  step: CeremonyStep,
  isClean: (run: CeremonyContext) => boolean | Promise<boolean> = () => true,
): CeremonyStep {
  return {
    ...step,
    async guard(interrupted, work) {
      try {
        await work();
      } catch (error) {
        const run = createUninterruptibleContext(interrupted);
        if (isQuorateError(error, 'deadline-passed')) await cancelOperationsAfterTimeout(run);
        if (!isLockRecordedAsHeld(run)) throw error;
        try {
          if (await isClean(run))
            await withLeaderRetry(run, (session, isRepeat) => releaseAndRecordLock(run, session, isRepeat));
          else run.people.say('This ceremony keeps the ceremony lock until it is resumed.');
        } catch (second) {
          // The error that led here says more.
          if (!isQuorateError(second)) throw second;
          run.people.say(
            `The ceremony lock could not be released: ${second.message}. Resume this ceremony to release it.`,
          );
        }
        throw error;
      }
    },
  };
}

/** Whether the server says that this ceremony has the lock, or people agreed to go on without one. */
export async function holdsCeremonyLock(run: CeremonyContext, session: PeerSession): Promise<boolean> {
  const state = await readCeremonyLock(session, { signal: run.signal });
  if (state.kind === 'held') return state.holder.ceremony === buildLockHolder(run).ceremony;
  return state.kind === 'missing' && isFailedCheckOverridden(run, CEREMONY_LOCK_CHECK);
}

/**
 * @throws QuorateError `ceremony-locked` when another ceremony holds it, and nobody agreed to take it over or some
 *   peer is not seen idle; `server-unsupported` without a store, unless that was accepted.
 */
export async function acquireAndRecordLock(run: CeremonyContext): Promise<void> {
  const claim = buildLockHolder(run);
  const seen: { from?: CeremonyLockHolder; unsettled?: true } = {};
  const options = {
    async mayTakeOver(holder: CeremonyLockHolder): Promise<boolean> {
      if (seen.from?.ceremony !== holder.ceremony && !(await mayTakeOver(run, holder))) return false;
      seen.from = holder;
      return true;
    },
  };
  try {
    // Not to be interrupted between the lock and the line that says who has it.
    await withLeaderRetry(run, (session) =>
      acquireCeremonyLock(session, claim, options).catch((error: unknown) => {
        if (isUnsettled(error)) seen.unsettled = true;
        throw error;
      }),
    );
    const { from } = seen;
    if (from !== undefined) {
      await run.record({
        event: 'exception',
        expected: 'a free ceremony lock',
        happened: `it was held by ${describeLockHolder(from)}`,
        decision: 'took over the lock after verifying that no peer has a key operation in progress',
        by: claim.who,
      });
    }
    await run.record({ event: 'lock', state: 'taken' });
  } catch (error) {
    if (!isQuorateError(error, 'server-unsupported') || !isFailedCheckOverridden(run, CEREMONY_LOCK_CHECK)) {
      // A write whose reply was lost may have taken it: `withLockReleaseOnError` releases it then, or says that it could not.
      if (seen.unsettled === true) await run.record({ event: 'lock', state: 'uncertain' });
      throw error;
    }
    await run.record({
      event: 'exception',
      expected: 'a ceremony lock',
      happened: error.message,
      decision: 'overridden with --accept: the ceremony continues without a lock',
      by: claim.who,
    });
  }
}

/**
 * Frees the lock, where there is one and it is this ceremony's.
 * @param isRepeat an earlier attempt may have released it.
 * @throws QuorateError as `releaseCeremonyLock`, but not for want of a store where that was accepted.
 */
export async function releaseAndRecordLock(
  run: CeremonyContext,
  session: PeerSession,
  isRepeat = false,
): Promise<void> {
  // Also when somebody interrupts: no signal.
  const freed = await releaseCeremonyLock(session, buildLockHolder(run)).catch((error: unknown) => {
    if (!isQuorateError(error, 'server-unsupported') || !isFailedCheckOverridden(run, CEREMONY_LOCK_CHECK)) throw error;
    return undefined;
  });
  if (freed === undefined)
    await run.record({
      event: 'note',
      text: 'there is no ceremony lock to release: the lock check was overridden with --accept',
    });
  else await run.record({ event: 'lock', state: freed || isRepeat ? 'released' : 'lost' });
}

/**
 * Puts the server's nonce into the lock, which also finds out whether the lock is still held.
 * @throws QuorateError `ceremony-locked`: cancel what was started; `leader-changed` where that is why the write failed.
 */
export async function storeNonceInCeremonyLock(
  run: CeremonyContext,
  leadership: ActiveNodeSession,
  nonce: string,
): Promise<void> {
  try {
    await writeOperationNonceToLock(leadership.session, buildLockHolder(run), nonce, { signal: run.signal });
  } catch (error) {
    if (isUnsettled(error)) await leadership.check(run);
    if (!isQuorateError(error, 'server-unsupported') || !isFailedCheckOverridden(run, CEREMONY_LOCK_CHECK)) throw error;
  }
}

const isUnsettled = (error: unknown): boolean => isQuorateError(error) && UNKNOWN_OUTCOME_CODES.has(error.code);

/**
 * Uses the lock at the cluster's active node, also where the ceremony is a namespace's. Every use reads the lock before it
 * writes, so it is repeated at the next active node when this one steps down or fails meanwhile.
 */
async function withLeaderRetry<T>(
  run: CeremonyContext,
  use: (session: PeerSession, isRepeat: boolean) => Promise<T>,
): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await withPeerSession(run, await requireClusterLeader(run), (session) => use(session, attempt > 1));
    } catch (error) {
      if (!isUnsettled(error) || attempt === MAX_LOCK_ATTEMPTS) throw error;
      await sleep(LOCK_RETRY_MS, undefined, { signal: run.signal });
    }
  }
}

/**
 * Before a ceremony begins that finds the lock held: whether it may be taken over, which the step that takes it then does.
 * @returns why, for the record; undefined when it may not, or nobody holds it.
 */
export async function offerLockTakeover(run: CeremonyContext): Promise<string | undefined> {
  const state = await withLeaderRetry(run, (session) => readCeremonyLock(session, { signal: run.signal }));
  if (state.kind !== 'held') return undefined;
  if (await cleanUpKilledCeremony(run, state.holder))
    return 'the process of the ceremony that holds the lock was killed on this machine';
  return (await confirmAbandoned(run, state.holder)) ? 'confirmed at the terminal' : undefined;
}

/** Where the holder is known to have been killed, what it had under way is cancelled, and nobody need be asked. */
async function cleanUpKilledCeremony(run: CeremonyContext, holder: CeremonyLockHolder): Promise<boolean> {
  const left = await readRecordOfCrashedCeremony(run, holder);
  if (left === undefined) return false;
  await cancelRecordedKeyOperations(run, left);
  run.people.say(
    `The process of the ceremony ${holder.ceremony} was killed on this machine. Taking over its lock; you can resume it after this ceremony.`,
  );
  return true;
}

function confirmAbandoned(run: CeremonyContext, holder: CeremonyLockHolder): Promise<boolean> {
  run.people.say(`Another ceremony holds the lock: ${describeLockHolder(holder)}.`);
  run.people.say('That ceremony may still be running, or be continued later with quorate ceremony resume.');
  return run.people.acceptException('Confirm that the other ceremony has been abandoned.', 'take over');
}

/** Time alone never frees a lock: somebody must agree, and every peer must be seen idle. */
async function mayTakeOver(run: CeremonyContext, holder: CeremonyLockHolder): Promise<boolean> {
  if (
    !isFailedCheckOverridden(run, CEREMONY_LOCK_CHECK) &&
    !(await cleanUpKilledCeremony(run, holder)) &&
    !(await confirmAbandoned(run, holder))
  )
    return false;
  const busy = [...(await listPeersWithKeyOperations(run)), ...(await listBusyNamespaces(run))];
  if (busy.length === 0) return true;
  throw new QuorateError(
    'ceremony-locked',
    `another ceremony holds the lock, ${describeLockHolder(holder)}, and the peers are not idle: ${busy.join('; ')}`,
    { hint: 'Resume that ceremony, or cancel the operations in progress. Then run this one again.' },
  );
}

/** The same in the cluster's other places, for the lock is that of all: its root, and what is open of its namespaces. */
async function listBusyNamespaces(run: CeremonyContext): Promise<readonly string[]> {
  const { namespace: own = '', namespaces = [] } = run.cluster;
  const busy: string[] = [];
  for (const path of ['', ...namespaces].filter((one) => one !== own)) {
    const there = await run.enter?.(path);
    if (there === undefined) continue;
    const surveys = await fetchPeerStatuses(there.cluster.peers, { signal: run.signal });
    if (path !== '' && !surveys.some(({ state }) => state === 'active')) continue;
    const found = await listPeersWithKeyOperations({ ...there, signal: run.signal });
    busy.push(...found.map((one) => `${path === '' ? 'the root namespace' : path}: ${one}`));
  }
  return busy;
}

/** What keeps the peers from being idle: operations under way, and peers that cannot be asked. */
export async function listPeersWithKeyOperations(
  run: Pick<CeremonyContext, 'cluster' | 'login' | 'signal'>,
): Promise<readonly string[]> {
  const { underWay, unknown } = await findPendingOperations(run);
  return [
    ...underWay.map(
      ({ peer, what, nonce, progress }) =>
        `${peer.name} has ${what} in progress (nonce ${nonce}, ${progress} shares submitted)`,
    ),
    ...unknown.map(({ peer, why }) => `${peer}: ${why}`),
  ];
}

/** The same run, deaf to Ctrl-C: for what must be brought to its end. */
export function createUninterruptibleContext(run: CeremonyContext): CeremonyContext {
  return overrideCeremonyContext(run, { signal: new AbortController().signal });
}
