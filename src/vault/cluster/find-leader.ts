import { setTimeout as pause } from 'node:timers/promises';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { Peer } from './peer.ts';

/** A peer that does not say so by then does not lead. */
const HEALTH_TIMEOUT_MS = 3000;
/** So long the first peer is asked alone: it mostly leads, and the others need not hear of it. */
const FIRST_PEER_HEAD_START_MS = 250;

interface LeaderSearchResult {
  /** Undefined while nobody leads. */
  readonly leader: Peer | undefined;
  /** Whether a peer is unsealed, so that one leads or may soon. */
  readonly hopeful: boolean;
}

/**
 * The peer that leads, as soon as one says so. Asked by `sys/health`, which answers without a token and whatever the
 * rate limits are.
 * @param peers the likeliest first.
 * @throws QuorateError `cancelled`.
 */
export async function findLeader(peers: readonly Peer[], signal?: AbortSignal): Promise<LeaderSearchResult> {
  const found = new AbortController();
  const options = {
    timeout: HEALTH_TIMEOUT_MS,
    signal: AbortSignal.any([found.signal, ...(signal === undefined ? [] : [signal])]),
  };
  let hopeful = false;
  const ask = async (peer: Peer): Promise<Peer> => {
    const { status, standby, initialised, sealed } = await peer.health(options);
    if (initialised && !sealed) hopeful = true;
    if (status === 200 && !standby) return peer;
    throw new QuorateError('not-ready', `${peer.name} is not the active node`);
  };
  try {
    const [first, ...others] = peers;
    const asked = first === undefined ? [] : [ask(first)];
    const waited = pause(FIRST_PEER_HEAD_START_MS, undefined, { signal: found.signal });
    const early = await Promise.race([...asked, waited].map((one) => one.catch(() => undefined)));
    const leader = early ?? (await Promise.any([...asked, ...others.map(ask)]));
    return { leader, hopeful };
  } catch (error) {
    if (signal?.aborted === true) throw new QuorateError('cancelled', 'cancelled while looking for the active node');
    const faults: readonly unknown[] = error instanceof AggregateError ? error.errors : [error];
    if (faults.some((one) => !isQuorateError(one) || one.code === 'bug')) throw error;
    return { leader: undefined, hopeful };
  } finally {
    found.abort();
  }
}
