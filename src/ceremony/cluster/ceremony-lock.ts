import * as v from 'valibot';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { VaultRequestOptions, PeerSession } from '../../vault/cluster/peer.ts';
import { updateKvV2Entry, readKvV2Entry, type KvV2Location } from '../../vault/kv/check-and-set.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { failedCheck, type PreflightFinding, passedCheck } from '../preflight/findings.ts';

/**
 * One ceremony at a time for each cluster with all its namespaces: an entry in a KV store, version 2, of the root
 * namespace that is only ever written with check-and-set, so that of two who write at once one is refused (20 writers
 * with the same version: one 200, 19 times 400; OpenBao 2.7.2). Nothing in it is secret, and time never frees it: see
 * `acquireCeremonyLock`.
 */

/** Where the entry is. The ceremony policy of ceremonies/init.yaml allows this place and no other. */
export const CEREMONY_LOCK_LOCATION: KvV2Location = { mount: 'quorate', path: 'ceremony-lock' };
const ENTRY = `${CEREMONY_LOCK_LOCATION.mount}/data/${CEREMONY_LOCK_LOCATION.path}`;

const claim = v.object({
  ceremony: v.pipe(v.string(), v.minLength(1)),
  kind: v.string(),
  who: v.string(),
  nonce: v.string(),
});

/** Who holds the lock: the ceremony's id and kind, its administrator, and the server's nonce (empty before there is one). */
export type CeremonyLockHolder = v.InferOutput<typeof claim>;

type LockOptions = Pick<VaultRequestOptions, 'signal'>;

interface AcquireOptions extends LockOptions {
  /**
   * Asked when another ceremony holds the lock; true takes it over. It must have seen every peer idle.
   * Without it the holder is refused.
   */
  readonly mayTakeOver?: (holder: CeremonyLockHolder) => Promise<boolean>;
}

type LockState =
  | { readonly kind: 'free' }
  | { readonly kind: 'held'; readonly holder: CeremonyLockHolder }
  /** There is no KV store of version 2 there. */
  | { readonly kind: 'missing' };

/** Whether the record says that this ceremony took the lock or may have, and not that it gave it back. */
export function isLockRecordedAsHeld({ events }: Pick<CeremonyContext, 'events'>): boolean {
  const last = events.findLast((one) => one.event === 'lock');
  return last?.event === 'lock' && (last.state === 'taken' || last.state === 'uncertain');
}

/** Nobody holds it. */
const FREE: CeremonyLockHolder = { ceremony: '', kind: '', who: '', nonce: '' };

/**
 * Takes the lock, or finds that this ceremony has it already (it was resumed). A write whose reply was lost is settled
 * by reading back.
 * @throws QuorateError `ceremony-locked` naming the holder; `server-unsupported` when the store is missing;
 *   `denied`, `server-error`, `server-response`.
 */
export async function acquireCeremonyLock(
  session: PeerSession,
  own: CeremonyLockHolder,
  options: AcquireOptions = {},
): Promise<void> {
  await amend(session, options, async (holder) => {
    if (holder === undefined) return own;
    if (holder.ceremony === own.ceremony) return undefined;
    if (!(await (options.mayTakeOver?.(holder) ?? Promise.resolve(false)))) throw locked(holder);
    return own;
  });
}

/**
 * Puts the nonce of the operation that the server has started into the lock.
 * @throws QuorateError `ceremony-locked` when the lock is no longer this ceremony's: whoever started something must
 *   cancel it then; otherwise as `acquireCeremonyLock`.
 */
export async function writeOperationNonceToLock(
  session: PeerSession,
  own: Pick<CeremonyLockHolder, 'ceremony'>,
  nonce: string,
  options: LockOptions = {},
): Promise<void> {
  await amend(session, options, (holder) => {
    if (holder === undefined)
      throw new QuorateError('ceremony-locked', 'the ceremony lock was released outside this ceremony');
    if (holder.ceremony !== own.ceremony) throw locked(holder);
    return holder.nonce === nonce ? undefined : { ...holder, nonce };
  });
}

/**
 * Frees the lock. One that somebody else has taken over meanwhile is theirs, and is left alone.
 * @returns whether it was this ceremony's.
 * @throws QuorateError as `acquireCeremonyLock`, never `ceremony-locked`.
 */
export async function releaseCeremonyLock(
  session: PeerSession,
  own: Pick<CeremonyLockHolder, 'ceremony'>,
): Promise<boolean> {
  let mine = false;
  await amend(session, {}, (holder) => {
    if (holder?.ceremony !== own.ceremony) return undefined;
    mine = true;
    return FREE;
  });
  return mine;
}

/** Brings the entry to what `change` makes of its holder; undefined ends it. @throws as `updateKvV2Entry`. */
async function amend(
  session: PeerSession,
  { signal }: LockOptions,
  change: (
    holder: CeremonyLockHolder | undefined,
  ) => CeremonyLockHolder | undefined | Promise<CeremonyLockHolder | undefined>,
): Promise<void> {
  await updateKvV2Entry(session.inNamespace(''), CEREMONY_LOCK_LOCATION, (data) => change(parseHolder(data)), signal);
}

/** Undefined while nobody holds it. @throws QuorateError `server-response`. */
function parseHolder(data: unknown): CeremonyLockHolder | undefined {
  if (data === undefined) return undefined;
  const read = v.safeParse(claim, data);
  if (read.success) return read.output;
  if ((data as { readonly ceremony?: unknown }).ceremony === '') return undefined;
  throw new QuorateError('server-response', `${ENTRY} does not contain a valid ceremony lock`, {
    hint: "Another client writes to the ceremony lock's KV path. Inspect the entry, and delete it while no ceremony is running.",
  });
}

/** The lock as it is now. @throws QuorateError `denied`, `server-error`, `server-response`. */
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

/** Whether a ceremony can have the lock, for a preflight. `--accept lock` goes on without, or takes it over. */
export async function checkCeremonyLock(session: PeerSession): Promise<PreflightFinding> {
  const { mount } = CEREMONY_LOCK_LOCATION;
  const state = await readCeremonyLock(session).catch((error: unknown) => {
    if (isQuorateError(error, 'denied')) return error;
    throw error;
  });
  if (state instanceof QuorateError) {
    return failedCheck(
      'lock',
      `the token is not permitted to read the ceremony lock at ${ENTRY}`,
      `Grant create, read and update on ${ENTRY} in the token's policy.`,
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

/** A holder in words, for messages and the record. */
export function describeLockHolder({ ceremony, kind, who, nonce }: CeremonyLockHolder): string {
  return `${ceremony} (${kind}), run by ${who}${nonce === '' ? '' : `, nonce ${nonce}`}`;
}

function locked(holder: CeremonyLockHolder): QuorateError {
  return new QuorateError('ceremony-locked', `another ceremony holds the lock: ${describeLockHolder(holder)}`, {
    hint: 'Resume that ceremony, or wait until it finishes. --accept lock takes over the lock if no peer has a key operation in progress.',
  });
}
