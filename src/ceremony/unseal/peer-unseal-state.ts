import { isQuorateError } from '../../core/errors.ts';
import type { Peer, SealStatus } from '../../vault/cluster/peer.ts';
import { recordInputTimeout } from '../engine/input-timeout.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { formatShareProgress } from '../quorum/share-collection-options.ts';
import type { ShareRosterMatch, RejectedShareFingerprints } from '../../ceremony-protocol/roster/validate-share.ts';
import {
  PeerUnsealOperation,
  type UnsealProgress,
  type UnsealRequestOptions,
} from '../../ceremony-protocol/operations/unseal-operation.ts';
import type { SharePromptOptions, SubmittedShare } from '../shares/share-prompt.ts';
import type { ShareSet } from '../quorum/share-set.ts';

/** The state of one peer while shares are collected. */
export interface PeerUnsealState {
  readonly peer: Peer;
  readonly unseal: PeerUnsealOperation;
  /** The shares that this peer has accepted in the current attempt, by x-coordinate. */
  readonly counted: Map<string, ShareRosterMatch>;
  /** Fingerprints of shares that this peer rejected although they match the roster. */
  dead: RejectedShareFingerprints;
  /**
   * `joining`: a Raft peer that stays uninitialised until the first peer is unsealed. `opening`: it has received its
   * last share, but is not unsealed yet. `away`: it does not respond, or expects other shares; it is polled again
   * before each share.
   */
  state: 'joining' | 'sealed' | 'opening' | 'unsealed' | 'away';
  why?: string | undefined;
  /** With `away`: the peer expects a different share count or threshold. */
  otherShares?: boolean | undefined;
  /** With `away`: the reason why the peer gets no further share. */
  cause?: UnsealFailure['cause'];
  /**
   * With `opening`: whether the response to the last share was received, rather than inferred from the peer's status.
   */
  answered?: boolean;
}

/** A peer that is still sealed or unreachable at the end, with the reason. */
export interface UnsealFailure {
  readonly peer: string;
  readonly why: string;
  /** The peer expects a different share count or threshold than the others, and received no shares. */
  readonly otherShares?: boolean | undefined;
  /**
   * Further shares cannot unseal it: its auto-unseal seal does not decrypt, it was removed from the Raft cluster, or it
   * does not finish joining.
   */
  readonly cause?: 'seal-failure' | 'removed' | 'join-stalled' | undefined;
}

export function createPeerUnsealState(
  peer: Peer,
  seal: UnsealProgress,
  options: UnsealRequestOptions,
): PeerUnsealState {
  const state = !seal.sealed ? 'unsealed' : seal.initialised ? 'sealed' : 'joining';
  return { peer, unseal: new PeerUnsealOperation(peer, seal, options), counted: new Map(), dead: new Set(), state };
}

/** Returns a short description of a peer's unseal progress. */
export function describePeerUnsealState({ state, why = 'unreachable', unseal }: PeerUnsealState): string {
  if (state === 'away') return why;
  return state === 'sealed' ? formatShareProgress(unseal.seal.progress, unseal.seal.threshold) : state;
}

/** Returns the shares that all these peers have accepted. Submitting one of them again adds nothing. */
export function findSharesAcceptedByAllPeers(
  targets: readonly PeerUnsealState[],
): ReadonlyMap<string, ShareRosterMatch> {
  const [first, ...rest] = targets;
  return new Map([...(first?.counted ?? [])].filter(([x]) => rest.every(({ counted }) => counted.has(x))));
}

/** Returns the shares that all these peers have rejected, which need not be submitted again. */
export function findSharesRejectedByAllPeers(targets: readonly PeerUnsealState[]): RejectedShareFingerprints {
  const [first, ...rest] = targets;
  return new Set([...(first?.dead ?? [])].filter((one) => rest.every(({ dead }) => dead.has(one))));
}

/**
 * Resets the peers after an input timeout, so that no submitted shares stay in memory for another client to complete.
 */
export async function resetUnsealProgress(
  run: CeremonyContext,
  targets: readonly { readonly peer: Peer }[],
): Promise<void> {
  await recordInputTimeout(run, 'the unseal progress is reset to zero');
  for (const { peer } of targets) {
    await peer.resetUnseal().catch((error: unknown) => {
      if (!isQuorateError(error)) throw error;
      run.people.say(
        `  ${prefixWithPeerName(peer.name, error.message)}: an unseal attempt may still be pending there.`,
      );
    });
  }
}

export function formatPeerNameList(targets: readonly Pick<PeerUnsealState, 'peer'>[]): string {
  return targets.map(({ peer }) => peer.name).join(', ');
}

/** Prefixes a message with the peer's name, unless it already starts with it, as the adapter's messages do. */
export function prefixWithPeerName(peer: string, message: string): string {
  return message.startsWith(peer) ? message : `${peer}: ${message}`;
}

/** A peer to unseal, with its latest seal status. */
export interface SealedPeer {
  readonly peer: Peer;
  readonly seal: SealStatus;
}

/** Returns the reason why a sealed peer must not receive shares, or undefined if it may. */
export type ShareCountCheck = (seal: SealStatus) => string | undefined;

export interface UnsealOptions {
  /** The share set that unseals the peers. */
  readonly set: ShareSet;
  readonly unlistedShare?: SharePromptOptions['unlistedShare'];
  readonly migrate?: boolean;
  /**
   * Keeps the shares in memory until the end, for peers that join only after the first is unsealed. Used by an init,
   * where the cluster is empty; an unseal wipes each share as soon as it was submitted.
   */
  readonly hold?: boolean;
  /**
   * Shares reused for one peer after another. These are submitted first, and new ones are appended. The caller wipes
   * them.
   */
  readonly kept?: SubmittedShare[];
  /** Peers that do not respond or expect other shares. Each is polled again before every share. */
  readonly absent?: readonly (Omit<UnsealFailure, 'peer'> & { readonly peer: Peer })[];
  readonly wants?: ShareCountCheck;
}
