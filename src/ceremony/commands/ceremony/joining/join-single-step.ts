import { replaceFile } from '../../../../core/files/files.ts';
import { formatRelativePath } from '../../../../core/text-layout.ts';
import type { CeremonyInvitation } from '../../../remote/invitation.ts';
import { createShareSubmissionJournal } from '../../../remote/joining/share-submission-journal.ts';
import type { ShareSource } from '../../../cli/share-sources.ts';
import { CustodianShareReader } from './read-share.ts';
import { openShareSubmissionJournal } from './identify-custodian.ts';
import { showCustodianReceipt } from './show-signed-receipt.ts';
import { confirmVerificationWords, showCeremonyInvitation } from './show-invitation.ts';
import { answerCeremonyInvitation, type CeremonyJoinContext } from './respond-to-ceremony-invitation.ts';

export interface SingleCeremonyStepOptions {
  readonly source?: ShareSource | undefined;
  readonly words?: string | undefined;
  readonly receipt?: string | undefined;
  readonly keep?: string | undefined;
}

/** Responds to one invitation and prints the receipt for the custodian to deliver. */
export async function joinSingleCeremonyStep(
  setting: CeremonyJoinContext,
  invitation: CeremonyInvitation,
  options: SingleCeremonyStepOptions,
): Promise<void> {
  const { context, participant } = setting;
  const { source, receipt: file } = options;
  const journal =
    file === undefined
      ? await openShareSubmissionJournal(context, participant, invitation, 'here')
      : createShareSubmissionJournal(file, invitation);
  const shares = new CustodianShareReader(context, participant);
  try {
    const receipt = await answerCeremonyInvitation(setting, invitation, {
      journal,
      async review(joining, serverState) {
        showCeremonyInvitation(context.output, joining, serverState);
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
    showCustodianReceipt(context, journal, receipt.body, receipt.line);
  } finally {
    shares.wipe();
  }
}
