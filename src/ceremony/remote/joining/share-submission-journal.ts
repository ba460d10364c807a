import { unlink } from 'node:fs/promises';
import { QuorateError } from '../../../core/errors.ts';
import { ignoreMissingFile, readTextFile, replaceFile } from '../../../core/files/files.ts';
import { toSignatureFileBaseName } from '../../record/participants.ts';
import type { CeremonyInvitation } from '../invitation.ts';
import {
  parseCustodianReceipt,
  type CustodianReceiptBody,
  serialiseCustodianReceiptBody,
  renderCustodianReceipt,
} from '../custodian-receipt.ts';

/**
 * What a custodian's machine remembers of one share that is asked for, so that being killed at any moment loses nothing:
 * that it is about to be given, what the servers answered, and the receipt. It holds no share. Files are mode 0600.
 */
type JournalState =
  | { readonly kind: 'nothing' }
  /** It may have been given; the answer was not read. */
  | { readonly kind: 'sending' }
  /** The answer was read, and is not signed yet. */
  | { readonly kind: 'answered'; readonly body: CustodianReceiptBody }
  | { readonly kind: 'done'; readonly line: string; readonly body: CustodianReceiptBody };

export interface CustodianReceiptJournal {
  /** Where the receipt is, or will be. */
  readonly file: string;
  /** @throws QuorateError `file-exists` when a receipt for something else is there. */
  read(): Promise<JournalState>;
  /** Before anything is sent. */
  sending(): Promise<void>;
  answered(body: CustodianReceiptBody): Promise<void>;
  /** @returns the receipt's line. */
  done(body: CustodianReceiptBody, signature: Uint8Array): Promise<string>;
}

type ReceiptSubject = Pick<CustodianReceiptBody, 'ceremony' | 'give' | 'nonce' | 'round'>;

/**
 * What a receipt counts for. An interrupted ceremony asks for the same in another invitation: whoever has given for the
 * first one has a receipt, and gives nothing again.
 */
function formatReceiptSubject({ ceremony, give, nonce, round }: ReceiptSubject): string {
  return [ceremony, give, nonce, round].join(' ');
}

/** The name of a custodian's receipt, the same for all invitations that ask for the same. */
export function buildCustodianReceiptFileName(
  { ceremony, task, round }: CeremonyInvitation,
  custodian: string,
): string {
  return `${ceremony}-${task.give}-${task.nonce.slice(0, 8)}-${round}-${toSignatureFileBaseName(custodian)}.receipt`;
}

export function createCustodianReceiptJournal(
  file: string,
  { ceremony, task, round }: CeremonyInvitation,
): CustodianReceiptJournal {
  const subject = formatReceiptSubject({ ceremony, give: task.give, nonce: task.nonce, round });
  const pending = `${file}.pending`;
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
      const [of = '', text = ''] = ((await ignoreMissingFile(readTextFile(pending))) ?? '').split('\n');
      if (of !== subject) return { kind: 'nothing' };
      return text === '' ? { kind: 'sending' } : { kind: 'answered', body: JSON.parse(text) as CustodianReceiptBody };
    },
    sending: () => replaceFile(pending, `${subject}\n`),
    answered: (body) =>
      replaceFile(pending, `${subject}\n${new TextDecoder().decode(serialiseCustodianReceiptBody(body))}`),
    async done(body, signature) {
      const line = renderCustodianReceipt({ bytes: serialiseCustodianReceiptBody(body), signature });
      await replaceFile(file, `${line}\n`);
      await unlink(pending).catch(() => undefined);
      return line;
    },
  };
}
