import { resolve } from 'node:path';
import { defineCommand } from '../../../cli/command.ts';
import type { Context } from '../../../cli/context.ts';
import { announceGpg, promptingSshKeygen } from '../../../cli/terminal/key-prompts.ts';
import { EXIT, type Exit, QuorateError } from '../../../core/errors.ts';
import { shownPath, tableLines } from '../../../core/layout.ts';
import { readDrills, recordDrill } from '../../backup/drill.ts';
import {
  findDamage,
  pieceFile,
  readBackupFile,
  readManifest,
  type SignedManifest,
  verifyManifest,
} from '../../backup/manifest.ts';
import { findCustodian, identifyPiece } from '../../backup/pieces.ts';
import { pinnedWallet } from '../../shares/pinned-wallet.ts';

const MAX_DRILL_AGE_MS = 366 * 24 * 60 * 60 * 1000;

/** `quorate shares drill BACKUP`: a custodian proves alone that they can read their piece. Nothing is put together. */
export const command = defineCommand({
  arguments: [
    { name: 'BACKUP', description: 'the folder of a backup; a custodian needs its manifest and their piece' },
  ],
  options: {
    as: { value: 'NAME', description: 'your name as a custodian; without it, the drills so far are checked' },
    key: {
      value: 'FILE',
      description: 'your SSH key, which signs the drill: private, or the public half of one in ssh-agent',
    },
  },
  examples: [
    {
      command: 'quorate shares drill treasury-north-epoch-2-5c1f09aa --as Ann --key ~/.ssh/id_ed25519',
      text: 'decrypts your piece with gpg, compares it, and signs that with the date',
    },
    {
      command: 'quorate shares drill treasury-north-epoch-2-5c1f09aa',
      text: 'exit 5 unless a threshold of custodians has drilled within a year',
    },
  ],
  async run(context, values, [path = '']) {
    if (values.as === undefined && values.key !== undefined) throw new QuorateError('usage', '--key goes with --as');
    const folder = resolve(context.cwd, path);
    const signed = await readManifest(folder);
    const { wallet: name } = signed.manifest.header;
    const config = (await context.config())?.wallets[name];
    if (config !== undefined) verifyManifest(pinnedWallet(name, config), signed);
    else if (values.as !== undefined) {
      context.output.warn(`the manifest's signature was not checked: there is no quorate.yaml with the wallet ${name}`);
    } else {
      throw new QuorateError('usage', `checking drills needs a quorate.yaml with the wallet ${name}`, {
        hint: "Its signing keys show that the manifest, and with it the custodians' keys, are genuine.",
      });
    }
    return values.as === undefined
      ? checkDrills(context, folder, signed)
      : drill(context, folder, signed, values.as, values.key && resolve(context.cwd, values.key));
  },
});

async function drill(
  context: Context,
  folder: string,
  signed: SignedManifest,
  name: string,
  key: string | undefined,
): Promise<undefined> {
  const { signal } = context;
  const { gpg, sshKeygen } = await context.programs();
  const custodian = findCustodian(signed.manifest, name);
  if (key !== undefined && (await sshKeygen.fingerprint(key, signal)) !== custodian.ssh) {
    throw new QuorateError('key-unusable', `this is not the SSH key that the backup has for ${custodian.name}`, {
      hint:
        custodian.ssh === undefined
          ? 'It has none. Leave --key out, and add "ssh:" to the custodian in quorate.yaml for the next backup.'
          : `Its fingerprint is ${custodian.ssh}.`,
    });
  }
  announceGpg(context, { owner: custodian.name, object: 'the backup piece' });
  const piece = await gpg.decrypt(await readBackupFile(folder, pieceFile(custodian.name), custodian.encrypted), {
    signal,
  });
  try {
    identifyPiece(signed.manifest, piece, custodian.name);
  } finally {
    piece.wipe();
  }
  const signer = promptingSshKeygen(context, sshKeygen, { owner: custodian.name, object: 'the drill' });
  const file =
    key && (await recordDrill(folder, signed, custodian, (request) => signer.sign({ ...request, key, signal })));
  const { wallet, node, epoch } = signed.manifest.header;
  context.output.result({ wallet, node, epoch, custodian: custodian.name, file: file ?? null }, () => [
    `${custodian.name} can read their piece of the backup of ${node}, epoch ${epoch}`,
    ...(file === undefined
      ? ['Nothing was recorded: --key signs the drill.']
      : ['Hand in this file and its .sig, for the drills folder of the backup:', `  ${shownPath(context.cwd, file)}`]),
  ]);
  return undefined;
}

async function checkDrills(context: Context, folder: string, signed: SignedManifest): Promise<Exit> {
  const { last, invalid } = await readDrills(folder, signed, (await context.programs()).sshKeygen);
  const { header, threshold } = signed.manifest;
  const custodians = signed.manifest.custodians.map(({ name, ssh }) => {
    const drilled = last.get(name);
    const isCurrent = drilled !== undefined && Date.now() - Date.parse(drilled) <= MAX_DRILL_AGE_MS;
    return { name, drilled: drilled ?? null, current: isCurrent, canSign: ssh !== undefined };
  });
  const damaged = await findDamage(folder, signed);
  const count = custodians.filter(({ current }) => current).length;
  const { wallet, node, epoch } = header;
  context.output.result({ wallet, node, epoch, threshold, custodians, invalid, damaged }, () => [
    ...tableLines(
      custodians.map(({ name, drilled, canSign }) => [
        name,
        drilled?.slice(0, 10) ?? (canSign ? 'never' : 'has no SSH key'),
      ]),
      ['custodian', 'last drill'],
    ),
    ...invalid.map((file) => `not a signed drill of this backup: ${JSON.stringify(file)}`),
    ...damaged,
    '',
    `${count} of ${custodians.length} custodians have drilled within a year; ${threshold} are needed`,
  ]);
  return count >= threshold && invalid.length + damaged.length === 0 ? EXIT.done : EXIT.unverified;
}
