import {
  type CeremonyInvitation,
  deriveVerificationWords,
  matchesVerificationWords,
  hashCeremonyScriptInInvitation,
} from '../../../ceremony-protocol/messages/invitation.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { wrapLines } from '../../../core/text-layout.ts';
import { printIndented } from '../../../cli/terminal/print-indented.ts';
import type { RemoteScript } from '../../../ceremony-protocol/scripts/remote-scripts.ts';
import type { ScriptReview } from '../../decision/facts.ts';
import { abbreviateScriptHash } from '../../decision/require-share-use.ts';
import { findReviewedScript } from '../../joining/review-script.ts';
import { formatClusterOrNamespaceName } from '../../../ceremony-protocol/cluster/cluster-access.ts';

/** Prints the invitation for the custodian to review before any prompt. */
export function showCeremonyInvitation(
  output: CommandContext['output'],
  invitation: CeremonyInvitation,
  script: RemoteScript,
  custodian: string,
): void {
  const { paint } = output;
  const { step, task } = invitation;
  const row = (label: string, text: string): void => {
    for (const [index, line] of wrapLines(text, 66).entries()) {
      output.say(`  ${(index === 0 ? label : '').padEnd(13)}${line}`);
    }
  };
  output.say();
  output.say(
    paint.strong(
      `${script.title}   ${script.ceremony} on ${formatClusterOrNamespaceName(script.cluster, invitation.namespace)}${invitation.rehearsal ? '   REHEARSAL' : ''}`,
    ),
  );
  output.say();
  row('ceremony', invitation.ceremony);
  row('invited', `${custodian}${invitation.administrator === undefined ? '' : `, by ${invitation.administrator}`}`);
  row('cluster', invitation.clusterId ?? 'ID unknown while sealed');
  row('script', hashCeremonyScriptInInvitation(invitation));
  showCeremonyScript(output, invitation.script);
  row('step', `${step.number} ${step.id}`);
  row('nonce', task.nonce);
  for (const [index, line] of wrapLines(deriveVerificationWords(invitation).join(' '), 66).entries()) {
    output.say(paint.strong(`  ${(index === 0 ? 'words' : '').padEnd(13)}${line}`));
  }
  output.say();
}

/**
 * Prints the script, including comments: a line that looks like a comment can be part of the data that a plan writes.
 */
export function showCeremonyScript(output: CommandContext['output'], script: string): void {
  for (const line of script.split(/\r?\n/).filter((one) => one.trim() !== '')) {
    // A control character could hide the line that matters.
    output.say(output.paint.dim(`  | ${line.replaceAll(/(?!\t)\p{Cc}/gu, '?')}`));
  }
}

/**
 * Compares the script with the reviewed files. Any other script must be accepted: with `--accept-script` or, once it has
 * been shown in full, at a prompt.
 * @throws QuorateError `cancelled`; `invitation-invalid` if `acceptScript` names another script.
 */
export async function reviewScript(
  context: CommandContext,
  invitation: CeremonyInvitation,
  { acceptScript, words }: { readonly acceptScript?: string | undefined; readonly words?: string | undefined },
): Promise<ScriptReview> {
  const { prompts } = context;
  if ((await findReviewedScript((await context.config())?.folder, invitation.script)) !== undefined) return 'reviewed';
  if (acceptScript === abbreviateScriptHash(invitation)) return 'accepted';
  if (acceptScript !== undefined) {
    throw new QuorateError(
      'invitation-invalid',
      '--accept-script names a different script from the one in the invitation',
      {
        hint: 'Nothing was sent. Join without --accept-script, and read the script again.',
      },
    );
  }
  if (words !== undefined || !prompts.interactive) return 'unreviewed';
  if (await prompts.confirm('The script above is NOT one of your reviewed files. Accept it?')) return 'accepted';
  throw new QuorateError('cancelled', 'the ceremony script was not accepted; no share was sent');
}

/**
 * Shows the use of the share, and asks the custodian to agree unless they have supplied the verification words.
 * @throws QuorateError `cancelled`, `terminal-needed`.
 */
export async function confirmSingleStep(
  { prompts, output }: CommandContext,
  sentence: string,
  words: string | undefined,
): Promise<void> {
  printIndented(output, sentence);
  if (words !== undefined) return;
  const question = 'Does the administrator read the same words, and do you agree?';
  if (await prompts.confirm(question, { instead: '--words "WORDS"' })) return;
  throw new QuorateError('cancelled', 'the verification words were not confirmed; no share was sent');
}

/** @throws QuorateError `invitation-invalid` if the custodian has supplied other verification words. */
export function assertSuppliedWordsMatch(invitation: CeremonyInvitation, words: string | undefined): void {
  if (words === undefined || matchesVerificationWords(words, invitation)) return;
  throw new QuorateError('invitation-invalid', 'the verification words do not match this ceremony invitation', {
    hint: 'Do not send your share. The invitation was modified in transit, or is out of date.',
  });
}
