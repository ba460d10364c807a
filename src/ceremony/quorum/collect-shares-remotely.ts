import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { RemoteCustodians } from '../remote/remote-custodians-interface.ts';
import { collectRemoteShares, type ShareCollectionStatus } from '../remote/collect-shares.ts';
import {
  wasSharePossiblyAccepted,
  type CustodianReceiptBody,
} from '../../ceremony-protocol/messages/custodian-receipt.ts';
import {
  type ShareCollectionResult,
  type ShareCollectionOptions,
  formatShareProgress,
  throwKeyOperationNotInProgress,
  throwTooFewShares,
  createWrongSharesError,
} from './share-collection-options.ts';
import type { QuorumOperation } from '../../ceremony-protocol/operations/share-submission-types.ts';
import type { ShareSet } from './share-set.ts';

/**
 * Like `collectShares`, for custodians who submit their shares directly to the servers. The server's state is
 * authoritative; a receipt carries the response that only one custodian received.
 */
export async function collectSharesRemotely(
  run: CeremonyContext,
  remote: RemoteCustodians,
  operation: QuorumOperation,
  set: ShareSet,
  { task, awaits, last, refusalIsAnswer = false }: ShareCollectionOptions,
): Promise<ShareCollectionResult> {
  const { peer, knowsShares, vanishes } = operation;
  for (;;) {
    await last?.prepare?.();
    const { state, nonce, required } = await operation.status(run.signal);
    if (state === 'gone') throwKeyOperationNotInProgress(operation);
    await last?.sending();
    const look = async (received: readonly CustodianReceiptBody[]): Promise<ShareCollectionStatus> => {
      const current = await operation.status(run.signal);
      if (current.state === 'gone' && !vanishes) throwKeyOperationNotInProgress(operation);
      const over = current.state !== 'collecting';
      const submittedCount = received.filter(wasSharePossiblyAccepted).length;
      // A share with an unknown outcome may not have counted, so another custodian may hold the result.
      const isResultMissing = over && awaits !== undefined && received.every((one) => one[awaits] === undefined);
      const expectedReceipts = isResultMissing ? Math.min(submittedCount + 1, set.roster?.shares.length ?? 0) : 0;
      const counted = over ? Math.max(required, expectedReceipts) : current.progress;
      const status = formatShareProgress(over ? required : counted, required);
      return {
        counted,
        needed: required,
        over,
        fell: !over && current.nonce !== nonce,
        // All these receipts were signed before this status was read.
        lost: !knowsShares && !over && current.nonce === nonce && current.progress < submittedCount,
        peers: [
          {
            name: peer,
            status: isResultMissing
              ? `${status}, but no custodian's signed receipt contains the server's final response yet`
              : status,
          },
        ],
      };
    };
    const { kind, receipts } = await collectRemoteShares(run, remote, { task: task(nonce), set, look });
    if (kind === 'nobody') throwTooFewShares(set, 'more', 'no further signed receipt arrived from a remote custodian');
    if (kind === 'over') {
      const isConfirmed = receipts.some(({ said }) => said.some(({ answer }) => answer === 'complete'));
      if (last?.decides === true && !isConfirmed)
        return { kind: 'open', why: "no custodian's signed receipt shows that the server accepted the final share" };
      const { issued, encoded } = receipts.find((one) => one.issued !== undefined || one.encoded !== undefined) ?? {};
      return {
        kind: 'complete',
        made: { issued, encoded },
        givers: receipts.filter(wasShareAccepted).map(({ custodian }) => custodian),
      };
    }
    if (kind === 'lost') {
      // A new share that may have arrived is never resubmitted, because it could count twice. With a new nonce, all can
      // be resubmitted, and any still in flight are rejected.
      const finding = `${peer} counted fewer new shares than the custodians reported submitting: a share never arrived`;
      await run.record({ event: 'note', text: `${finding}; the verification was restarted` });
      run.people.say(`  ${finding}. Submit all shares again.`);
      await operation.cancel(nonce);
      continue;
    }
    await run.record({ event: 'share.refused', reason: 'shares-wrong', peer });
    if (refusalIsAnswer) return { kind: 'wrong set' };
    run.people.say(`  ${createWrongSharesError(peer).message}. Submit all shares again.`);
  }
}

/** Excludes an `unclear` response: the server does not check a share that arrives after the threshold. */
function wasShareAccepted({ said }: CustodianReceiptBody): boolean {
  return said.some(({ answer }) => answer === 'counted' || answer === 'again' || answer === 'complete');
}
