import { QuorateError } from '../../core/errors.ts';
import { getLatestNodeSet, type NodeSet } from './node-sets.ts';
import { NEW_SHARES_COMMIT_STATEMENT_FORMAT, type Wallet, type WalletState } from './share-version-state.ts';
import { parseNodeStatement } from './sign-and-parse-status-statement.ts';

/**
 * Returns the nodes and threshold of the latest commit record that every pinned node in it has signed, whether or not
 * quorate.yaml lists the same nodes. For messages and for a change that an operator reviews, never for a commit.
 */
export function findStoredNodeSet(wallet: Wallet, { epochs }: WalletState): Omit<NodeSet, 'firstEpoch'> | undefined {
  for (const { votes, staged } of [...epochs.values()].sort((a, b) => b.epoch - a.epoch)) {
    for (const text of new Set([...votes.values()].flatMap((texts) => [...texts]))) {
      const nodes = parseNodeStatement(NEW_SHARES_COMMIT_STATEMENT_FORMAT, text).staged.map(({ node }) => node);
      const pinned = nodes.filter((node) => wallet.nodes.has(node));
      const thresholds = new Set(pinned.map((node) => staged.get(node)?.header.threshold));
      const [threshold] = thresholds;
      const isSigned = nodes.length > 1 && pinned.every((node) => votes.get(node)?.has(text) === true);
      if (isSigned && thresholds.size === 1 && threshold !== undefined) return { nodes, threshold };
    }
  }
  return undefined;
}

/** Explains a wallet that has no committed epoch only because its nodes in quorate.yaml were edited. */
export function findNodeSetMismatch(wallet: Wallet, walletState: WalletState): QuorateError | undefined {
  if (walletState.committed > 0 || wallet.nodeSets !== undefined) return undefined;
  const stored = findStoredNodeSet(wallet, walletState);
  const { nodes, threshold } = getLatestNodeSet(wallet);
  if (stored === undefined || stored.nodes.join() === nodes.join()) return undefined;
  const missing = stored.nodes.filter((node) => !nodes.includes(node));
  const reshare = `quorate shares reshare ${wallet.name} --nodes ${nodes.join()} --threshold ${threshold}`;
  return new QuorateError(
    'epoch-stale',
    `the key shares of ${wallet.name} are held by ${stored.nodes.join(', ')}, but its configuration lists ${nodes.join(', ')}`,
    {
      hint:
        missing.length === 0
          ? `Nothing is lost. To change the nodes, have an operator run this command, and distribute quorate.yaml afterwards: ${reshare}`
          : `Nothing is lost. Restore the entry of ${missing.join(', ')} in quorate.yaml. To change the nodes, then run: ${reshare}`,
    },
  );
}

/** @throws QuorateError `epoch-stale`. */
export function assertNodesMatchStoredShares(wallet: Wallet, walletState: WalletState): void {
  const mismatch = findNodeSetMismatch(wallet, walletState);
  if (mismatch !== undefined) throw mismatch;
}
