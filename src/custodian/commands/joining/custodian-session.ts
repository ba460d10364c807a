import { isDeepStrictEqual } from 'node:util';
import { resolve } from 'node:path';
import { printIndented } from '../../../cli/terminal/print-indented.ts';
import { resolveUserEnteredPath } from '../../../cli/terminal/expand-path.ts';
import { rethrowUnexpected, QuorateError } from '../../../core/errors.ts';
import { readTextFile } from '../../../core/files/files.ts';
import type { CustodianMessageChannels } from '../../joining/message-channels.ts';
import type { SignedCeremonyInvitation } from '../../joining/invitation-inbox.ts';
import { StaleInvitationError } from '../../joining/verify-cluster.ts';
import {
  buildCeremonyEndAcknowledgement,
  CeremonyKvMailbox,
} from '../../../ceremony-protocol/messages/messages-via-vault-kv.ts';
import { formatPeerResponsesToSubmittedShare } from '../../../ceremony-protocol/messages/custodian-receipt.ts';
import {
  isCeremonyEndMessage,
  type CeremonyStatusMessage,
} from '../../../ceremony-protocol/messages/ceremony-status-message.ts';
import type { ShareSource } from '../../cli/share-sources.ts';
import { ShareConsentPrompt, type ShareConsentDecision } from './share-consent-prompt.ts';
import { CustodianReceiptDelivery } from './deliver-signed-receipt.ts';
import { CustodianShareReader } from './read-share.ts';
import { openShareSubmissionJournal } from './identify-custodian.ts';
import { answerCeremonyInvitation, type CeremonyJoinContext } from './respond-to-ceremony-invitation.ts';
import { hasInvitationExpired } from '../../../ceremony-protocol/messages/invitation.ts';
import type { ShareUse, ScriptReview } from '../../decision/facts.ts';
import { isCustodianInvited } from '../../joining/build-custodian-receipt.ts';
import { finishCeremony } from './finish-ceremony.ts';
import { describeEarlierAnswer } from './show-signed-receipt.ts';

const POLL_INTERVAL_MS = 1000;
const RETRY_DELAY_MS = 3000;
const DENIED_HINT =
  'If this continues, your Vault token (ticket) may be revoked, expired or not yet valid for this step. Ask the administrator. To use a new ticket file, type "stop", and join again with --ticket FILE.';

/** A standby may deny a new ticket until it has caught up, and an election takes seconds. */
const FAILURE_NOTICE_AFTER_MS = 8000;
/**
 * Errors that clear without action: a laptop wakes up, an active node is elected, a ticket is bound to the next step.
 */
const TRANSIENT_ERROR_CODES = new Set<string>([
  'server-unreachable',
  'server-timeout',
  'server-error',
  'outcome-unknown',
  'not-ready',
  'leader-changed',
  'rate-limited',
  'sealed',
  'denied',
]);

/** The progress of the response to the current invitation. */
interface InvitationResponse {
  readonly invitation: SignedCeremonyInvitation;
  state: 'open' | 'declined' | 'done';
  /** The use to which the custodian has agreed. A retry asks again only if the decision differs. */
  agreed?: ShareUse;
  retryAt?: number;
  lastError?: string;
}

/** Ends the response to an invitation because the custodian did not agree. */
class ConsentMissing extends Error {
  readonly decision: ShareConsentDecision;

  constructor(decision: ShareConsentDecision) {
    super('the custodian did not agree');
    this.decision = decision;
  }
}

/** The outcome of a session. `resumed`: the administrator started a new one, with new verification words to compare. */
export type CeremonyJoinSessionResult =
  | { readonly kind: 'ended' }
  | { readonly kind: 'resumed'; readonly next: SignedCeremonyInvitation };

interface SessionOptions {
  readonly channels: CustodianMessageChannels;
  readonly review: ScriptReview;
  readonly source: ShareSource | undefined;
}

/** Responds to the invitations of one confirmed session, in order, until the ceremony ends. */
export class CeremonyJoinSession {
  readonly #joinContext: CeremonyJoinContext;
  readonly #channels: CustodianMessageChannels;
  readonly #firstInvitation: SignedCeremonyInvitation;
  readonly #consent: ShareConsentPrompt;
  readonly #shares: CustodianShareReader;
  readonly #delivery: CustodianReceiptDelivery;
  readonly #review: ScriptReview;
  #current: InvitationResponse | undefined;
  /** The invitation whose ticket authenticates to the mailbox. */
  #ticketInvitation: SignedCeremonyInvitation | undefined;
  #failingSince: number | undefined;

  constructor(
    joinContext: CeremonyJoinContext,
    firstInvitation: SignedCeremonyInvitation,
    { channels, review, source }: SessionOptions,
  ) {
    this.#joinContext = joinContext;
    this.#channels = channels;
    this.#firstInvitation = firstInvitation;
    this.#consent = new ShareConsentPrompt(joinContext, channels);
    this.#review = review;
    this.#shares = new CustodianShareReader(joinContext.context, joinContext.participant, source);
    this.#delivery = new CustodianReceiptDelivery(joinContext, channels);
  }

  /**
   * Runs the session.
   * @throws QuorateError `ceremony-interrupted` if the administrator stops; any non-transient error.
   */
  async run(): Promise<CeremonyJoinSessionResult> {
    const { inbox } = this.#channels;
    try {
      for (let wasSeenRunning = false; ; wasSeenRunning = true) {
        this.#joinContext.context.prompts.quiet(true);
        await this.#channels.poll();
        await this.#delivery.advance();
        const next = inbox.successor(this.#firstInvitation);
        if (next !== undefined) return { kind: 'resumed', next };
        const status = inbox.status(this.#firstInvitation);
        if (status !== undefined && isCeremonyEndMessage(status)) return await this.#finish(status, wasSeenRunning);
        const invitation = inbox.latest(this.#firstInvitation);
        if (inbox.isOpen(invitation)) await this.#advance(invitation);
        await this.#openMailbox(invitation, 'if needed');
        this.#reportMailboxFailure();
        if ((await this.#readInput()) === 'stop') return this.#leave();
      }
    } finally {
      this.#shares.wipe();
    }
  }

  async #advance(invitation: SignedCeremonyInvitation): Promise<void> {
    const { context } = this.#joinContext;
    if (this.#current?.invitation !== invitation) {
      this.#current = { invitation, state: 'open' };
      // The step's title is the administrator's text, which could contradict the sentence that follows.
      context.output.say();
      context.output.say(context.output.paint.strong(`Step ${Number.parseInt(invitation.step.number, 10) || ''}`));
    }
    const response = this.#current;
    if (response.state === 'open' && Date.now() >= (response.retryAt ?? 0))
      response.state = await this.#respond(response);
  }

  /** @throws ConsentMissing unless the custodian agrees, and the invitation is still open. */
  async #confirm(response: InvitationResponse, use: ShareUse): Promise<void> {
    const { invitation } = response;
    if (isDeepStrictEqual(response.agreed, use)) return;
    const decision = await this.#consent.ask(invitation, use);
    if (decision !== 'yes') throw new ConsentMissing(decision);
    await this.#channels.poll();
    if (!this.#channels.inbox.isOpen(invitation)) throw new ConsentMissing('withdrawn');
    response.agreed = use;
  }

  async #respond(response: InvitationResponse): Promise<InvitationResponse['state']> {
    const { context, participant } = this.#joinContext;
    const { invitation } = response;
    if (this.#channels.inbox.hasReceived(invitation, participant.name))
      return this.#skip('The administrator has your receipt.');
    if (!isCustodianInvited(invitation, participant.name)) return this.#skip('This step needs nothing from you.');
    const journal = await openShareSubmissionJournal(context, participant, invitation, 'home');
    const { kind } = await journal.read();
    await this.#openMailbox(invitation, kind === 'done' ? 'if needed' : 'now');
    try {
      const receipt = await answerCeremonyInvitation(this.#joinContext, invitation, {
        journal,
        review: this.#review,
        signsRecord: true,
        confirm: (use) => this.#confirm(response, use),
        readShare: (request) => this.#shares.read(request),
        waitForTurn: () => this.#delivery.waitForTurn(invitation),
      });
      if (kind === 'done') this.#say(describeEarlierAnswer(receipt.body));
      if (receipt.body.give === 'proof')
        this.#say('Your new share was decrypted successfully. It is stored, encrypted to you.');
      else for (const line of formatPeerResponsesToSubmittedShare(receipt.body)) this.#say(line);
      await this.#delivery.start(invitation, journal.file, receipt.line);
      return 'done';
    } catch (error) {
      // An earlier attempt may have sent the share without reading the response.
      const notSent = kind === 'sending' ? 'not sent this time, but may have been sent earlier' : 'not sent';
      if (error instanceof ConsentMissing && error.decision === 'no') {
        this.#say(`Your share was ${notSent}. Type "again" to be asked again, or "stop" to leave.`);
        return 'declined';
      }
      if (error instanceof StaleInvitationError && (error.wasShareSent || hasInvitationExpired(invitation)))
        return this.#skip(`${error.message}.`);
      if (error instanceof ConsentMissing || error instanceof StaleInvitationError)
        return this.#skip(`Your share is no longer needed for this step. It was ${notSent}.`);
      rethrowUnexpected(error);
      if (!TRANSIENT_ERROR_CODES.has(error.code)) throw error;
      response.retryAt = Date.now() + RETRY_DELAY_MS;
      if (response.lastError !== error.code) {
        this.#say(`${error.message}. Trying again; type "stop" to leave.`);
        if (error.code === 'denied') this.#say(DENIED_HINT);
      }
      response.lastError = error.code;
      return 'open';
    }
  }

  #skip(reason: string): 'done' {
    this.#say(reason);
    return 'done';
  }

  /**
   * Connects to the mailbox with the invitation's ticket. Decrypting the ticket may need a passphrase, so with a shared
   * folder this is deferred until a share is requested.
   */
  async #openMailbox(invitation: SignedCeremonyInvitation, when: 'now' | 'if needed'): Promise<void> {
    const { login, cluster, participant } = this.#joinContext;
    if (this.#ticketInvitation === invitation || !login.hasEnclosedTicket(invitation)) return;
    if (when === 'if needed' && this.#ticketInvitation === undefined && this.#channels.sharesFolder(invitation)) return;
    this.#ticketInvitation = invitation;
    if (participant.keys.needsPassphrase()) {
      this.#say(
        'Your passphrase decrypts your ticket (Vault token), with which this machine checks the operation on the servers and fetches invitations. No share is sent yet.',
      );
    }
    try {
      const token = await login.openEnclosedTicket(invitation);
      this.#channels.mailbox = new CeremonyKvMailbox(invitation.ceremony, cluster.peers, (peer) =>
        Promise.resolve(peer.session(token)),
      );
    } catch (error) {
      rethrowUnexpected(error);
      if (error.code !== 'share-undecryptable' && error.code !== 'program-missing') throw error;
      this.#say(
        `Your ticket (Vault token) cannot be decrypted: ${error.message}. You will need later invitations as files.`,
      );
    }
  }

  /** Reports a mailbox that keeps failing. Without a shared folder, the custodian would otherwise wait forever. */
  #reportMailboxFailure(): void {
    const failure = this.#channels.sharesFolder(this.#firstInvitation) ? undefined : this.#channels.mailbox?.failure;
    if (failure === undefined) this.#failingSince = undefined;
    else this.#failingSince ??= Date.now();
    if (Date.now() - (this.#failingSince ?? Infinity) < FAILURE_NOTICE_AFTER_MS) return;
    this.#failingSince = Infinity;
    this.#say(
      failure === 'denied'
        ? 'Your ticket (Vault token) no longer works: the ceremony has ended or was stopped.'
        : 'The cluster is sealed or unreachable, so ceremony invitations cannot be fetched automatically.',
    );
    this.#say(
      'Ask the administrator for the latest invitation, and paste it or the name of its file here. Type "stop" to leave.',
    );
  }

  async #readInput(): Promise<'stop' | undefined> {
    const line = await this.#joinContext.context.prompts.pasted(POLL_INTERVAL_MS);
    if (line === undefined) return undefined;
    const word = line?.replaceAll('"', '').toLowerCase() ?? 'stop';
    if (word === 'stop') return 'stop';
    if (word === 'receipt') this.#delivery.print();
    else if (word === 'again' && this.#current?.state === 'declined') this.#current.state = 'open';
    else if (!(await this.#addPastedInvitation(line ?? ''))) {
      this.#say(
        'That is not an invitation or an invitation file. You can also type "receipt" to print your signed receipt, "again" to reconsider sending your share, or "stop" to leave.',
      );
    }
    return undefined;
  }

  /** Adds a pasted invitation, or the one in the named file, to the inbox. */
  async #addPastedInvitation(line: string): Promise<boolean> {
    const { cwd, env } = this.#joinContext.context;
    const file = resolveUserEnteredPath(line, cwd, env);
    const text = file === undefined ? line : await readTextFile(resolve(cwd, file)).catch(() => '');
    return this.#channels.inbox.add(text);
  }

  #leave(): CeremonyJoinSessionResult {
    const { ceremony } = this.#firstInvitation;
    this.#joinContext.context.output.result({ ceremony, state: 'left' }, () => [
      '',
      'You have left the ceremony. Run the same command to rejoin it.',
    ]);
    return { kind: 'ended' };
  }

  async #finish(status: CeremonyStatusMessage, wasSeenRunning: boolean): Promise<CeremonyJoinSessionResult> {
    const { context, participant } = this.#joinContext;
    const invitation = this.#firstInvitation;
    const { state } = status;
    const advice =
      state === 'complete'
        ? await finishCeremony(this.#joinContext, this.#channels, { invitation, status, wasSeenRunning })
        : [];
    await this.#channels.mailbox?.submit(buildCeremonyEndAcknowledgement(invitation.session.key, participant.name));
    if (state === 'stopped') {
      throw new QuorateError('ceremony-interrupted', 'the administrator stopped the ceremony before it was complete', {
        hint: 'Keep your old and new shares. When the ceremony is resumed, join with its new invitation.',
      });
    }
    context.output.result({ ceremony: invitation.ceremony, state }, () => ['', 'The ceremony is complete.', ...advice]);
    return { kind: 'ended' };
  }

  #say(text: string): void {
    printIndented(this.#joinContext.context.output, text);
  }
}
