import { defineCommand, type OptionValues } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { parseIntegerOption } from '../../../cli/integer-option.ts';
import type { Config } from '../../../config/config.ts';
import { QuorateError } from '../../../core/errors.ts';
import { wrapLines, wrapWithHangingIndent } from '../../../core/text-layout.ts';
import { assertNoSharedCustodians } from '../../backup/custodians.ts';
import { walletArgument } from '../../cli/load-mpc-node-config-and-keys.ts';
import {
  assertNotKeyring,
  type ConfiguredWallet,
  getShareLocation,
  loadConfiguredWallet,
  walletOptions,
} from '../../cli/load-wallet.ts';
import { connectToNodeKvStores, createOperatorSessionCache } from '../../cli/operator-vault-sessions.ts';
import { removeNodeLogins } from '../../cli/remove-node-logins.ts';
import { writeConfigChange } from '../../cli/write-config-change.ts';
import { withFinishedResharing, withNodeSets } from '../../reshare/edit-config.ts';
import { assertResharingComplete, planResharing } from '../../reshare/plan.ts';
import { describeNodeSet, getLatestNodeSet, listLeavingNodes, type NodeSet } from '../../shares/node-sets.ts';
import { collectShareStatusStatements } from '../../shares/sync-share-status-statements.ts';

const options = {
  ...walletOptions,
  nodes: {
    value: 'NAMES',
    description: 'the nodes that are to hold the shares, separated by commas; each has an entry in quorate.yaml',
  },
  threshold: { value: 'N', description: 'the new threshold (default: unchanged)' },
  finish: {
    description: 'once the new shares are confirmed: remove the logins and entries of the nodes that have left',
  },
  lost: {
    value: 'NODE',
    repeat: true,
    description: 'go on although this leaving node or its cluster is gone for good; can be repeated',
  },
  yes: { description: 'change quorate.yaml without asking' },
} as const;

type Values = OptionValues<typeof options>;

/** `quorate shares reshare WALLET`: pins another set of nodes or another threshold for the wallet's next epochs. */
export const command = defineCommand({
  arguments: [walletArgument],
  options,
  examples: [
    {
      command: 'quorate shares reshare treasury --nodes north,south,west --threshold 2',
      text: 'as an operator: add the spare node west, and show the next steps',
    },
    {
      command: 'quorate shares reshare treasury --nodes north,west --lost south',
      text: 'replace south, whose machine and cluster are gone',
    },
    {
      command: 'quorate shares reshare treasury --finish',
      text: 'as an administrator, after the new shares are confirmed',
    },
  ],
  async run(context, values, [name = '']) {
    if ((values.finish === true) === ((values.nodes ?? values.threshold) !== undefined))
      throw new QuorateError('usage', 'specify either the new --nodes and --threshold, or --finish');
    const loadedWallet = await loadConfiguredWallet(context, name, values);
    assertNotKeyring(loadedWallet, 'reshared');
    for (const node of values.lost ?? []) getShareLocation(loadedWallet, node);
    await (values.finish === true ? finish : begin)(context, loadedWallet, values);
    return undefined;
  },
});

async function begin(context: CommandContext, loadedWallet: ConfiguredWallet, values: Values): Promise<void> {
  const { wallet } = loadedWallet;
  const nodes = values.nodes
    ?.split(',')
    .map((node) => node.trim())
    .sort();
  for (const node of nodes ?? []) getShareLocation(loadedWallet, node);
  const threshold = values.threshold === undefined ? undefined : parseIntegerOption(values.threshold, '--threshold', 2);
  assertNoSharedCustodians(wallet.name, loadedWallet.config.nodes);
  const collected = await collectShareStatusStatements(
    wallet,
    (await connectToNodeKvStores(context, loadedWallet)).reached,
  );
  const { sets, held, target } = planResharing(wallet, collected, { nodes, threshold, lost: values.lost ?? [] });
  const changed = sets.length > 0;
  if (changed) {
    const config = (await context.config()) as Config;
    await writeConfigChange(context, config, {
      text: withNodeSets(config.text, wallet, sets, Math.min(held.threshold, target.threshold)),
      question: `Have the nodes' operators confirmed their signing keys, and should the shares move to ${describeNodeSet(target)}?`,
      yes: values.yes === true,
    });
  }
  context.output.result({ wallet: wallet.name, changed, from: held, to: target }, () => [
    ...wrapLines(
      `${changed ? 'New' : 'quorate.yaml is unchanged: new'} shares go to ${describeNodeSet(target)}. The shares in use are held by ${describeNodeSet(held)}.`,
    ),
    ...listNextSteps(wallet.name, held, target).flatMap(([text, line], index) => [
      ...wrapWithHangingIndent(`  ${index + 1}. `, text),
      ...(line === undefined ? [] : [`       ${line}`]),
    ]),
  ]);
}

type Step = readonly [text: string, command?: string];

function listNextSteps(wallet: string, held: Pick<NodeSet, 'nodes'>, target: NodeSet): Step[] {
  const joining = target.nodes.filter((node) => !held.nodes.includes(node));
  const leaving = held.nodes.filter((node) => !target.nodes.includes(node));
  const setUp: Step = [
    'Prepare the clusters of the joining nodes, and give them their logins:',
    `quorate shares setup ${wallet} ${joining.map((node) => `--node ${node}`).join(' ')} --secret-ids DIR`,
  ];
  const retire: Step = [
    `On ${leaving.join(', ')}, destroy the old shares once the new ones are confirmed:`,
    `quorate shares refresh ${wallet} --node NODE`,
  ];
  return [
    [
      'Review the file, and distribute it to every node, operator and custodian. Regenerate the units and manifests. The nodes can keep running.',
    ],
    ...(joining.length > 0 ? [setUp] : []),
    ["Copy the wallet's statements to all KV stores:", `quorate shares refresh ${wallet}`],
    [
      `Run the MPC program's resharing, and store the shares on ${target.nodes.join(', ')}. To go back to earlier shares, run quorate shares revert there instead:`,
      `mpc-reshare | quorate shares put ${wallet} --node NODE --from-json --wait 600`,
    ],
    ['Meanwhile, as an operator:', `quorate shares refresh ${wallet} --next --wait 600`],
    ...(leaving.length > 0 ? [retire] : []),
    ['Restart the nodes, sign a test message, and finish:', `quorate shares reshare ${wallet} --finish`],
  ];
}

async function finish(context: CommandContext, loadedWallet: ConfiguredWallet, values: Values): Promise<void> {
  const { wallet } = loadedWallet;
  const { lost = [] } = values;
  const getSession = createOperatorSessionCache(context);
  const { reached } = await connectToNodeKvStores(context, loadedWallet, getSession);
  assertResharingComplete(wallet, await collectShareStatusStatements(wallet, reached), lost);
  const config = (await context.config()) as Config;
  const removed = listLeavingNodes(wallet);
  const text = withFinishedResharing(config.text, wallet);
  const changed = text !== config.text;
  let remainingLogins: string[] = [];
  if (changed) {
    await writeConfigChange(context, config, {
      text,
      question:
        removed.length === 0
          ? 'Change quorate.yaml?'
          : `Delete the logins of ${removed.join(', ')}, and change quorate.yaml?`,
      yes: values.yes === true,
      beforeWrite: async () => {
        remainingLogins = await removeNodeLogins(context, loadedWallet, getSession, {
          command: 'quorate shares reshare',
          nodes: removed,
          lost,
        });
      },
    });
  }
  const target = getLatestNodeSet(wallet);
  context.output.result({ wallet: wallet.name, changed, to: target, removed, remainingLogins }, () =>
    wrapLines(
      `The shares of ${wallet.name} are held by ${describeNodeSet(target)}.${changed ? ' Distribute quorate.yaml, and regenerate the units and manifests.' : ''} ` +
        `Backups from before epoch ${target.firstEpoch} can still reconstruct the key, with their own threshold. Delete them once the new backups have passed a drill.`,
    ),
  );
}
