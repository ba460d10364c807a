import { resolve } from 'node:path';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { QuorateError } from '../../core/errors.ts';
import { defineCommand } from '../../cli/command.ts';
import { runCeremonyCommand, clusterWideCeremonyOptions } from './ceremony-command.ts';

/** `quorate recover`: restores a sealed cluster from a snapshot after a failed rotation. */
export const command = defineCommand({
  arguments: [
    {
      name: 'SCRIPT',
      optional: true,
      description: 'a reviewed ceremony script for the recovery; without one, give --record',
    },
  ],
  options: {
    record: { value: 'FOLDER', description: 'the ceremony folder of the failed rotation' },
    snapshot: { value: 'FILE', description: 'the snapshot saved before the rotation, if it was moved' },
    roster: {
      value: 'FILE',
      description: 'the custodian roster that lists the old shares (default: from quorate.yaml)',
    },
    on: { value: 'PEER', description: 'the peer to restore on, with an empty data folder (default: the first)' },
    ...clusterWideCeremonyOptions,
  },
  examples: [
    {
      command: 'quorate recover --record records/2027-03-01-rotate-root-key-1a2b3c4d',
      text: 'when all peers are sealed and neither the old nor the new shares unseal them',
    },
    { command: 'quorate ceremony new recover', text: 'recommended: create a ceremony script to review first' },
  ],
  async run(context, values, [file]) {
    const { record, snapshot, roster, on } = values;
    const hasFlags = [record, snapshot, roster, on].some((one) => one !== undefined);
    if (file === undefined ? record === undefined : hasFlags) {
      throw new QuorateError('usage', 'recover needs either a ceremony script or --record', {
        hint: 'Set --record to the ceremony folder of the failed rotation; its record identifies the snapshot.',
      });
    }
    const pathField = (name: string, value: string | undefined): Readonly<Record<string, string>> =>
      value === undefined ? {} : { [name]: resolve(context.cwd, value) };
    return runCeremonyCommand(context, 'recover', values, {
      file,
      flags: (cluster) => ({
        title: `Recovery of ${cluster}`,
        ...pathField('record', record),
        ...pathField('snapshot', snapshot),
        ...pathField('roster', roster),
        ...omitUndefined({ peer: on }),
      }),
    });
  },
});
