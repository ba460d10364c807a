import { unlink } from 'node:fs/promises';
import { QuorateError } from '../../core/errors.ts';
import { ignoreMissingFile, readTextFile, replaceFile } from '../../core/files/files.ts';
import { toSignatureFileBaseName } from '../../record/participants.ts';
import type { CeremonyInvitation } from '../../ceremony-protocol/messages/invitation.ts';
import {
  parseCustodianReceipt,
  type CustodianReceiptBody,
  serialiseCustodianReceiptBody,
  renderCustodianReceipt,
} from '../../ceremony-protocol/messages/custodian-receipt.ts';

/**
 * The progress of one share submission, saved on the custodian's machine so that a crash at any point loses nothing:
 * the intent to send, the servers' responses, then the receipt. Contains no share. Files have mode 0600.
 */
type JournalState =
  | { readonly kind: 'nothing' }
  /** The share may have been sent, but no response was read. */
  | { readonly kind: 'sending' }
  /** The responses were read, but the receipt is not signed yet. */
  | { readonly kind: 'answered'; readonly body: CustodianReceiptBody }
  | { readonly kind: 'done'; readonly line: string; readonly body: CustodianReceiptBody };

export interface ShareSubmissionJournal {
  /** The path of the receipt, which may not exist yet. */
  readonly file: string;
  /**
   * Returns the saved state.
   * @throws QuorateError `file-exists` if the file holds a receipt for another request.
   */
  read(): Promise<JournalState>;
  /** Records the intent to send. Call before sending the share. */
  sending(): Promise<void>;
  answered(body: CustodianReceiptBody): Promise<void>;
  /** Saves the signed receipt and returns its line. */
  done(body: CustodianReceiptBody, signature: Uint8Array): Promise<string>;
}

type ReceiptSubject = Pick<CustodianReceiptBody, 'ceremony' | 'give' | 'nonce' | 'round'>;

/**
 * Identifies the request that a receipt answers. A resumed ceremony repeats the request in a new invitation; a
 * custodian who already responded has a receipt, and does not submit again.
 */
function formatReceiptSubject({ ceremony, give, nonce, round }: ReceiptSubject): string {
  return [ceremony, give, nonce, round].join(' ');
}

/** Returns a receipt's file name, which is the same for all invitations with the same request. */
export function buildCustodianReceiptFileName(
  { ceremony, task, round }: CeremonyInvitation,
  custodian: string,
): string {
  return `${ceremony}-${task.give}-${task.nonce.slice(0, 8)}-${round}-${toSignatureFileBaseName(custodian)}.receipt`;
}

export function createShareSubmissionJournal(
  file: string,
  { ceremony, task, round }: CeremonyInvitation,
): ShareSubmissionJournal {
  const subject = formatReceiptSubject({ ceremony, give: task.give, nonce: task.nonce, round });
  const pendingFile = `${file}.pending`;
  return {
    file,
    async read() {
      const line = (await ignoreMissingFile(readTextFile(file)))?.trim();
      if (line !== undefined) {
        const { body } = parseCustodianReceipt(line);
        if (formatReceiptSubject(body) === subject) return { kind: 'done', line, body };
        throw new QuorateError(
          'file-exists',
          `${file} already contains a signed receipt for another ceremony or step`,
          {
            hint: 'Choose another file for the signed receipt with --receipt.',
          },
        );
      }
      const [savedSubject = '', text = ''] = ((await ignoreMissingFile(readTextFile(pendingFile))) ?? '').split('\n');
      if (savedSubject !== subject) return { kind: 'nothing' };
      return text === '' ? { kind: 'sending' } : { kind: 'answered', body: JSON.parse(text) as CustodianReceiptBody };
    },
    sending: () => replaceFile(pendingFile, `${subject}\n`),
    answered: (body) =>
      replaceFile(pendingFile, `${subject}\n${new TextDecoder().decode(serialiseCustodianReceiptBody(body))}`),
    async done(body, signature) {
      const line = renderCustodianReceipt({ bytes: serialiseCustodianReceiptBody(body), signature });
      await replaceFile(file, `${line}\n`);
      await unlink(pendingFile).catch(() => undefined);
      return line;
    },
  };
}
