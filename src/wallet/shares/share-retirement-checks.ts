import { hasReportedBackup } from './backup-reports.ts';
import { isVerifiableScheme } from './feldman-commitment.ts';
import { sha256OfText } from './envelope.ts';
import {
  NEW_SHARES_WORK_STATEMENT_FORMAT,
  type ShareEpochState,
  type ShareValidityEvidence,
  hasRefreshFailed,
  isShareLost,
  type Wallet,
  type WalletState,
} from './share-version-state.ts';
import { publishShareStatusStatement } from './node-state.ts';
import { findLastMemberEpoch } from './node-sets.ts';
import type { MpcNode } from './mpc-node-types.ts';
import { serialiseNodeStatement } from './sign-and-parse-status-statement.ts';

/** The preconditions for retiring the epochs before the committed one, evaluated from the signed statements. */

/**
 * Returns the hexadecimal message of an epoch's test signature. As a hash of a fixed text, it cannot be a transaction.
 */
export function computeTestSignatureChallenge({ commit = '' }: ShareEpochState): string {
  return sha256OfText(`quorate-challenge/1\n${commit}`);
}

/** Returns the nodes that must have a backup of the epoch, but have reported none, or could not read it. */
export function listNodesWithoutBackup(wallet: Wallet, epoch: ShareEpochState): string[] {
  return epoch.members.filter((node) => wallet.backups?.has(node) === true && !hasReportedBackup(wallet, epoch, node));
}

export function listNodesWithLostShare(epoch: ShareEpochState): string[] {
  return epoch.members.filter((node) => isShareLost(epoch, node));
}

/**
 * Returns the epoch that a node's `retired` statement names once it has destroyed its shares before `current`;
 * undefined if it never had one. A node can sign only for the epochs of its own sets.
 */
export function findEpochToRetire(wallet: Wallet, current: ShareEpochState, node: string): number | undefined {
  const { epoch, previous, members } = current;
  if (previous === 0) return undefined;
  if (!members.includes(node)) return findLastMemberEpoch(wallet, node, epoch);
  const lastEpoch = findLastMemberEpoch(wallet, node, previous);
  return lastEpoch === undefined ? undefined : Math.min(previous, lastEpoch);
}

/** Returns the nodes that have not retired their epochs before `current`, including those that are leaving. */
export function listNodesKeepingPreviousShare(
  wallet: Wallet,
  { epochs }: WalletState,
  current: ShareEpochState,
): string[] {
  return [...wallet.nodes.keys()].sort().filter((node) => {
    const epoch = findEpochToRetire(wallet, current, node);
    return epoch !== undefined && epochs.get(epoch)?.retired.has(node) !== true;
  });
}

/** Returns the nodes whose confirmation is missing. A node that has retired the previous epoch needs none. */
export function listUnconfirmedNodes(
  { epochs }: WalletState,
  { epoch, members, previous, confirmed }: ShareEpochState,
): string[] {
  if (previous === 0) return [];
  // If a late signature committed another successor, the node may have retired the previous epoch for that one.
  const hasRival = [...epochs.values()].some(
    (one) => one.commit !== undefined && one.epoch > previous && one.epoch < epoch,
  );
  const retired = hasRival ? undefined : epochs.get(previous)?.retired;
  return members.filter((node) => !confirmed.has(node) && retired?.has(node) !== true);
}

/** Reports whether a node has staged an earlier epoch's share again. The other nodes then need their earlier shares. */
export function isRevertInProgress({ epochs, committed }: WalletState): boolean {
  return [...epochs.values()].some(
    (one) =>
      one.epoch > committed &&
      !hasRefreshFailed(one) &&
      [...one.staged.values()].some(({ header }) => header.from !== undefined && header.previous === committed),
  );
}

/** Reports whether all keys of a keyring were added by this epoch and await its backup, so that none has been used. */
export function isUnusedKeyring({ epoch, staged, backups }: ShareEpochState): boolean {
  const [own] = staged.values();
  return backups.size === 0 && own?.header.versions?.every(({ version }) => version === epoch) === true;
}

/** Reports whether the nodes can confirm the epoch without an operator. */
export function canConfirmRefreshAutomatically(wallet: Wallet, epoch: ShareEpochState): boolean {
  const [first] = epoch.staged.values();
  return (
    wallet.kind === 'keyring' || isVerifiableScheme(first?.header.scheme ?? '') || wallet.verifier?.readsShare === true
  );
}

/**
 * Publishes this node's confirmation. The caller must have reread the share after obtaining the evidence, and after all
 * backups were reported.
 */
export async function publishNewSharesConfirmation(
  wallet: Wallet,
  node: MpcNode,
  epochState: ShareEpochState,
  evidence: ShareValidityEvidence,
): Promise<void> {
  const { epoch, commit = '' } = epochState;
  await publishShareStatusStatement(
    node,
    'confirmed',
    serialiseNodeStatement(NEW_SHARES_WORK_STATEMENT_FORMAT, {
      wallet: wallet.name,
      epoch,
      commit: sha256OfText(commit),
      evidence,
    }),
  );
}
