import {
  verifyStatementAndGetShareEpoch,
  type PublishedShareStatusStatement,
  computeWalletState,
  isRenewableKind,
  type Wallet,
} from './share-version-state.ts';
import { mergeShareStatusStatements, countMissingShareStatusStatements } from './merge-share-status-statements.ts';
import type { NodeShareStore } from './mpc-node-types.ts';

/** An operator's connection to one node's KV store, or the error if connecting failed. */
export interface MpcNodeKvStoreConnection {
  readonly node: string;
  readonly store?: Pick<NodeShareStore, 'statements' | 'publish' | 'envelopes'>;
  readonly connectionError?: Error;
}

/** The merged statements of all KV stores that could be read. */
export interface CollectedShareStatusStatements {
  readonly statements: readonly PublishedShareStatusStatement[];
  /** The statements in each store that was read, by node. */
  readonly lists: ReadonlyMap<string, readonly PublishedShareStatusStatement[]>;
  /** The number of statements that each store lacks; undefined for a store that was not read. */
  readonly lacks: ReadonlyMap<string, number | undefined>;
  readonly storeErrors: ReadonlyMap<string, Error>;
}

/** Reads and merges the statements of all KV stores. They contain no secrets. */
export async function collectShareStatusStatements(
  wallet: Wallet,
  connections: readonly MpcNodeKvStoreConnection[],
): Promise<CollectedShareStatusStatements> {
  const storeErrors = new Map<string, Error>();
  const lists = new Map<string, readonly PublishedShareStatusStatement[]>();
  await Promise.all(
    connections.map(async ({ node, store, connectionError }) => {
      if (store === undefined) {
        storeErrors.set(node, connectionError ?? new Error(`${node}'s KV store is unreachable`));
        return;
      }
      try {
        lists.set(node, await store.statements());
      } catch (error) {
        storeErrors.set(node, error instanceof Error ? error : new Error(`cannot read ${node}'s KV store`));
      }
    }),
  );
  const statements = mergeShareStatusStatements(wallet, ...lists.values());
  const lacks = new Map(
    connections.map(({ node }) => {
      const list = lists.get(node);
      return [
        node,
        list === undefined
          ? undefined
          : countMissingShareStatusStatements(wallet, list, selectShareStatusStatementsToCopy(node, statements)),
      ];
    }),
  );
  return { statements, lists, lacks, storeErrors };
}

/**
 * Returns the statements to copy into a node's KV store. Excludes the node's own acknowledgements: the node republishes
 * them after reading its share, and until then their absence reveals a rolled-back store.
 *
 * Versions up to d52d2e56 report renewable statements as forgeries, so a node gets them only after it has signed one.
 */
export function selectShareStatusStatementsToCopy(
  node: string,
  statements: readonly PublishedShareStatusStatement[],
): readonly PublishedShareStatusStatement[] {
  const knowsRenewableKinds = statements.some((one) => one.node === node && isRenewableKind(one.kind));
  return statements.filter((one) =>
    isRenewableKind(one.kind) ? knowsRenewableKinds : one.node !== node || one.kind !== 'acknowledged',
  );
}

/** Problems that are visible in individual KV stores, but not in their merged statements. */
export interface NodeKvStoreAnomalies {
  /** The nodes whose own store lacks their acknowledgement of the committed epoch, which another store has. */
  readonly rolledBack: readonly string[];
  /** The nodes named in stored statements that no pinned key has signed. */
  readonly unknownSigners: readonly string[];
}

export function findKvStoreAnomalies(
  wallet: Wallet,
  { statements, lists }: Pick<CollectedShareStatusStatements, 'statements' | 'lists'>,
): NodeKvStoreAnomalies {
  const { epochs, committed } = computeWalletState(wallet, statements);
  const isOwnAcknowledgement = (node: string) => (one: PublishedShareStatusStatement) =>
    one.kind === 'acknowledged' && one.node === node && verifyStatementAndGetShareEpoch(wallet, one) === committed;
  const unsigned = [...lists.values()]
    .flat()
    .filter((one) => verifyStatementAndGetShareEpoch(wallet, one) === undefined);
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
 * Copies to each KV store the statements that it lacks.
 * @param check may throw to prevent the copy.
 */
export async function syncShareStatusStatements(
  wallet: Wallet,
  connections: readonly MpcNodeKvStoreConnection[],
  check?: (statements: readonly PublishedShareStatusStatement[]) => Promise<void>,
): Promise<CollectedShareStatusStatements & { readonly carried: number }> {
  const collected = await collectShareStatusStatements(wallet, connections);
  await check?.(collected.statements);
  const storeErrors = new Map(collected.storeErrors);
  let carried = 0;
  await Promise.all(
    connections.map(async ({ node, store }) => {
      const missingCount = collected.lacks.get(node) ?? 0;
      if (store === undefined || storeErrors.has(node) || missingCount === 0) return;
      try {
        await store.publish(selectShareStatusStatementsToCopy(node, collected.statements));
        carried += missingCount;
      } catch (error) {
        storeErrors.set(node, error instanceof Error ? error : new Error(`cannot write to ${node}'s KV store`));
      }
    }),
  );
  return { ...collected, storeErrors, carried };
}
