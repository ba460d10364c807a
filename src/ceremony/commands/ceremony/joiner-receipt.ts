import type { Context } from '../../../cli/context.ts';
import { shownPath } from '../../../core/layout.ts';
import type { Journal } from '../../remote/joining/journal.ts';
import { answerLines, RECEIPT_NAMESPACE, type ReceiptBody, receiptBytes } from '../../remote/receipt.ts';

/** Signs a receipt with the custodian's SSH key, writes it, and prints it. */
export async function signReceipt(context: Context, journal: Journal, key: string, body: ReceiptBody): Promise<void> {
  const { sshKeygen } = await context.programs();
  const signature = await sshKeygen.sign({
    key,
    namespace: RECEIPT_NAMESPACE,
    bytes: receiptBytes(body),
    signal: context.signal,
  });
  showReceipt(context, journal, body, await journal.done(body, signature));
}

export function showReceipt(context: Context, journal: Journal, body: ReceiptBody, line: string): void {
  const { ceremony, step, custodian, said } = body;
  const file = shownPath(context.cwd, journal.file);
  context.output.result({ ceremony, step, custodian, said, receipt: file, line }, () => [
    '',
    ...answerLines(body).map((text) => `  ${text}`),
    '',
    `Hand this receipt to the administrator, as the file ${file}`,
    `or as this one line. ${body.piece === undefined ? 'There is no share in it.' : 'Only the restoring node can decrypt your piece.'}`,
    '',
    line,
  ]);
}
