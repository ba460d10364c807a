import { QuorateError, rethrowUnlessQuorateError } from '../../core/errors.ts';
import type { Peer, SealStatus, PeerSession } from '../../vault/cluster/peer.ts';
import { AutoUnsealError } from '../../vault/responses/auto-unseal-error.ts';
import {
  withActivePeerSession,
  createActiveNodeClientForNamespace,
} from '../../ceremony-protocol/cluster/active-node.ts';
import type {
  ShareSubmissionResponse,
  QuorumOperationResult,
  QuorumOperation,
} from '../../ceremony-protocol/operations/share-submission-types.ts';
import { RekeyOrGenerateRootClient } from '../../ceremony-protocol/operations/rekey-and-generate-root-client.ts';
import type { Share } from '../../ceremony-protocol/shares/share.ts';
import { PeerUnsealOperation } from '../../ceremony-protocol/operations/unseal-operation.ts';
import type {
  CustodianReceiptBody,
  VaultResponseToSubmittedShare,
} from '../../ceremony-protocol/messages/custodian-receipt.ts';
import { StaleInvitationError } from './verify-cluster.ts';
import type { ClusterAccess } from '../../ceremony-protocol/cluster/cluster-access.ts';
import type { ShareUse } from '../decision/facts.ts';

/** The reason in a receipt for a peer that needs no share. */
const ALREADY_UNSEALED_REASON = 'the peer was already unsealed';
const NO_RESPONSE_REASON = 'no response was received when the share was sent';

/** The servers' responses, as a receipt contains them. */
export type ShareSubmissionResponses = Pick<CustodianReceiptBody, 'said' | 'issued' | 'encoded'>;

/** The operation no longer exists, and the share was not counted. */
interface OperationGone {
  readonly gone: string;
}

/**
 * Submits a share directly to the servers, once, and returns their responses. Ignores the abort signal, because the
 * share may already have been counted.
 * @param use the decision's result, which alone determines the destination.
 * @throws QuorateError `not-ready` if the operation no longer exists and nothing was counted; `outcome-unknown` if no
 * response arrived, in which case `resumeShareSubmission` can determine the outcome.
 */
export async function submitCustodianShare(
  access: ClusterAccess,
  use: ShareUse,
  share: Share,
): Promise<ShareSubmissionResponses> {
  const outcome = await submitShareOnce(access, use, share);
  if ('gone' in outcome) throw new StaleInvitationError(outcome.gone, { wasShareSent: true });
  return outcome;
}

async function submitShareOnce(
  access: ClusterAccess,
  use: ShareUse,
  share: Share,
): Promise<ShareSubmissionResponses | OperationGone> {
  if (use.use === 'unseal') return submitToSealedPeers(access, use.peers, share);
  if (!('nonce' in use)) return { said: [{ peer: 'this machine', request: 'none', answer: 'elsewhere' }] };
  return withActivePeerSession(access, async (session) => {
    const operation = await openServerOperation(session, use);
    const response = await operation.give(share, use.nonce);
    if (response.kind === 'gone') return { gone: `the key operation on ${operation.peer} is no longer in progress` };
    if (response.kind === 'unclear' && operation.knowsShares)
      throw createUnconfirmedError(operation.peer, response.why);
    // The administrator has no use for a drill's test shares.
    const output = response.kind === 'complete' && use.use !== 'drill' ? extractOperationOutput(response.made) : {};
    return { said: [toReceiptResponse(operation, response, use.nonce)], ...output };
  });
}

/** Converts a server's response to its form in a receipt. */
function toReceiptResponse(
  { peer, request }: QuorumOperation,
  response: ShareSubmissionResponse,
  nonce: string,
): VaultResponseToSubmittedShare {
  const base = { peer, request, ...(nonce === '' ? {} : { nonce }) };
  switch (response.kind) {
    case 'counted':
      return { ...base, answer: 'counted', progress: response.progress };
    case 'again':
    case 'complete':
    case 'opening':
    case 'wrong set':
      return { ...base, answer: response.kind };
    case 'unclear':
      return createUnclearResponse(peer, request, response.why);
    case 'ended':
    case 'gone':
      // Either this share or another reached the threshold, and the response does not show which.
      return createUnclearResponse(peer, request, 'the threshold had already been reached');
  }
}

function openServerOperation(
  session: PeerSession,
  use: Extract<ShareUse, { nonce: string }>,
): Promise<RekeyOrGenerateRootClient> {
  const purpose = use.use === 'root-token' ? 'generate-root' : use.purpose;
  return RekeyOrGenerateRootClient.on(session, purpose, { nonce: use.nonce, verifies: use.use === 'verification' });
}

function extractOperationOutput({ issued, encoded }: QuorumOperationResult): Omit<ShareSubmissionResponses, 'said'> {
  if (encoded !== undefined) return { encoded };
  if (issued === undefined || issued.shares.length === 0) return {};
  return { issued: { ...issued, shares: [...issued.shares], fingerprints: [...issued.fingerprints] } };
}

/**
 * Resumes after a share was sent but no response was read. Servers recognise a duplicate share, so it is resent. The
 * exception is a verification: a new share submitted twice counts twice (OpenBao 2.7.2), so only the status is read. If
 * the operation is over, the outcome is `unclear`.
 * @throws QuorateError as `submitCustodianShare`, but `not-ready` only while there is no active node.
 */
export async function resumeShareSubmission(
  access: ClusterAccess,
  use: ShareUse,
  share: Share,
): Promise<ShareSubmissionResponses> {
  if (use.use !== 'verification') {
    const outcome = await submitShareOnce(access, use, share);
    if ('gone' in outcome) return describeLostResponse(access, use.use);
    if (use.use !== 'unseal') return outcome;
    // A peer that is now unsealed may have been unsealed by this share.
    return { said: outcome.said.map((one) => (one.answer === 'refused' ? { ...one, answer: 'unclear' } : one)) };
  }
  return withActivePeerSession(access, async (session) => {
    const operation = await openServerOperation(session, use);
    const { state, progress } = await operation.status();
    const progressField = state === 'gone' ? {} : { progress };
    const response = createUnclearResponse(operation.peer, operation.request, NO_RESPONSE_REASON);
    return { said: [{ ...response, nonce: use.nonce, ...progressField }] };
  });
}

/** Returns the responses for a share that may have been sent to an operation that has ended since. */
export function describeLostResponse({ cluster }: ClusterAccess, request: string): ShareSubmissionResponses {
  const why = `${NO_RESPONSE_REASON}, and the operation has ended`;
  return { said: [createUnclearResponse(cluster.peers[0]?.name ?? '', request, why)] };
}

async function submitToSealedPeers(
  { cluster, signal }: ClusterAccess,
  names: readonly string[],
  share: Share,
): Promise<ShareSubmissionResponses> {
  const peers =
    cluster.namespace === undefined
      ? cluster.peers.filter(({ name }) => names.includes(name))
      : [createActiveNodeClientForNamespace({ cluster, signal }, cluster.namespace)];
  const sealFailures: QuorateError[] = [];
  const said = await Promise.all(peers.map((peer) => unsealOne(peer, share, sealFailures)));
  const failures = said.filter(
    ({ answer, why }) => answer === 'unclear' || (answer === 'refused' && why !== ALREADY_UNSEALED_REASON),
  );
  const [first] = failures;
  if (first !== undefined && failures.length === said.length) {
    throw sealFailures[0] ?? createUnconfirmedError(first.peer, first.why ?? '');
  }
  return { said };
}

async function unsealOne(
  peer: Peer,
  share: Share,
  sealFailures: QuorateError[],
): Promise<VaultResponseToSubmittedShare> {
  const refused = { peer: peer.name, request: `POST ${peer.unsealPath}`, answer: 'refused' } as const;
  let seal: SealStatus;
  try {
    seal = await peer.sealStatus();
  } catch (error) {
    rethrowUnlessQuorateError(error);
    return { ...refused, why: truncateReason(error.message) };
  }
  if (!seal.sealed) return { ...refused, why: ALREADY_UNSEALED_REASON };
  const operation = new PeerUnsealOperation(peer, seal);
  try {
    return toReceiptResponse(operation, await operation.give(share), operation.seal.nonce);
  } catch (error) {
    if (!(error instanceof AutoUnsealError)) throw error;
    sealFailures.push(error);
    return { ...refused, why: truncateReason(error.message) };
  }
}

/** Creates the error for a lost response. No receipt is signed while the servers can still be asked for the outcome. */
function createUnconfirmedError(peer: string, why: string): QuorateError {
  return new QuorateError('outcome-unknown', `${peer} did not confirm whether it accepted the share: ${why}`, {
    hint: 'Run the same quorate ceremony join again: it checks the server, and resends the share if it did not arrive.',
  });
}

function createUnclearResponse(peer: string, request: string, why: string): VaultResponseToSubmittedShare {
  return { peer, request, answer: 'unclear', why: truncateReason(why) };
}

function truncateReason(text: string): string {
  return text.replaceAll(/\s+/g, ' ').slice(0, 300);
}
