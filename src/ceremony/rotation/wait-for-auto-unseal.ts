import { QuorateError } from '../../core/errors.ts';
import type { Peer } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { requestPeerRestart } from '../cluster/manual-restart.ts';
import {
  describePeerState,
  isPeerUnsealed,
  type PeerStatus,
  fetchPeerStatus,
} from '../../ceremony-protocol/cluster/peer-status.ts';
import { formatRestoreHint } from './find-valid-shares.ts';
import { areEnoughPeersUnsealed, unsealAfterCrash } from './unseal-after-crash.ts';
import { pollUntil } from '../../core/retry.ts';

const AUTO_UNSEAL_TIMEOUT_MS = 60_000;
/** Covers three auto-unseal attempts; the server makes one every 5 s (OpenBao 2.7.2). */
const STILL_SEALED_TIMEOUT_MS = 15_000;
const POLL_INTERVAL_MS = 1000;

/**
 * Has an auto-unseal peer restarted, and waits until it is unsealed.
 * @throws QuorateError `not-ready` if it was not restarted, or stays sealed.
 */
export async function restartAndAwaitAutoUnseal(run: CeremonyContext, peer: Peer, command?: string): Promise<void> {
  await requestPeerRestart(run, peer, `Restart the server of ${peer.name}, and no other.`, { command });
  const { signal } = run;
  const fetchStatus = (): Promise<PeerStatus> => fetchPeerStatus(peer, { signal, timeout: 5000 });
  const status = await pollUntil(fetchStatus, isPeerUnsealed, {
    timeoutMs: AUTO_UNSEAL_TIMEOUT_MS,
    intervalMs: POLL_INTERVAL_MS,
    signal,
  });
  if (isPeerUnsealed(status)) return;
  throw new QuorateError(
    'not-ready',
    `${peer.name} did not auto-unseal after the restart: ${describePeerState(status)}`,
    {
      hint: `Do not restart or seal another peer. Check the log of ${peer.name} and that its HSM or key service responds, then resume.`,
    },
  );
}

/**
 * Handles the loss of Raft quorum while the final request's outcome is unknown. Has the operators start the stopped
 * servers, which auto-unseal unless the root key was only partly written.
 * @returns true once a majority has unsealed; false if a majority was already unsealed.
 * @throws QuorateError `outcome-unknown` if the peers stay sealed, `not-ready` if they are not started.
 */
export async function awaitAutoUnsealAfterCrash(run: CeremonyContext): Promise<boolean> {
  if (await areEnoughPeersUnsealed(run, 'a majority')) return false;
  await unsealAfterCrash(run, [], 'a majority');
  const polling = { timeoutMs: STILL_SEALED_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS, signal: run.signal };
  if (await pollUntil(() => areEnoughPeersUnsealed(run, 'a majority'), Boolean, polling)) return true;
  throw createStillSealedError(run);
}

/** An unresponsive seal and a partly written root key look the same; only the server's log distinguishes them. */
function createStillSealedError(run: CeremonyContext): QuorateError {
  return new QuorateError('outcome-unknown', `the peers of ${run.cluster.name} are running, but do not auto-unseal`, {
    hint: `Check their logs. If the seal (HSM, key service) did not respond, fix it, restart the peers and resume. If the logs say "invalid key", the root key was only partly written: stop all peers. ${formatRestoreHint(run, 'the old root key')}`,
  });
}
