import { defineCommand } from '../../cli/command.ts';
import { QuorateError } from '../../core/errors.ts';
import { readFileWithLimit, replaceFile } from '../../core/files/files.ts';
import { changeCustodianKeyPassphrase } from '../../core/openpgp/custodian-key.ts';
import type { Secret } from '../../core/secret.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { passphraseOptions, readPassphraseOption } from '../cli/passphrase-options.ts';
import { resolveCustodianHome } from '../store/home-folder.ts';
import { loadCustodianIdentity } from '../store/identity.ts';
import { chooseNewPassphrase } from './new-passphrase.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';

/** `quorate custodian passphrase`: changes the passphrase. The key, and so the roster, stay the same. */
export const command = defineCommand({
  options: {
    ...passphraseOptions,
    'new-passphrase-file': { value: 'FILE', description: 'the new passphrase, in a 0600 file (default: prompt)' },
  },
  examples: [{ command: 'quorate custodian passphrase', text: 'asks for the current passphrase, and for a new one' }],
  async run(context, values) {
    const { cwd, prompts, output } = context;
    const home = resolveCustodianHome(context.env);
    const identity = await loadCustodianIdentity(home);
    if (identity?.protection !== 'passphrase') {
      throw new QuorateError('usage', 'this machine has no custodian key that is protected by a passphrase', {
        hint: 'Change the passphrase of a gpg key, or of an age or SSH identity, with the program that created it.',
      });
    }
    const chooseNew = async (): Promise<Secret> => {
      const supplied = await readPassphraseOption(
        cwd,
        omitUndefined({ 'passphrase-file': values['new-passphrase-file'] }),
      );
      return chooseNewPassphrase(context, supplied, '--new-passphrase-file FILE');
    };
    const keyFile = await readFileWithLimit(identity.secretKeyFile);
    const current =
      (await readPassphraseOption(cwd, values)) ??
      (await prompts.secret(`Current passphrase of ${identity.name}'s custodian key`, {
        instead: '--passphrase-file FILE',
      }));
    const changed = await changeCustodianKeyPassphrase(keyFile, current, chooseNew).finally(() => {
      current.wipe();
    });
    if (changed === undefined) {
      throw new QuorateError('key-unusable', 'wrong passphrase for the custodian key', {
        hint: 'Try again. If you have forgotten the passphrase, run quorate custodian recover with your paper copy.',
      });
    }
    await replaceFile(identity.secretKeyFile, changed);
    output.result({ name: identity.name, home }, () => [
      ...wrapLines(
        'Changed the passphrase. Earlier backups still open with the old one, so replace them with a new backup of:',
      ),
      `  ${home}`,
    ]);
    return undefined;
  },
});
