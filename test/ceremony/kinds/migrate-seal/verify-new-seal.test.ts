import { afterEach, expect, it, vi } from 'vitest';
import type { MigrateSealScript } from '../../../../src/ceremony/kinds/migrate-seal/script.ts';
import * as restarts from '../../../../src/ceremony/cluster/manual-restart.ts';
import * as quorumChecks from '../../../../src/ceremony/cluster/raft-quorum-checks.ts';
import { QuorateError } from '../../../../src/core/errors.ts';
import { migrateRemainingPeersStep, verifyNewSealStep } from '../../../../src/ceremony/kinds/migrate-seal/steps.ts';
import { findRecordedChecks } from '../../../../src/record/events.ts';
import * as unsealing from '../../../../src/ceremony/unseal/unseal-peers.ts';
import { fakeRun, type FakeRun } from '../../quorum/fakes.ts';

afterEach(() => void vi.restoreAllMocks());

const step = verifyNewSealStep({ from: 'transit', to: 'shamir' } as MigrateSealScript);

/** A run with one peer that was just restarted. With the old stanza, the peer reports a pending migration. */
function restartedPeer(migration: boolean): FakeRun {
  const server = { sealed: true, migration };
  vi.spyOn(unsealing, 'unsealPeers').mockImplementation(() => {
    Object.assign(server, { sealed: false, migration: false });
    return Promise.resolve([]);
  });
  const peer = {
    name: 'vault-1',
    session: () => ({ request: () => Promise.resolve({ status: 200, errors: [] }) }),
    sealStatus: () => Promise.resolve({ initialised: true, type: 'shamir', ...server }),
    leader: () => Promise.resolve({ isSelf: true }),
  };
  return fakeRun([], { cluster: { name: 'prod', peers: [peer] } as never });
}

it('verifies a Shamir seal by a restart without the old stanza', async () => {
  const { run, events } = restartedPeer(false);
  await step.run(run);
  expect(findRecordedChecks(events, 'final')).toMatchObject([{ ok: true, facts: { peer: 'vault-1' } }]);
});

it('does not verify a Shamir seal by a restart with the old stanza', async () => {
  const { run, events } = restartedPeer(true);
  await expect(step.run(run)).rejects.toMatchObject({
    code: 'not-ready',
    message: 'vault-1 was restarted with the old seal stanza',
  });
  expect(findRecordedChecks(events, 'final')).toEqual([]);
});

const TO_TRANSIT = { from: 'shamir', to: 'transit' } as MigrateSealScript;

/** A run with one migrated peer that keeps running, but answers its first requests too late. */
function busyPeer(lateAnswers: number): FakeRun {
  let requests = 0;
  const request = (): Promise<object> =>
    (requests += 1) <= lateAnswers
      ? Promise.reject(new QuorateError('server-timeout', 'no response'))
      : Promise.resolve({ status: 200, errors: [] });
  const peer = {
    name: 'vault-1',
    session: () => ({ request }),
    sealStatus: () => Promise.resolve({ initialised: true, type: 'transit', sealed: false }),
    leader: () => Promise.resolve({ isSelf: true }),
  };
  return fakeRun([], { cluster: { name: 'prod', peers: [peer] } as never });
}

it('does not verify the new seal by a peer that only answered late', async () => {
  const { run, events } = busyPeer(1);
  await migrateRemainingPeersStep(TO_TRANSIT).run(run);
  expect(findRecordedChecks(events, 'final')).toEqual([]);
});

it('still has a peer restarted that answers late', async () => {
  vi.spyOn(quorumChecks, 'assertPeerSafeToStop').mockResolvedValue();
  const restart = vi.spyOn(restarts, 'requestPeerRestart').mockResolvedValue();
  await verifyNewSealStep(TO_TRANSIT).run(busyPeer(2).run);
  expect(restart).toHaveBeenCalledOnce();
});
