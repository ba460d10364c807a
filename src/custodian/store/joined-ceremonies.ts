import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { replaceFile, readTextFile } from '../../core/files/files.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import { type CustodianReceipt, parseCustodianReceipt } from '../../ceremony-protocol/messages/custodian-receipt.ts';
import { listExchangeFolderFiles } from '../../ceremony-protocol/messages/shared-message-folder.ts';
import { rethrowUnexpected } from '../../core/errors.ts';
import type { CeremonyInvitation } from '../../ceremony-protocol/messages/invitation.ts';
import { buildCustodianReceiptFileName } from '../joining/share-submission-journal.ts';

/*
 * ceremonies/ID/*.receipt      the custodian's receipts, each with the head of the record at that time
 * ceremonies/ID/confirmed      the session whose words the custodian has compared
 * ceremonies/ID/ended          present once the ceremony is complete
 * ceremonies/ID/record.jsonl   the record that the custodian signed, beside the signature NAME.sig
 */

export const resolveJoinedCeremonyFolder = (home: string, ceremony: string): string =>
  join(home, 'ceremonies', ceremony);

export const hasCeremonyEnded = (home: string, ceremony: string): boolean =>
  existsSync(join(resolveJoinedCeremonyFolder(home, ceremony), 'ended'));

export async function markCeremonyEnded(home: string, ceremony: string): Promise<void> {
  await saveJoinedCeremonyFile(home, ceremony, 'ended', `${new Date().toISOString()}\n`);
}

export async function saveJoinedCeremonyFile(
  home: string,
  ceremony: string,
  name: string,
  text: string,
): Promise<void> {
  const folder = resolveJoinedCeremonyFolder(home, ceremony);
  await ensurePrivateFolder(folder);
  await replaceFile(join(folder, name), text);
}

/** Keeps a copy of a receipt, to check the record later. A read-only home folder must not fail a step that is done. */
export async function keepOwnReceipt(
  home: string,
  invitation: CeremonyInvitation,
  custodian: string,
  line: string,
): Promise<void> {
  const name = buildCustodianReceiptFileName(invitation, custodian);
  await saveJoinedCeremonyFile(home, invitation.ceremony, name, `${line}\n`).catch(rethrowUnexpected);
}

/** Returns the receipts that this machine has signed in a ceremony. */
export async function loadOwnReceipts(home: string, ceremony: string): Promise<readonly CustodianReceipt[]> {
  const files = await listExchangeFolderFiles(resolveJoinedCeremonyFolder(home, ceremony), '.receipt');
  return Promise.all(files.map(async (file) => parseCustodianReceipt(await readTextFile(file))));
}
