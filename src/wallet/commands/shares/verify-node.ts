import type { CommandContext } from '../../../cli/command-context.ts';
import { rethrowUnexpected } from '../../../core/errors.ts';
import { findBackups, isOnSeparateFileSystem } from '../../backup/backup-copies.ts';
import { listNodesWithoutBackup } from '../../shares/share-retirement-checks.ts';
import type { ShareEpochState, Wallet } from '../../shares/share-version-state.ts';
import { readCommittedEpoch } from '../../shares/node-state.ts';
import { readVerifiedShareHeader } from '../../shares/stored-share.ts';
import type { MpcNode } from '../../shares/mpc-node-types.ts';
import { verifyStoredShare } from '../../shares/confirm-and-retire-epochs.ts';
import type { WalletFinding } from '../../shares/verify.ts';
import { loadBackupPlan } from '../../cli/load-mpc-node-config-and-keys.ts';
import type { WalletWithConfig, MpcNodeOptionValues } from '../../cli/load-wallet.ts';

/** Decrypts the shares that this node holds, and reads its backups. Changes nothing. */
export async function verifyNodeShares(
  context: CommandContext,
  loadedWallet: WalletWithConfig,
  node: MpcNode,
  values: MpcNodeOptionValues,
): Promise<WalletFinding[]> {
  const { absent } = node.keys.signer;
  const findings: WalletFinding[] =
    absent === undefined ? [] : [{ verdict: 'wrong', text: `${absent.message}. ${absent.hint ?? ''}` }];
  const runCheck = async (
    epoch: number | undefined,
    verdict: WalletFinding['verdict'],
    check: () => Promise<readonly WalletFinding[]>,
  ): Promise<void> => {
    const checkFindings = await check().catch((error: unknown): WalletFinding[] => {
      rethrowUnexpected(error);
      if (error.code.startsWith('server-') || error.code === 'sealed') throw error;
      return [{ verdict, text: [error.message, error.hint].filter((part) => part !== undefined).join('. ') }];
    });
    findings.push(...checkFindings.map((one) => (epoch === undefined ? one : { ...one, epoch })));
  };
  await runCheck(undefined, 'wrong', async () => {
    const { current } = await readCommittedEpoch(loadedWallet.wallet, node);
    await runCheck(current.epoch, 'wrong', () => checkShare(loadedWallet.wallet, node, current));
    for (const epoch of (await node.keys.epochs()).filter((one) => one < current.epoch).sort((a, b) => a - b)) {
      await runCheck(epoch, 'open', async () => {
        await readVerifiedShareHeader(loadedWallet.wallet, node, epoch);
        return [{ verdict: 'open', text: 'this old share is still stored, and was decrypted successfully' }];
      });
    }
    await runCheck(current.epoch, 'wrong', () => checkBackups(context, loadedWallet, node, current, values));
    return [];
  });
  return findings.map((one) => ({ ...one, node: node.name }));
}

async function checkShare(wallet: Wallet, node: MpcNode, current: ShareEpochState): Promise<WalletFinding[]> {
  const check = await verifyStoredShare(wallet, node, current);
  const descriptions = {
    commitment: 'matches its commitment',
    verifier: 'was accepted by the verifier program',
    none: 'could not be checked for correctness',
  };
  return [{ verdict: 'good', text: `its share was decrypted, and ${descriptions[check ?? 'none']}` }];
}

async function checkBackups(
  context: CommandContext,
  loadedWallet: WalletWithConfig,
  { name }: MpcNode,
  current: ShareEpochState,
  values: MpcNodeOptionValues,
): Promise<WalletFinding[]> {
  const { wallet } = loadedWallet;
  if (wallet.backups?.has(name) !== true) return [];
  const plan = loadedWallet.config && (await loadBackupPlan(context, loadedWallet, name, values));
  if (plan === undefined || plan.config.copies.length === 0) {
    const text =
      'its backup was not verified, because quorate.yaml lists no backup folder: run quorate shares backup --to DIR';
    return listNodesWithoutBackup(wallet, current).includes(name) ? [] : [{ verdict: 'open', text }];
  }
  const findings: WalletFinding[] = [];
  for (const { folder } of plan.config.copies) {
    const offDisk = await isOnSeparateFileSystem(folder, plan.home);
    const backups = await findBackups(wallet, name, current, plan.config, folder);
    const validBackup = backups.find((one) => 'backup' in one);
    const problem =
      backups.find((one) => 'problem' in one)?.problem ??
      `${folder} has no backup of the current key share for the custodians in quorate.yaml`;
    const diskNote = offDisk ? '' : ", but is on the same file system as the node's keys";
    findings.push(
      validBackup === undefined
        ? {
            verdict: 'wrong',
            text: `${problem}. Run quorate shares backup to rewrite the backup while the share is still readable`,
          }
        : { verdict: offDisk ? 'good' : 'open', text: `${validBackup.folder} matches its signed manifest${diskNote}` },
    );
  }
  return findings;
}
