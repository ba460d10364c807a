import { expect, it } from 'vitest';
import { createPeerUnsealState, type PeerUnsealState } from '../../../src/ceremony/unseal/peer-unseal-state.ts';
import { RAFT_JOIN_STALLED_MESSAGE, recheckUnreachablePeer } from '../../../src/ceremony/unseal/wait-for-peers.ts';
import type { Peer, SealStatus } from '../../../src/vault/cluster/peer.ts';
import { fakeRun } from '../quorum/fakes.ts';

const SEALED = { initialised: true, sealed: true, shares: 3, threshold: 2, progress: 0, nonce: '' } as SealStatus;

/** Polls a peer whose join has stalled once for each status. */
async function pollStalled(...statuses: SealStatus[]): Promise<PeerUnsealState> {
  const peer = { name: 'vault-3', sealStatus: () => Promise.resolve(statuses.shift()) } as Peer;
  const target: PeerUnsealState = {
    ...createPeerUnsealState(peer, SEALED, {}),
    state: 'away',
    cause: 'join-stalled',
    why: RAFT_JOIN_STALLED_MESSAGE,
  };
  for (let left = statuses.length; left > 0; left -= 1) await recheckUnreachablePeer(fakeRun([]).run, target);
  return target;
}

it('gives no further share to a peer whose join has stalled', async () => {
  expect(await pollStalled(SEALED, SEALED)).toMatchObject({
    state: 'away',
    cause: 'join-stalled',
    why: RAFT_JOIN_STALLED_MESSAGE,
  });
});

it('notices that a stalled peer has finished joining', async () => {
  expect(await pollStalled(SEALED, { ...SEALED, sealed: false })).toMatchObject({ state: 'unsealed', why: undefined });
});

it('gives shares to a stalled peer that has joined again with an empty data folder', async () => {
  const target = await pollStalled({ ...SEALED, initialised: false }, SEALED);
  expect(target).toMatchObject({ state: 'sealed', cause: undefined });
});
