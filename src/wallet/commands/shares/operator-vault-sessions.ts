import type { CommandContext } from '../../../cli/command-context.ts';
import { EXIT, type ExitStatus, isQuorateError } from '../../../core/errors.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import { logInToCluster } from '../../../cli/log-in.ts';
import { createKvShareStore } from '../../shares/kv-store.ts';
import type { MpcNodeKvStoreConnection } from '../../shares/copy-epoch-statements.ts';
import {
  fetchSessionClusterId,
  type WalletWithConfig,
  getShareLocation,
  assertNodeClusterId,
  type NodesSharingClusters,
} from '../../cli/load-wallet.ts';

interface Stores {
  readonly reached: readonly MpcNodeKvStoreConnection[];
  /** Nodes that share a cluster, by quorate.yaml and by what the clusters say of themselves. */
  readonly shared: NodesSharingClusters;
}

/**
 * All nodes' stores as an operator reaches them; those that cannot be reached carry their fault.
 * @throws QuorateError `policy` when nodes turn out to share a cluster, and nobody accepts that.
 */
export async function connectToNodeKvStores(
  context: CommandContext,
  known: WalletWithConfig,
  loginAt: OperatorSessionCache = createOperatorSessionCache(context),
): Promise<Stores> {
  const ids = new Map<string, string>();
  const reached = await Promise.all(
    [...known.wallet.nodes.keys()].sort().map(async (node): Promise<MpcNodeKvStoreConnection> => {
      try {
        const { session, clusterId } = await loginAt(known, node);
        if (clusterId !== undefined) ids.set(node, clusterId);
        return {
          node,
          store: createKvShareStore(session, getShareLocation(known, node).mount, known.wallet, context.signal),
        };
      } catch (error) {
        if (isQuorateError(error) && error.code !== 'cancelled') return { node, fault: error };
        throw error;
      }
    }),
  );
  return { reached, shared: known.sharedBy(ids) };
}

/**
 * How a command ends that has asked all stores. One sealed store among others that cannot be reached is not what stands
 * in the way.
 */
export function getExitStatusForKvStoreErrors(faults: readonly Error[]): ExitStatus {
  if (faults.length === 0) return EXIT.done;
  return faults.every((one) => isQuorateError(one) && one.exit === EXIT.sealed) ? EXIT.sealed : EXIT.refused;
}

/**
 * Logs an operator in where a node's shares are: once at each cluster, however many nodes of however many wallets keep
 * their shares there. What went wrong at a cluster once is thrown again, not tried again.
 * @throws QuorateError `usage` (no such node), `cluster-mismatch`, and as logins do.
 */
type OperatorSessionCache = (known: WalletWithConfig, node: string) => Promise<OperatorVaultSession>;

export interface OperatorVaultSession {
  /** In the node's namespace. */
  readonly session: PeerSession;
  /** What the cluster calls itself. */
  readonly clusterId: string | undefined;
}

export function createOperatorSessionCache(context: CommandContext): OperatorSessionCache {
  const logins = new Map<string | undefined, Promise<OperatorVaultSession>>();
  const open = async (choice: Parameters<typeof logInToCluster>[1]): Promise<OperatorVaultSession> => {
    const { session } = await logInToCluster(context, choice, { unchecked: true });
    return { session, clusterId: await fetchSessionClusterId(context, session) };
  };
  return async (known, node) => {
    const { choice, namespace, clusterId: pinned } = getShareLocation(known, node);
    const login = logins.get(choice.cluster) ?? open(choice);
    logins.set(choice.cluster, login);
    const { session, clusterId } = await login;
    assertNodeClusterId(node, pinned, clusterId);
    return { session: namespace === undefined ? session : session.inNamespace(namespace), clusterId };
  };
}
