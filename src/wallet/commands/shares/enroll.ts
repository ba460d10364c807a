import { readdir } from 'node:fs/promises';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { ensurePrivateFolder } from '../../../core/files/make-folder.ts';
import { ensureSigningKeyFile, openNodeStateFile } from '../../shares/node-key-files.ts';
import type { NodeSigner } from '../../shares/signing.ts';
import { isWalletName } from '../../shares/sign-and-parse-status-statement.ts';
import { defineCommand } from '../../../cli/command.ts';
import { hsmTokenOptions } from '../../../hsm/cli/open-session.ts';
import { hsmPinOptions, type HsmPinOptionValues } from '../../../hsm/cli/pin-options.ts';
import {
  openNodeHsmSession,
  saveNodeHsmToken,
  readNodeHsmToken,
  type HsmTokenOptionValues,
} from '../../cli/hsm-token.ts';
import { resolveMpcNodeHomeFolder, nodeOptions } from '../../cli/load-wallet.ts';

/** `quorate shares enroll WALLET`: creates the node's signing key, in a file or an HSM, and prints the key to pin. */
export const command = defineCommand({
  arguments: [{ name: 'WALLET', description: 'the wallet that this MPC node will join' }],
  options: { home: nodeOptions.home, ...hsmTokenOptions, ...hsmPinOptions },
  examples: [
    {
      command: 'quorate shares enroll treasury',
      text: 'on the node: create its signing key; print the public key for quorate.yaml',
    },
    {
      command: 'quorate shares enroll treasury --module ./hsm.so --token node --pin-file pin',
      text: "create the node's keys in its HSM, which they never leave",
    },
  ],
  async run(context, values, [wallet = '']) {
    if (!isWalletName(wallet)) {
      throw new QuorateError('usage', 'a wallet name may contain only lowercase letters, digits and dashes');
    }
    const home = resolveMpcNodeHomeFolder(context, values.home);
    await ensurePrivateFolder(home);
    const { signer, made, where, used } = await enroll(context, home, wallet, values);
    const state = openNodeStateFile(home, wallet);
    // If epoch keys exist without a state file, the node's history is unknown. `node boot` explains how to recover.
    if (!used && (await state.read()) === undefined) await state.write({ committed: 0 });
    context.output.result({ wallet, home, signingKey: signer.key, made }, () => [
      made ? `created a signing key in ${where}` : `${where} already has a signing key`,
      'If this key replaces a lost one, run quorate shares replace-key. For a new',
      "wallet, add this line to the node's entry in quorate.yaml, on every machine:",
      `signing-key: ${signer.key}`,
    ]);
    return undefined;
  },
});

/** Ensures that the signing key exists: in an HSM token if one is given or was recorded earlier, or else in a file. */
async function enroll(
  context: CommandContext,
  home: string,
  wallet: string,
  values: HsmTokenOptionValues & HsmPinOptionValues,
): Promise<{ readonly signer: NodeSigner; readonly made: boolean; readonly where: string; readonly used: boolean }> {
  const hasTokenOption = [values.module, values.token, values.serial, values.slot].some((one) => one !== undefined);
  const recordedToken = await readNodeHsmToken(home);
  if (!hasTokenOption && recordedToken === undefined) {
    const enrolled = await ensureSigningKeyFile(home, context.env['CREDENTIALS_DIRECTORY']);
    const used = (await readdir(home)).some((name) => name.startsWith(`${wallet}.epoch-`));
    return { ...enrolled, where: home, used };
  }
  if (recordedToken === undefined && (await readdir(home)).includes('signing.key')) {
    throw new QuorateError('file-exists', `the node in ${home} already has its keys in files, not in an HSM`, {
      hint: 'Use a different --home folder, and pin the new key with quorate shares replace-key.',
    });
  }
  const tokenOptions =
    hasTokenOption || recordedToken === undefined
      ? values
      : { module: recordedToken.module, serial: recordedToken.serial };
  const { session, token, close } = await openNodeHsmSession(context, tokenOptions, values);
  try {
    const { ensureHsmSigningKey, hasHsmShareEncryptionKeys } = await import('../../shares/hsm-keys.ts');
    const enrolled = await ensureHsmSigningKey(session);
    await saveNodeHsmToken(home, token);
    return { ...enrolled, where: `token "${token.label}"`, used: await hasHsmShareEncryptionKeys(session, wallet) };
  } finally {
    close();
  }
}
