import type { CommandContext } from '../../../cli/command-context.ts';
import { formatRelativePath, formatUtcMinute } from '../../../core/text-layout.ts';
import type { ShareSubmissionJournal } from '../../joining/share-submission-journal.ts';
import {
  formatPeerResponsesToSubmittedShare,
  type CustodianReceiptBody,
} from '../../../ceremony-protocol/messages/custodian-receipt.ts';

/** Prints a receipt for the custodian to deliver. */
export function showCustodianReceipt(
  context: CommandContext,
  journal: ShareSubmissionJournal,
  body: CustodianReceiptBody,
  line: string,
): void {
  const { ceremony, step, custodian, said } = body;
  const file = formatRelativePath(context.cwd, journal.file);
  context.output.result({ ceremony, step, custodian, said, receipt: file, line }, () => [
    '',
    ...formatPeerResponsesToSubmittedShare(body).map((text) => `  ${text}`),
    '',
    `Send this receipt to the administrator, as the file ${file}`,
    `or as this one line. ${(body.piece ?? body.pieces) === undefined ? 'It contains no share.' : 'Only the MPC node can decrypt your part of the passphrase.'}`,
    '',
    line,
  ]);
}

/** Keeps the saved responses of an earlier run from looking like the servers' current state. */
export const describeEarlierAnswer = ({ time }: CustodianReceiptBody): string =>
  `You answered this invitation on ${formatUtcMinute(time)} UTC. Nothing was sent now. The responses then were:`;
