import type { CommandContext } from '../../../cli/command-context.ts';
import { omitUndefined } from '../../../core/omit-undefined.ts';
import type { MpcNodeOptionValues } from '../../../wallet/cli/load-wallet.ts';
import type { CeremonyContext, MpcWalletNode, MpcWalletNodeSelector } from '../../engine/ceremony-kind.ts';

/** Returns a loader that opens the MPC node only once, because its secret ID and PIN may be single-use. */
export function createLazyMpcNodeLoader(
  context: CommandContext,
  values: MpcNodeOptionValues,
): NonNullable<CeremonyContext['walletNode']> {
  let nodePromise: Promise<MpcWalletNode> | undefined;
  const open = async ({ wallet, node, home }: MpcWalletNodeSelector): Promise<MpcWalletNode> => {
    const [{ loadConfiguredWallet, getShareLocation }, { loadMpcNodeAndLogIn }] = await Promise.all([
      import('../../../wallet/cli/load-wallet.ts'),
      import('../../../wallet/cli/load-mpc-node-config-and-keys.ts'),
    ]);
    // Nodes that share a cluster, where one root token can read all their stores, do not prevent a restore.
    const configuredWallet = await loadConfiguredWallet(context, wallet, { 'accept-shared-root': true });
    const { cluster } = getShareLocation(configuredWallet, node).choice;
    return {
      wallet: configuredWallet.wallet,
      cluster,
      openpgp: await context.openpgp(),
      node: await loadMpcNodeAndLogIn(context, configuredWallet, { ...values, node, ...omitUndefined({ home }) }),
    };
  };
  return (selector) => (nodePromise ??= open(selector));
}
