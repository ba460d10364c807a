import { resolve } from 'node:path';
import type { RecoverNodeScript } from '../../../ceremony-protocol/scripts/recover-node.ts';
import { EXIT, QuorateError, rethrowUnexpected } from '../../../core/errors.ts';
import { BACKUP_SHARES_FILE, readBackupFile } from '../../../wallet/backup/manifest.ts';
import { decryptBackup } from '../../../wallet/backup/passphrase-pieces.ts';
import { checkBackupRestorable, restoreShare } from '../../../wallet/backup/restore.ts';
import { selectShareStatusStatementsToCopy } from '../../../wallet/shares/sync-share-status-statements.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { openAndRecordSamples } from '../restore-share/keyring-samples.ts';
import { type BackupWithPieces, collectPiecesOfAllBackups, countMissingPieces } from './collect-pieces.ts';
import { recordWalletCheck, toObstacle } from './recovery-context.ts';
import type { NodeWallet, ReplacementMachine } from './replacement-machine.ts';
import { logInAsNode } from './revoke-logins.ts';
import { reassessWallet } from './update-stores.ts';

export const SHARE_RESTORED_CHECK = 'share-restored';

interface WalletBackup extends BackupWithPieces {
  readonly target: NodeWallet;
}

/**
 * Collects the pieces of all lost shares, then decrypts and stores each share. A wallet that fails does not waste the
 * pieces of the others.
 * @throws QuorateError `ceremony-interrupted` if pieces are missing; the first error that a resume may overcome.
 */
export async function restoreBackups(
  script: RecoverNodeScript,
  run: CeremonyContext,
  machine: ReplacementMachine,
): Promise<void> {
  const backups: WalletBackup[] = [];
  for (const target of await machine.listWallets()) backups.push(...(await inspectWallet(run, machine, target)));
  const lost = backups.filter(({ isNeeded }) => isNeeded);
  if (lost.length === 0) {
    run.people.say('  No backup is decrypted, so no custodian is needed.');
    return;
  }
  const errors: QuorateError[] = [];
  try {
    await collectPiecesOfAllBackups(run, backups);
    machine.forgetLogins();
    for (const one of lost.filter((backup) => countMissingPieces(backup) === 0)) {
      await restoreOne(script, run, machine, one).catch(async (error: unknown) => {
        rethrowUnexpected(error);
        if (error.code === 'cancelled') throw error;
        await recordWalletCheck(run, SHARE_RESTORED_CHECK, one.target.name, toObstacle(error));
        // The same pieces would fail the same verification again.
        if (error.exit !== EXIT.unverified) errors.push(error);
      });
    }
  } finally {
    for (const { pieces } of lost) for (const piece of pieces.values()) piece.wipe();
  }
  if (errors[0] !== undefined) throw errors[0];
  const incomplete = lost.filter((one) => countMissingPieces(one) > 0).map(({ target }) => target.name);
  if (incomplete.length === 0) return;
  throw new QuorateError('ceremony-interrupted', `too few backup pieces were submitted for ${incomplete.join(', ')}`, {
    hint: 'Resume the ceremony. Pieces are never stored, so all pieces of these backups must be submitted again: at a terminal, with --share-file, or with --remote.',
  });
}

/** Returns the wallet's backup, if it has one of the committed epoch, and whether the node needs it. */
async function inspectWallet(
  run: CeremonyContext,
  machine: ReplacementMachine,
  target: NodeWallet,
): Promise<WalletBackup[]> {
  const { wallet, name } = target;
  const { source, statements, storeErrors } = await reassessWallet(run, machine, target);
  const node = await logInAsNode(run, machine, target);
  // The operator may have no access to this store.
  if (statements.length > 0) await node.store.publish(selectShareStatusStatementsToCopy(node.name, statements));
  // Keys in an HSM outlive the state file. The statements of all stores, or the latest backup, replace it.
  if (('signed' in source || storeErrors.size === 0) && (await node.state.read()) === undefined)
    await node.state.write({ committed: 0 });
  if (!('signed' in source)) return [];
  const { committed, isPresent } = await checkBackupRestorable(wallet, node, source.signed);
  const { epoch } = source.signed.manifest.header;
  if (committed > epoch) {
    await recordWalletCheck(run, SHARE_RESTORED_CHECK, name, {
      problem: `the newest backup is stale: it is from epoch ${epoch}, but epoch ${committed} is committed`,
      fix: `Find the backup of epoch ${committed}, and run: quorate node recover --node ${node.name} --wallet ${name} --backups DIR`,
    });
    return [];
  }
  if (isPresent)
    await recordWalletCheck(run, SHARE_RESTORED_CHECK, name, `epoch ${epoch} is intact, and is not restored`, {
      epoch,
    });
  return [{ ...source, target, node, pieces: new Map(), isNeeded: !isPresent }];
}

async function restoreOne(
  script: RecoverNodeScript,
  run: CeremonyContext,
  machine: ReplacementMachine,
  { target, folder, signed, pieces }: WalletBackup,
): Promise<void> {
  const { manifest } = signed;
  const { epoch } = manifest.header;
  const shares = await readBackupFile(folder, BACKUP_SHARES_FILE, manifest.shares);
  const salted = await decryptBackup(machine.openpgp, manifest, shares, [...pieces.values()]);
  try {
    const samples = Object.hasOwn(script.samples, target.name) ? script.samples[target.name] : undefined;
    if (samples !== undefined)
      await openAndRecordSamples(run, manifest.header, salted, resolve(run.scriptFolder, samples));
    await restoreShare(target.wallet, await logInAsNode(run, machine, target), manifest, salted);
  } finally {
    salted.fill(0);
  }
  const facts = { epoch, manifest: `sha256:${signed.hash}` };
  await recordWalletCheck(run, SHARE_RESTORED_CHECK, target.name, `epoch ${epoch} is restored from its backup`, facts);
}
