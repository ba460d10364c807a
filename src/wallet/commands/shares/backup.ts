import { resolve } from 'node:path';
import * as v from 'valibot';
import { defineCommand } from '../../../cli/command.ts';
import { QuorateError } from '../../../core/errors.ts';
import { formatCount } from '../../../core/text-layout.ts';
import { ensureBackupCopies } from '../../backup/backup-copies.ts';
import { readCommittedShareEpoch } from '../../shares/node-state.ts';
import { publishBackupReport } from '../../shares/backup-reports.ts';
import {
  loadBackupPlan,
  nodeCommandOptions,
  loadMpcNodeAndLogIn,
  walletArgument,
  warnIfBackupOnSameDisk,
} from '../../cli/load-mpc-node-config-and-keys.ts';
import { loadConfiguredWallet, resolveNodeName, selectOwnWallet } from '../../cli/load-wallet.ts';
import { regionNameSchema } from '../../../config/storage-location.ts';

/** `quorate shares backup WALLET`: writes missing copies of this node's share backup, and reads every copy back. */
export const command = defineCommand({
  arguments: [walletArgument],
  options: {
    ...nodeCommandOptions,
    to: {
      value: 'DIR',
      repeat: true,
      description:
        'existing folder for a backup copy, in addition to those in quorate.yaml; the copy counts until the node next reads its backup back',
    },
    region: { value: 'NAME', description: 'region where the --to folders are located' },
  },
  examples: [
    {
      command: 'quorate shares backup treasury --node north',
      text: 'on the node: back up to the folders listed in quorate.yaml',
    },
    {
      command: 'quorate shares backup treasury --node north --to /mnt/usb --region offsite',
      text: 'write an additional backup copy; an existing copy is only verified',
    },
  ],
  async run(context, values, [name = '']) {
    const { to = [], region } = values;
    if (region !== undefined && (to.length === 0 || !v.is(regionNameSchema, region))) {
      throw new QuorateError('usage', '--region requires --to, and may contain only letters, digits, dots and dashes');
    }
    const loadedWallet = selectOwnWallet(context, await loadConfiguredWallet(context, name, values), values);
    const extraCopies = to.map((folder) => ({ folder: resolve(context.cwd, folder), region }));
    const plan = await loadBackupPlan(
      context,
      loadedWallet,
      resolveNodeName(context, values.node),
      values,
      extraCopies,
    );
    if (plan.folders.length === 0) {
      throw new QuorateError('usage', 'no backup folder is configured', {
        hint: 'Specify --to DIR, or list folders under "copies:" in the node\'s backup settings.',
      });
    }
    const node = await loadMpcNodeAndLogIn(context, loadedWallet, values);
    const { report, copies } = await node.state.exclusively(async () => {
      const result = await ensureBackupCopies(
        loadedWallet.wallet,
        node,
        (await readCommittedShareEpoch(loadedWallet.wallet, node)).current,
        plan,
      );
      await publishBackupReport(loadedWallet.wallet, node, result.report);
      return result;
    });
    const { threshold, custodians } = plan.config;
    const { epoch, manifest } = report;
    context.output.result({ wallet: name, node: node.name, epoch, manifest, threshold, copies }, () => [
      `verified ${formatCount(copies.length, 'copy', 'copies')} of the backup of epoch ${epoch}; ${threshold} of ${custodians.length} custodians can restore it`,
      ...copies.map(({ folder, written }) => `  ${written ? 'written' : 'present'}  ${folder}`),
    ]);
    warnIfBackupOnSameDisk(context, copies);
    const listedCount = report.copies.filter(({ listed }) => listed !== undefined).length;
    if (listedCount > 0 && listedCount < copies.length) {
      context.output.say(
        'A --to copy counts in quorate shares status only until the next shares backup or shares refresh on this node. To keep it counted, add it to "copies:" in quorate.yaml.',
      );
    }
    return undefined;
  },
});
