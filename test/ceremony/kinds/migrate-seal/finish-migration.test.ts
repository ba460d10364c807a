import { afterEach, expect, it, vi } from 'vitest';
import * as activeNode from '../../../../src/ceremony-protocol/cluster/active-node.ts';
import * as ceremonyLock from '../../../../src/ceremony/cluster/ceremony-lock.ts';
import { migrateSealCeremony } from '../../../../src/ceremony/kinds/migrate-seal.ts';
import type { MigrateSealScript } from '../../../../src/ceremony/kinds/migrate-seal/script.ts';
import { findRecordedChecks, type RecordLine } from '../../../../src/record/events.ts';
import * as staleOperations from '../../../../src/ceremony/rotation/cancel-stale-rekey-or-generate-root.ts';
import * as replication from '../../../../src/ceremony/rotation/wait-for-replication.ts';
import * as clusterId from '../../../../src/ceremony/unseal/verify-cluster-id.ts';
import { codeOf } from '../../../support/errors.ts';
import { fakeRun } from '../../quorum/fakes.ts';

afterEach(() => void vi.restoreAllMocks());

const ID = '2027-01-12-migrate-seal-19fe0c2d';
const OVERRIDDEN = { event: 'check', code: 'lock', ok: false, accepted: 'a test' };
const TAKEN = { event: 'lock', state: 'taken' };

/** Runs the last step of a migration against this lock state, after these events. */
async function finish(lock: object, ...earlier: readonly object[]): Promise<readonly RecordLine[]> {
  vi.spyOn(replication, 'waitForRaftReplication').mockResolvedValue(undefined);
  vi.spyOn(staleOperations, 'cancelStaleKeyOperations').mockResolvedValue([]);
  vi.spyOn(clusterId, 'assertSameClusterId').mockResolvedValue(undefined);
  vi.spyOn(activeNode, 'withActivePeerSession').mockImplementation((_run, work) => work({} as never));
  vi.spyOn(ceremonyLock, 'readCeremonyLock').mockResolvedValue(lock as never);
  const { run, events } = fakeRun([]);
  (events as object[]).push({ event: 'ceremony.opened', id: ID, kind: 'migrate-seal' }, ...earlier);
  const steps = migrateSealCeremony.steps({ from: 'shamir', to: 'transit' } as MigrateSealScript, new Map());
  await steps.find(({ id }) => id === 'retire')?.run(run);
  return events;
}

it('records that old data is readable after reading the lock', async () => {
  const events = await finish({ kind: 'held', holder: { ceremony: ID } }, TAKEN);
  expect(findRecordedChecks(events, 'data')).toMatchObject([{ ok: true }]);
});

it('records that old data was not checked if the ceremony ran without a lock', async () => {
  const events = await finish({ kind: 'missing' }, OVERRIDDEN);
  expect(findRecordedChecks(events, 'data')).toEqual([]);
  expect(events.flatMap((one) => (one.event === 'note' ? [one.text] : []))[0]).toMatch(/^Not checked whether data/);
});

it('fails if a lock that was taken over has disappeared with its mount', async () => {
  expect(await codeOf(finish({ kind: 'missing' }, OVERRIDDEN, TAKEN))).toBe('server-response');
});
