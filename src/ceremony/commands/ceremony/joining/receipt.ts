import type { Context } from '../../../../cli/context.ts';
import { shownPath } from '../../../../core/layout.ts';
import type { Journal } from '../../../remote/joining/journal.ts';
import { answerLines, type ReceiptBody } from '../../../remote/receipt.ts';

/** Prints a receipt for the custodian to hand over. */
export function showReceipt(context: Context, journal: Journal, body: ReceiptBody, line: string): void {
  const { ceremony, step, custodian, said } = body;
  const file = shownPath(context.cwd, journal.file);
  context.output.result({ ceremony, step, custodian, said, receipt: file, line }, () => [
    '',
    ...answerLines(body).map((text) => `  ${text}`),
    '',
    `Send this receipt to the administrator, as the file ${file}`,
    `or as this one line. ${body.piece === undefined ? 'It contains no share.' : 'Only the restoring node can decrypt your piece.'}`,
    '',
    line,
  ]);
}
