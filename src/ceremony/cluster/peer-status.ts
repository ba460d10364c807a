import { omitUndefined } from '../../core/omit-undefined.ts';
import { rethrowUnexpected, type ErrorCode } from '../../core/errors.ts';
import type { VaultRequestOptions, HealthStatus, LeaderStatus, Peer, SealStatus } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';

type PeerState = 'uninitialised' | 'sealed' | 'standby' | 'active' | 'unreachable';

/** What one peer said of itself when asked, or why it did not. */
export interface PeerStatus {
  readonly peer: Peer;
  readonly state: PeerState;
  readonly seal?: SealStatus;
  readonly health?: HealthStatus;
  readonly leader?: LeaderStatus;
  /** For `unreachable`. */
  readonly fault?: { readonly code: ErrorCode; readonly message: string; readonly hint?: string };
}

/** Asks every peer at once for its seal, health and leader; never throws for a peer's fault. */
export async function fetchPeerStatuses(
  peers: readonly Peer[],
  options: VaultRequestOptions = {},
): Promise<readonly PeerStatus[]> {
  return Promise.all(peers.map((peer) => fetchPeerStatus(peer, options)));
}

/** `fetchPeerStatuses` for the cluster, or the namespace, of a ceremony. */
export function fetchClusterStatus(
  { cluster, signal }: Pick<CeremonyContext, 'cluster' | 'signal'>,
  timeout?: number,
): Promise<readonly PeerStatus[]> {
  return fetchPeerStatuses(cluster.peers, { signal, ...omitUndefined({ timeout }) });
}

/** Whether a peer is unsealed. */
export const isPeerUnsealed = ({ state }: Pick<PeerStatus, 'state'>): boolean =>
  state === 'active' || state === 'standby';

/** Whether a peer says that it was removed from the Raft cluster. It must get no shares. */
export const isRemovedFromRaft = ({ seal }: Pick<PeerStatus, 'seal'>): boolean => seal?.removed === true;

export const REMOVED_FROM_RAFT_MESSAGE = 'removed from the Raft cluster';

/** Whether unsealed peers know of no leader, as during an election: then the cluster takes no writes, and no logins. */
export function isLeaderless(surveys: readonly PeerStatus[]): boolean {
  const open = surveys.filter(isPeerUnsealed);
  if (open.length === 0 || open.some(({ state, leader }) => state === 'active' || leader?.leaderAddress)) return false;
  // With `redact_addresses` no standby names the active node. Its heartbeat lags by seconds, so it counts only where
  // the active node may be a peer that was not asked.
  const sawAll = surveys.length > 1 && surveys.every(({ state }) => state !== 'unreachable');
  return sawAll || !open.some(({ health }) => health?.reachesLeader === true);
}

/** `fetchPeerStatuses` for one peer. @throws QuorateError `cancelled` only. */
export async function fetchPeerStatus(peer: Peer, options: VaultRequestOptions = {}): Promise<PeerStatus> {
  try {
    // One after the other on one connection: a second TLS handshake costs more, and would blur the clock's reading.
    const seal = await peer.sealStatus(options);
    const health = await peer.health(options);
    if (!seal.initialised) return { peer, state: 'uninitialised', seal, health };
    if (seal.sealed) return { peer, state: 'sealed', seal, health };
    const leader = await peer.leader(options);
    return { peer, state: leader.isSelf ? 'active' : 'standby', seal, health, leader };
  } catch (error) {
    rethrowUnexpected(error);
    // Sealed between two of the questions: that is its state, not a fault.
    const seal = error.code === 'sealed' ? await tryFetchSealStatus(peer, options) : undefined;
    if (seal !== undefined) return { peer, state: 'sealed', seal };
    // In a migration of its seal a server may refuse even the question for it (OpenBao 2.7.2).
    const { code, message, hint } = error;
    return { peer, state: 'unreachable', fault: { code, message, ...omitUndefined({ hint }) } };
  }
}

/** What one peer says of its seal; undefined where it does not answer. @throws QuorateError `cancelled` only. */
export async function tryFetchSealStatus(
  peer: Peer,
  options: VaultRequestOptions = {},
): Promise<SealStatus | undefined> {
  try {
    return await peer.sealStatus(options);
  } catch (error) {
    rethrowUnexpected(error);
    return undefined;
  }
}

/** The server's clock less the local one, in whole milliseconds; the server tells whole seconds, so under 1000 is agreement. */
export function computeClockSkewMs(health: HealthStatus | undefined): number | undefined {
  if (health?.serverTime === undefined) return undefined;
  // The local time is the middle between question and answer, which need not be a whole millisecond.
  const ahead = health.serverTime - Math.round(health.localTime);
  // serverTime was cut down to a whole second: the true value lies up to 999 ms later.
  if (ahead <= 0 && ahead > -1000) return 0;
  return ahead > 0 ? ahead : ahead + 999;
}

/** A word for people on what a peer is doing. */
export function describePeerState(survey: PeerStatus): string {
  if (survey.state === 'unreachable') return survey.fault?.message ?? 'unreachable';
  if (isRemovedFromRaft(survey)) return REMOVED_FROM_RAFT_MESSAGE;
  if (survey.state === 'sealed' && survey.seal !== undefined) {
    return `sealed ${survey.seal.progress}/${survey.seal.threshold}`;
  }
  return survey.state;
}
