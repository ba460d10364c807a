import { isQuorateError } from '../../core/errors.ts';
import type { Peer, SealStatus } from '../../vault/cluster/peer.ts';
import { recordInputTimeout } from '../engine/input-timeout.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { formatShareProgress } from '../quorum/share-collection-options.ts';
import type { ShareRosterMatch, RejectedShareFingerprints } from '../roster/validate-share.ts';
import { PeerUnsealOperation, type UnsealProgress, type UnsealRequestOptions } from './unseal-operation.ts';
import type { SharePromptOptions, SubmittedShare } from '../shares/share-prompt.ts';
import type { ShareSet } from '../quorum/share-set.ts';

/** What is known of one peer while shares are collected. */
export interface PeerUnsealState {
  readonly peer: Peer;
  readonly unseal: PeerUnsealOperation;
  /** What this peer has counted in the attempt under way, by x-coordinate. */
  readonly counted: Map<string, ShareRosterMatch>;
  /** Fingerprints of shares that it has refused though they match the roster. */
  dead: RejectedShareFingerprints;
  /**
   * `joining`: a Raft peer that is not initialised until the first one is unsealed. `opening`: it had its last share,
   * and is not unsealed yet. `away`: it gives no answer, or wants other shares; it is asked again before each share.
   */
  state: 'joining' | 'sealed' | 'opening' | 'unsealed' | 'away';
  why?: string | undefined;
  /** With `away`: it wants another n or threshold. */
  otherShares?: boolean | undefined;
  /** With `away`: it gets no further share. */
  cause?: UnsealFailure['cause'];
  /** With `opening`: whether the peer's answer to the last share was read, or only looks like it. */
  answered?: boolean;
}

/** A peer that is still sealed at the end, or gave no answer, and why. */
export interface UnsealFailure {
  readonly peer: string;
  readonly why: string;
  /** It wants another n or threshold than the others, and was given nothing. */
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

/** A word on where a peer stands. */
export function describePeerUnsealState({ state, why = 'unreachable', unseal }: PeerUnsealState): string {
  if (state === 'away') return why;
  return state === 'sealed' ? formatShareProgress(unseal.seal.progress, unseal.seal.threshold) : state;
}

/** What all of these peers have counted: whoever gave one of them gives nothing new. */
export function findSharesAcceptedByAllPeers(
  targets: readonly PeerUnsealState[],
): ReadonlyMap<string, ShareRosterMatch> {
  const [first, ...rest] = targets;
  return new Map([...(first?.counted ?? [])].filter(([x]) => rest.every(({ counted }) => counted.has(x))));
}

/** The shares that all of these peers have refused: nobody needs them again. */
export function findSharesRejectedByAllPeers(targets: readonly PeerUnsealState[]): RejectedShareFingerprints {
  const [first, ...rest] = targets;
  return new Set([...(first?.dead ?? [])].filter((one) => rest.every(({ dead }) => dead.has(one))));
}

/** People have gone: what they gave must not wait in the peers' memory for somebody else to complete it. */
export async function resetUnsealProgress(
  run: CeremonyContext,
  targets: readonly { readonly peer: Peer }[],
): Promise<void> {
  await recordInputTimeout(run, 'the unseal attempts are reset');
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

/** Words about a peer with its name in front, unless they begin with it already, as the adapter's messages do. */
export function prefixWithPeerName(peer: string, words: string): string {
  return words.startsWith(peer) ? words : `${peer}: ${words}`;
}

/** A peer that is to be unsealed, and what it last said. */
export interface SealedPeer {
  readonly peer: Peer;
  readonly seal: SealStatus;
}

/** Why a peer gets no shares although it is sealed; undefined when it may have them. */
export type ShareCountCheck = (seal: SealStatus) => string | undefined;

export interface UnsealOptions {
  /** The shares that open them. */
  readonly set: ShareSet;
  readonly unlistedShare?: SharePromptOptions['unlistedShare'];
  readonly migrate?: boolean;
  /**
   * Keeps the shares in memory until the end, for peers that join only once the first is unsealed.
   * For an init, where the cluster is empty; an unseal forgets each share as soon as it was given.
   */
  readonly hold?: boolean;
  /** Shares for one peer after the other: those in the list are given first, new ones are added. The caller wipes them. */
  readonly kept?: SubmittedShare[];
  /** Peers that do not answer, or that want other shares; each is asked again before every share. */
  readonly absent?: readonly (Omit<UnsealFailure, 'peer'> & { readonly peer: Peer })[];
  readonly wants?: ShareCountCheck;
}
