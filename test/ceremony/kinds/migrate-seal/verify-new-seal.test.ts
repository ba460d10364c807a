import { afterEach, expect, it, vi } from 'vitest';
import type { MigrateSealScript } from '../../../../src/ceremony/kinds/migrate-seal/script.ts';
import { verifyNewSealStep } from '../../../../src/ceremony/kinds/migrate-seal/steps.ts';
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
