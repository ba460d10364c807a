import type { CommandContext } from '../../cli/command-context.ts';
import { recordPlannedVaultChanges } from '../../cli/record-planned-vault-changes.ts';
import { QuorateError, rethrowUnexpected } from '../../core/errors.ts';
import { deleteStaleResources } from '../../vault/setup/stale-resources.ts';
import { getManagedMpcNodeAuthRole } from '../setup/mpc-node-vault-resources.ts';
import { getAclPolicyPath, getNodePolicyName, getOperatorPolicyName } from '../setup/policies.ts';
import type { ConfiguredWallet } from './load-wallet.ts';
import type { OperatorSessionCache } from './operator-vault-sessions.ts';

/**
 * Deletes the roles and policies of nodes that leave a wallet. Without its policy, an issued token grants nothing.
 * @param lost the nodes whose cluster may be gone.
 * @returns the lost nodes whose logins could not be removed.
 * @throws QuorateError as a request does.
 */
export async function removeNodeLogins(
  context: CommandContext,
  loadedWallet: ConfiguredWallet,
  getSession: OperatorSessionCache,
  {
    command,
    nodes,
    lost,
  }: { readonly command: string; readonly nodes: readonly string[]; readonly lost: readonly string[] },
): Promise<string[]> {
  const { name } = loadedWallet.wallet;
  const remaining: string[] = [];
  for (const [node, config] of Object.entries(loadedWallet.config.nodes).filter(([one]) => nodes.includes(one))) {
    const role = getManagedMpcNodeAuthRole(name, node, config);
    const policies = [getNodePolicyName(name, node), getOperatorPolicyName(name, node)].map(getAclPolicyPath);
    const paths = [...(role === undefined ? [] : [role.path]), ...policies];
    try {
      const { session } = await getSession(loadedWallet, node);
      await recordPlannedVaultChanges(context, session, command, paths);
      const onDone = (path: string): void => {
        context.output.say(`deleted  ${node}: ${path}`);
      };
      await deleteStaleResources(
        session,
        paths.map((path) => ({ path, lines: [] })),
        { signal: context.signal, onDone },
      );
    } catch (error) {
      rethrowUnexpected(error);
      // A cluster that answers with a denial is not lost.
      if (!lost.includes(node) || error.code === 'cancelled' || error.code === 'denied') {
        throw new QuorateError(error.code, `cannot remove the login of ${node}: ${error.message}`, {
          hint: `quorate.yaml is unchanged. Run this command as an administrator of that cluster. If the cluster is gone, add --lost ${node}.`,
        });
      }
      context.output.warn(
        `${node}'s login was not removed: ${error.message}. If its cluster returns, delete ${paths.join(', ')}.`,
      );
      remaining.push(node);
    }
  }
  return remaining;
}
