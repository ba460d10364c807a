import type { Config } from '../../config/config.ts';
import { resolveMpcNodeAuth } from '../../config/wallets.ts';
import { isQuorateError } from '../../core/errors.ts';
import { buildMpcNodeVaultResources } from '../../wallet/setup/mpc-node-vault-resources.ts';
import type { WatchRuleContext } from '../create-rules.ts';

/** `quorate db setup` names what it makes so, whatever its file says. */
const DATABASE = /(?:^|\/)(?:sys\/policies\/acl|auth\/token\/roles)\/quorate-db-[^/]+$/;

/** What `quorate.yaml` tells the rules: the nodes of the wallets, and what their setup writes. */
export function buildWatchRuleContext(config: Config | undefined): WatchRuleContext {
  const written = new Set<string>();
  const roles = new Map<string, string[]>();
  for (const [wallet, { nodes }] of Object.entries(config?.wallets ?? {})) {
    const own = Object.entries(nodes).flatMap(([node, described]) => {
      const prefix = described.namespace === undefined ? '' : `${described.namespace}/`;
      for (const path of listNodeResourcePaths(wallet, node, described)) written.add(`${prefix}${path}`);
      return resolveMpcNodeAuth(wallet, node, described)?.role ?? [];
    });
    // Where a node's login is not described, any role may be its own.
    if (own.length === Object.keys(nodes).length) roles.set(wallet, own);
  }
  return {
    wallets: Object.keys(config?.wallets ?? {}),
    nodeRoles: (wallet) => roles.get(wallet),
    writerOf: (path) => {
      if (written.has(path)) return 'quorate shares setup';
      return DATABASE.test(path) ? 'quorate db setup' : undefined;
    },
  };
}

function listNodeResourcePaths(
  wallet: string,
  node: string,
  described: Config['wallets'][string]['nodes'][string],
): string[] {
  try {
    return buildMpcNodeVaultResources(wallet, node, described).map(({ path }) => path);
  } catch (error) {
    // Such a role is no role that a setup could have written.
    if (isQuorateError(error, 'policy')) return [];
    throw error;
  }
}
