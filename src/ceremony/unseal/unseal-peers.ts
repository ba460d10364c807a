import { rethrowUnexpected, isQuorateError } from '../../core/errors.ts';
import { promptForShare, type SubmittedShare, type SharePrompt } from '../shares/share-prompt.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { formatShareProgress, createWrongSharesError } from '../quorum/share-collection-options.ts';
import { listAcceptedShares } from '../quorum/start-rekey-or-generate-root.ts';
import { withSharePrompts } from '../quorum/share-set.ts';
import { unsealRemotely } from '../remote/unseal.ts';
import {
  findRejectedShareFingerprints,
  createOutdatedRosterError,
} from '../../ceremony-protocol/roster/validate-share.ts';
import { submitShareToPeer } from './submit-share.ts';
import { UNKNOWN_UNSEAL_PROGRESS } from '../../ceremony-protocol/operations/unseal-operation.ts';
import {
  findSharesAcceptedByAllPeers,
  describePeerUnsealState,
  resetUnsealProgress,
  type UnsealFailure,
  formatPeerNameList,
  createPeerUnsealState,
  findSharesRejectedByAllPeers,
  type SealedPeer,
  type PeerUnsealState,
  type UnsealOptions,
} from './peer-unseal-state.ts';
import { recheckUnreachablePeer, waitUntilPeersJoinedRaft, waitUntilPeersUnsealed } from './wait-for-peers.ts';

/** The state of one `unsealPeers` call. */
interface UnsealAttempt {
  readonly options: UnsealOptions;
  readonly targets: readonly PeerUnsealState[];
  readonly held: SubmittedShare[];
}

/**
 * Submits each share to all sealed peers concurrently, until all are unsealed or no more shares are offered. Each peer
 * is a separate operation, and a failing peer does not stop the others.
 * @returns the peers that are still sealed or unreachable, with the reason.
 * @throws QuorateError from `ParticipantInteraction` or from writing the record.
 */
export async function unsealPeers(
  context: CeremonyContext,
  peers: readonly SealedPeer[],
  options: UnsealOptions,
): Promise<readonly UnsealFailure[]> {
  const { kept, absent = [], migrate, set } = options;
  if (context.remote !== undefined && kept === undefined)
    return unsealRemotely(context, context.remote, peers, options);
  const run = withSharePrompts(context, set);
  const requestOptions = { migrate, signal: run.signal };
  const targets = [
    ...peers.map(({ peer, seal }) => createPeerUnsealState(peer, seal, requestOptions)),
    ...absent.map(({ peer, ...failure }): PeerUnsealState => ({
      ...createPeerUnsealState(peer, UNKNOWN_UNSEAL_PROGRESS, requestOptions),
      ...failure,
      state: 'away',
    })),
  ];
  const attempt: UnsealAttempt = { options, targets, held: kept ?? [] };
  for (const target of targets) await handleExistingProgress(run, target);
  try {
    await collectShares(run, attempt);
  } catch (error) {
    if (isQuorateError(error, 'deadline-passed')) {
      const withProgress = targets.filter(({ state, counted }) => state === 'sealed' && counted.size > 0);
      await resetUnsealProgress(run, withProgress);
    }
    throw error;
  } finally {
    if (kept === undefined) wipeHeldShares(attempt);
  }
  return targets
    .filter(({ state }) => state !== 'unsealed')
    .map((one) => ({
      peer: one.peer.name,
      why: one.why ?? `sealed ${describePeerUnsealState(one)}`,
      otherShares: one.otherShares,
      cause: one.cause,
    }));
}

async function collectShares(run: CeremonyContext, attempt: UnsealAttempt): Promise<void> {
  const { targets, held, options } = attempt;
  const submitHeldShares = async (recipients: readonly PeerUnsealState[]): Promise<void> => {
    for (const submitted of [...held]) await submitShareToPeers(run, attempt, recipients, submitted);
  };
  await submitHeldShares(targets);
  for (;;) {
    // Unreachable peers may be back. They receive the held shares, and all later ones.
    const needsShares = await Promise.all(targets.map((target) => recheckUnreachablePeer(run, target, options.wants)));
    const recovered = targets.filter((_, index) => needsShares[index]);
    for (const target of recovered) await handleExistingProgress(run, target);
    await submitHeldShares(recovered);
    const waiting = targets.filter(({ state }) => state === 'sealed');
    if (waiting.length === 0) {
      const joining = targets.filter(({ state }) => state === 'joining');
      if (joining.length === 0) return;
      await waitUntilPeersJoinedRaft(run, joining);
      await submitHeldShares(joining);
      continue;
    }
    const submitted = await promptForShare(run, buildSharePrompt(run, targets, waiting), {
      unlistedShare: options.unlistedShare ?? false,
      roster: options.set.roster,
      dead: findSharesRejectedByAllPeers(waiting),
    });
    if (submitted === null) return;
    held.push(submitted);
    run.people.say(`  ${formatAcceptedShare(submitted)}`);
    await submitShareToPeers(run, attempt, waiting, submitted);
    if (options.hold !== true && options.kept === undefined) wipeHeldShares(attempt);
  }
}

/** Builds the prompt for the next custodian, given the peers that are waiting for a share. */
function buildSharePrompt(
  run: CeremonyContext,
  targets: readonly PeerUnsealState[],
  waiting: readonly PeerUnsealState[],
): SharePrompt {
  const acceptedShares = findSharesAcceptedByAllPeers(waiting);
  const seal = waiting[0]?.unseal.seal;
  const order = run.cluster.peers.map(({ name }) => name);
  return {
    needed: seal?.threshold ?? 0,
    given: Math.min(...waiting.map(({ unseal }) => unseal.seal.progress)),
    shares: seal?.shares ?? 0,
    present: [...acceptedShares].map(([x, { holder }]) => holder ?? `x ${x}`),
    peers: targets
      .map((target) => ({ name: target.peer.name, status: describePeerUnsealState(target) }))
      .sort((one, other) => order.indexOf(one.name) - order.indexOf(other.name)),
    single: seal?.shares === 1,
    taken: new Set(acceptedShares.keys()),
  };
}

function formatAcceptedShare({ share, admission }: SubmittedShare): string {
  const { holder, generation } = admission;
  if (holder === undefined) return `accepted a share whose custodian is not in any roster (x-coordinate ${share.x})`;
  return `accepted from ${holder} (share ${share.x}, generation ${generation})`;
}

/** Submits one share to several peers. A wrong set of shares is reported once, and collection restarts from zero. */
async function submitShareToPeers(
  run: CeremonyContext,
  attempt: UnsealAttempt,
  waiting: readonly PeerUnsealState[],
  submitted: SubmittedShare,
): Promise<void> {
  const { roster } = attempt.options.set;
  const sealed = waiting.filter(({ state }) => state === 'sealed');
  const sets = sealed.map(({ counted }) => [
    ...new Map([...counted, [submitted.share.x, submitted.admission]]).values(),
  ]);
  const rejections = await Promise.all(sealed.map((target) => submitShareToPeer(run, target, submitted)));
  await waitUntilPeersUnsealed(run, sealed);
  const rejectingPeers = sealed.filter((_, index) => rejections[index]);
  if (rejectingPeers.length === 0) return;
  // The held shares belong to the wrong set too.
  wipeHeldShares(attempt);
  for (const [index, target] of sealed.entries()) {
    if (rejections[index] !== true) continue;
    target.dead = new Set([
      ...target.dead,
      ...findRejectedShareFingerprints(roster, sets[index] ?? [], target.unseal.seal.threshold),
    ]);
  }
  const matchesRoster = rejectingPeers.every(({ dead }) => dead.has(submitted.admission.fingerprint ?? ''));
  await run.people.refused(
    matchesRoster
      ? createOutdatedRosterError(formatPeerNameList(rejectingPeers))
      : createWrongSharesError(formatPeerNameList(rejectingPeers)),
  );
}

/** Handles a peer's existing unseal progress, from an interrupted session of this ceremony or from another client. */
async function handleExistingProgress(run: CeremonyContext, target: PeerUnsealState): Promise<void> {
  const { counted, unseal } = target;
  const { progress, threshold, nonce } = unseal.seal;
  if (target.state !== 'sealed' || progress === 0) return;
  // A nonce is unique to one attempt, so the shares accepted under it are still on the peer.
  for (const [x, admission] of listAcceptedShares(run.events, nonce, unseal.peer)) counted.set(x, admission);
  if (counted.size >= progress) return;
  const choice = await run.people.foreignProgress(unseal.peer, unseal.seal);
  await run.record({
    event: 'exception',
    expected: `no unseal attempt in progress on ${unseal.peer}`,
    happened: `unseal progress was already ${formatShareProgress(progress, threshold)} before this ceremony`,
    decision: choice,
    by: 'administrator',
  });
  if (choice !== 'reset') return;
  counted.clear();
  try {
    await unseal.cancel();
  } catch (error) {
    rethrowUnexpected(error);
    // The peer may be down or already unsealed: `recheckUnreachablePeer` finds out.
    target.state = 'away';
    target.why = error.message;
  }
}

function wipeHeldShares({ held }: UnsealAttempt): void {
  for (const { share } of held.splice(0)) share.bytes.wipe();
}
