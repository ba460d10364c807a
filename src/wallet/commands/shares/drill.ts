import { dirname, resolve } from 'node:path';
import { defineCommand } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { announceGpgPrompt, withSshPassphrasePrompts } from '../../../cli/terminal/passphrase-prompts.ts';
import type { Config } from '../../../config/config.ts';
import { getEvidencePolicy } from '../../../config/readiness.ts';
import { EXIT, type ExitStatus, QuorateError } from '../../../core/errors.ts';
import { isEvidenceCurrent } from '../../../core/evidence.ts';
import { formatCount, formatRelativePath, formatTable, wrapLines } from '../../../core/text-layout.ts';
import { readBackupDrills, recordBackupDrill } from '../../backup/drill.ts';
import {
  findCorruptBackupFiles,
  getPassphrasePiecePath,
  readBackupFile,
  readBackupManifest,
  type SignedBackupManifest,
  verifyBackupManifest,
} from '../../backup/manifest.ts';
import { findLaterBackedUpEpoch, isForFormerCustodians } from '../../backup/outdated-backup.ts';
import { findBackupCustodian, identifyPassphrasePieceOwner } from '../../backup/passphrase-pieces.ts';
import type { Wallet } from '../../shares/share-version-state.ts';
import { buildWalletFromConfig } from '../../shares/wallet-from-config.ts';
import { getNodeWallet } from '../../shares/node-sets.ts';

/** `quorate shares drill BACKUP`: tests that one custodian can decrypt their piece. The pieces are never combined. */
export const command = defineCommand({
  arguments: [
    {
      name: 'BACKUP',
      description:
        "backup folder; a custodian needs only the manifest and the file with their piece of the backup's passphrase",
    },
  ],
  options: {
    as: { value: 'NAME', description: 'your custodian name; omit it to check the recorded backup drills' },
    key: {
      value: 'FILE',
      description: 'your SSH key for signing the drill record: a private key, or the public key of a key in ssh-agent',
    },
  },
  examples: [
    {
      command: 'quorate shares drill "$BACKUP_DIR" --as Ann --key ~/.ssh/id_ed25519',
      text: 'decrypt and verify your passphrase piece, and sign a dated drill record',
    },
    {
      command: 'quorate shares drill treasury-north-epoch-2-5c1f09aa',
      text: 'exit 5 if the backup is outdated, or too few custodians have a recent drill',
    },
  ],
  async run(context, values, [path = '']) {
    if (values.as === undefined && values.key !== undefined) throw new QuorateError('usage', '--key requires --as');
    const folder = resolve(context.cwd, path);
    const signed = await readBackupManifest(folder);
    const { wallet: name } = signed.manifest.header;
    const config = await context.config();
    const walletConfig = config?.wallets[name];
    let outdated: string | undefined;
    if (config !== undefined && walletConfig !== undefined) {
      const wallet = getNodeWallet(buildWalletFromConfig(name, walletConfig), signed.manifest.header.node);
      verifyBackupManifest(wallet, signed);
      outdated = await explainOutdatedBackup(config, wallet, folder, signed);
    } else if (values.as !== undefined) {
      context.output.warn(
        `the backup manifest's signature was not checked: there is no quorate.yaml with the wallet ${name}`,
      );
    } else {
      throw new QuorateError(
        'usage',
        `checking the custodians' drill records requires a quorate.yaml that defines the wallet ${name}`,
        {
          hint: "Specify quorate.yaml with --config: its signing keys authenticate the backup manifest and the custodians' keys.",
        },
      );
    }
    if (values.as === undefined) return checkDrills(context, folder, signed, outdated);
    if (outdated !== undefined)
      context.output.warn(`this backup is outdated, because ${outdated}. Ask for the current backup.`);
    return drill(context, folder, signed, values.as, values.key && resolve(context.cwd, values.key));
  },
});

/** Returns the change that has outdated a backup, as far as this machine's files show. */
async function explainOutdatedBackup(
  config: Config,
  wallet: Wallet,
  folder: string,
  { manifest }: SignedBackupManifest,
): Promise<string | undefined> {
  const { node, epoch } = manifest.header;
  if (isForFormerCustodians(wallet, manifest))
    return `quorate.yaml no longer lists its custodians and threshold for ${node}`;
  const copies = config.wallets[wallet.name]?.nodes[node]?.backup?.copies ?? [];
  const folders = [dirname(folder), ...copies.map((copy) => resolve(config.folder, copy.folder))];
  const laterEpoch = await findLaterBackedUpEpoch(wallet, epoch, folders);
  return laterEpoch === undefined ? undefined : `the nodes have since committed epoch ${laterEpoch}`;
}

async function drill(
  context: CommandContext,
  folder: string,
  signed: SignedBackupManifest,
  name: string,
  key: string | undefined,
): Promise<undefined> {
  const { signal } = context;
  const { gpg, sshKeygen } = await context.programs();
  const custodian = findBackupCustodian(signed.manifest, name);
  if (key !== undefined && (await sshKeygen.fingerprint(key, signal)) !== custodian.ssh) {
    if (custodian.ssh === undefined) {
      throw new QuorateError('key-unusable', `the backup lists no SSH key for ${custodian.name}`, {
        hint: 'Omit --key, and add "ssh:" to the custodian in quorate.yaml for the next backup.',
      });
    }
    throw new QuorateError('key-unusable', `this SSH key does not match ${custodian.name}'s key in the backup`, {
      hint: `Use the key with the fingerprint ${custodian.ssh}.`,
    });
  }
  announceGpgPrompt(context, { owner: custodian.name, object: 'the backup piece' });
  const piece = await gpg.decrypt(
    await readBackupFile(folder, getPassphrasePiecePath(custodian.name), custodian.encrypted),
    {
      signal,
    },
  );
  try {
    identifyPassphrasePieceOwner(signed.manifest, piece, custodian.name);
  } finally {
    piece.wipe();
  }
  const signer = withSshPassphrasePrompts(context, sshKeygen, { owner: custodian.name, object: 'the drill' });
  const file =
    key && (await recordBackupDrill(folder, signed, custodian, (request) => signer.sign({ ...request, key, signal })));
  const { wallet, node, epoch } = signed.manifest.header;
  context.output.result({ wallet, node, epoch, custodian: custodian.name, file: file ?? null }, () => [
    `${custodian.name} can decrypt their piece of ${node}'s backup passphrase (epoch ${epoch})`,
    ...(file === undefined
      ? ['The backup drill was not recorded. Use --key to sign and record it.']
      : [
          "Copy this file and its .sig file to the backup's drills folder:",
          `  ${formatRelativePath(context.cwd, file)}`,
        ]),
  ]);
  return undefined;
}

async function checkDrills(
  context: CommandContext,
  folder: string,
  signed: SignedBackupManifest,
  outdated: string | undefined,
): Promise<ExitStatus> {
  const policy = getEvidencePolicy(await context.config());
  const { last, invalid } = await readBackupDrills(folder, signed, (await context.programs()).sshKeygen);
  const { header, threshold } = signed.manifest;
  const custodians = signed.manifest.custodians.map(({ name, ssh }) => {
    const drilled = last.get(name);
    const isCurrent = isEvidenceCurrent({ kind: 'drill', time: drilled }, policy);
    return { name, drilled: drilled ?? null, current: isCurrent, canSign: ssh !== undefined };
  });
  const damaged = await findCorruptBackupFiles(folder, signed);
  const count = custodians.filter(({ current }) => current).length;
  const { wallet, node, epoch } = header;
  context.output.result(
    { wallet, node, epoch, threshold, custodians, invalid, damaged, outdated: outdated ?? null },
    () => [
      ...formatTable(
        custodians.map(({ name, drilled, canSign }) => [
          name,
          drilled?.slice(0, 10) ?? (canSign ? 'never' : 'has no SSH key'),
        ]),
        ['custodian', 'last drill'],
      ),
      ...invalid.map((file) => `not a validly signed drill record for this backup: ${JSON.stringify(file)}`),
      ...damaged,
      '',
      `${count} of ${custodians.length} custodians completed a backup drill within ${formatCount(policy.maxAgeDays.drill, 'day', 'days')}; ${threshold} are required`,
      ...wrapLines(
        outdated === undefined
          ? `No server was asked whether epoch ${epoch} is still current: see quorate shares status.`
          : `This backup is outdated, because ${outdated}. Run the drills on the current backup, which quorate shares backup names.`,
      ),
    ],
  );
  const isSound = outdated === undefined && invalid.length + damaged.length === 0;
  return count >= threshold && isSound ? EXIT.done : EXIT.unverified;
}
