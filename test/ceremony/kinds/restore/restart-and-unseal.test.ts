import { expect, it, vi } from 'vitest';
import { requestPeerRestart } from '../../../../src/ceremony/cluster/manual-restart.ts';
import type { CeremonyContext } from '../../../../src/ceremony/engine/ceremony-kind.ts';
import { restartRestoredPeerStep } from '../../../../src/ceremony/kinds/restore/restart-and-unseal.ts';
import type { SnapshotRestorePlan } from '../../../../src/ceremony/kinds/restore/snapshot-restore-plan.ts';

vi.mock('../../../../src/ceremony/cluster/manual-restart.ts');

/** Runs the step on a peer that has the snapshot's seal after `restartsNeeded` restarts. */
async function restartPeer(restartsNeeded: number): Promise<unknown[]> {
  const quorum = { shares: 5, threshold: 3 };
  const restart = vi.mocked(requestPeerRestart).mockClear();
  const sealStatus = () =>
    Promise.resolve({ ...quorum, initialised: true, sealed: restart.mock.calls.length >= restartsNeeded });
  const events: unknown[] = [];
  const run = {
    cluster: { peers: [{ name: 'peer-1', sealStatus }] },
    people: { say: vi.fn() },
    record: (event: unknown) => events.push(event),
  } as unknown as CeremonyContext;
  const plan = { source: () => Promise.resolve({ opensItself: false, quorum }) } as unknown as SnapshotRestorePlan;
  await restartRestoredPeerStep(plan, []).run(run);
  return events;
}

it.each([0, 1, 5])("accepts the snapshot's seal after %i restarts", async (restarts) => {
  expect(await restartPeer(restarts)).toMatchObject([{ code: 'old-seal', ok: true }]);
  expect(requestPeerRestart).toHaveBeenCalledTimes(restarts);
});

it('stops after five restarts that do not help', async () => {
  await expect(restartPeer(6)).rejects.toMatchObject({ code: 'not-ready' });
  expect(requestPeerRestart).toHaveBeenCalledTimes(5);
});
