import { resolve } from 'node:path';
import { replaceFile } from '../../../core/files/files.ts';
import { collectShareStatusStatements } from '../../shares/sync-share-status-statements.ts';
import { defineCommand } from '../../../cli/command.ts';
import { reportKeyringStatus, reportWalletStatus } from './status-report.ts';
import { getExitStatusForKvStoreErrors, connectToNodeKvStores } from '../../cli/operator-vault-sessions.ts';
import { assertNotKeyring, loadConfiguredWallet, walletOptions } from '../../cli/load-wallet.ts';

/**
 * `quorate shares status WALLET`: shows each node's progress, and the losses that the wallet survives. Reads no secret.
 */
export const command = defineCommand({
  arguments: [{ name: 'WALLET', description: 'name of a wallet in quorate.yaml' }],
  options: {
    ...walletOptions,
    export: {
      value: 'FILE',
      description:
        "write the signed status statements from all nodes' KV stores to this file, for a node that has lost its local state",
    },
  },
  examples: [
    {
      command: 'quorate shares status treasury',
      text: "show each node's epoch; exit 2 if a KV store is unreachable, 3 if sealed",
    },
  ],
  async run(context, values, [name = '']) {
    const loadedWallet = await loadConfiguredWallet(context, name, values);
    if (loadedWallet.wallet.kind === 'keyring') {
      if (values.export !== undefined) assertNotKeyring(loadedWallet, 'exported');
      return reportKeyringStatus(context, loadedWallet);
    }
    const { reached, shared } = await connectToNodeKvStores(context, loadedWallet);
    const collected = await collectShareStatusStatements(loadedWallet.wallet, reached);
    if (values.export !== undefined) {
      const text = `${JSON.stringify({ wallet: name, stores: Object.fromEntries(collected.lists) })}\n`;
      await replaceFile(resolve(context.cwd, values.export), text);
      const unreadNodes = [...collected.storeErrors.keys()];
      if (unreadNodes.length > 0) {
        context.output.warn(
          `the --export file lacks the signed status statements from the KV store of ${unreadNodes.join(', ')}. quorate node boot --acknowledgements needs the statements from all other nodes' KV stores.`,
        );
      }
    }
    await reportWalletStatus(context, loadedWallet, collected, shared);
    return getExitStatusForKvStoreErrors([...collected.storeErrors.values()]);
  },
});
