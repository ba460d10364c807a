import {
  getVerifiedStatementEpoch,
  type PublishedEpochStatement,
  computeWalletState,
  type Wallet,
} from './share-version-state.ts';
import { mergeVerifiedEpochStatements, countMissingEpochStatements } from './merge-epoch-statements.ts';
import type { NodeShareStore } from './mpc-node-types.ts';

/** One node's store, as an operator reaches it; the fault where it cannot be reached. */
export interface MpcNodeKvStoreConnection {
  readonly node: string;
  readonly store?: Pick<NodeShareStore, 'statements' | 'publish' | 'envelopes'>;
  readonly fault?: Error;
}

/** What the stores that were reached know together. */
export interface CollectedEpochStatements {
  readonly statements: readonly PublishedEpochStatement[];
  /** What each store holds, by its node: those that were read. */
  readonly lists: ReadonlyMap<string, readonly PublishedEpochStatement[]>;
  /** How many of them each store lacks; undefined for one that was not reached. */
  readonly lacks: ReadonlyMap<string, number | undefined>;
  readonly faults: ReadonlyMap<string, Error>;
}

/** Reads all stores. Nothing secret is in them. */
export async function collectEpochStatements(
  wallet: Wallet,
  reached: readonly MpcNodeKvStoreConnection[],
): Promise<CollectedEpochStatements> {
  const faults = new Map<string, Error>();
  const lists = new Map<string, readonly PublishedEpochStatement[]>();
  await Promise.all(
    reached.map(async ({ node, store, fault }) => {
      if (store === undefined) {
        faults.set(node, fault ?? new Error("the node's KV store is unreachable"));
        return;
      }
      try {
        lists.set(node, await store.statements());
      } catch (error) {
        faults.set(node, error instanceof Error ? error : new Error("cannot read the node's KV store"));
      }
    }),
  );
  const statements = mergeVerifiedEpochStatements(wallet, ...lists.values());
  const lacks = new Map(
    reached.map(({ node }) => {
      const list = lists.get(node);
      return [
        node,
        list === undefined
          ? undefined
          : countMissingEpochStatements(wallet, list, selectEpochStatementsToCopy(node, statements)),
      ];
    }),
  );
  return { statements, lists, lacks, faults };
}

/**
 * The statements that an operator copies into a node's store. The node's own acknowledgements are not among them: it
 * repeats them when it has read its share, and until then their absence shows that the store was rolled back.
 */
export function selectEpochStatementsToCopy(
  node: string,
  statements: readonly PublishedEpochStatement[],
): readonly PublishedEpochStatement[] {
  return statements.filter((one) => one.node !== node || one.kind !== 'acknowledged');
}

/** The signs of trouble that only the single stores show, and not their union. */
export interface NodeKvStoreAnomalies {
  /** The nodes whose own store lacks their acknowledgement of the committed epoch, which another store has. */
  readonly rolledBack: readonly string[];
  /** The nodes in whose name a store has statements that no pinned key has signed. */
  readonly unknownSigners: readonly string[];
}

export function findKvStoreAnomalies(
  wallet: Wallet,
  { statements, lists }: Pick<CollectedEpochStatements, 'statements' | 'lists'>,
): NodeKvStoreAnomalies {
  const { epochs, committed } = computeWalletState(wallet, statements);
  const isOwnAcknowledgement = (node: string) => (one: PublishedEpochStatement) =>
    one.kind === 'acknowledged' && one.node === node && getVerifiedStatementEpoch(wallet, one) === committed;
  const unsigned = [...lists.values()].flat().filter((one) => getVerifiedStatementEpoch(wallet, one) === undefined);
  return {
    rolledBack: [...lists]
      .filter(
        ([node, list]) =>
          epochs.get(committed)?.acknowledged.has(node) === true && !list.some(isOwnAcknowledgement(node)),
      )
      .map(([node]) => node)
      .sort(),
    unknownSigners: [...new Set(unsigned.map(({ node }) => node))].sort(),
  };
}

/**
 * Copies to each store the statements that it lacks.
 * @param check may throw to keep the statements from being copied.
 */
export async function copyEpochStatementsBetweenStores(
  wallet: Wallet,
  reached: readonly MpcNodeKvStoreConnection[],
  check?: (statements: readonly PublishedEpochStatement[]) => Promise<void>,
): Promise<CollectedEpochStatements & { readonly carried: number }> {
  const gathered = await collectEpochStatements(wallet, reached);
  await check?.(gathered.statements);
  const faults = new Map(gathered.faults);
  let carried = 0;
  await Promise.all(
    reached.map(async ({ node, store }) => {
      const lacks = gathered.lacks.get(node) ?? 0;
      if (store === undefined || faults.has(node) || lacks === 0) return;
      try {
        await store.publish(selectEpochStatementsToCopy(node, gathered.statements));
        carried += lacks;
      } catch (error) {
        faults.set(node, error instanceof Error ? error : new Error("cannot write to the node's KV store"));
      }
    }),
  );
  return { ...gathered, faults, carried };
}
