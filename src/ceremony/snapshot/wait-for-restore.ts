import { setTimeout as sleep } from 'node:timers/promises';
import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import type { Peer, SealStatus } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { tryFetchSealStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import type { TemporaryInitKeys } from './init-before-restore.ts';

const STATUS_TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 500;
/**
 * A server stops responding as soon as it begins a restore (OpenBao 2.7.2, HashiCorp Vault 1.14.0). If it has not begun
 * by then, it never will.
 */
const RESTORE_START_TIMEOUT_MS = 20_000;
/** A server that is applying a large snapshot is unresponsive, just like one that is down. */
const UNRESPONSIVE_WARNING_MS = 60_000;
/** An auto-unseal server may be sealed for a few seconds during a restore. */
const AUTO_UNSEAL_TIMEOUT_MS = 60_000;

/**
 * Waits until a peer has applied the snapshot. The server answers the upload (204) when it begins, and keeps the
 * temporary seal if it is killed before finishing. It seals itself on both success and failure (OpenBao 2.7.2,
 * HashiCorp Vault 1.14.0), so this tries the temporary shares, which work only after a failure. With auto-unseal, it
 * compares cluster IDs instead.
 * @param assertRunning throws if the server has exited; for a server that no operator would restart.
 * @returns false if the peer is unsealed and still has the temporary data.
 * @throws QuorateError `not-ready` if the peer fails to auto-unseal, or has lost its data.
 */
export async function waitForSnapshotApplied(
  run: Pick<CeremonyContext, 'signal' | 'people'>,
  peer: Peer,
  initKeys: TemporaryInitKeys,
  assertRunning?: () => Promise<void>,
): Promise<boolean> {
  let stateSince = Date.now();
  let previousState: string | undefined;
  let hasWarned = false;
  for (;;) {
    const seal = await tryFetchSealStatus(peer, { signal: run.signal, timeout: STATUS_TIMEOUT_MS });
    const state = classifyRestoreState(seal, initKeys.clusterId);
    if (state !== previousState) stateSince = Date.now();
    previousState = state;
    const elapsedMs = Date.now() - stateSince;
    if (state === 'another cluster') return true;
    if (state === 'empty') {
      throw new QuorateError(
        'not-ready',
        `${peer.name} is no longer initialised: it was started with a different data folder`,
        {
          hint: `Nothing is lost. Resume the ceremony to start again with an empty data folder on ${peer.name}.`,
        },
      );
    }
    if (state === 'throwaway' && elapsedMs > RESTORE_START_TIMEOUT_MS) return false;
    if (state === 'silent') await assertRunning?.();
    if (state === 'silent' && elapsedMs > UNRESPONSIVE_WARNING_MS && !hasWarned) {
      hasWarned = true;
      run.people.say(describeUnresponsivePeer(peer));
    }
    if (state === 'sealed' && seal !== undefined) {
      if (initKeys.shares.length === 0) {
        if (elapsedMs > AUTO_UNSEAL_TIMEOUT_MS) throw autoUnsealFailedError(peer);
      } else if (seal.shares !== initKeys.shares.length) {
        // The peer has been restarted since, and has the snapshot's seal.
        return true;
      } else {
        const isUnsealed = await tryTemporaryShares(run, peer, initKeys);
        if (isUnsealed !== undefined) return !isUnsealed;
      }
    }
    await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
  }
}

/** The API cannot distinguish a deadlocked Vault from a busy one (docs/server-behaviour.md, L13). */
export function describeUnresponsivePeer({ name }: Peer): string {
  return (
    `${name} is not responding. A large snapshot takes time, so check its log. If the last step there is ` +
    '"stopping raft active node", the server is deadlocked: stop it with SIGKILL. If it is not running, start it ' +
    'with the same data folder. quorate then restores the snapshot again.'
  );
}

type State = 'silent' | 'empty' | 'sealed' | 'changing' | 'throwaway' | 'another cluster';

function classifyRestoreState(seal: SealStatus | undefined, temporaryClusterId: string): State {
  if (seal === undefined) return 'silent';
  if (!seal.initialised) return 'empty';
  if (seal.sealed) return 'sealed';
  if (seal.clusterId === undefined) return 'changing';
  return seal.clusterId === temporaryClusterId ? 'throwaway' : 'another cluster';
}

/** Reports whether the temporary shares still unseal the peer, or undefined if its response is inconclusive. */
async function tryTemporaryShares(
  run: Pick<CeremonyContext, 'signal'>,
  peer: Peer,
  { shares }: TemporaryInitKeys,
): Promise<boolean | undefined> {
  try {
    let sealed = true;
    for (const share of shares) ({ sealed } = await peer.unseal(share, { signal: run.signal }));
    if (!sealed) return true;
    // The peer has just restarted and counted the share towards the snapshot's seal, so reset its progress.
    await peer.resetUnseal({ signal: run.signal });
    return undefined;
  } catch (error) {
    rethrowUnexpected(error);
    return error.code === 'shares-wrong' ? false : undefined;
  }
}

function autoUnsealFailedError(peer: Peer): QuorateError {
  return new QuorateError('not-ready', `${peer.name} accepted the snapshot, but did not auto-unseal`, {
    hint: `Check the log of ${peer.name} and that its HSM or key service responds. If the log says "failed to setup audit table", create the path of the snapshot's audit device. Then resume to start again with an empty data folder.`,
  });
}
