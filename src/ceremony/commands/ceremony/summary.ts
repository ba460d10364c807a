import type { CommandContext } from '../../../cli/command-context.ts';
import type { CeremonyOutcome } from '../../engine/engine.ts';
import type { IssuedShareSet } from '../../record/issued-shares.ts';
import { digestToPgpWords } from '../../record/pgp-word-list.ts';
import { isQuorateError } from '../../../core/errors.ts';
import { formatRelativePath, wrapLines } from '../../../core/text-layout.ts';
import { type PostInitResult, runPostInitSetup } from './post-init.ts';
import type { YamlSnippet } from '../../../core/documents/yaml-snippet.ts';
import { runOrResumeCeremony, type CeremonyRunOptions } from './runner.ts';

/** Errors of a ceremony in which the custodians did not prove or give their shares. */
const CUSTODIAN_STOP_CODES = new Set<string>([
  'ceremony-interrupted',
  'cancelled',
  'deadline-passed',
  'not-ready',
  'sealed',
]);

/** Runs or resumes a ceremony, and says what people do at its end. @throws as `conduct`. */
export async function runCeremonyWithSummary(context: CommandContext, options: CeremonyRunOptions): Promise<undefined> {
  let folder = options.resume;
  const onFolder = (made: string): void => {
    folder = made;
    options.onFolder?.(made);
  };
  const outcome = await runOrResumeCeremony(context, { ...options, onFolder }).catch(async (error: unknown) => {
    const isStopped = isQuorateError(error) && CUSTODIAN_STOP_CODES.has(error.code);
    if (isStopped && folder !== undefined && options.values.remote === undefined) {
      await (await import('./print-remote-resume-command.ts')).printRemoteResumeCommand(context, folder);
    }
    throw error;
  });
  const { cluster, loaded, scriptFolder } = options;
  const after = await runPostInitSetup(context, cluster, loaded, { folder: outcome.folder, scriptFolder });
  const { snippet: _, ...facts } = after;
  context.output.result({ ...outcome, ...facts }, () => formatCeremonySummary(outcome, after));
  return undefined;
}

/** Compare the head, sign, keep. */
export function formatCeremonySummary(
  { folder, head, signers, issued = [] }: CeremonyOutcome,
  { roster, snippet }: PostInitResult = {},
): string[] {
  const place = formatRelativePath(process.cwd(), folder);
  return [
    '',
    'Complete. Read the final hash of the record aloud, and compare:',
    `  ${head}`,
    ...wrapLines(digestToPgpWords(head).join(' '), 80, '  '),
    '',
    `  record  ${place}`,
    `  report  ${place}/report.html`,
    ...issued.map((one) => formatIssuedShares(place, one)),
    ...(roster === undefined
      ? []
      : [`  roster  ${formatRelativePath(process.cwd(), roster)}   (review it, commit it)`]),
    ...(snippet === undefined ? [] : formatAuthInstructions(snippet)),
    '',
    ...(signers.length === 0
      ? wrapLines(
          'The ceremony record cannot be signed: it names no participant, and no share was submitted. To name participants, list them in the ceremony script, or use --as when there is no script.',
          80,
          '',
        )
      : [
          ...wrapLines(`Each participant signs under their own name (${signers.join(', ')}):`, 80, ''),
          `  quorate ceremony sign ${place} \\`,
          `    --key ~/.ssh/id_ed25519 --as ${JSON.stringify(signers[0])}`,
          'With a key from quorate custodian init, leave out --key and --as.',
        ]),
  ];
}

/** Whoever leaves their share in the folder has none on the day it is needed. */
function formatIssuedShares(place: string, { folder, state }: IssuedShareSet): string {
  const what =
    state === 'void'
      ? 'discarded: these shares are not valid'
      : 'custodians must keep their file, unless "ceremony join" stored it';
  return `  shares  ${place}/${folder}/\n          (${what})`;
}

function formatAuthInstructions({ instruction, lines }: YamlSnippet): string[] {
  return ['', ...wrapLines(`To log in from now on, ${instruction}:`, 80, ''), '', ...lines];
}
