import { unlink } from 'node:fs/promises';
import { basename } from 'node:path';
import { rethrowUnexpected } from '../../core/errors.ts';
import type { CeremonyKvMailbox } from '../../ceremony-protocol/messages/messages-via-vault-kv.ts';
import {
  listExchangeFolderFiles,
  readExchangeFolderFile,
  writeExchangeFolderFile,
} from '../../ceremony-protocol/messages/shared-message-folder.ts';
import { parseCeremonyStatusMessage } from '../../ceremony-protocol/messages/ceremony-status-message.ts';
import { CeremonyInvitationInbox, type SignedCeremonyInvitation } from './invitation-inbox.ts';

/** A custodian's end of the channels to the administrator: a folder, and the cluster's mailbox. */
export class CustodianMessageChannels {
  readonly inbox = new CeremonyInvitationInbox();
  /** Set once the custodian's ticket is decrypted. */
  mailbox: CeremonyKvMailbox | undefined;
  readonly #folder: string;
  readonly #readInvitations = new Set<string>();
  /** The keys of the sessions that write their status to the folder. */
  readonly #folderSessions = new Set<string>();
  readonly #writtenFiles = new Set<string>();

  constructor(folder: string) {
    this.#folder = folder;
  }

  /** Reports whether the administrator writes to this folder. False if the custodian only saved an invitation there. */
  sharesFolder({ session }: SignedCeremonyInvitation): boolean {
    return this.#folderSessions.has(session.key);
  }

  async poll(): Promise<void> {
    for (const path of await listExchangeFolderFiles(this.#folder, '.invitation', '.status')) {
      const text = this.#readInvitations.has(path) ? undefined : await readExchangeFolderFile(path);
      if (text === undefined || !this.inbox.add(text)) continue;
      const status = parseCeremonyStatusMessage(text);
      if (status === undefined) this.#readInvitations.add(path);
      else this.#folderSessions.add(status.session.key);
    }
    for (const line of (await this.mailbox?.readPublished()) ?? []) this.inbox.add(line);
  }

  /**
   * Sends a receipt or a turn request on every channel.
   * @returns whether any channel accepted it.
   */
  async send(invitation: SignedCeremonyInvitation, file: string, line: string): Promise<boolean> {
    const isInFolder = this.sharesFolder(invitation) && (await this.#write(basename(file), line));
    const isInMailbox = (await this.mailbox?.submit(line)) === true;
    return isInFolder || isInMailbox;
  }

  /** Removes this custodian's files that the administrator has not read, which the next ceremony would reject. */
  async removeUnreadFiles(): Promise<void> {
    for (const path of this.#writtenFiles) await unlink(path).catch(() => undefined);
  }

  async #write(name: string, line: string): Promise<boolean> {
    try {
      this.#writtenFiles.add(await writeExchangeFolderFile(this.#folder, name, line));
      return true;
    } catch (error) {
      rethrowUnexpected(error);
      return false;
    }
  }
}
