import { replaceFile } from '../../../core/files/files.ts';
import { formatRelativePath } from '../../../core/text-layout.ts';
import type { CeremonyInvitation } from '../../../ceremony-protocol/messages/invitation.ts';
import { createShareSubmissionJournal } from '../../joining/share-submission-journal.ts';
import type { ShareSource } from '../../cli/share-sources.ts';
import { CustodianShareReader } from './read-share.ts';
import { openShareSubmissionJournal } from './identify-custodian.ts';
import { showCustodianReceipt } from './show-signed-receipt.ts';
import { confirmVerificationWords, showCeremonyInvitation } from './show-invitation.ts';
import { answerCeremonyInvitation, type CeremonyJoinContext } from './respond-to-ceremony-invitation.ts';

export interface JoinSingleCeremonyStepOptions {
  readonly source?: ShareSource | undefined;
  readonly words?: string | undefined;
  readonly receipt?: string | undefined;
  readonly keep?: string | undefined;
}

/** Responds to one invitation and prints the receipt for the custodian to deliver. */
export async function joinSingleCeremonyStep(
  joinContext: CeremonyJoinContext,
  invitation: CeremonyInvitation,
  options: JoinSingleCeremonyStepOptions,
): Promise<void> {
  const { context, participant } = joinContext;
  const { source, receipt: file } = options;
  const journal =
    file === undefined
      ? await openShareSubmissionJournal(context, participant, invitation, 'here')
      : createShareSubmissionJournal(file, invitation);
  const shareReader = new CustodianShareReader(context, participant);
  try {
    const receipt = await answerCeremonyInvitation(joinContext, invitation, {
      journal,
      async review(invitationContext, serverState) {
        showCeremonyInvitation(context.output, invitationContext, serverState);
        await confirmVerificationWords(context, invitation, options.words);
      },
      readShare: (request) =>
        source === undefined ? shareReader.read(request) : shareReader.readNamed(source, request),
      async onNewShare(message) {
        const shareFile = options.keep ?? `${journal.file.replace(/\.receipt$/, '')}.pgp`;
        await replaceFile(shareFile, message);
        context.output.say(
          `  your new share, encrypted to you: ${formatRelativePath(context.cwd, shareFile)}. Keep it safe.`,
        );
      },
    });
    showCustodianReceipt(context, journal, receipt.body, receipt.line);
  } finally {
    shareReader.wipe();
  }
}
