import { resolve } from 'node:path';
import type { CommandContext } from '../../../cli/command-context.ts';
import { omitUndefined } from '../../../core/omit-undefined.ts';
import type { MpcNodeOptionValues } from '../../../wallet/cli/load-wallet.ts';
import type { CeremonyContext, MpcWalletNode, MpcWalletNodeSelector } from '../../engine/ceremony-kind.ts';
import type { ReplacementMachine } from '../../kinds/recover-node/replacement-machine.ts';

/** Returns a loader that opens the MPC node only once, because its secret ID and PIN may be single-use. */
export function createLazyMpcNodeLoader(
  context: CommandContext,
  values: MpcNodeOptionValues,
): NonNullable<CeremonyContext['walletNode']> {
  let nodePromise: Promise<MpcWalletNode> | undefined;
  const open = async ({ wallet, node, home }: MpcWalletNodeSelector): Promise<MpcWalletNode> => {
    const [{ loadConfiguredWallet, getShareLocation, selectOwnWallet }, { loadMpcNodeAndLogIn }] = await Promise.all([
      import('../../../wallet/cli/load-wallet.ts'),
      import('../../../wallet/cli/load-mpc-node-config-and-keys.ts'),
    ]);
    // Nodes that share a cluster, where one root token can read all their stores, do not prevent a restore.
    const loaded = await loadConfiguredWallet(context, wallet, { 'accept-shared-root': true });
    const configuredWallet = selectOwnWallet(context, loaded, { node });
    const configFolder = (await context.config())?.folder ?? context.cwd;
    const { cluster } = getShareLocation(configuredWallet, node).choice;
    return {
      wallet: configuredWallet.wallet,
      cluster,
      backupFolders: loaded.config.nodes[node]?.backup?.copies.map(({ folder }) => resolve(configFolder, folder)) ?? [],
      openpgp: await context.openpgp(),
      node: await loadMpcNodeAndLogIn(context, configuredWallet, { ...values, node, ...omitUndefined({ home }) }),
    };
  };
  return (selector) => (nodePromise ??= open(selector));
}

/** Returns a loader that opens the replacement machine only once, so that the steps share its logins. */
export function createLazyReplacementMachine(
  context: CommandContext,
  values: MpcNodeOptionValues,
): NonNullable<CeremonyContext['replacementMachine']> {
  let machine: Promise<ReplacementMachine> | undefined;
  return (selector) =>
    (machine ??= import('./open-replacement-machine.ts').then(({ openReplacementMachine }) =>
      openReplacementMachine(context, selector, values),
    ));
}
