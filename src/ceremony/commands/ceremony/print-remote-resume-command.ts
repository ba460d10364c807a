import { join } from 'node:path';
import type { CommandContext } from '../../../cli/command-context.ts';
import { rethrowUnexpected } from '../../../core/errors.ts';
import { formatRelativePath } from '../../../core/text-layout.ts';
import { filterRecordLines, type RecordLine } from '../../../record/events.ts';
import { RECORD_FILE } from '../../../record/folder.ts';
import { listParticipants } from '../../../record/participants.ts';
import { readRecord } from '../../../record/read.ts';
import { quoteShellWord } from '../../../core/shell-quote.ts';

/** The steps of an init or a rotation in which custodians decrypt or submit their new shares. */
const NEW_SHARE_STEPS = new Set(['prove', 'unseal', 'verify', 'cold']);

/** Prints the command that resumes with remote custodians, if the ceremony stopped while it waited for new shares. */
export async function printRemoteResumeCommand(context: CommandContext, folder: string): Promise<void> {
  const lines = await readRecord(join(folder, RECORD_FILE)).then(
    (record) => record.lines,
    (error: unknown) => {
      // An attempt that changed nothing has no record.
      rethrowUnexpected(error);
      return [];
    },
  );
  if (!canResumeRemotely(lines)) return;
  const config = formatRelativePath(context.cwd, (await context.config())?.file ?? join(context.cwd, 'quorate.yaml'));
  const { say } = context.output;
  say('        or, with the custodians on their own machines:');
  say(`        quorate ceremony resume ${quoteShellWord(formatRelativePath(context.cwd, folder))} \\`);
  say(`          --remote handover${config === 'quorate.yaml' ? '' : ` --config ${quoteShellWord(config)}`}`);
}

function canResumeRemotely(lines: readonly RecordLine[]): boolean {
  const holders = new Set(filterRecordLines(lines, 'share.issued').map(({ who }) => who));
  const custodians = listParticipants(lines).filter(
    ({ name, roles }) => holders.has(name) && roles.includes('custodian'),
  );
  const step = filterRecordLines(lines, 'step.started').at(-1)?.id ?? '';
  return NEW_SHARE_STEPS.has(step) && custodians.length > 0 && custodians.every(({ ssh }) => ssh.length > 0);
}
