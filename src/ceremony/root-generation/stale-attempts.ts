import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { fetchClusterStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import type { RecordLine } from '../../record/events.ts';
import { getStartedKeyOperationNonce } from '../quorum/start-rekey-or-generate-root.ts';

/** An attempt of this ceremony that its peer has not confirmed as ended. */
interface StaleAttempt {
  readonly peer: string;
  readonly nonce: string;
}

/**
 * Returns the attempts that may remain in the memory of a former leader. Such a peer forwards requests, so they cannot
 * be seen or cancelled until it is leader again (OpenBao and Vault). Their OTP is gone, so they cannot yield a readable
 * token, but they block new attempts.
 */
export function findStaleRootGenerations(events: readonly RecordLine[]): readonly StaleAttempt[] {
  let attempts: StaleAttempt[] = [];
  let lastNonce: string | undefined;
  for (const event of events) {
    // The most recent attempt produced this token, so it has ended.
    if (event.event === 'token.revoked') attempts = attempts.filter(({ nonce }) => nonce !== lastNonce);
    if (event.event === 'operation.gone')
      attempts = attempts.filter(({ peer, nonce }) => peer !== event.peer || nonce !== event.nonce);
    const nonce = getStartedKeyOperationNonce(event, 'root-token');
    if (nonce === undefined || event.event !== 'request') continue;
    attempts.push({ peer: event.peer, nonce });
    lastNonce = nonce;
  }
  return attempts;
}

/** Warns about attempts that may reappear later. Called when a ceremony finishes or stops. */
export async function reportStaleRootGenerations(run: CeremonyContext): Promise<void> {
  const stale = findStaleRootGenerations(run.events);
  if (stale.length === 0) return;
  const statuses = await fetchClusterStatus(run);
  for (const { peer, nonce } of stale) {
    const status = statuses.find((one) => one.peer.name === peer);
    // The active node was just checked, and sealing ends every attempt.
    if (status?.state === 'active' || status?.state === 'sealed') continue;
    const text = `${peer} stepped down with an abandoned root token generation (nonce ${nonce}) in memory. That attempt reappears when the peer is active again, and the next ceremony offers to cancel it. Restarting ${peer} also clears it.`;
    run.people.say(text);
    await run.record({ event: 'note', text });
  }
}
