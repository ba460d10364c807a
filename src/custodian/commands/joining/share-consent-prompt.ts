import { setTimeout as sleep } from 'node:timers/promises';
import { printIndented } from '../../../cli/terminal/print-indented.ts';
import { findCustodianShare } from '../../store/share-store.ts';
import type { CustodianMessageChannels } from '../../joining/message-channels.ts';
import {
  describeWhyShareIsRequested,
  findOldShareFingerprint,
  isOldShareRejectionTest,
} from '../../joining/consent-to-submit-share.ts';
import type { SignedCeremonyInvitation } from '../../joining/invitation-inbox.ts';
import { RETIRE_OLD_SHARES_STEP } from '../../../ceremony-protocol/messages/custodian-receipt.ts';
import type { Roster } from '../../../ceremony-protocol/roster/schema.ts';
import type { CeremonyJoinContext } from './respond-to-ceremony-invitation.ts';

const POLL_INTERVAL_MS = 1000;
/** Input is dropped for this long after a prompt is withdrawn, so that a late answer cannot go to the next prompt. */
const WITHDRAWAL_PAUSE_MS = 2000;

export type ShareConsentDecision = 'yes' | 'no' | 'withdrawn';

/** Asks the custodian before each use of a share. */
export class ShareConsentPrompt {
  readonly #joinContext: CeremonyJoinContext;
  readonly #channels: CustodianMessageChannels;
  readonly #ownRoster: Roster | undefined;
  /** The fingerprint of the old share whose test the custodian has agreed to. Valid for one invitation. */
  #oldShare: string | undefined;

  constructor(joinContext: CeremonyJoinContext, channels: CustodianMessageChannels, ownRoster: Roster | undefined) {
    this.#joinContext = joinContext;
    this.#channels = channels;
    this.#ownRoster = ownRoster;
  }

  async ask(invitation: SignedCeremonyInvitation): Promise<ShareConsentDecision> {
    const { script, participant } = this.#joinContext;
    const { name, keys } = participant;
    const purpose = describeWhyShareIsRequested(invitation);
    if (purpose === undefined) {
      this.#say('Your share is decrypted and checked on this machine. It is not sent.');
      return 'yes';
    }
    const agreedFingerprint = this.#oldShare;
    this.#oldShare = undefined;
    if (agreedFingerprint !== undefined && isOldShareRejectionTest(invitation, name, agreedFingerprint)) {
      this.#say(`As you agreed, your old share will be sent to the servers, ${purpose}.`);
      return 'yes';
    }
    const oldShare = findOldShareFingerprint(invitation, script, this.#ownRoster, name);
    this.#say(`Your ${await this.#nameShare(invitation)} will be sent to the servers, ${purpose}.`);
    if (oldShare !== undefined) this.#say('Then your old share will be sent, to verify that it no longer works.');
    let decision: ShareConsentDecision = 'yes';
    if (keys.needsPassphrase()) {
      this.#say('Enter your passphrase to agree, or press Ctrl-C to refuse.');
      await keys.unlock();
    } else decision = await this.#confirm(oldShare === undefined ? 'Send it?' : 'Send both?', invitation);
    if (decision === 'yes') this.#oldShare = oldShare;
    return decision;
  }

  /**
   * Names the requested share. The share store decides whether it is the new one; the invitation's text is untrusted.
   */
  async #nameShare({ roster, ceremony, step }: SignedCeremonyInvitation): Promise<string> {
    const { home, name } = this.#joinContext.participant;
    if (roster === undefined) return 'share';
    if ((await findCustodianShare(home, roster, name))?.ceremony === ceremony) return 'new share';
    return step.id === RETIRE_OLD_SHARES_STEP ? 'old share' : 'share';
  }

  /** Asks for consent. The prompt is withdrawn once other custodians have submitted enough shares. */
  async #confirm(question: string, invitation: SignedCeremonyInvitation): Promise<ShareConsentDecision> {
    const { prompts, signal } = this.#joinContext.context;
    const [withdrawn, answered] = [new AbortController(), new AbortController()];
    const watching = (async () => {
      while (this.#channels.inbox.isOpen(invitation) && this.#channels.inbox.successor(invitation) === undefined) {
        await sleep(POLL_INTERVAL_MS, undefined, { signal: answered.signal }).catch(() => undefined);
        if (answered.signal.aborted) return;
        await this.#channels.poll();
      }
      withdrawn.abort();
    })();
    try {
      return (await prompts.confirm(question, { signal: withdrawn.signal })) ? 'yes' : 'no';
    } catch (error) {
      if (!withdrawn.signal.aborted || error !== withdrawn.signal.reason) throw error;
      await sleep(WITHDRAWAL_PAUSE_MS, undefined, { signal }).catch(() => undefined);
      return 'withdrawn';
    } finally {
      answered.abort();
      await watching;
    }
  }

  #say(text: string): void {
    printIndented(this.#joinContext.context.output, text);
  }
}
