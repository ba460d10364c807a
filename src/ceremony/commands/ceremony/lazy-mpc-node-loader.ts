import { resolve } from 'node:path';
import type { CommandContext } from '../../../cli/command-context.ts';
import { omitUndefined } from '../../../core/omit-undefined.ts';
import type { MpcNodeOptionValues } from '../../../wallet/cli/load-wallet.ts';
import type { CeremonyContext, MpcWalletNode, MpcWalletNodeSelector } from '../../engine/ceremony-kind.ts';
import type { ReplacementMachine } from '../../kinds/recover-node/replacement-machine.ts';
import { isQuorateError } from '../../../core/errors.ts';

/**
 * Returns a loader that opens the MPC node only once, because its secret ID and PIN may be single-use. It logs in again
 * only if the token has expired, as it does while custodians take their time.
 */
export function createLazyMpcNodeLoader(
  context: CommandContext,
  values: MpcNodeOptionValues,
): NonNullable<CeremonyContext['walletNode']> {
  let logIn: (() => Promise<MpcWalletNode>) | undefined;
  let loggedIn: MpcWalletNode | undefined;
  const open = async ({ wallet, node, home }: MpcWalletNodeSelector): Promise<() => Promise<MpcWalletNode>> => {
    const [{ loadConfiguredWallet, getShareLocation, selectOwnWallet }, { loadMpcNodeWithDeferredLogin }] =
      await Promise.all([
        import('../../../wallet/cli/load-wallet.ts'),
        import('../../../wallet/cli/load-mpc-node-config-and-keys.ts'),
      ]);
    // Nodes that share a cluster, where one root token can read all their stores, do not prevent a restore.
    const loaded = await loadConfiguredWallet(context, wallet, { 'accept-shared-root': true });
    const configuredWallet = selectOwnWallet(context, loaded, { node });
    const configFolder = (await context.config())?.folder ?? context.cwd;
    const { cluster } = getShareLocation(configuredWallet, node).choice;
    const connect = await loadMpcNodeWithDeferredLogin(context, configuredWallet, {
      ...values,
      node,
      ...omitUndefined({ home }),
    });
    return async () => ({
      wallet: configuredWallet.wallet,
      cluster,
      backupFolders: loaded.config.nodes[node]?.backup?.copies.map(({ folder }) => resolve(configFolder, folder)) ?? [],
      openpgp: await context.openpgp(),
      node: await connect(),
    });
  };
  return async (selector) => {
    logIn ??= await open(selector);
    if (loggedIn === undefined || (await isLoginExpired(loggedIn))) loggedIn = await logIn();
    return loggedIn;
  };
}

function isLoginExpired({ node }: MpcWalletNode): Promise<boolean> {
  return node.store.statements().then(
    () => false,
    (error: unknown) => isQuorateError(error, 'denied'),
  );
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
