import type { Context } from '../../../cli/context.ts';
import { EXIT, type Exit, isQuorateError } from '../../../core/errors.ts';
import type { Session } from '../../../vault/peer.ts';
import { logIn } from '../../../cli/log-in.ts';
import { kvStore } from '../../shares/kv-store.ts';
import type { Reached } from '../../shares/relay.ts';
import { clusterIdOf, type KnownWallet, placeOf, refuseOtherCluster, type SharedRoot } from './wallet.ts';

interface Stores {
  readonly reached: readonly Reached[];
  /** Nodes that share a cluster, by quorate.yaml and by what the clusters say of themselves. */
  readonly shared: SharedRoot;
}

/**
 * All nodes' stores as an operator reaches them; those that cannot be reached carry their fault.
 * @throws QuorateError `policy` when nodes turn out to share a cluster, and nobody accepts that.
 */
export async function openStores(
  context: Context,
  known: KnownWallet,
  loginAt: OperatorLogins = operatorLogins(context),
): Promise<Stores> {
  const ids = new Map<string, string>();
  const reached = await Promise.all(
    [...known.wallet.nodes.keys()].sort().map(async (node): Promise<Reached> => {
      try {
        const { session, clusterId } = await loginAt(known, node);
        if (clusterId !== undefined) ids.set(node, clusterId);
        return { node, store: kvStore(session, placeOf(known, node).mount, known.wallet, context.signal) };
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
export function exitFor(faults: readonly Error[]): Exit {
  if (faults.length === 0) return EXIT.done;
  return faults.every((one) => isQuorateError(one) && one.exit === EXIT.sealed) ? EXIT.sealed : EXIT.refused;
}

/**
 * Logs an operator in where a node's shares are: once at each cluster, however many nodes of however many wallets keep
 * their shares there. What went wrong at a cluster once is thrown again, not tried again.
 * @throws QuorateError `usage` (no such node), `cluster-mismatch`, and as logins do.
 */
type OperatorLogins = (known: KnownWallet, node: string) => Promise<OperatorLogin>;

export interface OperatorLogin {
  /** In the node's namespace. */
  readonly session: Session;
  /** What the cluster calls itself. */
  readonly clusterId: string | undefined;
}

export function operatorLogins(context: Context): OperatorLogins {
  const logins = new Map<string | undefined, Promise<OperatorLogin>>();
  const open = async (choice: Parameters<typeof logIn>[1]): Promise<OperatorLogin> => {
    const { session } = await logIn(context, choice, { unchecked: true });
    return { session, clusterId: await clusterIdOf(context, session) };
  };
  return async (known, node) => {
    const { choice, namespace, clusterId: pinned } = placeOf(known, node);
    const login = logins.get(choice.cluster) ?? open(choice);
    logins.set(choice.cluster, login);
    const { session, clusterId } = await login;
    refuseOtherCluster(node, pinned, clusterId);
    return { session: namespace === undefined ? session : session.inNamespace(namespace), clusterId };
  };
}
