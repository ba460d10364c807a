import { appendYaml, hasYamlEntry, removeYamlEntry, replaceYamlNumber } from '../../core/documents/edit-yaml.ts';
import { findLastMemberEpoch, getLatestNodeSet, listLeavingNodes, type NodeSet } from '../shares/node-sets.ts';
import type { Wallet } from '../shares/share-version-state.ts';

/**
 * Returns quorate.yaml with these sets appended.
 * @param threshold the lowest threshold of the shares that may exist meanwhile, on which the separation proof relies.
 */
export function withNodeSets(text: string, wallet: Wallet, sets: readonly NodeSet[], threshold: number): string {
  const entries = sets.map((set) => ({
    'first-epoch': set.firstEpoch,
    'threshold': set.threshold,
    'nodes': set.nodes,
  }));
  return appendToList(withThreshold(text, wallet, Math.min(wallet.threshold, threshold)), wallet, 'node-sets', entries);
}

/** Returns quorate.yaml with the new set's threshold, and with only the signing keys of the nodes that have left. */
export function withFinishedResharing(text: string, wallet: Wallet): string {
  return listLeavingNodes(wallet).reduce(
    (edited, node) => {
      const lastEpoch = findLastMemberEpoch(wallet, node, Infinity);
      const keys = [
        ...(wallet.formerKeys ?? []).filter((one) => one.node === node),
        { key: wallet.nodes.get(node), lastEpoch },
      ].map((one) => ({ node, 'key': one.key, 'last-epoch': one.lastEpoch }));
      const withoutEntry = removeYamlEntry(edited, ['wallets', wallet.name, 'nodes', node]);
      return appendToList(withoutEntry, wallet, 'removed-nodes', keys);
    },
    withThreshold(text, wallet, getLatestNodeSet(wallet).threshold),
  );
}

function withThreshold(text: string, wallet: Wallet, threshold: number): string {
  return threshold === wallet.threshold
    ? text
    : (replaceYamlNumber(text, ['wallets', wallet.name, 'threshold'], threshold) ?? text);
}

function appendToList(text: string, { name }: Wallet, key: string, entries: readonly object[]): string {
  return hasYamlEntry(text, ['wallets', name, key])
    ? appendYaml(text, ['wallets', name, key], entries)
    : appendYaml(text, ['wallets', name], { [key]: entries });
}
