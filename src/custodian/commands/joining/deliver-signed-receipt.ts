import { setTimeout as sleep } from 'node:timers/promises';
import { printIndented } from '../../../cli/terminal/print-indented.ts';
import { QuorateError } from '../../../core/errors.ts';
import { formatRelativePath } from '../../../core/text-layout.ts';
import type { CustodianMessageChannels } from '../../joining/message-channels.ts';
import type { SignedCeremonyInvitation } from '../../joining/invitation-inbox.ts';
import { hashEncodedCustodianReceipt } from '../../../ceremony-protocol/messages/custodian-receipt.ts';
import { StaleInvitationError } from '../../joining/verify-cluster.ts';
import {
  MAX_SHARE_QUEUE_WAIT_MS,
  QUEUE_REQUEST_SUFFIX,
  buildRequestToJoinShareQueue,
} from '../../../ceremony-protocol/messages/share-submission-queue.ts';
import type { CeremonyJoinContext } from './respond-to-ceremony-invitation.ts';

const POLL_INTERVAL_MS = 400;
/** The wait for a confirmation, after which the custodian is asked to deliver the receipt manually. */
const CONFIRMATION_TIMEOUT_MS = 20_000;

interface OutgoingReceipt {
  readonly invitation: SignedCeremonyInvitation;
  readonly file: string;
  readonly line: string;
  readonly since: number;
  isSent: boolean;
  isSettled: boolean;
  isHandedOver: boolean;
}

/** Sends the custodian's messages, and reports whether the administrator has confirmed the receipt. */
export class CustodianReceiptDelivery {
  readonly #joinContext: CeremonyJoinContext;
  readonly #channels: CustodianMessageChannels;
  #outgoing: OutgoingReceipt | undefined;

  constructor(joinContext: CeremonyJoinContext, channels: CustodianMessageChannels) {
    this.#joinContext = joinContext;
    this.#channels = channels;
  }

  /**
   * Waits for the custodian's turn to submit. Returns immediately if no channel reaches the administrator.
   * @throws StaleInvitationError if other custodians have submitted enough shares.
   */
  async waitForTurn(invitation: SignedCeremonyInvitation): Promise<void> {
    const { context, participant } = this.#joinContext;
    const { inbox } = this.#channels;
    const line = buildRequestToJoinShareQueue(invitation, participant.name);
    if (
      !(await this.#channels.send(invitation, `${invitation.ceremony}-${line.slice(-16)}${QUEUE_REQUEST_SUFFIX}`, line))
    )
      return;
    const deadline = Date.now() + MAX_SHARE_QUEUE_WAIT_MS;
    await context.output.progress('  waiting for your turn', async () => {
      while (inbox.isOpen(invitation) && !inbox.hasTurn(invitation, participant.name) && Date.now() < deadline) {
        await sleep(POLL_INTERVAL_MS, undefined, { signal: context.signal }).catch(() => {
          throw new QuorateError('cancelled', 'cancelled; the share was not sent');
        });
        await this.#channels.poll();
      }
    });
    if (!inbox.isOpen(invitation)) throw new StaleInvitationError('other custodians have submitted enough shares');
  }

  async start(invitation: SignedCeremonyInvitation, file: string, line: string): Promise<void> {
    this.#outgoing = {
      invitation,
      file,
      line,
      since: Date.now(),
      isSent: false,
      isSettled: false,
      isHandedOver: false,
    };
    await this.advance();
  }

  /** Sends the pending receipt if needed, and reports its status. Call after each poll. */
  async advance(): Promise<void> {
    const outgoing = this.#outgoing;
    if (outgoing === undefined || outgoing.isSettled) return;
    const { invitation, file, line } = outgoing;
    const { inbox } = this.#channels;
    const refusal = inbox
      .status(invitation)
      ?.refused.find(({ digest }) => digest === hashEncodedCustodianReceipt(line));
    outgoing.isSettled = true;
    if (inbox.hasReceived(invitation, this.#joinContext.participant.name)) {
      this.#say('The administrator has your receipt. Leave this window open.');
    } else if (refusal !== undefined) {
      this.#say(`The administrator's machine rejected your signed receipt (${refusal.code}). Call the administrator.`);
    } else if (inbox.isOpen(invitation)) {
      outgoing.isSettled = false;
      outgoing.isSent ||= await this.#channels.send(invitation, file, line);
      const isOverdue = !outgoing.isSent || Date.now() - outgoing.since > CONFIRMATION_TIMEOUT_MS;
      if (isOverdue && !outgoing.isHandedOver) this.#askForManualDelivery(outgoing);
    }
  }

  print(): void {
    if (this.#outgoing === undefined)
      this.#say('You have not signed a receipt (your response to the invitation) for this ceremony step yet.');
    else this.#joinContext.context.output.say(`\n${this.#outgoing.line}\n`);
  }

  #askForManualDelivery(outgoing: OutgoingReceipt): void {
    const { output, cwd } = this.#joinContext.context;
    outgoing.isHandedOver = true;
    const problem = outgoing.isSent
      ? 'The administrator has not confirmed your signed receipt.'
      : 'Your signed receipt cannot be delivered automatically to the administrator.';
    this.#say(
      `${problem} The receipt is your response to this step, and contains no share. Type "receipt" to print it as a line to paste into a message, or send this file:`,
    );
    output.say(formatRelativePath(cwd, outgoing.file));
    this.#say('Paste the next invitation here, or the name of its file. Type "stop" when the ceremony is over.');
  }

  #say(text: string): void {
    printIndented(this.#joinContext.context.output, text);
  }
}
