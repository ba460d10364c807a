import { setTimeout as sleep } from 'node:timers/promises';
import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import type { Peer, SealStatus } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { tryFetchSealStatus } from '../cluster/peer-status.ts';
import type { TemporaryInitKeys } from './init-before-restore.ts';

const STATUS_TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 500;
/** It stops answering at once when it begins (OpenBao 2.7.2, HashiCorp Vault 1.14.0); this long, and it never will. */
const RESTORE_START_TIMEOUT_MS = 20_000;
/** A server that is busy with a large snapshot answers nobody, as one that is down. */
const UNRESPONSIVE_WARNING_MS = 60_000;
/** What opens itself may be sealed for some seconds in between. */
const AUTO_UNSEAL_TIMEOUT_MS = 60_000;

/**
 * Waits until a peer has become what the snapshot says: the server answers the upload when it begins (204), and one that
 * is killed before its end keeps the throwaway seal. It seals itself when it is done, and when it failed (OpenBao 2.7.2,
 * HashiCorp Vault 1.14.0); the throwaway shares, which open nothing any more in the first case, tell the two apart. Where
 * it opens itself, its cluster id does.
 * @param assertRunning for a server that nobody would start again.
 * @returns false when the peer is still the throwaway one, unsealed.
 * @throws QuorateError `not-ready` when it stays sealed though it should open itself, or has lost its data.
 */
export async function waitForSnapshotApplied(
  run: Pick<CeremonyContext, 'signal' | 'people'>,
  peer: Peer,
  held: TemporaryInitKeys,
  assertRunning?: () => Promise<void>,
): Promise<boolean> {
  let since = Date.now();
  let before: string | undefined;
  let isSilenceReported = false;
  for (;;) {
    const seal = await tryFetchSealStatus(peer, { signal: run.signal, timeout: STATUS_TIMEOUT_MS });
    const state = stateOf(seal, held.clusterId);
    if (state !== before) since = Date.now();
    before = state;
    const lasted = Date.now() - since;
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
    if (state === 'throwaway' && lasted > RESTORE_START_TIMEOUT_MS) return false;
    if (state === 'silent') await assertRunning?.();
    if (state === 'silent' && lasted > UNRESPONSIVE_WARNING_MS && !isSilenceReported) {
      isSilenceReported = true;
      run.people.say(describeUnresponsivePeer(peer));
    }
    if (state === 'sealed' && seal !== undefined) {
      if (held.shares.length === 0) {
        if (lasted > AUTO_UNSEAL_TIMEOUT_MS) throw staysSealed(peer);
      } else if (seal.shares !== held.shares.length) {
        // Restarted since, under the old seal.
        return true;
      } else {
        const opened = await opens(run, peer, held);
        if (opened !== undefined) return !opened;
      }
    }
    await sleep(POLL_INTERVAL_MS, undefined, { signal: run.signal });
  }
}

/** A deadlocked Vault cannot be told from a busy one by its API (docs/server-behaviour.md, L13). */
export function describeUnresponsivePeer({ name }: Peer): string {
  return (
    `${name} is not responding. A large snapshot takes time, so check its log. If the last step there is ` +
    '"stopping raft active node", the server is deadlocked: stop it with SIGKILL. If it is not running, start it ' +
    'with the same data folder. quorate then restores the snapshot again.'
  );
}

type State = 'silent' | 'empty' | 'sealed' | 'changing' | 'throwaway' | 'another cluster';

function stateOf(seal: SealStatus | undefined, throwaway: string): State {
  if (seal === undefined) return 'silent';
  if (!seal.initialised) return 'empty';
  if (seal.sealed) return 'sealed';
  if (seal.clusterId === undefined) return 'changing';
  return seal.clusterId === throwaway ? 'throwaway' : 'another cluster';
}

/** Whether the throwaway shares still open it; undefined when it did not say. */
async function opens(
  run: Pick<CeremonyContext, 'signal'>,
  peer: Peer,
  { shares }: TemporaryInitKeys,
): Promise<boolean | undefined> {
  try {
    let sealed = true;
    for (const share of shares) ({ sealed } = await peer.unseal(share, { signal: run.signal }));
    if (!sealed) return true;
    // It was restarted in this moment, and counts the share for the old seal.
    await peer.resetUnseal({ signal: run.signal });
    return undefined;
  } catch (error) {
    rethrowUnexpected(error);
    return error.code === 'shares-wrong' ? false : undefined;
  }
}

function staysSealed(peer: Peer): QuorateError {
  return new QuorateError('not-ready', `${peer.name} accepted the snapshot, but did not auto-unseal`, {
    hint: `Check the log of ${peer.name} and that its HSM or key service responds. Then resume to start again with an empty data folder.`,
  });
}
