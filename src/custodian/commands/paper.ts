import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { renderSharePaperCopy } from '../../ceremony-protocol/shares/share-paper-copy.ts';
import { defineCommand } from '../../cli/command.ts';
import { QuorateError } from '../../core/errors.ts';
import { writeNewFileWithCallback, readFileWithLimit } from '../../core/files/files.ts';
import { wrapLines } from '../../core/text-layout.ts';
import { decryptOptions, decryptShare } from './decrypt-share.ts';
import { shareSelectionOptions, pickStoredShare } from './stored-shares.ts';

/** `quorate custodian paper`: writes a stored share in plaintext, with checksums, for printing. */
export const command = defineCommand({
  options: {
    output: { value: 'FILE', description: 'the new file, readable only by you; required' },
    ...shareSelectionOptions,
    ...decryptOptions,
  },
  examples: [
    {
      command: 'quorate custodian paper --output share.txt',
      text: 'writes your current share to share.txt; print that on paper, then delete the file',
    },
  ],
  async run(context, values) {
    const { output } = values;
    if (output === undefined) {
      throw new QuorateError('usage', 'writing a paper copy of a share requires --output FILE', {
        hint: 'A paper copy contains the share in plaintext, so it is never displayed. Name a new file on an encrypted disk.',
      });
    }
    const file = resolve(context.cwd, output);
    if (existsSync(file)) {
      throw new QuorateError('file-exists', `${output} already exists`, { hint: 'Name a new file with --output.' });
    }
    const stored = await pickStoredShare(context, values);
    const share = await decryptShare(context, values, await readFileWithLimit(stored.file), stored);
    const sheet = renderSharePaperCopy(share.bytes, stored);
    try {
      await writeNewFileWithCallback(file, (handle) => sheet.expose((bytes) => handle.writeFile(bytes)));
    } finally {
      sheet.wipe();
      share.bytes.wipe();
    }
    const { id, cluster, generation, holder, state } = stored;
    context.output.result({ id, cluster, generation, holder, state, file }, () =>
      wrapLines(
        `Wrote ${output}, which contains the share in plaintext. Copy it by hand or print it on a printer that keeps no jobs, then delete the file.`,
      ),
    );
    return undefined;
  },
});
