import { setTimeout as sleep } from 'node:timers/promises';
import { assertFault, QuorateError } from '../../core/errors.ts';
import type { Peer, SealStatus } from '../../vault/peer.ts';
import type { Run } from '../kind.ts';
import { sealOf } from '../survey.ts';
import type { ThrowawayKeys } from './throwaway.ts';

const LOOK_TIMEOUT = 5000;
const POLL = 500;
/** It stops answering at once when it begins (OpenBao 2.7.2, HashiCorp Vault 1.14.0); this long, and it never will. */
const BEGINS_WITHIN = 20_000;
/** A server that is busy with a large snapshot answers nobody, as one that is down. */
const SILENT = 60_000;
/** What opens itself may be sealed for some seconds in between. */
const OPENS_WITHIN = 60_000;

/**
 * Waits until a peer has become what the snapshot says: the server answers the upload when it begins (204), and one that
 * is killed before its end keeps the throwaway seal. It seals itself when it is done, and when it failed (OpenBao 2.7.2,
 * HashiCorp Vault 1.14.0); the throwaway shares, which open nothing any more in the first case, tell the two apart. Where
 * it opens itself, its cluster id does.
 * @param assertRunning for a server that nobody would start again.
 * @returns false when the peer is still the throwaway one, unsealed.
 * @throws QuorateError `not-ready` when it stays sealed though it should open itself, or has lost its data.
 */
export async function appliesSnapshot(
  run: Pick<Run, 'signal' | 'people'>,
  peer: Peer,
  held: ThrowawayKeys,
  assertRunning?: () => Promise<void>,
): Promise<boolean> {
  let since = Date.now();
  let before: string | undefined;
  let isSilenceReported = false;
  for (;;) {
    const seal = await sealOf(peer, { signal: run.signal, timeout: LOOK_TIMEOUT });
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
    if (state === 'throwaway' && lasted > BEGINS_WITHIN) return false;
    if (state === 'silent') await assertRunning?.();
    if (state === 'silent' && lasted > SILENT && !isSilenceReported) {
      isSilenceReported = true;
      run.people.say(describeSilence(peer));
    }
    if (state === 'sealed' && seal !== undefined) {
      if (held.shares.length === 0) {
        if (lasted > OPENS_WITHIN) throw staysSealed(peer);
      } else if (seal.shares !== held.shares.length) {
        // Restarted since, under the old seal.
        return true;
      } else {
        const opened = await opens(run, peer, held);
        if (opened !== undefined) return !opened;
      }
    }
    await sleep(POLL, undefined, { signal: run.signal });
  }
}

/** A deadlocked Vault cannot be told from a busy one by its API (docs/server-behaviour.md, L13). */
export function describeSilence({ name }: Peer): string {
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
async function opens(run: Pick<Run, 'signal'>, peer: Peer, { shares }: ThrowawayKeys): Promise<boolean | undefined> {
  try {
    let sealed = true;
    for (const share of shares) ({ sealed } = await peer.unseal(share, { signal: run.signal }));
    if (!sealed) return true;
    // It was restarted in this moment, and counts the share for the old seal.
    await peer.resetUnseal({ signal: run.signal });
    return undefined;
  } catch (error) {
    assertFault(error);
    return error.code === 'shares-wrong' ? false : undefined;
  }
}

function staysSealed(peer: Peer): QuorateError {
  return new QuorateError('not-ready', `${peer.name} accepted the snapshot, but did not auto-unseal`, {
    hint: `Check the log of ${peer.name} and that its HSM or key service responds. Then resume to start again with an empty data folder.`,
  });
}
