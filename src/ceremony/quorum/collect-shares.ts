import { QuorateError } from '../../core/errors.ts';
import { nameShareHolder, promptForShare } from '../shares/share-prompt.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import {
  type ShareRosterMatch,
  type RejectedShareFingerprints,
  findRejectedShareFingerprints,
  createOutdatedRosterError,
} from '../../ceremony-protocol/roster/validate-share.ts';
import { countShares } from '../../ceremony-protocol/roster/schema.ts';
import { collectSharesRemotely } from './collect-shares-remotely.ts';
import {
  type ShareCollectionResult,
  type ShareCollectionOptions,
  formatShareProgress,
  throwKeyOperationNotInProgress,
  throwTooFewShares,
  createWrongSharesError,
} from './share-collection-options.ts';
import { listAcceptedShares } from './start-rekey-or-generate-root.ts';
import { submitShare, recordUnknownRequestOutcome } from './submit-share.ts';
import type {
  QuorumOperation,
  ShareSubmissionProgress,
} from '../../ceremony-protocol/operations/share-submission-types.ts';
import { withSharePrompts, hasOnlyOneKeyShare, type ShareSet } from './share-set.ts';

/**
 * Collects shares until the operation has enough. Checks each against the set's roster before submitting it. After a
 * lost response, resubmits a share only if the server's progress proves that it was not counted.
 * @throws QuorateError `leader-changed`; `ceremony-interrupted` if no further share is entered.
 */
export async function collectShares(
  run: CeremonyContext,
  operation: QuorumOperation,
  set: ShareSet,
  options: ShareCollectionOptions,
): Promise<ShareCollectionResult> {
  if (run.remote !== undefined) return collectSharesRemotely(run, run.remote, operation, set, options);
  const { peer } = operation;
  const { roster } = set;
  let dead: RejectedShareFingerprints = new Set();
  for (;;) {
    const before = await operation.status(run.signal);
    if (before.state === 'gone') throwKeyOperationNotInProgress(operation);
    const counted = listCountedShares(run, operation, before);
    if (counted === undefined) {
      await operation.cancel(before.nonce);
      continue;
    }
    const getHolder = (x: string): string =>
      counted.get(x)?.holder ?? roster?.shares.find((one) => one.x === x)?.holder ?? `x ${x}`;
    const present = [...counted.keys()].map(getHolder);
    if (before.state === 'complete') return { kind: 'complete', made: {}, givers: present };
    const { progress, required } = before;
    const submitted = await promptForShare(
      withSharePrompts(run, set),
      {
        needed: required,
        given: progress,
        ...(roster === undefined ? {} : { shares: countShares(roster) }),
        present,
        peers: [{ name: peer, status: formatShareProgress(progress, required) }],
        single: hasOnlyOneKeyShare(set, required),
        taken: new Set(counted.keys()),
      },
      { unlistedShare: options.unlistedShare ?? false, dead, roster },
    );
    if (submitted === null) throwTooFewShares(set, `${required - progress} more`, 'none was entered');
    try {
      const lastShareHooks = progress + 1 >= required ? options.last : undefined;
      await lastShareHooks?.prepare?.();
      // The state may have changed during the prompt.
      const current = await operation.status(run.signal);
      if (current.state !== 'collecting' || current.nonce !== before.nonce || current.progress !== progress) {
        if (current.state === 'collecting')
          run.people.say(`  The number of shares submitted on ${peer} has changed, so this share was not sent.`);
        continue;
      }
      await lastShareHooks?.sending();
      const outcome = await submitShare(run, operation, current, submitted, lastShareHooks?.decides);
      const { holder } = submitted.admission;
      const isCounted = outcome.kind === 'counted' || outcome.kind === 'again';
      if (isCounted || outcome.kind === 'complete') {
        run.people.say(`  accepted${holder === undefined ? '' : ` from ${holder}`} (share ${submitted.share.x})`);
        options.onAccepted?.(submitted);
      }
      if (outcome.kind === 'complete') {
        return { kind: 'complete', made: outcome.made, givers: [...present, nameShareHolder(submitted)] };
      }
      if (lastShareHooks?.decides === true) {
        if (outcome.kind === 'unclear') return { kind: 'open', why: outcome.why };
        if (lastShareHooks.refused !== undefined) await lastShareHooks.refused();
        else if (!isCounted) {
          const why = `server response: ${outcome.kind}`;
          await recordUnknownRequestOutcome(run, operation, { code: 'server-error', why });
          return { kind: 'open', why };
        }
      }
      if (outcome.kind === 'gone') throwKeyOperationNotInProgress(operation);
      if (outcome.kind === 'unclear') {
        await run.people.refused(new QuorateError(outcome.code, `${peer} did not accept the share: ${outcome.why}`));
      }
      if (outcome.kind !== 'wrong set') continue;
      if (options.refusalIsAnswer === true) return outcome;
      const rejected = findRejectedShareFingerprints(roster, [...counted.values(), submitted.admission], required);
      dead = new Set([...dead, ...rejected]);
      await run.people.refused(rejected.size > 0 ? createOutdatedRosterError(peer) : createWrongSharesError(peer));
    } finally {
      submitted.share.bytes.wipe();
    }
  }
}

/**
 * Returns the shares that the server has counted, by x-coordinate. If the server counts duplicates, its progress must
 * match the number of accepted shares or, after a lost response, of offered shares.
 * @returns undefined if the progress and the record cannot be reconciled.
 */
function listCountedShares(
  { events }: CeremonyContext,
  { knowsShares, peer }: QuorumOperation,
  { nonce, progress }: ShareSubmissionProgress,
): ReadonlyMap<string, ShareRosterMatch> | undefined {
  if (progress === 0) return new Map();
  if (knowsShares) {
    // The nonce stays the same after a rejected set, so skip the shares before the rejection.
    const rejectionIndex = events.findLastIndex(
      (one) => one.event === 'share.refused' && one.reason === 'shares-wrong',
    );
    return listAcceptedShares(events.slice(rejectionIndex + 1), nonce, peer);
  }
  const accepted = listAcceptedShares(events, nonce, peer);
  if (accepted.size === progress) return accepted;
  const offered = events.flatMap((one) => (one.event === 'share.offered' && one.nonce === nonce ? [one.x] : []));
  const offeredShares = new Map(offered.map((x) => [x, accepted.get(x) ?? { generation: 0 }]));
  return offeredShares.size === progress ? offeredShares : undefined;
}
