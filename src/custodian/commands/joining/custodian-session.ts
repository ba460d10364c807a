import { join, resolve } from 'node:path';
import { printIndented } from '../../../cli/terminal/print-indented.ts';
import { resolveUserEnteredPath } from '../../../cli/terminal/expand-path.ts';
import { rethrowUnexpected, QuorateError } from '../../../core/errors.ts';
import { readTextFile, replaceFile } from '../../../core/files/files.ts';
import { wrapWithHangingIndent, formatRelativePath, wrapLines } from '../../../core/text-layout.ts';
import { findCustodianShare, saveLastCeremonyRoster, type StoredCustodianShare } from '../../store/share-store.ts';
import type { CustodianMessageChannels } from '../../joining/message-channels.ts';
import { isCustodianInvited } from '../../joining/consent-to-submit-share.ts';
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
import { renderRoster } from '../../../ceremony-protocol/roster/roster.ts';
import type { Roster } from '../../../ceremony-protocol/roster/schema.ts';
import type { ShareSource } from '../../cli/share-sources.ts';
import { ShareConsentPrompt } from './share-consent-prompt.ts';
import { CustodianReceiptDelivery } from './deliver-signed-receipt.ts';
import { CustodianShareReader } from './read-share.ts';
import { openShareSubmissionJournal } from './identify-custodian.ts';
import { answerCeremonyInvitation, type CeremonyJoinContext } from './respond-to-ceremony-invitation.ts';
import { ROSTER_FILE } from '../../../record/folder.ts';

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
const SHARE_NOT_NEEDED_MESSAGE = 'Your share is no longer needed for this step. It was not sent.';

type InvitationResponseState = 'new' | 'agreed' | 'declined' | 'done';

/** The progress of the response to the current invitation. */
interface InvitationResponse {
  readonly invitation: SignedCeremonyInvitation;
  state: InvitationResponseState;
  retryAt?: number;
  lastError?: string;
}

/** The outcome of a session. `resumed`: the administrator started a new one, with new verification words to compare. */
export type CeremonyJoinSessionResult =
  | { readonly kind: 'ended' }
  | { readonly kind: 'resumed'; readonly next: SignedCeremonyInvitation };

interface SessionOptions {
  readonly channels: CustodianMessageChannels;
  readonly ownRoster: Roster | undefined;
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
  #current: InvitationResponse | undefined;
  /** The invitation whose ticket authenticates to the mailbox. */
  #ticketInvitation: SignedCeremonyInvitation | undefined;
  #failingSince: number | undefined;

  constructor(
    joinContext: CeremonyJoinContext,
    firstInvitation: SignedCeremonyInvitation,
    { channels, ownRoster, source }: SessionOptions,
  ) {
    this.#joinContext = joinContext;
    this.#channels = channels;
    this.#firstInvitation = firstInvitation;
    this.#consent = new ShareConsentPrompt(joinContext, channels, ownRoster);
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
      for (;;) {
        this.#joinContext.context.prompts.quiet(true);
        await this.#channels.poll();
        await this.#delivery.advance();
        const next = inbox.successor(this.#firstInvitation);
        if (next !== undefined) return { kind: 'resumed', next };
        const status = inbox.status(this.#firstInvitation);
        if (status !== undefined && isCeremonyEndMessage(status)) return await this.#finish(status);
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
      this.#current = { invitation, state: 'new' };
      const { number, title } = invitation.step;
      context.output.say();
      for (const line of wrapWithHangingIndent(`Step ${number}: `, title))
        context.output.say(context.output.paint.strong(line));
    }
    const response = this.#current;
    if (response.state === 'new') response.state = await this.#askConsent(invitation);
    if (response.state === 'agreed' && Date.now() >= (response.retryAt ?? 0))
      response.state = await this.#respond(response);
  }

  async #askConsent(invitation: SignedCeremonyInvitation): Promise<InvitationResponseState> {
    const { context, participant } = this.#joinContext;
    const { inbox } = this.#channels;
    if (inbox.hasReceived(invitation, participant.name)) return this.#skip('The administrator has your receipt.');
    if (!isCustodianInvited(invitation, participant.name)) return this.#skip('This step needs nothing from you.');
    const { kind } = await (await openShareSubmissionJournal(context, participant, invitation, 'home')).read();
    // If the journal has the servers' responses, only the receipt is resent, so no consent is needed.
    const decision = kind === 'done' || kind === 'answered' ? 'yes' : await this.#consent.ask(invitation);
    // An earlier attempt may have sent the share without reading the response.
    const notSent = kind === 'sending' ? 'not sent this time, but may have been sent earlier' : 'not sent';
    if (decision === 'no') {
      this.#say(`Your share was ${notSent}. Type "again" to be asked again, or "stop" to leave.`);
      return 'declined';
    }
    if (decision === 'withdrawn') return this.#skip(`Your share is no longer needed for this step. It was ${notSent}.`);
    await this.#openMailbox(invitation, kind === 'done' ? 'if needed' : 'now');
    await this.#channels.poll();
    if (inbox.isOpen(invitation)) return 'agreed';
    return this.#skip(
      kind === 'nothing' ? SHARE_NOT_NEEDED_MESSAGE : 'You have already responded to this ceremony step.',
    );
  }

  async #respond(response: InvitationResponse): Promise<InvitationResponseState> {
    const { context, participant } = this.#joinContext;
    const { invitation } = response;
    const journal = await openShareSubmissionJournal(context, participant, invitation, 'home');
    try {
      const receipt = await answerCeremonyInvitation(this.#joinContext, invitation, {
        journal,
        readShare: (request) => this.#shares.read(request),
        waitForTurn: () => this.#delivery.waitForTurn(invitation),
      });
      if (receipt.body.give === 'proof')
        this.#say('Your new share was decrypted successfully. It is stored, encrypted to you.');
      else for (const line of formatPeerResponsesToSubmittedShare(receipt.body)) this.#say(line);
      await this.#delivery.start(invitation, journal.file, receipt.line);
      return 'done';
    } catch (error) {
      rethrowUnexpected(error);
      if (error instanceof StaleInvitationError)
        return this.#skip(error.wasShareSent ? `${error.message}.` : SHARE_NOT_NEEDED_MESSAGE);
      if (!TRANSIENT_ERROR_CODES.has(error.code)) throw error;
      response.retryAt = Date.now() + RETRY_DELAY_MS;
      if (response.lastError !== error.code) {
        this.#say(`${error.message}. Trying again; type "stop" to leave.`);
        if (error.code === 'denied') this.#say(DENIED_HINT);
      }
      response.lastError = error.code;
      return 'agreed';
    }
  }

  #skip(reason: string): InvitationResponseState {
    this.#say(reason);
    return 'done';
  }

  /**
   * Connects to the mailbox with the invitation's ticket. Decrypting the ticket may need a passphrase, so with a shared
   * folder this is deferred until a share is submitted anyway.
   */
  async #openMailbox(invitation: SignedCeremonyInvitation, when: 'now' | 'if needed'): Promise<void> {
    const { login, cluster, participant } = this.#joinContext;
    if (this.#ticketInvitation === invitation || !login.hasEnclosedTicket(invitation)) return;
    if (when === 'if needed' && this.#ticketInvitation === undefined && this.#channels.sharesFolder(invitation)) return;
    this.#ticketInvitation = invitation;
    if (when === 'if needed' && participant.keys.needsPassphrase()) {
      this.#say(
        'Your passphrase decrypts your ticket (Vault token), which is used to fetch later invitations from the cluster. No share is sent.',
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
    else if (word === 'again' && this.#current?.state === 'declined') this.#current.state = 'new';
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

  async #finish({ state, roster, ceremony, session }: CeremonyStatusMessage): Promise<CeremonyJoinSessionResult> {
    const { context, participant } = this.#joinContext;
    const { home, name } = participant;
    if (state === 'complete' && roster !== undefined) await saveLastCeremonyRoster(home, roster);
    await this.#channels.mailbox?.submit(buildCeremonyEndAcknowledgement(session.key, name));
    if (state === 'stopped') {
      throw new QuorateError('ceremony-interrupted', 'the administrator stopped the ceremony before it was complete', {
        hint: 'Keep your old and new shares. When the ceremony is resumed, join with its new invitation.',
      });
    }
    await this.#channels.removeUnreadFiles();
    const liveShare = roster === undefined ? undefined : await findCustodianShare(home, roster, name);
    const advice =
      roster !== undefined && liveShare?.ceremony === ceremony
        ? await this.#describeNewShare(liveShare, roster)
        : ['Nothing more is needed from you.'];
    context.output.result({ ceremony, state }, () => ['', 'The ceremony is complete.', ...advice]);
    return { kind: 'ended' };
  }

  /**
   * Saves a copy of the new roster and returns advice about the new share. The copy is for an emergency before the
   * reviewed roster arrives, because the old roster rejects the new share.
   */
  async #describeNewShare({ generation, cluster }: StoredCustodianShare, roster: Roster): Promise<readonly string[]> {
    const { context, participant } = this.#joinContext;
    const rosterCopyPath = join(participant.home, `${cluster.replaceAll('/', '+')}.${ROSTER_FILE}`);
    await replaceFile(rosterCopyPath, renderRoster(roster));
    return [
      ...wrapLines(`Your live share is now generation ${generation} of ${cluster}. Back up this folder:`),
      `  ${formatRelativePath(context.cwd, participant.home)}`,
      ...wrapLines(
        'Fetch the new custodian roster once it is reviewed. Until then, an emergency unseal needs this copy of the new roster:',
      ),
      `  ${formatRelativePath(context.cwd, rosterCopyPath)}`,
    ];
  }

  #say(text: string): void {
    printIndented(this.#joinContext.context.output, text);
  }
}
