import {
  type CeremonyInvitation,
  deriveVerificationWords,
  matchesVerificationWords,
  hashCeremonyScriptInInvitation,
} from '../../../ceremony-protocol/messages/invitation.ts';
import type { InvitationContext } from '../../joining/verify-cluster.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { wrapLines } from '../../../core/text-layout.ts';

/** Prints the invitation for the custodian to review before any prompt. */
export function showCeremonyInvitation(
  output: CommandContext['output'],
  { invitation, script, cluster, custodian }: InvitationContext,
  serverState: readonly string[],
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
      `${script.title}   ${script.ceremony} on ${cluster.name}${invitation.rehearsal ? '   REHEARSAL' : ''}`,
    ),
  );
  output.say();
  row('ceremony', invitation.ceremony);
  row('invited', `${custodian}${invitation.administrator === undefined ? '' : `, by ${invitation.administrator}`}`);
  row('cluster', `${invitation.clusterId ?? 'ID unknown while sealed'}, ${cluster.peers.length} peers`);
  row('script', hashCeremonyScriptInInvitation(invitation));
  showCeremonyScript(output, invitation.script);
  row('step', `${step.number} ${step.id}`);
  row('nonce', task.nonce);
  for (const [index, line] of serverState.entries()) row(index === 0 ? 'the servers' : '', line);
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
 * Checks, by the verification words, that the custodian and the administrator have the same invitation.
 * @throws QuorateError `cancelled`; `invitation-invalid` if `words` do not match; `terminal-needed`.
 */
export async function confirmVerificationWords(
  { prompts }: CommandContext,
  invitation: CeremonyInvitation,
  words: string | undefined,
): Promise<void> {
  if (words !== undefined) {
    if (matchesVerificationWords(words, invitation)) return;
    throw new QuorateError('invitation-invalid', 'the verification words do not match this ceremony invitation', {
      hint: 'Do not send your share. The invitation was modified in transit, or is out of date.',
    });
  }
  const question = 'Does the administrator read the same words to you?';
  if (await prompts.confirm(question, { instead: '--words "WORDS"' })) return;
  throw new QuorateError('cancelled', 'the verification words were not confirmed; no share was sent');
}
