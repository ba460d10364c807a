import type { SubmittedShare } from '../shares/share-prompt.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { submitShare } from '../quorum/submit-share.ts';
import type { ShareSubmissionResponse } from '../../ceremony-protocol/operations/share-submission-types.ts';
import { prefixWithPeerName, type PeerUnsealState } from './peer-unseal-state.ts';
import { rethrowUnexpected } from '../../core/errors.ts';
import { AutoUnsealError } from '../../vault/responses/auto-unseal-error.ts';

/**
 * Submits one share to one peer and updates `target` with the result. A failing peer does not stop the others.
 * @returns whether the peer rejected the set of shares as wrong.
 */
export async function submitShareToPeer(
  run: CeremonyContext,
  target: PeerUnsealState,
  submitted: SubmittedShare,
): Promise<boolean> {
  const { unseal, counted } = target;
  const { share, admission } = submitted;
  if (counted.has(share.x) || target.dead.has(admission.fingerprint ?? '')) return false;
  const { nonce } = unseal.seal;
  let response: ShareSubmissionResponse;
  try {
    response = await submitShare(run, unseal, unseal.standing, submitted);
  } catch (error) {
    rethrowUnexpected(error);
    await run.record({ event: 'share.refused', reason: error.code, peer: unseal.peer });
    target.state = 'away';
    target.why = error.message;
    if (error instanceof AutoUnsealError) target.cause = 'seal-failure';
    run.people.say(`  ${prefixWithPeerName(unseal.peer, error.message)}. Continuing with the other peers.`);
    return false;
  }
  target.why = undefined;
  switch (response.kind) {
    case 'complete':
      target.state = 'unsealed';
      break;
    case 'opening':
      target.state = 'opening';
      target.answered = response.isSure;
      if (response.why !== undefined) run.people.say(`  ${prefixWithPeerName(unseal.peer, response.why)}`);
      break;
    case 'wrong set':
      counted.clear();
      return true;
    case 'unclear':
      run.people.say(`${prefixWithPeerName(unseal.peer, response.why)}. The share was not counted on that peer.`);
      break;
    case 'again':
      run.people.say(
        `${unseal.peer} already had ${admission.holder === undefined ? 'that' : `${admission.holder}'s`} share.`,
      );
      counted.set(share.x, admission);
      break;
    default:
      if (nonce !== '' && unseal.seal.nonce !== nonce) await recordReset(run, target);
      if (response.kind === 'counted') counted.set(share.x, admission);
  }
  return false;
}

async function recordReset(run: CeremonyContext, { unseal, counted }: PeerUnsealState): Promise<void> {
  counted.clear();
  const text = `the unseal attempt on ${unseal.peer} was reset by another client or by a restart`;
  run.people.say(`${text}; its shares must be submitted again.`);
  await run.record({
    event: 'exception',
    expected: 'one uninterrupted unseal attempt, with the same nonce throughout',
    happened: text,
    decision: 'unseal progress restarted from zero',
    by: 'quorate',
  });
}
