import type { SubmittedShare } from '../shares/share-prompt.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { ShareSubmissionResponse, QuorumOperation, ShareSubmissionProgress } from './share-submission-types.ts';

/**
 * Submits one share and records the outcome. After a lost response, resubmits it only if the operation's progress
 * proves that it was not counted.
 * @param decides true if this share may commit the operation; an unknown outcome is then left to the caller.
 * @returns `unclear` if the share was not counted or, with `decides`, if its outcome is unknown.
 * @throws QuorateError as the operation does.
 */
export async function submitShare(
  run: CeremonyContext,
  operation: QuorumOperation,
  before: ShareSubmissionProgress,
  given: SubmittedShare,
  decides = false,
): Promise<ShareSubmissionResponse> {
  const answer = await submitAndResolve(run, operation, before, given, decides);
  const { peer } = operation;
  if (answer.kind === 'wrong set') {
    await run.record({ event: 'share.refused', reason: 'shares-wrong', peer });
  } else if (answer.kind === 'unclear' && !decides) {
    await run.record({ event: 'share.refused', who: given.admission.holder, reason: answer.code, peer });
  } else {
    await recordAccepted(run, operation, before, given, answer);
  }
  return answer;
}

async function submitAndResolve(
  run: CeremonyContext,
  operation: QuorumOperation,
  { nonce, progress, required }: ShareSubmissionProgress,
  { share }: SubmittedShare,
  decides: boolean,
): Promise<ShareSubmissionResponse> {
  for (let again = false; ; again = true) {
    if (!operation.knowsShares) await run.record({ event: 'share.offered', x: share.x, nonce });
    const answer = await operation.give(share, nonce);
    if (answer.kind !== 'unclear') return answer;
    await recordUnknownRequestOutcome(run, operation, answer);
    if (decides) return answer;
    const after = await operation.status();
    if (after.state === 'complete') return { kind: 'complete', made: {} };
    if (after.state === 'opening') {
      return { kind: 'opening', isSure: false, ...(answer.code === 'server-error' ? { why: answer.why } : {}) };
    }
    if (after.state === 'gone' || (nonce !== '' && after.nonce !== nonce)) return { kind: 'gone' };
    if (after.progress > progress) return { kind: 'counted', progress: after.progress, nonce: after.nonce };
    // The last share of an invalid set resets the progress to 0.
    if (after.progress < progress) return { kind: 'wrong set' };
    // Not counted so far. If it is counted before the retry, the server reports a duplicate.
    if (again || !operation.knowsShares || required === 1) return answer;
  }
}

/** Records a request whose effect cannot be determined from its response. */
export async function recordUnknownRequestOutcome(
  run: CeremonyContext,
  { peer, request }: QuorumOperation,
  { code, why }: Pick<Extract<ShareSubmissionResponse, { kind: 'unclear' }>, 'code' | 'why'>,
): Promise<void> {
  const actual = { answer: code, said: why.slice(0, 390) };
  await run.record({ event: 'request', peer, request, expected: { status: 200 }, actual });
}

async function recordAccepted(
  run: CeremonyContext,
  { peer, request }: QuorumOperation,
  before: ShareSubmissionProgress,
  { share: { x }, admission: { holder, fingerprint, generation } }: SubmittedShare,
  answer: ShareSubmissionResponse,
): Promise<void> {
  const actual = describeAcceptedShare(before, answer);
  if (actual === undefined) return;
  const progress = before.progress + 1;
  const nonce = (answer.kind === 'counted' ? answer.nonce : undefined) ?? before.nonce;
  await run.record({
    event: 'share.accepted',
    x,
    peer,
    request,
    expected: progress >= before.required ? { complete: true } : { progress },
    actual,
    who: holder,
    fingerprint: fingerprint === undefined ? undefined : `sha256:${fingerprint}`,
    generation: generation === 0 ? undefined : generation,
    nonce: nonce === '' ? undefined : nonce,
  });
}

/** Returns the facts to record for an accepted share, or undefined for any other response. */
function describeAcceptedShare(
  { progress }: ShareSubmissionProgress,
  answer: ShareSubmissionResponse,
): Record<string, number | boolean> | undefined {
  if (answer.kind === 'counted') return { progress: answer.progress };
  if (answer.kind === 'again') return { progress };
  if (answer.kind === 'complete') return { complete: true };
  return answer.kind === 'opening' && answer.isSure ? { opening: true } : undefined;
}
