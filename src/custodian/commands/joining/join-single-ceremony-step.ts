import { replaceFile } from '../../../core/files/files.ts';
import { formatRelativePath } from '../../../core/text-layout.ts';
import type { CeremonyInvitation } from '../../../ceremony-protocol/messages/invitation.ts';
import { createShareSubmissionJournal } from '../../joining/share-submission-journal.ts';
import type { ShareSource } from '../../cli/share-sources.ts';
import { CustodianShareReader } from './read-share.ts';
import { openShareSubmissionJournal } from './identify-custodian.ts';
import { showCustodianReceipt, describeEarlierAnswer } from './show-signed-receipt.ts';
import { showCeremonyInvitation, reviewScript, confirmSingleStep } from './show-invitation.ts';
import { answerCeremonyInvitation, type CeremonyJoinContext } from './respond-to-ceremony-invitation.ts';
import { printIndented } from '../../../cli/terminal/print-indented.ts';
import { describeShareUse } from '../../decision/describe-share-use.ts';
import { formatClusterOrNamespaceName } from '../../../ceremony-protocol/cluster/cluster-access.ts';
import { assertInvitationCurrent } from '../../joining/verify-cluster.ts';

export interface JoinSingleCeremonyStepOptions {
  readonly source?: ShareSource | undefined;
  readonly words?: string | undefined;
  readonly receipt?: string | undefined;
  readonly keep?: string | undefined;
  /** The hash of a script that is not among the reviewed files. */
  readonly acceptScript?: string | undefined;
}

/** Responds to one invitation and prints the receipt for the custodian to deliver. */
export async function joinSingleCeremonyStep(
  joinContext: CeremonyJoinContext,
  invitation: CeremonyInvitation,
  options: JoinSingleCeremonyStepOptions,
): Promise<void> {
  const { context, participant, script } = joinContext;
  const { source, receipt: file } = options;
  assertInvitationCurrent(participant.home, invitation);
  const journal =
    file === undefined
      ? await openShareSubmissionJournal(context, participant, invitation, 'here')
      : createShareSubmissionJournal(file, invitation);
  const isAnswered = ['done', 'answered'].includes((await journal.read()).kind);
  if (!isAnswered) showCeremonyInvitation(context.output, invitation, script, participant.name);
  const review = isAnswered ? 'unreviewed' : await reviewScript(context, invitation, options);
  const shareReader = new CustodianShareReader(context, participant);
  try {
    const receipt = await answerCeremonyInvitation(joinContext, invitation, {
      journal,
      review,
      signsRecord: false,
      async confirm(use) {
        const target = formatClusterOrNamespaceName(script.cluster, invitation.namespace);
        await confirmSingleStep(context, describeShareUse(use, target), options.words);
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
    if (isAnswered) printIndented(context.output, describeEarlierAnswer(receipt.body));
    showCustodianReceipt(context, journal, receipt.body, receipt.line);
  } finally {
    shareReader.wipe();
  }
}
