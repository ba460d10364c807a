import { QuorateError } from '../../core/errors.ts';
import type { Peer } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { requestPeerRestart } from '../cluster/manual-restart.ts';
import { describePeerState, isPeerUnsealed, type PeerStatus, fetchPeerStatus } from '../cluster/peer-status.ts';
import { formatRestoreHint } from './find-valid-shares.ts';
import { areEnoughPeersUnsealed, unsealAfterCrash } from './unseal-after-crash.ts';
import { pollUntil } from '../../core/retry.ts';

const AUTO_UNSEAL_TIMEOUT_MS = 60_000;
/** Three tries of the server, which makes one every 5 s (OpenBao 2.7.2). */
const STILL_SEALED_TIMEOUT_MS = 15_000;
const POLL_INTERVAL_MS = 1000;

/**
 * Has people restart a peer whose seal opens it, and waits until it has.
 * @throws QuorateError `not-ready` when it was not restarted, or stays sealed.
 */
export async function restartAndAwaitAutoUnseal(run: CeremonyContext, peer: Peer, command?: string): Promise<void> {
  await requestPeerRestart(run, peer, `Restart the server of ${peer.name}, and no other.`, { command });
  const { signal } = run;
  const look = (): Promise<PeerStatus> => fetchPeerStatus(peer, { signal, timeout: 5000 });
  const survey = await pollUntil(look, isPeerUnsealed, {
    timeoutMs: AUTO_UNSEAL_TIMEOUT_MS,
    intervalMs: POLL_INTERVAL_MS,
    signal,
  });
  if (isPeerUnsealed(survey)) return;
  throw new QuorateError(
    'not-ready',
    `${peer.name} did not auto-unseal after the restart: ${describePeerState(survey)}`,
    {
      hint: `Do not restart or seal another peer. Check the log of ${peer.name} and that its HSM or key service responds, then resume.`,
    },
  );
}

/**
 * After a crash of so many peers that none leads, while it is unknown whether the last call took effect: people start
 * what is down, and the seal opens it, unless the root key was only partly written.
 * @returns whether enough have opened; false where enough were open all the time.
 * @throws QuorateError `outcome-unknown` when the peers stay sealed, `not-ready` when nobody starts them.
 */
export async function awaitAutoUnsealAfterCrash(run: CeremonyContext): Promise<boolean> {
  if (await areEnoughPeersUnsealed(run, 'a majority')) return false;
  await unsealAfterCrash(run, [], 'a majority');
  const polling = { timeoutMs: STILL_SEALED_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal: run.signal };
  if (await pollUntil(() => areEnoughPeersUnsealed(run, 'a majority'), Boolean, polling)) return true;
  throw createStillSealedError(run);
}

/** A seal that does not answer looks the same from outside; only the server's log tells them apart. */
function createStillSealedError(run: CeremonyContext): QuorateError {
  return new QuorateError('outcome-unknown', `the peers of ${run.cluster.name} are running, but do not auto-unseal`, {
    hint: `Check their logs. If the seal (HSM, key service) did not respond, fix it, restart the peers and resume. If the logs say "invalid key", the root key was only partly written: stop all peers. ${formatRestoreHint(run, 'the old root key')}`,
  });
}
