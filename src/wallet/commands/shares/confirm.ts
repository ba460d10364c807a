import * as v from 'valibot';
import { defineCommand, type OptionValues } from '../../../cli/command.ts';
import type { Context } from '../../../cli/context.ts';
import { EXIT, QuorateError } from '../../../core/errors.ts';
import { wrapLines } from '../../../core/layout.ts';
import { looksSecret } from '../../../core/secret-shapes.ts';
import { decisionSchema, type Wallet } from '../../shares/epochs.ts';
import { committedEpoch } from '../../shares/node-state.ts';
import type { Node } from '../../shares/ports.ts';
import { confirm, type OfferedEvidence } from '../../shares/retire.ts';
import { normaliseHex } from '../../shares/share-input.ts';
import { deadlineOf, followWallet, reportProgress, waitOption } from './node-steps.ts';
import { onNodeOptions, openNode, walletArgument } from './open-node.ts';
import { parseEpoch } from './staged.ts';
import { nodeWallet } from './given-wallet.ts';

const options = {
  ...onNodeOptions,
  'signature': {
    value: 'HEX',
    description:
      "the wallet's signature of the challenge that node boot hands over (Ed25519, ECDSA or BIP 340), made with this node's share",
  },
  'without-evidence': { description: 'retire the earlier epochs on your word alone; needs --epoch, --as and --reason' },
  'epoch': { value: 'N', description: 'the epoch that is confirmed; it must be the committed one' },
  'as': { value: 'NAME', description: 'who decides, for the record in every store' },
  'reason': { value: 'TEXT', description: 'why, for the record in every store' },
  ...waitOption,
} as const;

/** `quorate shares confirm WALLET`: brings the evidence without which a node never destroys an earlier epoch. */
export const command = defineCommand({
  arguments: [walletArgument],
  options,
  examples: [
    {
      command: 'quorate shares confirm treasury --node north',
      text: 'shows whether this node has confirmed the committed epoch',
    },
    {
      command: 'quorate shares confirm treasury --node north --signature "$SIGNATURE" --wait 600',
      text: 'checks the signature; the old shares go when all nodes have confirmed',
    },
    {
      command:
        'quorate shares confirm treasury --node north --epoch 2 --without-evidence --as Ann --reason "signed a BLS test"',
      text: 'on every node, for a scheme whose signatures quorate cannot check',
    },
  ],
  async run(context, values, [name = '']) {
    const offered = readOffered(values);
    const epoch = parseEpoch(values.epoch);
    const until = deadlineOf(values.wait);
    const known = await nodeWallet(context, name, values);
    const node = await openNode(context, known, values);
    if (offered === undefined) return showState(context, known.wallet, node);
    const confirmed = await confirm(known.wallet, node, offered, epoch);
    const { evidence } = confirmed;
    const how =
      evidence.type === 'signature' ? `the ${evidence.algorithm} signature is valid` : 'by decision, without evidence';
    const progress = await followWallet(context, known, node, until, {
      done: [`confirmed epoch ${confirmed.epoch}: ${how}`],
    });
    const exit = reportProgress(context, known, node, progress, confirmed);
    return values.wait === undefined ? EXIT.done : exit;
  },
});

function readOffered(values: OptionValues<typeof options>): OfferedEvidence | undefined {
  const { signature, as: by, reason } = values;
  if (values['without-evidence'] !== true) {
    if ((by ?? reason) !== undefined) throw new QuorateError('usage', '--as and --reason go with --without-evidence');
    if (signature === undefined) return undefined;
    const hex = normaliseHex(signature);
    if (hex !== undefined) return { signature: hex };
    throw new QuorateError('usage', '--signature takes a signature in hexadecimal', {
      hint: 'If the new shares cannot sign, go back on all nodes: quorate shares revert WALLET --node NODE --to EPOCH.',
    });
  }
  if (signature !== undefined) throw new QuorateError('usage', '--signature and --without-evidence exclude each other');
  const decision = { type: 'decision', by: by?.trim(), reason: reason?.trim(), time: new Date().toISOString() };
  if (
    values.epoch === undefined ||
    !v.is(decisionSchema, decision) ||
    [decision.by, decision.reason].some(looksSecret)
  ) {
    throw new QuorateError(
      'usage',
      '--without-evidence needs --epoch, --as and --reason: one line each, without a secret',
      {
        hint: 'If the new shares cannot sign, this decision loses the wallet. Prefer a test signature.',
      },
    );
  }
  return decision;
}

/** The challenge is not printed: only a program that has the new share from a boot is to see it. */
async function showState(context: Context, wallet: Wallet, node: Node): Promise<undefined> {
  const { current } = await committedEpoch(wallet, node);
  const confirmed = current.confirmed.has(node.name);
  const next =
    'Start the program of every node with quorate node boot. Have it sign the "challenge" that it is handed, with the ' +
    'share beside it, and give the result to --signature.';
  context.output.result({ wallet: wallet.name, node: node.name, epoch: current.epoch, confirmed }, () => [
    `${node.name} has ${confirmed ? 'confirmed' : 'not confirmed'} epoch ${current.epoch}`,
    ...(confirmed ? [] : wrapLines(next)),
  ]);
  return undefined;
}
