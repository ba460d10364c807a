import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { parseNameAndKeyFileOption } from '../cli/common-options.ts';
import { runCeremonyCommand, shareCeremonyOptions } from './ceremony-command.ts';
import { warnAboutOptionsWithScript } from './script-options.ts';
import type { OptionValues } from '../../cli/command.ts';

/** The options of both rotations that issue shares. */
export const rotationOptions = {
  custodian: {
    value: 'NAME=KEYFILE',
    repeat: true,
    description: 'a custodian and their OpenPGP public key; repeat for each new share',
  },
  threshold: { value: 'N', description: 'the number of new shares required (the threshold)' },
  ...shareCeremonyOptions,
} as const;

type Values = OptionValues<typeof rotationOptions> & { readonly 'auto-unseal'?: boolean };

/**
 * Runs a rotation from a reviewed script, or from one generated from the options.
 * @throws QuorateError `usage`.
 */
export async function runRotationCommand(
  context: CommandContext,
  verb: 'rotate-root-key' | 'rotate-recovery-key',
  values: Values,
  file: string | undefined,
): Promise<number | undefined> {
  warnAboutOptionsWithScript(context, file, values, ['custodian', 'threshold', 'auto-unseal']);
  if (file !== undefined) return runCeremonyCommand(context, verb, values, { file, flags: () => ({}) });
  const { custodian: custodianFlags = [], threshold } = values;
  if (values['auto-unseal'] === true) {
    if (custodianFlags.length > 0 || threshold !== undefined) {
      throw new QuorateError(
        'usage',
        '--auto-unseal issues no shares, and cannot be used with --custodian or --threshold',
        { hint: 'To issue new recovery key shares, run quorate rotate-recovery-key.' },
      );
    }
    return runCeremonyCommand(context, verb, values, {
      flags: (cluster) => ({ title: `New root key of ${cluster}`, seal: 'auto' }),
    });
  }
  if (custodianFlags.length === 0 || threshold === undefined || !/^\d{1,3}$/.test(threshold)) {
    throw new QuorateError(
      'usage',
      `without a ceremony script, ${verb} needs --custodian (one per share) and --threshold N`,
      {
        hint: `Recommended: run \`quorate ceremony new ${verb}\` to create a script, then edit and review it.`,
      },
    );
  }
  const custodians = await Promise.all(custodianFlags.map((one) => parseNameAndKeyFileOption(context, one)));
  return runCeremonyCommand(context, verb, values, {
    flags: (cluster) => ({
      title: `New shares of ${cluster}`,
      shares: custodians.length,
      threshold: Number(threshold),
      custodians,
    }),
  });
}
