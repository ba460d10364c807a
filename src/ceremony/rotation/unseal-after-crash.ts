import { isQuorateError } from '../../core/errors.ts';
import { promptUntilManualStepVerified } from '../cluster/manual-restart.ts';
import { type CeremonyContext, overrideCeremonyContext } from '../engine/ceremony-kind.ts';
import { describePeerState, isPeerUnsealed, type PeerStatus, fetchClusterStatus } from '../cluster/peer-status.ts';
import { prefixWithPeerName, type SealedPeer } from '../unseal/peer-unseal-state.ts';
import { unsealPeers } from '../unseal/unseal-peers.ts';
import type { ShareSet } from '../quorum/share-set.ts';

const STATUS_TIMEOUT_MS = 5000;
const REOPENED = 'reopened';

/** From how many open peers on there is nothing to open again: any, or as many as can elect a leader. */
type RequiredUnsealedPeers = 'one' | 'a majority';

/**
 * After a crash that left too few peers open: what was in the servers' memory is gone, and with it both repairs, so
 * that starting and unsealing them can harm nothing any more. People start what is down. Then the sets are tried one
 * after the other on every sealed peer; a set that is wrong is refused, and changes nothing.
 * @returns `opened` when shares opened one; `waiting` when enough are open already, or no share opens the seal;
 *   `refused` when no set opens any.
 * @throws QuorateError `not-ready` when nobody starts them.
 */
export async function unsealAfterCrash(
  run: CeremonyContext,
  sets: readonly ShareSet[],
  enough: RequiredUnsealedPeers = 'one',
): Promise<'opened' | 'waiting' | 'refused'> {
  if (await areEnoughPeersUnsealed(run, enough)) return 'waiting';
  run.people.say('');
  const which = (await areEnoughPeersUnsealed(run, 'one')) ? 'Too few peers' : 'No peer';
  run.people.say(
    `!!  ${which} of ${run.cluster.name} ${which === 'No peer' ? 'is' : 'are'} still unsealed. The outcome now depends on the data on disk.`,
  );
  await startThoseThatAreDown(run);
  if (sets.length === 0 || (await areEnoughPeersUnsealed(run, enough))) return 'waiting';
  const opened = await tryShareSetsOnSealedPeers(run, sets);
  return opened.size > 0 ? 'opened' : 'refused';
}

/**
 * Tries the sets one after the other on every peer that is sealed.
 * @returns the peers that are open now, and the name of the set that did it.
 */
export async function tryShareSetsOnSealedPeers(
  run: CeremonyContext,
  sets: readonly ShareSet[],
): Promise<ReadonlyMap<string, string>> {
  const opened = new Map<string, string>();
  for (const set of sets) {
    const sealed = (await look(run)).flatMap(({ state, peer, seal }): SealedPeer[] =>
      state === 'sealed' && seal !== undefined ? [{ peer, seal }] : [],
    );
    if (sealed.length === 0) break;
    const names = sealed.map(({ peer }) => peer.name).join(', ');
    run.people.say(`  Trying ${set.name} on ${names}; invalid shares are rejected and change nothing.`);
    const open = await tryOn(run, sealed, set);
    for (const name of open) opened.set(name, set.name);
    const finding =
      open.length === 0 ? `${set.name} did not unseal ${names}` : `${set.name} unsealed ${open.join(', ')}`;
    await run.record({ event: 'check', code: REOPENED, ok: open.length > 0, finding: finding.slice(0, 390) });
    run.people.say(`  ${finding}`);
  }
  return opened;
}

/** Whether enough peers are open. */
export async function areEnoughPeersUnsealed(run: CeremonyContext, enough: RequiredUnsealedPeers): Promise<boolean> {
  const surveys = await look(run);
  const open = surveys.filter(isPeerUnsealed).length;
  return enough === 'one' ? open > 0 : open * 2 > surveys.length;
}

function look(run: CeremonyContext): Promise<readonly PeerStatus[]> {
  return fetchClusterStatus(run, STATUS_TIMEOUT_MS);
}

/** As many as lead a cluster are enough: one may be beyond help. */
async function startThoseThatAreDown(run: CeremonyContext): Promise<void> {
  const mute = (surveys: readonly PeerStatus[]): readonly PeerStatus[] =>
    surveys.filter(({ state }) => state === 'unreachable');
  const down = mute(await look(run));
  if (down.length === 0) return;
  const names = down.map(({ peer }) => peer.name).join(', ');
  await promptUntilManualStepVerified(run, {
    say: `Start the servers that are down, with their existing data: ${names}. Do not touch running servers.`,
    async why() {
      const left = mute(await look(run));
      if (left.length * 2 < run.cluster.peers.length) return undefined;
      return left.map((one) => prefixWithPeerName(one.peer.name, describePeerState(one))).join('; ');
    },
  });
}

/** The names of the peers that the set opened. */
async function tryOn(run: CeremonyContext, sealed: readonly SealedPeer[], set: ShareSet): Promise<readonly string[]> {
  const refused: CeremonyContext['people']['refused'] = (error) =>
    error.code === 'shares-wrong' ? Promise.reject(error) : run.people.refused(error);
  try {
    await unsealPeers(overrideCeremonyContext(run, { people: { refused } }), sealed, { set });
  } catch (error) {
    if (!isQuorateError(error, 'shares-wrong')) throw error;
  }
  const open = (await look(run)).filter(isPeerUnsealed).map(({ peer }) => peer.name);
  return sealed.map(({ peer }) => peer.name).filter((name) => open.includes(name));
}
