import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { fetchClusterStatus } from '../cluster/peer-status.ts';
import type { RecordLine } from '../record/events.ts';
import { getStartedKeyOperationNonce } from '../quorum/started-key-operations.ts';

/** An attempt of this ceremony whose end its peer was not seen to know. */
interface StaleAttempt {
  readonly peer: string;
  readonly nonce: string;
}

/**
 * Attempts that may still be in the memory of a peer that stopped leading in one: it answers for the new leader then, so
 * that nobody sees them or can cancel them before it leads again (both servers). They make no token that anybody could
 * read, since their one-time pad is gone, but they keep others from starting.
 */
export function findStaleRootGenerations(events: readonly RecordLine[]): readonly StaleAttempt[] {
  let open: StaleAttempt[] = [];
  let last: string | undefined;
  for (const event of events) {
    // A token came of the one that was started last.
    if (event.event === 'token.revoked') open = open.filter(({ nonce }) => nonce !== last);
    if (event.event === 'operation.gone')
      open = open.filter(({ peer, nonce }) => peer !== event.peer || nonce !== event.nonce);
    const nonce = getStartedKeyOperationNonce(event, 'root-token');
    if (nonce === undefined || event.event !== 'request') continue;
    open.push({ peer: event.peer, nonce });
    last = nonce;
  }
  return open;
}

/** Says when a ceremony ends or stops what may come alive later, so that nobody is surprised. */
export async function reportStaleRootGenerations(run: CeremonyContext): Promise<void> {
  const stale = findStaleRootGenerations(run.events);
  if (stale.length === 0) return;
  const surveys = await fetchClusterStatus(run);
  for (const { peer, nonce } of stale) {
    const survey = surveys.find((one) => one.peer.name === peer);
    // The active node was just asked, and a seal ends every attempt.
    if (survey?.state === 'active' || survey?.state === 'sealed') continue;
    const text = `${peer} stepped down with an abandoned root token generation (nonce ${nonce}) in memory. It reappears when that peer is active again, and the next ceremony offers to cancel it. Restarting ${peer} also clears it.`;
    run.people.say(text);
    await run.record({ event: 'note', text });
  }
}
