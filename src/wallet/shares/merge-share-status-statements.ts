import { isQuorateError, QuorateError } from '../../core/errors.ts';
import {
  isAcknowledgedByAllNodes,
  verifyStatementAndGetShareEpoch,
  type PublishedShareStatusStatement,
  computeWalletState,
  omitSupersededStatements,
  type Wallet,
} from './share-version-state.ts';

type Lists = readonly (readonly PublishedShareStatusStatement[])[];
/** Statements indexed by kind, node and text. Two signatures of one node on the same text count as one statement. */
type SignedStatements = ReadonlyMap<string, { readonly one: PublishedShareStatusStatement; readonly epoch: number }>;

/** Merges the lists into the distinct statements signed by pinned nodes, omitting superseded reports and the epochs that all nodes have left. */
export function mergeShareStatusStatements(wallet: Wallet, ...lists: Lists): readonly PublishedShareStatusStatement[] {
  return pruneStatements(wallet, indexVerifiedStatements(wallet, lists));
}

/** Returns the number of `expected` statements that `list` lacks. */
export function countMissingShareStatusStatements(
  wallet: Wallet,
  list: readonly PublishedShareStatusStatement[],
  expected: readonly PublishedShareStatusStatement[],
): number {
  const stored = indexVerifiedStatements(wallet, [list]);
  return expected.filter((one) => !stored.has(getStatementKey(one))).length;
}

/**
 * Returns a store's list with `newStatements` added. Stored statements that no pinned key signed never displace valid ones. They
 * stay at the end of the list, because this machine may have pinned different keys from the nodes.
 * @throws QuorateError `statement-invalid` if a new statement is not signed by a pinned node.
 */
export function addShareStatusStatements(
  wallet: Wallet,
  stored: readonly PublishedShareStatusStatement[],
  newStatements: readonly PublishedShareStatusStatement[],
): readonly PublishedShareStatusStatement[] {
  const verified = indexVerifiedStatements(wallet, [stored, newStatements]);
  if (!newStatements.every((one) => verified.has(getStatementKey(one)))) {
    throw new QuorateError(
      'statement-invalid',
      `${wallet.name}: refusing to store key share status statements that were not signed by an MPC node of this wallet`,
      {
        hint: "Check that quorate.yaml has this node's signing key.",
      },
    );
  }
  return [...pruneStatements(wallet, verified), ...stored.filter((one) => !verified.has(getStatementKey(one)))];
}

function getStatementKey({ kind, node, text }: PublishedShareStatusStatement): string {
  return `${kind} ${node} ${text}`;
}

function indexVerifiedStatements(wallet: Wallet, lists: Lists): SignedStatements {
  const verified = new Map<string, { one: PublishedShareStatusStatement; epoch: number }>();
  for (const one of lists.flat()) {
    const key = getStatementKey(one);
    const epoch = verified.has(key) ? undefined : verifyStatementAndGetShareEpoch(wallet, one);
    if (epoch !== undefined) verified.set(key, { one, epoch });
  }
  return verified;
}

function pruneStatements(wallet: Wallet, verified: SignedStatements): readonly PublishedShareStatusStatement[] {
  const entries = [...verified.values()];
  const statements = entries.map(({ one }) => one);
  const oldestEpoch = findOldestNeededEpoch(wallet, statements);
  // Keep each node's last retirement, however old: it shows which earlier epochs the node still has.
  const lastRetired = new Map<string, number>();
  for (const { one, epoch } of entries) {
    if (one.kind === 'retired') lastRetired.set(one.node, Math.max(epoch, lastRetired.get(one.node) ?? 0));
  }
  const needed = entries
    .filter(({ one, epoch }) => epoch >= oldestEpoch || (one.kind === 'retired' && epoch === lastRetired.get(one.node)))
    .map(({ one }) => one);
  return omitSupersededStatements(wallet, needed);
}

/**
 * Returns the oldest epoch whose statements are needed: the one before the last epoch that all nodes acknowledged. No
 * node goes back further, because it saves an epoch in its local state before acknowledging it.
 */
function findOldestNeededEpoch(wallet: Wallet, statements: readonly PublishedShareStatusStatement[]): number {
  try {
    const acknowledged = [...computeWalletState(wallet, statements).epochs.values()]
      .filter(isAcknowledgedByAllNodes)
      .toSorted((a, b) => b.epoch - a.epoch);
    const [last] = acknowledged;
    return last?.previous ?? 0;
  } catch (error) {
    // Every node signed two commit records for one epoch. Keep all statements for the investigation.
    if (isQuorateError(error, 'epoch-conflict')) return 0;
    throw error;
  }
}
