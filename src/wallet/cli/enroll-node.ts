import { readdir } from 'node:fs/promises';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import type { HsmPinOptionValues } from '../../hsm/cli/pin-options.ts';
import { ensureSigningKeyFile, openNodeKeyFiles, openNodeStateFile } from '../shares/node-key-files.ts';
import type { NodeSigner } from '../shares/signing.ts';
import {
  openNodeHsmSession,
  openSharedNodeHsmSession,
  saveNodeHsmToken,
  readNodeHsmToken,
  type HsmTokenOptionValues,
} from './hsm-token.ts';

interface NodeEnrollment {
  /** The public signing key. */
  readonly key: string;
  readonly made: boolean;
  /** The key's location, for messages. */
  readonly where: string;
}

/**
 * Ensures that the node has a signing key, and a state file for each wallet that it has not used before. Idempotent.
 * @throws QuorateError `file-exists` if the folder's keys are elsewhere; as `openNodeHsmSession`.
 */
export async function enrollNode(
  context: CommandContext,
  home: string,
  wallets: readonly string[],
  values: HsmTokenOptionValues & HsmPinOptionValues,
): Promise<NodeEnrollment> {
  await ensurePrivateFolder(home);
  const { signer, made, where, used } = await ensureSigningKey(context, home, wallets, values);
  // If epoch keys exist without a state file, the node's history is unknown. `node boot` explains how to recover.
  for (const wallet of wallets.filter((one) => !used.includes(one))) {
    const state = openNodeStateFile(home, wallet);
    if ((await state.read()) === undefined) await state.write({ committed: 0 });
  }
  return { key: signer.key, made, where };
}

/** Returns the public signing key of the node in `home`, or undefined if it has none. Creates nothing. */
export async function readNodeSigningKey(
  context: CommandContext,
  home: string,
  pin: HsmPinOptionValues,
): Promise<string | undefined> {
  const token = await readNodeHsmToken(home);
  const hsm = token && (await openSharedNodeHsmSession(context, token, pin));
  // The session stays open, so that the command asks for the PIN only once.
  if (hsm !== undefined) context.atEnd(hsm.close);
  // The signing key is the same for every wallet.
  const { signer } =
    hsm === undefined
      ? await openNodeKeyFiles(home, '', context.env['CREDENTIALS_DIRECTORY'])
      : await (await import('../shares/hsm-keys.ts')).openHsmNodeKeys(hsm.session, '');
  return signer.absent === undefined ? signer.key : undefined;
}

/** Ensures that the signing key exists: in an HSM token if one is given or was recorded earlier, or else in a file. */
async function ensureSigningKey(
  context: CommandContext,
  home: string,
  wallets: readonly string[],
  values: HsmTokenOptionValues & HsmPinOptionValues,
): Promise<Omit<NodeEnrollment, 'key'> & { readonly signer: NodeSigner; readonly used: readonly string[] }> {
  const hasTokenOption = [values.module, values.token, values.serial, values.slot].some((one) => one !== undefined);
  const recordedToken = await readNodeHsmToken(home);
  if (!hasTokenOption && recordedToken === undefined) {
    const enrolled = await ensureSigningKeyFile(home, context.env['CREDENTIALS_DIRECTORY']);
    const names = await readdir(home);
    const used = wallets.filter((wallet) => names.some((name) => name.startsWith(`${wallet}.epoch-`)));
    return { ...enrolled, where: home, used };
  }
  if (recordedToken === undefined && (await readdir(home)).includes('signing.key')) {
    throw new QuorateError('file-exists', `the node in ${home} already has its keys in files, not in an HSM`, {
      hint: 'Use a different --home folder, and pin the new key with quorate shares replace-key.',
    });
  }
  const { session, token, close } =
    hasTokenOption || recordedToken === undefined
      ? await openNodeHsmSession(context, values, values)
      : await openSharedNodeHsmSession(context, recordedToken, values);
  try {
    const { ensureHsmSigningKey, hasHsmShareEncryptionKeys } = await import('../shares/hsm-keys.ts');
    const enrolled = await ensureHsmSigningKey(session);
    await saveNodeHsmToken(home, token);
    const used: string[] = [];
    for (const wallet of wallets) if (await hasHsmShareEncryptionKeys(session, wallet)) used.push(wallet);
    return { ...enrolled, where: `token "${token.label}"`, used };
  } finally {
    close();
  }
}
