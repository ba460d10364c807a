import type { Config } from '../../config/config.ts';
import { resolveMpcNodeAuth } from '../../config/wallets.ts';
import { isQuorateError } from '../../core/errors.ts';
import { buildMpcNodeVaultResources } from '../../wallet/setup/mpc-node-vault-resources.ts';
import type { WatchRuleContext } from '../create-rules.ts';

/** The names that `quorate db setup` gives its policies and token roles, regardless of its file. */
const DATABASE = /(?:^|\/)(?:sys\/policies\/acl|auth\/token\/roles)\/quorate-db-[^/]+$/;

/** Builds the rules' context from `quorate.yaml`: the wallets' MPC nodes, and the paths that their setup writes. */
export function buildWatchRuleContext(config: Config | undefined): WatchRuleContext {
  const setupPaths = new Set<string>();
  const roles = new Map<string, string[]>();
  for (const [wallet, { nodes }] of Object.entries(config?.wallets ?? {})) {
    const walletRoles = Object.entries(nodes).flatMap(([node, nodeConfig]) => {
      const prefix = nodeConfig.namespace === undefined ? '' : `${nodeConfig.namespace}/`;
      for (const path of listNodeResourcePaths(wallet, node, nodeConfig)) setupPaths.add(`${prefix}${path}`);
      return resolveMpcNodeAuth(wallet, node, nodeConfig)?.role ?? [];
    });
    // If any MPC node's role is not configured, every role could be a node's.
    if (walletRoles.length === Object.keys(nodes).length) roles.set(wallet, walletRoles);
  }
  return {
    wallets: Object.keys(config?.wallets ?? {}),
    nodeRoles: (wallet) => roles.get(wallet),
    writerOf: (path) => {
      if (setupPaths.has(path)) return 'quorate shares setup';
      return DATABASE.test(path) ? 'quorate db setup' : undefined;
    },
  };
}

function listNodeResourcePaths(
  wallet: string,
  node: string,
  nodeConfig: Config['wallets'][string]['nodes'][string],
): string[] {
  try {
    return buildMpcNodeVaultResources(wallet, node, nodeConfig).map(({ path }) => path);
  } catch (error) {
    // A setup would reject this role, and so cannot have written it.
    if (isQuorateError(error, 'policy')) return [];
    throw error;
  }
}
