import type { Context } from '../../../cli/context.ts';
import { defined } from '../../../core/defined.ts';
import type { NodeValues } from '../../../wallet/commands/shares/wallet.ts';
import type { Run, WalletNode, WalletNodeChoice } from '../../kind.ts';

/** The node is opened once, because its secret id and its PIN may be good for one use. */
export function walletNodeOpener(context: Context, values: NodeValues): NonNullable<Run['walletNode']> {
  let opened: Promise<WalletNode> | undefined;
  const open = async ({ wallet, node, home }: WalletNodeChoice): Promise<WalletNode> => {
    const [{ knownWallet, placeOf }, { openNode }] = await Promise.all([
      import('../../../wallet/commands/shares/wallet.ts'),
      import('../../../wallet/commands/shares/open-node.ts'),
    ]);
    // A shared root is reported, and is no reason to refuse a restore.
    const known = await knownWallet(context, wallet, { 'accept-shared-root': true });
    const { cluster } = placeOf(known, node).choice;
    return {
      wallet: known.wallet,
      cluster,
      openpgp: await context.openpgp(),
      node: await openNode(context, known, { ...values, node, ...defined({ home }) }),
    };
  };
  return (choice) => (opened ??= open(choice));
}
