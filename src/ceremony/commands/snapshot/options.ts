import { resolve } from 'node:path';
import type { OptionValues } from '../../../cli/command.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';

/** The options that name a snapshot's shares. */
export const snapshotRosterOptions = {
  generation: {
    value: 'N',
    description:
      'the generation of shares (as numbered in the custodian roster) that unseals the snapshot, if it is not detected',
  },
  roster: {
    value: 'FILE',
    description: "the custodian roster that lists the snapshot's shares, if the current roster does not",
  },
} as const;

/** Returns the script entries that name a snapshot and its shares. @throws QuorateError `usage`. */
export function buildSnapshotCeremonyScriptFields(
  { cwd }: Pick<CommandContext, 'cwd'>,
  file: string,
  { generation, roster }: OptionValues<typeof snapshotRosterOptions>,
): Readonly<Record<string, unknown>> {
  if (generation !== undefined && !/^[1-9]\d{0,5}$/.test(generation)) {
    throw new QuorateError('usage', '--generation takes a share generation number from the custodian roster');
  }
  return {
    file: resolve(cwd, file),
    generation: generation === undefined ? undefined : Number(generation),
    roster: roster === undefined ? undefined : resolve(cwd, roster),
  };
}
