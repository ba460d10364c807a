import { replaceFile } from '../../../../core/files/files.ts';
import { formatRelativePath } from '../../../../core/text-layout.ts';
import type { Invitation } from '../../../remote/invitation.ts';
import { createReceiptJournal } from '../../../remote/joining/journal.ts';
import type { ShareSource } from '../../../cli/share-sources.ts';
import { CustodianShareReader } from './read-share.ts';
import { openReceiptJournal } from './identify-custodian.ts';
import { showReceipt } from './show-receipt.ts';
import { confirmVerificationWords, showInvitation } from './show-invitation.ts';
import { answerInvitation, type JoinContext } from './answer-invitation.ts';

export interface SingleStepJoinOptions {
  readonly source?: ShareSource | undefined;
  readonly words?: string | undefined;
  readonly receipt?: string | undefined;
  readonly keep?: string | undefined;
}

/** Answers one invitation and prints the receipt, which the custodian hands over. */
export async function answerSingleInvitation(
  setting: JoinContext,
  invitation: Invitation,
  options: SingleStepJoinOptions,
): Promise<void> {
  const { context, participant } = setting;
  const { source, receipt: file } = options;
  const journal =
    file === undefined
      ? await openReceiptJournal(context, participant, invitation, 'here')
      : createReceiptJournal(file, invitation);
  const shares = new CustodianShareReader(context, participant);
  try {
    const receipt = await answerInvitation(setting, invitation, {
      journal,
      async review(joining, serverState) {
        showInvitation(context.output, joining, serverState);
        await confirmVerificationWords(context, invitation, options.words);
      },
      readShare: (request) => (source === undefined ? shares.read(request) : shares.readNamed(source, request)),
      async onNewShare(message) {
        const kept = options.keep ?? `${journal.file.replace(/\.receipt$/, '')}.pgp`;
        await replaceFile(kept, message);
        context.output.say(
          `  your new share, encrypted to you: ${formatRelativePath(context.cwd, kept)}. Keep it safe.`,
        );
      },
    });
    showReceipt(context, journal, receipt.body, receipt.line);
  } finally {
    shares.wipe();
  }
}
