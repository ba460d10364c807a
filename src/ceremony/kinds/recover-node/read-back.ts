import { EXIT, rethrowUnexpected } from '../../../core/errors.ts';
import { WALLET_RECOVERED_CHECK } from '../../../record/node-recovery-results.ts';
import { publishBackupReport } from '../../../wallet/shares/backup-reports.ts';
import type { MpcNode } from '../../../wallet/shares/mpc-node-types.ts';
import { readCommittedShareEpoch, saveCommittedShareEpoch } from '../../../wallet/shares/node-state.ts';
import type { ShareEpochState } from '../../../wallet/shares/share-version-state.ts';
import {
  findShareLossError,
  publishShareAcknowledgement,
  reportShareLostOrRestored,
} from '../../../wallet/shares/stored-share.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { assessWallet } from './assess-wallet.ts';
import { recordNextSteps } from './next-steps.ts';
import { findWalletCheck, type Obstacle, recordWalletCheck, toObstacle } from './recovery-context.ts';
import type { NodeWallet, ReplacementMachine } from './replacement-machine.ts';
import { SHARE_RESTORED_CHECK } from './restore-backups.ts';
import { LOGIN_REVOKED_CHECK, logInAsNode, replaceSecretIds } from './revoke-logins.ts';
import { copyStatements } from './update-stores.ts';

/** Reads each wallet's share, backups and SecretIDs back, and records the results and the next steps. */
export async function readBackWallets(run: CeremonyContext, machine: ReplacementMachine): Promise<void> {
  const targets = await machine.listWallets();
  const notRelayed: string[] = [];
  for (const target of targets) {
    const { name } = target;
    const node = await logInAsNode(run, machine, target);
    const obstacles = await readBackShare(run, machine, target, node);
    const failed = await copyStatements(machine, { target, statements: await node.store.statements() });
    if (failed.some((one) => one !== node.name)) notRelayed.push(name);
    // A snapshot may have revived an old SecretID in the meantime, and the node needs an unused one to boot.
    await replaceSecretIds(run, machine, target);
    obstacles.push(...readFailure(run, LOGIN_REVOKED_CHECK, name));
    for (const obstacle of obstacles) await recordWalletCheck(run, WALLET_RECOVERED_CHECK, name, obstacle);
    if (obstacles.length === 0) await recordWalletCheck(run, WALLET_RECOVERED_CHECK, name, 'recovered');
  }
  await recordNextSteps(run, machine.node, targets, notRelayed);
}

/** Decrypts the share as a boot does, tells the other nodes the result, and renews the backup report. */
async function readBackShare(
  run: CeremonyContext,
  machine: ReplacementMachine,
  target: NodeWallet,
  node: MpcNode,
): Promise<Obstacle[]> {
  const { wallet, name } = target;
  const explain = async (fallback: Obstacle): Promise<Obstacle[]> => {
    const { source } = await assessWallet(machine, target);
    return ['signed' in source ? (readFailure(run, SHARE_RESTORED_CHECK, name)[0] ?? fallback) : source];
  };
  try {
    return await node.state.exclusively(async () => {
      const { current } = await readCommittedShareEpoch(wallet, node);
      const lossError = await findShareLossError(wallet, node, current);
      const isMember = current.members.includes(node.name);
      if (isMember) await reportShareLostOrRestored(wallet, node, current, lossError === undefined);
      if (lossError !== undefined) return explain(toObstacle(lossError));
      await saveCommittedShareEpoch(node, current);
      await publishShareAcknowledgement(wallet, node, current);
      const { epoch } = current;
      await recordWalletCheck(run, 'share-read-back', name, `${node.name} can read epoch ${epoch}`, { epoch });
      return renewBackupReport(run, target, node, current);
    });
  } catch (error) {
    rethrowUnexpected(error);
    if (error.code === 'epoch-uncommitted' || error.code === 'wallet-retired') return explain(toObstacle(error));
    // After other errors, such as an unreachable server, the ceremony can be resumed.
    if (error.exit !== EXIT.unverified) throw error;
    return [toObstacle(error)];
  }
}

async function renewBackupReport(
  run: CeremonyContext,
  { name, wallet, nodeConfig }: NodeWallet,
  node: MpcNode,
  current: ShareEpochState,
): Promise<Obstacle[]> {
  if (nodeConfig.backup === undefined || node.backUp === undefined) return [];
  try {
    const report = await node.backUp(current);
    await publishBackupReport(wallet, node, report);
    const facts = { copies: report.copies.length };
    await recordWalletCheck(run, 'backup-read-back', name, 'every copy of the backup was read back', facts);
    return [];
  } catch (error) {
    rethrowUnexpected(error);
    if (error.code === 'cancelled') throw error;
    const fix = `Fix this, and run: quorate shares backup ${name} --node ${node.name}`;
    return [{ problem: `the node can start, but its backup is incomplete: ${error.message}`, fix }];
  }
}

function readFailure(run: CeremonyContext, code: string, wallet: string): Obstacle[] {
  const check = findWalletCheck(run, code, wallet);
  return check?.ok === false ? [{ problem: check.finding, fix: check.mend ?? '' }] : [];
}
