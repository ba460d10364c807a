import type { CommandContext } from '../../../cli/command-context.ts';
import { type QuorateError, rethrowUnexpected } from '../../../core/errors.ts';
import { omitUndefined } from '../../../core/omit-undefined.ts';
import { findBackups, isOnSeparateFileSystem } from '../../backup/backup-copies.ts';
import { listNodesWithoutBackup } from '../../shares/share-retirement-checks.ts';
import type { ShareEpochState, Wallet } from '../../shares/share-version-state.ts';
import { readCommittedShareEpoch } from '../../shares/node-state.ts';
import { readVerifiedShareHeader } from '../../shares/stored-share.ts';
import type { MpcNode } from '../../shares/mpc-node-types.ts';
import { verifyStoredShare } from '../../shares/confirm-new-and-retire-old-shares.ts';
import { walletFinding, type WalletFinding } from '../../shares/wallet-finding.ts';
import { loadBackupPlan } from '../../cli/load-mpc-node-config-and-keys.ts';
import type { WalletWithConfig, MpcNodeOptionValues } from '../../cli/load-wallet.ts';
import { assertNoLaterKeyringBackup } from '../../keyring/later-backup.ts';

/** Decrypts the shares that this node holds, and reads its backups. Changes nothing. */
export async function verifyNodeShares(
  context: CommandContext,
  loadedWallet: WalletWithConfig,
  node: MpcNode,
  values: MpcNodeOptionValues,
): Promise<WalletFinding[]> {
  const { absent } = node.keys.signer;
  const findings: WalletFinding[] = absent === undefined ? [] : [convertErrorToFinding('signing-key', 'error', absent)];
  const runCheck = async (
    code: WalletFinding['code'],
    epoch: number | undefined,
    severity: WalletFinding['severity'],
    check: () => Promise<readonly WalletFinding[]>,
  ): Promise<void> => {
    const checkFindings = await check().catch((error: unknown): WalletFinding[] => {
      rethrowUnexpected(error);
      if (error.code.startsWith('server-') || error.code === 'sealed') throw error;
      return [convertErrorToFinding(code, severity, error)];
    });
    findings.push(...checkFindings.map((one) => (epoch === undefined ? one : { ...one, epoch })));
  };
  await runCheck('node-state', undefined, 'error', async () => {
    const { current } = await readCommittedShareEpoch(loadedWallet.wallet, node);
    const isMember = current.members.includes(node.name);
    if (isMember) await runCheck('share', current.epoch, 'error', () => checkShare(loadedWallet.wallet, node, current));
    else findings.push(walletFinding('share', 'note', `this node holds no share of epoch ${current.epoch}`));
    for (const epoch of (await node.keys.epochs()).filter((one) => one < current.epoch).sort((a, b) => a - b)) {
      await runCheck('old-share', epoch, 'note', async () => {
        await readVerifiedShareHeader(loadedWallet.wallet, node, epoch);
        return [walletFinding('old-share', 'note', 'this old share is still stored, and was decrypted successfully')];
      });
    }
    if (isMember)
      await runCheck('backup', current.epoch, 'error', () =>
        checkBackups(context, loadedWallet, node, current, values),
      );
    return [];
  });
  return findings.map((one) => ({ ...one, node: node.name }));
}

function convertErrorToFinding(
  code: WalletFinding['code'],
  severity: WalletFinding['severity'],
  error: QuorateError,
): WalletFinding {
  return { code, severity, message: error.message, ...omitUndefined({ fix: error.hint }), error: error.code };
}

async function checkShare(wallet: Wallet, node: MpcNode, current: ShareEpochState): Promise<WalletFinding[]> {
  const check = await verifyStoredShare(wallet, node, current);
  const descriptions = {
    commitment: 'matches its commitment',
    verifier: 'was accepted by the verifier program',
    keyring: 'holds every key version that it lists',
    none: 'could not be checked for correctness',
  };
  return [walletFinding('share', 'ok', `its share was decrypted, and ${descriptions[check ?? 'none']}`)];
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
  if (plan === undefined || plan.folders.length === 0) {
    const message =
      'its backup was not verified, because quorate.yaml lists no backup folder: run quorate shares backup --to DIR';
    return listNodesWithoutBackup(wallet, current).includes(name) ? [] : [walletFinding('backup', 'note', message)];
  }
  if (wallet.kind === 'keyring')
    await assertNoLaterKeyringBackup(
      { name: wallet.name, node: name, committed: current.epoch },
      plan.folders.map(({ folder }) => folder),
    );
  const findings: WalletFinding[] = [];
  for (const { folder } of plan.folders) {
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
            ...walletFinding('backup', 'error', problem),
            fix: 'Run quorate shares backup to rewrite the backup while the share is still readable',
          }
        : walletFinding(
            'backup',
            offDisk ? 'ok' : 'note',
            `${validBackup.folder} matches its signed manifest${diskNote}`,
          ),
    );
  }
  return findings;
}
