import type { SubmittedShare } from '../shares/share-prompt.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type {
  ShareSubmissionResponse,
  QuorumOperation,
  ShareSubmissionProgress,
} from '../../ceremony-protocol/operations/share-submission-types.ts';

/**
 * Submits one share and records the outcome. After a lost response, resubmits it only if the operation's progress
 * proves that it was not counted.
 * @param mayCommit true if this share may commit the operation; an unknown outcome is then left to the caller.
 * @returns `unclear` if the share was not counted or, with `mayCommit`, if its outcome is unknown.
 * @throws QuorateError as the operation does.
 */
export async function submitShare(
  run: CeremonyContext,
  operation: QuorumOperation,
  before: ShareSubmissionProgress,
  submitted: SubmittedShare,
  mayCommit = false,
): Promise<ShareSubmissionResponse> {
  const response = await submitAndResolve(run, operation, before, submitted, mayCommit);
  const { peer } = operation;
  if (response.kind === 'wrong set') {
    await run.record({ event: 'share.refused', reason: 'shares-wrong', peer });
  } else if (response.kind === 'unclear' && !mayCommit) {
    await run.record({ event: 'share.refused', who: submitted.admission.holder, reason: response.code, peer });
  } else {
    await recordAccepted(run, operation, before, submitted, response);
  }
  return response;
}

async function submitAndResolve(
  run: CeremonyContext,
  operation: QuorumOperation,
  { nonce, progress, required }: ShareSubmissionProgress,
  { share }: SubmittedShare,
  mayCommit: boolean,
): Promise<ShareSubmissionResponse> {
  for (let isRetry = false; ; isRetry = true) {
    if (!operation.knowsShares) await run.record({ event: 'share.offered', x: share.x, nonce });
    const response = await operation.give(share, nonce);
    if (response.kind !== 'unclear') return response;
    await recordUnknownRequestOutcome(run, operation, response);
    if (mayCommit) return response;
    const after = await operation.status();
    if (after.state === 'complete') return { kind: 'complete', made: {} };
    if (after.state === 'opening') {
      return { kind: 'opening', isSure: false, ...(response.code === 'server-error' ? { why: response.why } : {}) };
    }
    if (after.state === 'gone' || (nonce !== '' && after.nonce !== nonce)) return { kind: 'gone' };
    if (after.progress > progress) return { kind: 'counted', progress: after.progress, nonce: after.nonce };
    // The last share of an invalid set resets the progress to 0.
    if (after.progress < progress) return { kind: 'wrong set' };
    // Not counted so far. If it is counted before the retry, the server reports a duplicate.
    if (isRetry || !operation.knowsShares || required === 1) return response;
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
  response: ShareSubmissionResponse,
): Promise<void> {
  const actual = describeAcceptedShare(before, response);
  if (actual === undefined) return;
  const progress = before.progress + 1;
  const nonce = (response.kind === 'counted' ? response.nonce : undefined) ?? before.nonce;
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
  response: ShareSubmissionResponse,
): Record<string, number | boolean> | undefined {
  if (response.kind === 'counted') return { progress: response.progress };
  if (response.kind === 'again') return { progress };
  if (response.kind === 'complete') return { complete: true };
  return response.kind === 'opening' && response.isSure ? { opening: true } : undefined;
}
