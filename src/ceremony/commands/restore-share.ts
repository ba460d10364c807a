import { resolve } from 'node:path';
import { acceptFailedCheckOptions, remoteFolderOption } from '../cli/common-options.ts';
import { shareInputOptions } from '../../custodian/cli/share-sources.ts';
import { ceremonyOptions, runCeremonyCommand } from './ceremony-command.ts';
import { defineCommand } from '../../cli/command.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { QuorateError } from '../../core/errors.ts';
import { walletArgument } from '../../wallet/cli/load-mpc-node-config-and-keys.ts';
import {
  resolveMpcNodeHomeFolder,
  loadConfiguredWallet,
  resolveNodeName,
  nodeOptions,
  getShareLocation,
} from '../../wallet/cli/load-wallet.ts';

/** `quorate shares restore WALLET`: the `restore-share` ceremony without a script. */
export const command = defineCommand({
  arguments: [walletArgument],
  options: {
    ...nodeOptions,
    'backup': { value: 'DIR', description: 'backup folder to restore from' },
    'trial': {
      description: 'decrypt and verify the backup as a restore would, and report the result, but store no share',
    },
    'samples': {
      value: 'FILE',
      description: 'for a keyring: sealed records that the backup must open; required with --trial',
    },
    'go-back': {
      description: "restore an earlier key share version (epoch); all the wallet's MPC nodes must revert to it",
    },
    'share-file': {
      ...shareInputOptions['share-file'],
      description:
        "a file in the backup's pieces folder, with one custodian's encrypted part of the backup passphrase; repeat for each",
    },
    'share-fd': shareInputOptions['share-fd'],
    ...remoteFolderOption,
    'as': ceremonyOptions.as,
    'records': ceremonyOptions.records,
    ...acceptFailedCheckOptions,
  },
  examples: [
    {
      command: 'quorate shares restore treasury --node north --backup /mnt/backup/treasury-north-epoch-2-5c1f09aa',
      text: "on the MPC node: restore its share; the custodians of the backup's passphrase are at the terminal",
    },
    {
      command: 'quorate shares restore treasury --node north --backup "$BACKUP" --trial --remote handover',
      text: "a yearly restore test of an MPC node's backup; remote custodians use the folder handover, and no share is stored",
    },
  ],
  async run(context, values, [wallet = '']) {
    if (values.backup === undefined) throw new QuorateError('usage', '--backup is missing: specify the backup folder');
    const node = resolveNodeName(context, values.node);
    const { cluster } = getShareLocation(
      await loadConfiguredWallet(context, wallet, { 'accept-shared-root': true }),
      node,
    ).choice;
    const script = {
      'title': `${values.trial === true ? 'Trial restore' : 'Restore'} of the share of ${node} in ${wallet}`,
      wallet,
      node,
      'home': resolveMpcNodeHomeFolder(context, values.home),
      'backup': resolve(context.cwd, values.backup),
      'go-back': values['go-back'],
      'trial': values.trial,
      'samples': values.samples && resolve(context.cwd, values.samples),
      // A namespace from the environment is that of the MPC node's KV store, not a sealable namespace.
      'namespace': undefined,
    };
    return runCeremonyCommand(
      context,
      'restore-share',
      { ...values, ...omitUndefined({ cluster }) },
      { flags: () => script },
    );
  },
});
