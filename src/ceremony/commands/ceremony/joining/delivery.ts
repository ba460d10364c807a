import { shownPath, wrapLines } from '../../../../core/layout.ts';
import type { Channels } from '../../../remote/joining/channels.ts';
import type { SignedInvitation } from '../../../remote/joining/inbox.ts';
import { receiptLineDigest } from '../../../remote/receipt.ts';
import type { JoinSetting } from './step.ts';

/** After this long without a confirmation the custodian is asked to hand over the receipt. */
const CONFIRMATION_TIMEOUT_MS = 20_000;

interface Outgoing {
  readonly invitation: SignedInvitation;
  readonly file: string;
  readonly line: string;
  readonly since: number;
  isSent: boolean;
  isSettled: boolean;
  isHandedOver: boolean;
}

/** Sends the latest receipt, and tells the custodian whether it has arrived. A sent receipt is not a received one. */
export class Delivery {
  readonly #setting: JoinSetting;
  readonly #channels: Channels;
  #outgoing: Outgoing | undefined;

  constructor(setting: JoinSetting, channels: Channels) {
    this.#setting = setting;
    this.#channels = channels;
  }

  async start(invitation: SignedInvitation, file: string, line: string): Promise<void> {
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

  /** To be called after each poll. */
  async advance(): Promise<void> {
    const outgoing = this.#outgoing;
    if (outgoing === undefined || outgoing.isSettled) return;
    const { invitation, file, line } = outgoing;
    const { inbox } = this.#channels;
    const refusal = inbox.status(invitation)?.refused.find(({ digest }) => digest === receiptLineDigest(line));
    outgoing.isSettled = true;
    if (inbox.hasReceived(invitation, this.#setting.participant.name)) {
      this.#say('The administrator has your receipt. Leave this window open.');
    } else if (refusal !== undefined) {
      this.#say(`The administrator has refused your receipt (${refusal.code}). Call them.`);
    } else if (inbox.isOpen(invitation)) {
      outgoing.isSettled = false;
      outgoing.isSent ||= await this.#channels.send(invitation, file, line);
      const isOverdue = !outgoing.isSent || Date.now() - outgoing.since > CONFIRMATION_TIMEOUT_MS;
      if (isOverdue && !outgoing.isHandedOver) this.#askToHandOver(outgoing);
    }
  }

  print(): void {
    if (this.#outgoing === undefined) this.#say('There is no receipt yet.');
    else this.#setting.context.output.say(`\n${this.#outgoing.line}\n`);
  }

  #askToHandOver(outgoing: Outgoing): void {
    const { output, cwd } = this.#setting.context;
    outgoing.isHandedOver = true;
    const problem = outgoing.isSent
      ? 'The administrator has not confirmed your receipt.'
      : 'Your receipt cannot travel by itself.';
    this.#say(`${problem} It contains no share. Type "receipt" to print it for a chat, or send this file:`);
    output.say(shownPath(cwd, outgoing.file));
    this.#say('Paste the next invitation here, or the name of its file. Type "stop" when the ceremony is over.');
  }

  #say(text: string): void {
    for (const line of wrapLines(text, 80, '  ')) this.#setting.context.output.say(line);
  }
}
