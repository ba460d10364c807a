import { resolve } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import { readBackupFile, readBackupManifest, BACKUP_SHARES_FILE } from '../../wallet/backup/manifest.ts';
import { isForFormerCustodians } from '../../wallet/backup/outdated-backup.ts';
import { decryptBackup } from '../../wallet/backup/passphrase-pieces.ts';
import {
  checkBackupRestorable,
  completeTrialRestore,
  restoreShare,
  type BackupRestoreState,
  stageShareFromBackup,
} from '../../wallet/backup/restore.ts';
import { verifyShareCommitment } from '../../wallet/shares/feldman-commitment.ts';
import { stripShareSalt } from '../../wallet/shares/envelope.ts';
import { failedCheck, type PreflightFinding, preflightNotice, passedCheck } from '../preflight/findings.ts';
import type {
  CeremonyKind,
  PreflightContext,
  CeremonyContext,
  CeremonyStep,
  MpcWalletNode,
} from '../engine/ceremony-kind.ts';
import { findRecordedChecks } from '../../record/events.ts';
import { collectBackupPassphrasePieces, type ShareBackupSource } from './restore-share/collect-backup-passphrase.ts';
import { checkKeyringRestore } from './restore-share/keyring-checks.ts';
import { openAndRecordSamples } from './restore-share/keyring-samples.ts';
import { type RestoreMpcShareScript, RESTORE_SHARE_FORMAT } from '../../ceremony-protocol/scripts/restore-share.ts';

/** Restores an MPC node's key share from its backup, on that node. No other node's share is involved. */
export const restoreMpcShareCeremony: CeremonyKind<RestoreMpcShareScript> = {
  ...RESTORE_SHARE_FORMAT,
  preflight,
  steps: (script) => (script.trial ? [decryptBackupStep(script)] : [decryptBackupStep(script), readBackStep(script)]),
};

const BACKUP_DECRYPTED_CHECK = 'backup-opened';
const READ_BACK_CHECK = 'share-read-back';

type RestoreTarget = ShareBackupSource & MpcWalletNode & BackupRestoreState & { readonly shares: Uint8Array };

/** Verifies the backup and compares it with the MPC node. Every step calls this, because a ceremony can be resumed. */
async function inspectBackup(script: RestoreMpcShareScript, run: PreflightContext): Promise<RestoreTarget> {
  if (run.walletNode === undefined) throw new QuorateError('usage', 'this ceremony must run on the MPC node itself');
  const folder = resolve(run.scriptFolder, script.backup);
  const signed = await readBackupManifest(folder);
  const home = script.home && resolve(run.scriptFolder, script.home);
  const walletNode = await run.walletNode({ wallet: script.wallet, node: script.node, home });
  const state = await checkBackupRestorable(walletNode.wallet, walletNode.node, signed);
  return {
    ...walletNode,
    ...state,
    folder,
    signed,
    shares: await readBackupFile(folder, BACKUP_SHARES_FILE, signed.manifest.shares),
  };
}

async function preflight(script: RestoreMpcShareScript, run: PreflightContext): Promise<PreflightFinding[]> {
  const target = await inspectBackup(script, run);
  const { header, threshold, custodians, created } = target.signed.manifest;
  const signerCount = custodians.filter(({ ssh }) => ssh !== undefined).length;
  const creationSummary = `created on ${created.slice(0, 10)} for ${threshold} of ${custodians.length} custodians`;
  return [
    passedCheck(
      'manifest',
      `${header.node} signed this backup of key share epoch ${header.epoch}, ${creationSummary}; its ${BACKUP_SHARES_FILE} is intact`,
    ),
    target.cluster === script.cluster
      ? passedCheck('cluster', `${script.node} stores its shares in the cluster ${script.cluster}`)
      : failedCheck(
          'cluster',
          `${script.node} does not store its shares in the cluster ${script.cluster}`,
          "Set cluster in the ceremony script to the cluster that stores the MPC node's key shares.",
        ),
    ...(run.remote !== undefined && signerCount < threshold
      ? [
          failedCheck(
            'ssh-keys',
            `only ${signerCount} custodians have an SSH key, which is needed to sign a remote submission`,
            'Omit --remote, and have the custodians enter their pieces of the backup passphrase on the MPC node.',
          ),
        ]
      : []),
    ...(script.trial ? listTrialNotices(target) : checkShareIsLost(script, target)),
    ...(script.trial || !target.isPresent ? checkBackupEpoch(script, target) : []),
    ...(await checkKeyringRestore(script, run, target)),
  ];
}

function listTrialNotices({ wallet, signed }: RestoreTarget): PreflightFinding[] {
  const formerCustodians =
    'This backup was not created for the custodians in quorate.yaml, so the trial says nothing about their backup.';
  return [
    preflightNotice('trial', 'This is a trial run: the share is decrypted and verified, but not stored.'),
    ...(isForFormerCustodians(wallet, signed.manifest) ? [preflightNotice('custodians', formerCustodians)] : []),
  ];
}

function checkShareIsLost(
  script: RestoreMpcShareScript,
  { signed, committed, isPresent }: RestoreTarget,
): PreflightFinding[] {
  const { epoch } = signed.manifest.header;
  if (isPresent && epoch < committed) {
    const fix = `Revert the other MPC nodes to the same key share version (epoch). Then run quorate shares refresh ${script.wallet} on all nodes.`;
    return [failedCheck('share-lost', `${script.node} has already reverted to its key share of epoch ${epoch}`, fix)];
  }
  if (isPresent) {
    return [
      failedCheck(
        'share-lost',
        `${script.node} can still read the key share that this backup holds, so there is nothing to restore`,
        'To test the backup, use --trial.',
      ),
    ];
  }
  return [];
}

function checkBackupEpoch(
  script: RestoreMpcShareScript,
  { signed, committed, isInStore }: RestoreTarget,
): PreflightFinding[] {
  const { epoch, versions } = signed.manifest.header;
  if (script['go-back']) {
    return epoch < committed
      ? [
          passedCheck(
            'epoch',
            `the MPC nodes ${script.trial ? 'can revert' : 'revert'} from key share epoch ${committed} to the earlier epoch ${epoch}`,
          ),
        ]
      : [
          failedCheck(
            'epoch',
            `the backup's key share epoch ${epoch} is not earlier than the epoch that the MPC nodes have committed`,
            'Omit --go-back.',
          ),
        ];
  }
  if (epoch < committed) {
    const fix = `Use the backup of the current epoch (version of the key shares), ${committed}. If there is none, all MPC nodes must revert to this backup's epoch: use --go-back.`;
    return [
      failedCheck(
        'epoch',
        `this backup is from key share epoch ${epoch}, but the MPC nodes have committed epoch ${committed}`,
        fix,
      ),
    ];
  }
  const fix =
    versions === undefined
      ? `Have an operator run quorate shares refresh ${script.wallet}. If every MPC node's KV store is lost, override this check with --accept.`
      : "Only its backups show a keyring's latest epoch. If no copy has a later one, add --accept commit-record --reason TEXT.";
  return [
    isInStore
      ? passedCheck('commit-record', `key share epoch ${epoch} is the current one according to the MPC node's KV store`)
      : failedCheck(
          'commit-record',
          `the MPC node's KV store does not record key share epoch ${epoch} as committed, so a later epoch may exist`,
          fix,
        ),
  ];
}

/** Collects the pieces, then decrypts and stores the share. This is one step because both exist only in memory. */
function decryptBackupStep(script: RestoreMpcShareScript): CeremonyStep {
  const outcome = script.trial
    ? 'checked'
    : script['go-back']
      ? 'stored as a pending new key share version'
      : 'stored again';
  return {
    id: 'open',
    title: `custodians submit their pieces of the backup passphrase; the share is decrypted and ${outcome}`,
    who: 'custodians',
    done: async (run) =>
      findRecordedChecks(run.events, BACKUP_DECRYPTED_CHECK).length > 0 &&
      (script.trial || (await inspectBackup(script, run)).isPresent),
    async run(run) {
      const pieces = new Map<string, Secret>();
      let saltedShare: Uint8Array | undefined;
      try {
        await collectBackupPassphrasePieces(run, await inspectBackup(script, run), pieces);
        // The node's token may have expired while the custodians submitted their pieces.
        const target = await inspectBackup(script, run);
        saltedShare = await decryptBackup(target.openpgp, target.signed.manifest, target.shares, [...pieces.values()]);
        if (script.samples !== undefined)
          await openAndRecordSamples(
            run,
            target.signed.manifest.header,
            saltedShare,
            resolve(run.scriptFolder, script.samples),
          );
        // The recorded check completes a trial, so everything that can fail comes first.
        if (script.trial) {
          const trial = { custodians: [...pieces.keys()], goesBack: script['go-back'] };
          await completeTrialRestore(target.wallet, target.node, target.signed, saltedShare, trial);
        }
        await recordBackupDecrypted(run, target, saltedShare);
        if (script.trial) return;
        const store = script['go-back'] ? stageShareFromBackup : restoreShare;
        await store(target.wallet, target.node, target.signed.manifest, saltedShare);
      } finally {
        saltedShare?.fill(0);
        for (const piece of pieces.values()) piece.wipe();
      }
    },
  };
}

async function recordBackupDecrypted(
  run: CeremonyContext,
  { signed }: RestoreTarget,
  saltedShare: Uint8Array,
): Promise<void> {
  const { header } = signed.manifest;
  const commitment = await verifyShareCommitment(header, stripShareSalt(saltedShare));
  const finding = `the backup holds the key share that the MPC node ${header.node} stored for key share epoch ${header.epoch}`;
  const facts = { wallet: header.wallet, epoch: header.epoch, manifest: `sha256:${signed.hash}`, commitment };
  await run.record({ event: 'check', code: BACKUP_DECRYPTED_CHECK, ok: true, finding, facts });
  run.people.say(`  ${finding}`);
}

function readBackStep(script: RestoreMpcShareScript): CeremonyStep {
  return {
    id: 'read-back',
    title: 'read the key share back from the KV store, and decrypt it as the MPC node does at boot',
    who: 'administrator',
    done: (run) => findRecordedChecks(run.events, READ_BACK_CHECK).length > 0,
    async run(run) {
      const {
        isPresent,
        signed,
        wallet: { kind },
      } = await inspectBackup(script, run);
      if (!isPresent) {
        throw new QuorateError('share-undecryptable', `${script.node} cannot read the share that was just stored`, {
          hint: "Find out what else writes to the MPC node's KV store, then resume the ceremony.",
        });
      }
      const { epoch } = signed.manifest.header;
      await run.record({
        event: 'check',
        code: READ_BACK_CHECK,
        ok: true,
        finding: `${script.node} can read its key share of epoch ${epoch}`,
      });
      const { wallet, node } = script;
      if (kind === 'keyring') {
        run.people.say(
          script['go-back']
            ? `  Next, commit and back up the keyring: quorate shares refresh ${wallet} --node ${node}`
            : `  Next, start ${node}. If its old disk may be compromised, rotate the keyring, and reseal the records.`,
        );
        return;
      }
      run.people.say(
        script['go-back']
          ? `  Next, revert every other MPC node to key share version (epoch) ${epoch} too, with quorate shares revert or quorate shares restore --go-back. ` +
              `Then run quorate shares refresh ${wallet} on every MPC node, and have an operator run it too.`
          : `  Next, start ${node}, sign a test message, and refresh the shares with the MPC program.`,
      );
    },
  };
}
