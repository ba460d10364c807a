import { defineCommand, type OptionValues } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import type { Config } from '../../../config/config.ts';
import { removeYamlEntry } from '../../../core/documents/edit-yaml.ts';
import { EXIT, type ExitStatus, QuorateError } from '../../../core/errors.ts';
import { wrapLines } from '../../../core/text-layout.ts';
import { parseDecision } from '../../cli/decision-options.ts';
import { loadMpcNodeAndLogIn, nodeCommandOptions, walletArgument } from '../../cli/load-mpc-node-config-and-keys.ts';
import { assertNotKeyring, getShareLocation, loadConfiguredWallet } from '../../cli/load-wallet.ts';
import { connectToNodeKvStores, createOperatorSessionCache } from '../../cli/operator-vault-sessions.ts';
import { removeNodeLogins } from '../../cli/remove-node-logins.ts';
import { writeConfigChange } from '../../cli/write-config-change.ts';
import { assertStoresRead } from '../../reshare/plan.ts';
import { decideToRetireWallet, describeRetirement, readRetirableEpoch } from '../../shares/retire-wallet.ts';
import { computeWalletState, isWalletRetired } from '../../shares/share-version-state.ts';
import { syncShareStatusStatements } from '../../shares/sync-share-status-statements.ts';
import { runRefreshSteps } from './refresh-loop.ts';
import { loadWalletFromOptionsOrConfig } from './wallet-options-without-config-file.ts';

const options = {
  ...nodeCommandOptions,
  as: { value: 'NAME', description: "your name, signed by this node and recorded in every node's KV store" },
  reason: { value: 'TEXT', description: 'why the wallet is retired, recorded with your name' },
  finish: {
    description:
      "as an administrator, once the nodes have destroyed their shares: remove the wallet's logins and its entry in quorate.yaml",
  },
  lost: {
    value: 'NODE',
    repeat: true,
    description: 'with --finish: go on although this node or its cluster is gone for good; can be repeated',
  },
  yes: { description: 'do not ask for confirmation' },
} as const;

type Values = OptionValues<typeof options>;

/** `quorate shares retire WALLET`: signs a node's decision to give up the wallet's key, and destroys its shares. */
export const command = defineCommand({
  arguments: [walletArgument],
  options,
  examples: [
    {
      command: 'quorate shares retire treasury --node north --as Ann --reason "funds moved"',
      text: 'on each node; exit 3 until a threshold of nodes has decided',
    },
    {
      command: 'quorate shares retire treasury --finish',
      text: "as an administrator: remove the wallet's logins and its entry",
    },
  ],
  run(context, values, [name = '']) {
    const misplaced = values.finish === true ? (values.node ?? values.as ?? values.reason) : values.lost;
    if (misplaced !== undefined)
      throw new QuorateError(
        'usage',
        'use --node, --as and --reason on a node, and --finish and --lost as an administrator',
      );
    return (values.finish === true ? finish : decide)(context, name, values);
  },
});

async function decide(context: CommandContext, name: string, values: Values): Promise<ExitStatus> {
  const decision = parseDecision(values.as, values.reason);
  if (decision === undefined)
    throw new QuorateError(
      'usage',
      'retiring a wallet requires --as and --reason; each must be one line and contain no secret',
    );
  const loadedWallet = await loadWalletFromOptionsOrConfig(context, name, values);
  assertNotKeyring(loadedWallet, 'retired');
  const { wallet } = loadedWallet;
  const node = await loadMpcNodeAndLogIn(context, loadedWallet, values);
  const { epoch, closed, staged, threshold } = await readRetirableEpoch(wallet, node);
  if (!closed.has(node.name)) {
    const publicKey = staged.get(node.name)?.header.commitment[0] ?? wallet.publicKey ?? '(not stated)';
    const warning = `Once ${threshold} nodes have decided, ${name} never boots again, and ${node.name} destroys all its shares. Move all funds first, and stop using every address of this public key:`;
    for (const line of [...wrapLines(warning), `  ${publicKey}`]) context.output.say(line);
    if (values.yes !== true) await context.prompts.typed('This cannot be undone.', name, { instead: '--yes' });
    await decideToRetireWallet(wallet, node, epoch, decision);
  }
  const decided = await readRetirableEpoch(wallet, node);
  if (decided.closed.size >= threshold) await runRefreshSteps(wallet, node);
  const current = await readRetirableEpoch(wallet, node);
  const destroyed = current.retired.has(node.name);
  context.output.result(
    { wallet: name, node: node.name, epoch, decisions: Object.fromEntries(current.closed), destroyed },
    () =>
      wrapLines(
        destroyed
          ? `${node.name} has destroyed its shares of ${name}. Its backups can still be decrypted: delete them when no late deposit is expected.`
          : `The decision is recorded on ${node.name}; ${current.closed.size} of ${threshold} decisions are known here. When the other nodes have decided, have an operator run quorate shares refresh ${name}, and repeat this command.`,
      ),
  );
  return destroyed ? EXIT.done : EXIT.sealed;
}

async function finish(context: CommandContext, name: string, values: Values): Promise<ExitStatus> {
  const { lost = [] } = values;
  const loadedWallet = await loadConfiguredWallet(context, name, values);
  assertNotKeyring(loadedWallet, 'retired');
  for (const node of lost) getShareLocation(loadedWallet, node);
  const { wallet } = loadedWallet;
  const nodes = [...wallet.nodes.keys()];
  const getSession = createOperatorSessionCache(context);
  // Copied once more, so that every store keeps the whole record.
  const collected = await syncShareStatusStatements(
    wallet,
    (await connectToNodeKvStores(context, loadedWallet, getSession)).reached,
  );
  assertStoresRead(collected, nodes, lost);
  const walletState = computeWalletState(wallet, collected.statements);
  const current = walletState.epochs.get(walletState.committed);
  const isComplete = current?.members.every((node) => current.retired.has(node) || lost.includes(node)) === true;
  if (current === undefined || !isWalletRetired(walletState) || !isComplete) {
    const nextStep = current && describeRetirement(wallet, current).at(-1);
    throw new QuorateError('epoch-conflict', `not all nodes have retired ${name}`, {
      hint: nextStep ?? `On each node, run: quorate shares retire ${name} --node NODE --as NAME --reason TEXT`,
    });
  }
  const config = (await context.config()) as Config;
  let remainingLogins: string[] = [];
  await writeConfigChange(context, config, {
    text: removeYamlEntry(config.text, ['wallets', name]),
    question: `Delete the logins of ${name}, and remove it from quorate.yaml?`,
    yes: values.yes === true,
    beforeWrite: async () => {
      remainingLogins = await removeNodeLogins(context, loadedWallet, getSession, {
        command: 'quorate shares retire',
        nodes,
        lost,
      });
    },
  });
  context.output.result({ wallet: name, decisions: Object.fromEntries(current.closed), remainingLogins }, () =>
    [
      ...describeRetirement(wallet, current).slice(0, -1),
      'The signed decisions stay in the KV stores. The signing keys in the previous version of quorate.yaml verify them.',
    ].flatMap((line) => wrapLines(line)),
  );
  return EXIT.done;
}
