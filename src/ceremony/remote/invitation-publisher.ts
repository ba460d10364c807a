import { setTimeout as sleep } from 'node:timers/promises';
import { rethrowUnexpected } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { CeremonyInvitationProgress } from './remote-custodians-interface.ts';
import {
  type CeremonyInvitation,
  hashCeremonyInvitation,
  renderCeremonyInvitation,
} from '../../ceremony-protocol/messages/invitation.ts';
import {
  buildCeremonyEndAcknowledgement,
  isCeremonyEndAcknowledgement,
  CeremonyKvMailbox,
} from '../../ceremony-protocol/messages/messages-via-vault-kv.ts';
import type { CeremonySessionSigningKey } from '../../ceremony-protocol/messages/session-signing-key.ts';
import { writeExchangeFolderFile } from '../../ceremony-protocol/messages/shared-message-folder.ts';
import {
  renderCeremonyStatusMessage,
  buildCeremonyStatusFileName,
  type CeremonyStatusMessage,
} from '../../ceremony-protocol/messages/ceremony-status-message.ts';

/** A running `join` polls the mailbox every second. */
const MIN_END_ACK_WAIT_MS = 2500;
const MAX_END_ACK_WAIT_MS = 10_000;
const POLL_INTERVAL_MS = 250;

/** The parts of the final status that a completed ceremony adds. */
export type CeremonyResult = Pick<CeremonyStatusMessage, 'roster' | 'record'>;

interface BroadcastOptions extends Pick<CeremonyContext, 'cluster' | 'login'> {
  readonly folder: string;
}

/** Publishes the latest invitation and its status in the folder and, if it has tickets, in the cluster's mailbox. */
export class CeremonyInvitationPublisher {
  readonly #key: CeremonySessionSigningKey;
  readonly #options: BroadcastOptions;
  readonly #receipts: string[] = [];
  readonly #endAcknowledgements = new Set<string>();
  /** The custodians who have taken part, and so are probably still waiting. */
  readonly #participants = new Set<string>();
  #invitation: CeremonyInvitation | undefined;
  #mailbox: CeremonyKvMailbox | undefined;
  /** Messages not yet written to the mailbox, because the cluster was sealed or unreachable. */
  #unpublished: readonly string[] | undefined;
  #hasMailboxUsers = false;

  constructor(key: CeremonySessionSigningKey, options: BroadcastOptions) {
    this.#key = key;
    this.#options = options;
  }

  /** The ceremony's ID, once an invitation was published. */
  get ceremony(): string | undefined {
    return this.#invitation?.ceremony;
  }

  get isInMailbox(): boolean {
    return this.#mailbox !== undefined && this.#unpublished === undefined;
  }

  /** Publishes an invitation and returns the path of its file. */
  async invite(invitation: CeremonyInvitation, progress: CeremonyInvitationProgress): Promise<string> {
    const { folder, cluster, login } = this.#options;
    const { ceremony, step, tickets = [] } = invitation;
    this.#invitation = invitation;
    if (tickets.length > 0) this.#mailbox ??= new CeremonyKvMailbox(ceremony, cluster.peers, login);
    await this.report(progress);
    const digest = hashCeremonyInvitation(invitation).slice('sha256:'.length, 'sha256:'.length + 8);
    return writeExchangeFolderFile(
      folder,
      `${step.number}-${step.id}-${digest}.invitation`,
      renderCeremonyInvitation(invitation),
    );
  }

  /** Publishes the status. Never fails: a custodian who misses it is asked to deliver the receipt manually. */
  async report(progress: CeremonyInvitationProgress & CeremonyResult): Promise<void> {
    const invitation = this.#invitation;
    if (invitation?.session === undefined) return;
    for (const name of progress.received) this.#participants.add(name);
    const { ceremony, session } = invitation;
    const status = {
      status: 1 as const,
      ceremony,
      invitation: session.sequence,
      ...progress,
    };
    const line = renderCeremonyStatusMessage(this.#key.sign('status', status));
    await writeExchangeFolderFile(this.#options.folder, buildCeremonyStatusFileName(ceremony), line).catch(
      rethrowUnexpected,
    );
    this.#unpublished = [renderCeremonyInvitation(invitation), line];
    await this.#flush();
  }

  /** Returns the next receipt from the mailbox, if one has arrived. */
  async nextReceipt(): Promise<string | undefined> {
    if (this.#receipts.length === 0) await this.#poll();
    return this.#receipts.shift();
  }

  /** Gives the custodians time to read the final status while their tickets work, and empties the mailbox. */
  async close(state: 'complete' | 'stopped'): Promise<void> {
    const key = this.#invitation?.session?.key;
    if (key === undefined || !this.isInMailbox) return;
    const start = Date.now();
    const timeoutMs = state === 'complete' ? MAX_END_ACK_WAIT_MS : MIN_END_ACK_WAIT_MS;
    const haveAllAcknowledged = (): boolean =>
      [...this.#participants].every((name) =>
        this.#endAcknowledgements.has(buildCeremonyEndAcknowledgement(key, name)),
      );
    while (this.#hasMailboxUsers && Date.now() - start < (haveAllAcknowledged() ? MIN_END_ACK_WAIT_MS : timeoutMs)) {
      await sleep(POLL_INTERVAL_MS);
      await this.#poll();
    }
    await this.#mailbox?.clear();
  }

  async #flush(): Promise<void> {
    if (this.#unpublished === undefined) return;
    if ((await this.#mailbox?.publish(this.#unpublished)) === true) this.#unpublished = undefined;
  }

  async #poll(): Promise<void> {
    await this.#flush();
    for (const line of (await this.#mailbox?.collect()) ?? []) {
      this.#hasMailboxUsers = true;
      if (isCeremonyEndAcknowledgement(line)) this.#endAcknowledgements.add(line);
      else this.#receipts.push(line);
    }
  }
}
