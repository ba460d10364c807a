import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { VaultRequestOptions, PeerSession } from '../../vault/cluster/peer.ts';
import { updateKvV2Entry, readKvV2Entry } from '../../vault/kv/check-and-set.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { failedCheck, type PreflightFinding, passedCheck } from '../preflight/findings.ts';
import { CEREMONY_LOCK_LOCATION } from '../../ceremony-protocol/cluster/ceremony-lock-location.ts';

/**
 * The ceremony lock allows one ceremony at a time per cluster, including all its namespaces. It is a KV version 2 entry
 * in the root namespace that is only written with check-and-set, so only one of several concurrent writers succeeds (20
 * writers with the same version: one 200, 19 times 400; OpenBao 2.7.2). It contains no secrets and never expires: see
 * `acquireCeremonyLock`.
 */

const LOCK_API_PATH = `${CEREMONY_LOCK_LOCATION.mount}/data/${CEREMONY_LOCK_LOCATION.path}`;

const lockHolderSchema = v.object({
  ceremony: v.pipe(v.string(), v.minLength(1)),
  kind: v.string(),
  who: v.string(),
  nonce: v.string(),
});

/**
 * The lock's holder: the ceremony's id and kind, its administrator, and the server's nonce (empty until there is one).
 */
export type CeremonyLockHolder = v.InferOutput<typeof lockHolderSchema>;

type LockOptions = Pick<VaultRequestOptions, 'signal'>;

interface AcquireOptions extends LockOptions {
  /**
   * Called if another ceremony holds the lock; true takes it over. It must first verify that every peer is idle.
   * Without this callback, a held lock is an error.
   */
  readonly mayTakeOver?: (holder: CeremonyLockHolder) => Promise<boolean>;
}

type LockState =
  | { readonly kind: 'free' }
  | { readonly kind: 'held'; readonly holder: CeremonyLockHolder }
  /** No KV version 2 store is mounted at the lock's path. */
  | { readonly kind: 'missing' };

/** Reports whether the record shows that this ceremony acquired the lock, or may have, and has not released it. */
export function isLockRecordedAsHeld({ events }: Pick<CeremonyContext, 'events'>): boolean {
  const last = events.findLast((one) => one.event === 'lock');
  return last?.event === 'lock' && (last.state === 'taken' || last.state === 'uncertain');
}

/** The entry of a free lock. */
const FREE_LOCK_ENTRY: CeremonyLockHolder = { ceremony: '', kind: '', who: '', nonce: '' };

/**
 * Acquires the lock, or does nothing if this ceremony already holds it (after a resume). If a write's response is lost,
 * the entry is read back to determine the outcome.
 * @throws QuorateError `ceremony-locked` naming the holder; `server-unsupported` if the KV store is missing; `denied`,
 * `server-error`, `server-response`.
 */
export async function acquireCeremonyLock(
  session: PeerSession,
  claimant: CeremonyLockHolder,
  options: AcquireOptions = {},
): Promise<void> {
  await updateLockEntry(session, options, async (holder) => {
    if (holder === undefined) return claimant;
    if (holder.ceremony === claimant.ceremony) return undefined;
    if (!(await (options.mayTakeOver?.(holder) ?? Promise.resolve(false)))) throw ceremonyLockedError(holder);
    return claimant;
  });
}

/**
 * Writes the nonce of the operation that the server started to the lock.
 * @throws QuorateError `ceremony-locked` if this ceremony no longer holds the lock, and the caller must then cancel the
 * operation; otherwise as `acquireCeremonyLock`.
 */
export async function writeOperationNonceToLock(
  session: PeerSession,
  claimant: Pick<CeremonyLockHolder, 'ceremony'>,
  nonce: string,
  options: LockOptions = {},
): Promise<void> {
  await updateLockEntry(session, options, (holder) => {
    if (holder === undefined)
      throw new QuorateError('ceremony-locked', 'the ceremony lock was released outside this ceremony');
    if (holder.ceremony !== claimant.ceremony) throw ceremonyLockedError(holder);
    return holder.nonce === nonce ? undefined : { ...holder, nonce };
  });
}

/**
 * Releases the lock, unless another ceremony has taken it over.
 * @returns whether this ceremony held it.
 * @throws QuorateError as `acquireCeremonyLock`, never `ceremony-locked`.
 */
export async function releaseCeremonyLock(
  session: PeerSession,
  claimant: Pick<CeremonyLockHolder, 'ceremony'>,
): Promise<boolean> {
  let wasHolder = false;
  await updateLockEntry(session, {}, (holder) => {
    if (holder?.ceremony !== claimant.ceremony) return undefined;
    wasHolder = true;
    return FREE_LOCK_ENTRY;
  });
  return wasHolder;
}

/**
 * Sets the entry to the holder that `change` returns; undefined leaves it unchanged.
 * @throws as `updateKvV2Entry`.
 */
async function updateLockEntry(
  session: PeerSession,
  { signal }: LockOptions,
  change: (
    holder: CeremonyLockHolder | undefined,
  ) => CeremonyLockHolder | undefined | Promise<CeremonyLockHolder | undefined>,
): Promise<void> {
  await updateKvV2Entry(session.inNamespace(''), CEREMONY_LOCK_LOCATION, (data) => change(parseHolder(data)), signal);
}

/**
 * Returns the lock's holder, or undefined if the lock is free.
 * @throws QuorateError `server-response`.
 */
function parseHolder(data: unknown): CeremonyLockHolder | undefined {
  if (data === undefined) return undefined;
  const parsed = v.safeParse(lockHolderSchema, data);
  if (parsed.success) return parsed.output;
  if ((data as { readonly ceremony?: unknown }).ceremony === '') return undefined;
  throw new QuorateError('server-response', `${LOCK_API_PATH} does not contain a valid ceremony lock`, {
    hint: "Another client writes to the ceremony lock's KV path. Inspect the entry, and delete it while no ceremony is running.",
  });
}

/**
 * Reads the lock's current state.
 * @throws QuorateError `denied`, `server-error`, `server-response`.
 */
export async function readCeremonyLock(session: PeerSession, { signal }: LockOptions = {}): Promise<LockState> {
  try {
    const { data } = await readKvV2Entry(session.inNamespace(''), CEREMONY_LOCK_LOCATION, signal);
    const holder = parseHolder(data);
    return holder === undefined ? { kind: 'free' } : { kind: 'held', holder };
  } catch (error) {
    if (isQuorateError(error, 'server-unsupported')) return { kind: 'missing' };
    throw error;
  }
}

/** Preflight check that the lock is available. `--accept lock` continues without a lock, or takes it over. */
export async function checkCeremonyLock(session: PeerSession): Promise<PreflightFinding> {
  const { mount } = CEREMONY_LOCK_LOCATION;
  const state = await readCeremonyLock(session).catch((error: unknown) => {
    if (isQuorateError(error, 'denied')) return error;
    throw error;
  });
  if (state instanceof QuorateError) {
    return failedCheck(
      'lock',
      `the token is not permitted to read the ceremony lock at ${LOCK_API_PATH}`,
      `Grant create, read and update on ${LOCK_API_PATH} in the token's policy.`,
    );
  }
  switch (state.kind) {
    case 'free':
      return passedCheck('lock', 'no other ceremony holds the lock');
    case 'held':
      return failedCheck(
        'lock',
        `another ceremony holds the lock: ${describeLockHolder(state.holder)}`,
        'Resume that ceremony, or wait until it finishes. If it was abandoned, take over the lock: confirm ' +
          'at a terminal, or use --accept lock. No peer may have a key operation in progress.',
      );
    case 'missing':
      return failedCheck(
        'lock',
        `the ceremony lock needs a KV version 2 secrets engine at ${mount}/; without it, two ceremonies could run at once`,
        `POST sys/mounts/${mount} with {"type": "kv", "options": {"version": "2"}}, as ceremonies/init.yaml does.`,
      );
  }
}

/** Formats a lock holder for messages and the record. */
export function describeLockHolder({ ceremony, kind, who, nonce }: CeremonyLockHolder): string {
  return `${ceremony} (${kind}), run by ${who}${nonce === '' ? '' : `, nonce ${nonce}`}`;
}

function ceremonyLockedError(holder: CeremonyLockHolder): QuorateError {
  return new QuorateError('ceremony-locked', `another ceremony holds the lock: ${describeLockHolder(holder)}`, {
    hint: 'Resume that ceremony, or wait until it finishes. --accept lock takes over the lock if no peer has a key operation in progress.',
  });
}
