import { setTimeout as sleep } from 'node:timers/promises';
import { printIndented } from '../../../cli/terminal/print-indented.ts';
import { describeShareUse } from '../../decision/describe-share-use.ts';
import type { ShareUse } from '../../decision/facts.ts';
import { FinalTestConsent, listFinalTestsAfter, describeFinalTests } from '../../decision/final-test-consent.ts';
import type { SignedCeremonyInvitation } from '../../joining/invitation-inbox.ts';
import type { CustodianMessageChannels } from '../../joining/message-channels.ts';
import type { CeremonyJoinContext } from './respond-to-ceremony-invitation.ts';
import { formatClusterOrNamespaceName } from '../../../ceremony-protocol/cluster/cluster-access.ts';

const POLL_INTERVAL_MS = 1000;
/** Input is dropped for this long after a prompt is withdrawn, so that a late answer cannot go to the next prompt. */
const WITHDRAWAL_PAUSE_MS = 2000;

export type ShareConsentDecision = 'yes' | 'no' | 'withdrawn';

/** Asks the custodian before each use of a share. */
export class ShareConsentPrompt {
  readonly #joinContext: CeremonyJoinContext;
  readonly #channels: CustodianMessageChannels;
  readonly #finalTests = new FinalTestConsent();

  constructor(joinContext: CeremonyJoinContext, channels: CustodianMessageChannels) {
    this.#joinContext = joinContext;
    this.#channels = channels;
  }

  async ask(invitation: SignedCeremonyInvitation, use: ShareUse): Promise<ShareConsentDecision> {
    const { script, participant } = this.#joinContext;
    const { keys } = participant;
    const sentence = describeShareUse(use, formatClusterOrNamespaceName(script.cluster, invitation.namespace));
    if (this.#finalTests.take(use)) {
      this.#say(`As you agreed, your ${use.share === 'new' ? 'new' : 'old'} share is tested. ${sentence}`);
      return 'yes';
    }
    this.#say(sentence);
    if (use.use === 'compare' || use.use === 'decrypt') return 'yes';
    const tests = listFinalTestsAfter(use, script);
    if (tests.length > 0) this.#say(describeFinalTests(tests));
    let decision: ShareConsentDecision = 'yes';
    if (keys.needsPassphrase()) {
      this.#say('Enter your passphrase to agree, or press Ctrl-C to refuse.');
      await keys.unlock();
    } else decision = await this.#confirm('Send it?', invitation);
    if (decision === 'yes') this.#finalTests.grant(tests);
    return decision;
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
