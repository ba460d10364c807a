import { dirname, resolve } from 'node:path';
import type { RestoreMpcShareScript } from '../../../ceremony-protocol/scripts/restore-share.ts';
import { QuorateError } from '../../../core/errors.ts';
import { findLaterBackedUpEpoch } from '../../../wallet/backup/outdated-backup.ts';
import { listLiveVersions } from '../../../wallet/keyring/keys.ts';
import { computeWalletState } from '../../../wallet/shares/share-version-state.ts';
import type { MpcWalletNode, PreflightContext } from '../../engine/ceremony-kind.ts';
import { failedCheck, type PreflightFinding } from '../../preflight/findings.ts';
import type { ShareBackupSource } from './collect-backup-passphrase.ts';
import { readSamplesFile } from './keyring-samples.ts';

/**
 * Checks the restore of a keyring. No other node witnesses its epochs, and an earlier one lacks keys that are in use.
 * @throws QuorateError `usage` for samples without a keyring, and for a keyring's trial without samples.
 */
export async function checkKeyringRestore(
  script: RestoreMpcShareScript,
  { scriptFolder }: PreflightContext,
  { wallet, node, signed, folder, backupFolders }: ShareBackupSource & MpcWalletNode,
): Promise<PreflightFinding[]> {
  if (wallet.kind !== 'keyring') {
    if (script.samples === undefined) return [];
    throw new QuorateError('usage', `${wallet.name} is a wallet, and only a keyring has samples`, {
      hint: 'Omit --samples.',
    });
  }
  const { header } = signed.manifest;
  if (script.samples !== undefined) await readSamplesFile(resolve(scriptFolder, script.samples));
  else if (script.trial && listLiveVersions(header).some(({ imported }) => !imported)) {
    throw new QuorateError('usage', "a keyring's trial restore must open records from the node's database", {
      hint: 'Have the MPC program write some of its sealed records to a file, and add --samples FILE.',
    });
  }
  const findings: PreflightFinding[] = [];
  const later = await findLaterBackedUpEpoch(wallet, header.epoch, [...backupFolders, dirname(folder)]);
  if (later !== undefined) {
    findings.push(
      failedCheck(
        'later-backup',
        `this backup is from epoch ${header.epoch}, but ${node.name} has a backup of epoch ${later}`,
        `Use the backup of epoch ${later}: the earlier one may lack keys that have sealed records.`,
      ),
    );
  }
  const { epochs, committed } = computeWalletState(wallet, await node.store.statements());
  if (script['go-back'] && epochs.get(committed)?.backups.has(node.name) === true) {
    findings.push(
      failedCheck(
        'go-back',
        `the committed epoch ${committed} was backed up, so its newest key may have sealed records`,
        `Find and restore the backup of epoch ${committed}. After --go-back, those records cannot be opened.`,
      ),
    );
  }
  return findings;
}
