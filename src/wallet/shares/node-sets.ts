/** The nodes that hold the shares of the epochs from `firstEpoch` on, until the next set begins. */
export interface NodeSet {
  readonly firstEpoch: number;
  readonly threshold: number;
  /** In alphabetical order. */
  readonly nodes: readonly string[];
}

/** The settings that determine which nodes hold an epoch. */
export interface WalletMembership {
  /** The nodes of a keyring share no epoch: see `getNodeWallet`. */
  readonly kind?: 'keyring';
  /** Applies only without `nodeSets`. An epoch's state has the threshold of that epoch. */
  readonly threshold: number;
  /** The pinned signing keys, by node. With `nodeSets`, these include nodes that are joining or leaving. */
  readonly nodes: ReadonlyMap<string, string>;
  /** Oldest first. Absent if the wallet was never reshared. */
  readonly nodeSets?: readonly NodeSet[];
  readonly formerKeys?: readonly FormerSigningKey[];
  /** The nodes that must have a backup, each with the hash of its custodians if this machine knows them. */
  readonly backups?: ReadonlyMap<string, string | undefined>;
}

/** A replaced or removed node's signing key. It remains valid for statements about epochs up to `lastEpoch`. */
export interface FormerSigningKey {
  readonly node: string;
  readonly key: string;
  readonly lastEpoch: number;
}

export function listNodeSets({ nodeSets, threshold, nodes }: WalletMembership): readonly NodeSet[] {
  return nodeSets ?? [{ firstEpoch: 1, threshold, nodes: [...nodes.keys()].sort() }];
}

/** Returns an epoch's set. Only pinned settings decide, so no statement can add or remove a node. */
export function getNodeSet(wallet: WalletMembership, epoch: number): NodeSet {
  return listNodeSets(wallet).reduce((found, set) => (set.firstEpoch <= epoch ? set : found));
}

/** Returns the set that holds every new epoch. */
export function getLatestNodeSet(wallet: WalletMembership): NodeSet {
  return getNodeSet(wallet, Infinity);
}

/** Returns the last epoch of the node's last set that begins by `epoch`; undefined if the node is in no such set. */
export function findLastMemberEpoch(wallet: WalletMembership, node: string, epoch: number): number | undefined {
  const sets = listNodeSets(wallet);
  const index = sets.findLastIndex(({ firstEpoch, nodes }) => firstEpoch <= epoch && nodes.includes(node));
  return index === -1 ? undefined : (sets[index + 1]?.firstEpoch ?? Infinity) - 1;
}

/** Returns the nodes that are still configured, and were in an earlier set but are not in the latest. */
export function listLeavingNodes(wallet: WalletMembership): string[] {
  return [...wallet.nodes.keys()]
    .filter((node) => (findLastMemberEpoch(wallet, node, Infinity) ?? Infinity) < Infinity)
    .sort();
}

export function isSameNodeSet(first: Omit<NodeSet, 'firstEpoch'>, second: Omit<NodeSet, 'firstEpoch'>): boolean {
  return first.threshold === second.threshold && first.nodes.join() === second.nodes.join();
}

export function describeNodeSet({ threshold, nodes }: Omit<NodeSet, 'firstEpoch'>): string {
  return `${threshold} of ${nodes.join(', ')}`;
}

/**
 * Returns the wallet as one node follows it. A node's keyring is a wallet of that node alone, which commits, backs up
 * and retires its epochs by the same rules.
 */
export function getNodeWallet<W extends WalletMembership>(wallet: W, node: string): W {
  if (wallet.kind !== 'keyring') return wallet;
  const keepOwn = <T>(map: ReadonlyMap<string, T>): Map<string, T> =>
    new Map([...map].filter(([name]) => name === node));
  return {
    ...wallet,
    threshold: 1,
    nodes: keepOwn(wallet.nodes),
    formerKeys: wallet.formerKeys?.filter((one) => one.node === node) ?? [],
    backups: new Map([[node, wallet.backups?.get(node)]]),
  };
}
