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
  return [...(wallet.backups?.keys() ?? [])].filter((node) => !hasReportedBackup(wallet, epoch, node)).sort();
}

export function listNodesWithLostShare(wallet: Wallet, epoch: ShareEpochState): string[] {
  return [...wallet.nodes.keys()].filter((node) => isShareLost(epoch, node)).sort();
}

/** Returns the nodes that have not retired the epoch before `current`. */
export function listNodesKeepingPreviousShare(
  wallet: Wallet,
  walletState: WalletState,
  current: ShareEpochState,
): string[] {
  const { previous } = current;
  const retired = walletState.epochs.get(previous)?.retired;
  return previous === 0 ? [] : [...wallet.nodes.keys()].filter((node) => retired?.has(node) !== true).sort();
}

/** Returns the nodes whose confirmation is missing. A node that has retired the previous epoch needs none. */
export function listUnconfirmedNodes(wallet: Wallet, walletState: WalletState, current: ShareEpochState): string[] {
  return listNodesKeepingPreviousShare(wallet, walletState, current).filter((node) => !current.confirmed.has(node));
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

/** Reports whether the nodes can confirm the epoch without an operator. */
export function canConfirmRefreshAutomatically(wallet: Wallet, epoch: ShareEpochState): boolean {
  const [first] = epoch.staged.values();
  return isVerifiableScheme(first?.header.scheme ?? '') || wallet.verifier?.readsShare === true;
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
