import { resolve } from 'node:path';
import type { Context } from '../../../cli/context.ts';
import type { BackupConfig } from '../../../config/wallet-backup.ts';
import { defined } from '../../../core/defined.ts';
import { QuorateError } from '../../../core/errors.ts';
import { readBounded } from '../../../core/files/files.ts';
import type { BackupPlan, Copy } from '../../backup/copies.ts';
import { assertSeparateCustodians } from '../../backup/custodians.ts';
import type { Node } from '../../shares/ports.ts';
import { createVerifier } from './verifier.ts';
import {
  homeOf,
  type KnownWallet,
  nodeOf,
  nodeOptions,
  type NodeValues,
  openKeys,
  type OpenKeys,
  openStore,
  placeOf,
  walletOptions,
} from './wallet.ts';

export const walletArgument = { name: 'WALLET', description: 'name of a wallet in quorate.yaml' } as const;
export const onNodeOptions = { ...nodeOptions, ...walletOptions } as const;

/**
 * This machine as a node of the wallet, with its verifier and its backup folders. It is closed when the command ends.
 * @throws QuorateError as `openKeys` and `openStore`.
 */
export async function openNode(
  context: Context,
  known: KnownWallet,
  values: NodeValues,
  options: { readonly reading?: boolean } = {},
): Promise<Node> {
  return (await prepareNode(context, known, values, options))();
}

/** As `openNode`, but the login waits for the call of the result: its token may not outlast a long input. */
export async function prepareNode(
  context: Context,
  known: KnownWallet,
  values: NodeValues,
  options: { readonly reading?: boolean } = {},
): Promise<() => Promise<Node>> {
  placeOf(known, nodeOf(context, values.node));
  const keys = await openKeys(context, known, values, options);
  context.atEnd(keys.close);
  return () => connectNode(context, known, values, keys);
}

async function connectNode(context: Context, known: KnownWallet, values: NodeValues, keys: OpenKeys): Promise<Node> {
  const node = await openStore(context, known, keys);
  const backUp: Node['backUp'] = async (epoch) => {
    const { ensureCopies } = await import('../../backup/copies.ts');
    const plan = await backupPlan(context, known, node.name, values);
    const { report, copies } = await ensureCopies(known.wallet, node, epoch, plan);
    for (const copy of copies.filter(({ written }) => written)) context.output.say(`backup  ${copy.folder}`);
    if (copies.some(({ written }) => written)) warnOfSameDisk(context, copies);
    return report;
  };
  const hasFolders = (known.config?.nodes[node.name]?.backup?.copies.length ?? 0) > 0;
  return {
    ...node,
    ...defined({ verify: createVerifier(context, known.wallet), backUp: hasFolders ? backUp : undefined }),
  };
}

/**
 * The backup that quorate.yaml describes for a node, with absolute paths.
 * @throws QuorateError `usage` where it describes none; `policy` when two nodes share a custodian.
 */
export async function backupPlan(
  context: Context,
  known: KnownWallet,
  node: string,
  values: Pick<NodeValues, 'home'>,
  moreCopies: BackupConfig['copies'] = [],
): Promise<BackupPlan> {
  const config = known.config?.nodes[node]?.backup;
  if (known.config === undefined || config === undefined) {
    throw new QuorateError('usage', `quorate.yaml defines no backup for ${node}`, {
      hint: 'Add "backup:" with a threshold and custodians to the node; see docs/wallet-backup.md.',
    });
  }
  assertSeparateCustodians(known.wallet.name, known.config.nodes);
  const base = (await context.config())?.folder ?? context.cwd;
  const all = [...config.copies.map((copy) => ({ ...copy, folder: resolve(base, copy.folder) })), ...moreCopies];
  return {
    config: { ...config, copies: [...new Map(all.map((copy) => [copy.folder, copy])).values()] },
    home: homeOf(context, values.home),
    openpgp: await context.openpgp(),
    readKey: (file) => readBounded(resolve(base, file)),
  };
}

export function warnOfSameDisk({ output }: Context, copies: readonly Pick<Copy, 'offDisk'>[]): void {
  if (copies.some(({ offDisk }) => offDisk)) return;
  output.warn(
    "every copy of the backup is on the same file system as the node's keys. Mount separate storage, and run quorate shares backup --to DIR.",
  );
}
