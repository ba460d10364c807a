import { defineCommand, type OptionValues } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { EXIT, QuorateError } from '../../../core/errors.ts';
import { wrapLines } from '../../../core/text-layout.ts';
import type { Wallet } from '../../shares/share-version-state.ts';
import { readCommittedShareEpoch } from '../../shares/node-state.ts';
import type { MpcNode } from '../../shares/mpc-node-types.ts';
import {
  confirmNewSharesWork,
  type EvidenceThatNewSharesWork,
} from '../../shares/confirm-new-and-retire-old-shares.ts';
import { normaliseHex } from '../../shares/share-input.ts';
import {
  parseWaitDeadline,
  runShareRefreshUntilDone,
  reportRefreshProgress,
  waitForRefreshOption,
} from './refresh-loop.ts';
import { nodeCommandOptions, loadMpcNodeAndLogIn, walletArgument } from '../../cli/load-mpc-node-config-and-keys.ts';
import { parseShareEpoch } from './report-staged-share.ts';
import { loadWalletFromOptionsOrConfig } from './wallet-options-without-config-file.ts';
import { assertNotKeyring } from '../../cli/load-wallet.ts';
import { parseDecision } from '../../cli/decision-options.ts';

const options = {
  ...nodeCommandOptions,
  'signature': {
    value: 'HEX',
    description:
      'signature (Ed25519, ECDSA or BIP 340) that proves the new key shares work. The MPC program must sign the "challenge" field of the JSON that quorate node boot passes to it',
  },
  'without-evidence': {
    description:
      'confirm the new key shares without proof that they can sign, so that the old ones are destroyed; requires --epoch, --as and --reason',
  },
  'epoch': { value: 'N', description: 'key share version (epoch) to confirm; must be the current one' },
  'as': {
    value: 'NAME',
    description: "with --without-evidence (no test signature): your name, recorded in every MPC node's KV store",
  },
  'reason': {
    value: 'TEXT',
    description:
      "with --without-evidence: why you accept the new key shares without a test signature, recorded in every MPC node's KV store",
  },
  ...waitForRefreshOption,
} as const;

/** `quorate shares confirm WALLET`: submits the evidence that a node requires before it destroys earlier epochs. */
export const command = defineCommand({
  arguments: [walletArgument],
  options,
  examples: [
    {
      command: 'quorate shares confirm treasury --node north',
      text: 'show whether this node has confirmed the current key share version (epoch)',
    },
    {
      command: 'quorate shares confirm treasury --node north --signature "$SIG" --wait 600',
      text: 'verify a test signature; old shares are destroyed once all nodes confirm',
    },
    {
      command:
        'quorate shares confirm treasury --node north --epoch 2 --without-evidence --as Ann --reason "signed a BLS test"',
      text: 'on every node: confirm manually, if quorate cannot verify the signature',
    },
  ],
  async run(context, values, [name = '']) {
    const confirmation = parseConfirmationOptions(values);
    const epoch = parseShareEpoch(values.epoch);
    const deadline = parseWaitDeadline(values.wait);
    const loadedWallet = await loadWalletFromOptionsOrConfig(context, name, values);
    assertNotKeyring(loadedWallet, 'confirmed by hand');
    const node = await loadMpcNodeAndLogIn(context, loadedWallet, values);
    if (confirmation === undefined) return showState(context, loadedWallet.wallet, node);
    const confirmed = await confirmNewSharesWork(loadedWallet.wallet, node, confirmation, epoch);
    const { evidence } = confirmed;
    const evidenceDescription =
      evidence.type === 'signature'
        ? `the ${evidence.algorithm} signature is valid`
        : 'accepted manually, without a test signature';
    const progress = await runShareRefreshUntilDone(context, loadedWallet, node, deadline, {
      done: [`confirmed epoch ${confirmed.epoch}: ${evidenceDescription}`],
    });
    const exit = reportRefreshProgress(context, loadedWallet, node, progress, confirmed);
    return values.wait === undefined ? EXIT.done : exit;
  },
});

function parseConfirmationOptions(values: OptionValues<typeof options>): EvidenceThatNewSharesWork | undefined {
  const { signature, as: by, reason } = values;
  if (values['without-evidence'] !== true) {
    if ((by ?? reason) !== undefined) throw new QuorateError('usage', '--as and --reason require --without-evidence');
    if (signature === undefined) return undefined;
    const hex = normaliseHex(signature);
    if (hex !== undefined) return { signature: hex };
    throw new QuorateError('usage', '--signature takes a signature in hexadecimal', {
      hint: 'If the new key shares cannot sign, revert on all nodes: quorate shares revert WALLET --node NODE --to EPOCH.',
    });
  }
  if (signature !== undefined)
    throw new QuorateError(
      'usage',
      '--signature cannot be combined with --without-evidence, which confirms without a signature',
    );
  const decision = parseDecision(by, reason);
  if (values.epoch === undefined || decision === undefined) {
    throw new QuorateError(
      'usage',
      '--without-evidence requires --epoch, --as and --reason; each must be one line and contain no secret',
      {
        hint: "Prefer a test signature: if the new shares cannot sign, confirming them loses the wallet's key.",
      },
    );
  }
  return { type: 'decision', ...decision };
}

/** Shows the confirmation state, but not the challenge: only a program that booted with the new share may see it. */
async function showState(context: CommandContext, wallet: Wallet, node: MpcNode): Promise<undefined> {
  const { current } = await readCommittedShareEpoch(wallet, node);
  const confirmed = current.confirmed.has(node.name);
  const nextStep =
    'Start every node\'s program with quorate node boot, which gives it the new key share and a "challenge" value. ' +
    'Have the programs sign the challenge with the new shares, and pass the signature to --signature.';
  context.output.result({ wallet: wallet.name, node: node.name, epoch: current.epoch, confirmed }, () => [
    `${node.name} has ${confirmed ? 'confirmed' : 'not confirmed'} epoch ${current.epoch}`,
    ...(confirmed ? [] : wrapLines(nextStep)),
  ]);
  return undefined;
}
