import { isQuorateError, QuorateError } from '../../core/errors.ts';
import {
  isAcknowledgedByAllNodes,
  getVerifiedStatementEpoch,
  type PublishedEpochStatement,
  computeWalletState,
  type Wallet,
} from './share-version-state.ts';

type Lists = readonly (readonly PublishedEpochStatement[])[];
/** Signed statements by what they state: two signatures of one node under one text are one statement. */
type SignedStatements = ReadonlyMap<string, { readonly one: PublishedEpochStatement; readonly epoch: number }>;

/**
 * What the lists say together: every statement once that a pinned node signed, but none about an epoch that all nodes have
 * left behind.
 */
export function mergeVerifiedEpochStatements(wallet: Wallet, ...lists: Lists): readonly PublishedEpochStatement[] {
  return pruneStatements(wallet, indexVerifiedStatements(wallet, lists));
}

/** How many of the statements that are known a list lacks. */
export function countMissingEpochStatements(
  wallet: Wallet,
  list: readonly PublishedEpochStatement[],
  known: readonly PublishedEpochStatement[],
): number {
  const there = indexVerifiedStatements(wallet, [list]);
  return known.filter((one) => !there.has(getStatementKey(one))).length;
}

/**
 * A store's list with more statements in it. What nobody pinned signed takes no statement's place. It stays at the end of
 * the list, because whoever merges may have pinned another key than the nodes.
 * @throws QuorateError `statement-invalid` when one that is to be added is not signed by a pinned node.
 */
export function addEpochStatementsToList(
  wallet: Wallet,
  there: readonly PublishedEpochStatement[],
  more: readonly PublishedEpochStatement[],
): readonly PublishedEpochStatement[] {
  const signed = indexVerifiedStatements(wallet, [there, more]);
  if (!more.every((one) => signed.has(getStatementKey(one)))) {
    throw new QuorateError(
      'statement-invalid',
      `${wallet.name}: the new key share statements are not signed by an MPC node of this wallet`,
      {
        hint: "Check that quorate.yaml has this node's signing key.",
      },
    );
  }
  return [...pruneStatements(wallet, signed), ...there.filter((one) => !signed.has(getStatementKey(one)))];
}

function getStatementKey({ kind, node, text }: PublishedEpochStatement): string {
  return `${kind} ${node} ${text}`;
}

function indexVerifiedStatements(wallet: Wallet, lists: Lists): SignedStatements {
  const signed = new Map<string, { one: PublishedEpochStatement; epoch: number }>();
  for (const one of lists.flat()) {
    const name = getStatementKey(one);
    const epoch = signed.has(name) ? undefined : getVerifiedStatementEpoch(wallet, one);
    if (epoch !== undefined) signed.set(name, { one, epoch });
  }
  return signed;
}

function pruneStatements(wallet: Wallet, signed: SignedStatements): readonly PublishedEpochStatement[] {
  const all = [...signed.values()];
  const statements = all.map(({ one }) => one);
  const first = firstNeeded(wallet, statements);
  // A node's last retirement stays, however old: it says which earlier epochs the node still keeps.
  const lastRetired = new Map<string, number>();
  for (const { one, epoch } of all) {
    if (one.kind === 'retired') lastRetired.set(one.node, Math.max(epoch, lastRetired.get(one.node) ?? 0));
  }
  return all
    .filter(({ one, epoch }) => epoch >= first || (one.kind === 'retired' && epoch === lastRetired.get(one.node)))
    .map(({ one }) => one);
}

/**
 * The epoch before the last one that every node has acknowledged. No node goes back behind that: before it acknowledged, its
 * own state knew the epoch. What is said of older ones would only fill the stores.
 */
function firstNeeded(wallet: Wallet, statements: readonly PublishedEpochStatement[]): number {
  try {
    const acknowledged = [...computeWalletState(wallet, statements).epochs.values()]
      .filter((one) => isAcknowledgedByAllNodes(wallet, one))
      .toSorted((a, b) => b.epoch - a.epoch);
    const [last] = acknowledged;
    return last?.previous ?? 0;
  } catch (error) {
    // Every node signed two records of one epoch: all of it is kept, for people to find out why.
    if (isQuorateError(error, 'epoch-conflict')) return 0;
    throw error;
  }
}
