import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { buildAppRoleSettings } from '../../../../src/ceremony/kinds/init/approle.ts';
import { filterRecordLines } from '../../../../src/record/events.ts';
import { loadRoster } from '../../../../src/ceremony-protocol/roster/roster.ts';
import { examples } from '../../../structure/manual.ts';
import { transitSeal } from '../../../support/auto-seal.ts';
import { autoUnsealed } from '../../../support/auto-unseal.ts';
import { callPeer, initialisedCluster, type LiveCluster, waitForVoters } from '../../../support/cluster.ts';
import { faultsOf } from '../../../support/completion.ts';
import { startCuttingProxy } from '../../../support/cutting-proxy.ts';
import { lastRecord, layDesk } from '../../../support/desk.ts';
import { at } from '../../../support/http.ts';
import {
  asRoot,
  compareWithAuditLogs,
  createOperationsDesk,
  type OperationsDesk,
  readRoster,
  rotateShares,
  serveRestarts,
  unwrap,
} from '../../../support/operations.ts';
import { errorCode, startQuorate } from '../../../support/quorate.ts';
import { expectServing } from '../../../support/recovery-page.ts';
import { valueOf, writeValue } from '../../../support/recovery.ts';
import { OPEN, standings } from '../../../support/sealed.ts';
import { FLAVOUR } from '../../../support/server.ts';
import { saveSnapshot, saveWithServerCli } from '../../../support/snapshots.ts';
import { waitUntil } from '../../../support/wait.ts';

const IN_PLACE = ['--in-place', '--yes'];
const lockHolder = async (live: LiveCluster): Promise<unknown> =>
  at((await asRoot(live, 'GET', 'quorate/data/ceremony-lock')).body, 'data', 'data', 'ceremony') ?? '';

describe('quorate snapshot restore --in-place, with one peer', () => {
  let live: LiveCluster;
  let desk: OperationsDesk;
  let file: string;

  beforeAll(async () => {
    live = await initialisedCluster({ peers: 1 });
    await createOperationsDesk(live);
    desk = await createOperationsDesk(live, { token: live.rootToken });
    await writeValue(live, 'in the snapshot');
    file = await saveSnapshot(desk);
    await writeValue(live, 'later');
  });

  it('changes nothing without --in-place, confirmation or the capability', async () => {
    expect(unwrap((await desk.run('snapshot', 'restore', file)).stderr)).toContain('add --in-place');
    expect(errorCode(await desk.run('snapshot', 'restore', file, '--in-place'))).toBe('terminal-needed');
    const refused = await (await createOperationsDesk(live)).run('snapshot', 'restore', file, ...IN_PLACE);
    expect(unwrap(refused.stderr)).toContain('lacks the update capability on sys/storage/raft/snapshot');
    expect(await valueOf(live)).toBe('later');
  });

  it("refuses another cluster's snapshot, which has no manifest and as many shares", async () => {
    const foreign = await saveWithServerCli(await initialisedCluster({ peers: 1 }));
    const refused = await desk.run('snapshot', 'restore', foreign, ...IN_PLACE);
    expect([errorCode(refused), await valueOf(live)], refused.stderr).toEqual(['cluster-mismatch', 'later']);
  });

  it('restores without shares, and is undone by the snapshot that it saved first', async () => {
    const ended = await desk.run('snapshot', 'restore', file, ...IN_PLACE);
    expect([ended.status, await valueOf(live)], ended.stderr).toEqual([0, 'in the snapshot']);
    const { folder, lines } = await lastRecord(desk.folder);
    expect([await faultsOf(folder), await compareWithAuditLogs(desk, live)]).toEqual([[], []]);
    const undone = await desk.run(
      'snapshot',
      'restore',
      filterRecordLines(lines, 'snapshot')[0]?.file ?? '',
      ...IN_PLACE,
    );
    expect([undone.status, await valueOf(live), await lockHolder(live)], undone.stderr).toEqual([0, 'later', '']);
  });

  it('restores with the rules of the manual, and takes the permission away again, also after an undo', async () => {
    const own = await createOperationsDesk(live);
    const role = 'auth/approle/role/ceremony';
    await asRoot(live, 'POST', role, buildAppRoleSettings(['ceremony']));
    const read = async (method: string, path: string, field: string): Promise<unknown> =>
      at((await asRoot(live, method, path)).body, 'data', field);
    await writeFile(join(own.folder, 'secret-id'), String(await read('POST', `${role}/secret-id`, 'secret_id')), {
      mode: 0o600,
    });
    const roleId = await read('GET', `${role}/role-id`, 'role_id');
    const auth = { 'method': 'approle', 'role-id': roleId, 'secret-id-file': 'secret-id' };
    const peers = live.cluster.peers.map(({ name, address }) => ({ name, address }));
    await layDesk(own.folder, { prod: { peers, ca: live.cluster.caFile, roster: own.roster, auth } });
    const saved = await saveSnapshot(own);
    const runScript = async (title: string, edit = (text: string): string => text): Promise<void> => {
      const plan = examples.find(({ page, text }) => page === 'docs/snapshots.md' && text.includes(title));
      await writeFile(join(own.folder, 'plan.yaml'), edit(plan?.text.replace('prod-eu', 'prod') ?? ''));
      const applied = await own.run('root-token', 'plan.yaml', ...own.shares);
      expect(applied.status, applied.stderr).toBe(0);
    };
    const restore = async (by: OperationsDesk, snapshot: string): Promise<string> => {
      const ended = await by.run('snapshot', 'restore', snapshot, ...IN_PLACE);
      expect(ended.status, ended.stderr).toBe(0);
      return unwrap(ended.stderr);
    };
    const expectRefusal = async (): Promise<void> => {
      expect(unwrap((await own.run('snapshot', 'restore', saved, ...IN_PLACE)).stderr)).toContain('lacks the update');
    };
    await runScript('Allow one restore');
    expect(await restore(own, saved)).toMatch(/have lost their leases.*the ceremony credentials cannot restore/);
    expect(await read('GET', role, 'token_policies')).toEqual(['ceremony']);

    // The snapshot for the undo contains the permission, whichever token restores it.
    const undo = filterRecordLines((await lastRecord(own.folder)).lines, 'snapshot')[0]?.file ?? '';
    await runScript('Allow one restore');
    expect(await restore(own, undo)).toMatch(/deleted the policy restore.*the ceremony credentials cannot restore/);
    // The earlier restores are in other records.
    const unexplained = (await compareWithAuditLogs(own, live)).filter((text) => !text.includes('restored snapshot'));
    expect([await faultsOf((await lastRecord(own.folder)).folder), unexplained]).toEqual([[], []]);
    await expectRefusal();
    expect(await restore(desk, undo)).toMatch(/deleted the policy restore.*no ceremony policy permits a restore/);
    await expectRefusal();

    // A policy that does not allow its own deletion stays.
    await runScript('Allow one restore', (text) => text.replace(/.*"delete".*\n/, ''));
    const permitting = await saveSnapshot(own);
    expect(await restore(own, permitting)).toContain('WARNING: the ceremony credentials can restore');
    expect(await restore(desk, permitting)).toContain('WARNING: the policy restore, of the ceremony role, permits');
    await runScript('Remove the restore permission');
    await expectRefusal();
    await expectServing(live);
  });

  it('completes although the snapshot does not know the token', async () => {
    const token = String(at((await asRoot(live, 'POST', 'auth/token/create', {})).body, 'auth', 'client_token'));
    const ended = await (await createOperationsDesk(live, { token })).run('snapshot', 'restore', file, ...IN_PLACE);
    expect([ended.status, await valueOf(live)], ended.stderr).toEqual([0, 'in the snapshot']);
    expect(unwrap(ended.stderr)).toContain('root tokens were not counted');
    expect(unwrap(ended.stderr)).toContain('WARNING: it was not checked whether the ceremony credentials can restore');
  });

  it('sends a snapshot again that never arrived, and not one whose reply was lost', async () => {
    await writeValue(live, 'later');
    const proxy = await startCuttingProxy(live.cluster, 0);
    const peers = [{ name: 'peer-1', address: proxy.address }];
    await layDesk(desk.folder, { prod: { peers, ca: proxy.caFile, roster: desk.roster } });
    const upload = { method: 'POST', path: 'sys/storage/raft/snapshot' };
    const running = startQuorate(['snapshot', 'restore', file, ...IN_PLACE], { cwd: desk.folder, env: desk.env });
    const kill = (): Promise<unknown> => Promise.resolve(running.child.kill('SIGKILL'));
    void proxy.cut({ ...upload, fault: { kind: 'before-request' } });
    void proxy.cut({ ...upload, fault: { kind: 'before-reply', after: kill } });
    expect((await running.ended).status).toBeNull();
    const resumed = await desk.resume();
    expect([resumed.status, await valueOf(live)], resumed.stderr).toEqual([0, 'in the snapshot']);
    expect(proxy.requests.filter((request) => request === `POST ${upload.path}`)).toHaveLength(2);
    await proxy.close();
  });
});

describe('quorate snapshot restore --in-place, with three peers', () => {
  it('leaves no peer that uses a mount or a policy from before the restore', async () => {
    const live = await initialisedCluster({ voters: true, restores: true });
    await createOperationsDesk(live);
    const desk = await createOperationsDesk(live, { token: live.rootToken });
    const allow = (path: string): Promise<unknown> =>
      asRoot(live, 'PUT', 'sys/policies/acl/app', { policy: `path "${path}" { capabilities = ["read"] }` });
    await asRoot(live, 'POST', 'sys/mounts/deleted', { type: 'kv' });
    await asRoot(live, 'POST', 'deleted/a', { value: 'a' });
    await writeValue(live, 'secret');
    await allow('deleted/*');
    const token = String(
      at((await asRoot(live, 'POST', 'auth/token/create', { policies: ['app'] })).body, 'auth', 'client_token'),
    );
    const file = await saveSnapshot(desk);
    await asRoot(live, 'DELETE', 'sys/mounts/deleted');
    await allow('quorate/*');
    const readEverywhere = (path: string): Promise<number[]> =>
      Promise.all([0, 1, 2].map(async (index) => (await callPeer(live.cluster, index, 'GET', path, { token })).status));
    await waitUntil('every peer allows the read', async () =>
      (await readEverywhere('quorate/data/witness')).every((status) => status === 200),
    );

    const restore = ['snapshot', 'restore', file, ...IN_PLACE];
    const needsRestarts = FLAVOUR === 'openbao';
    if (needsRestarts) expect(errorCode(await desk.run(...restore, ...desk.shares))).toBe('terminal-needed');
    expect(await readEverywhere('quorate/data/witness')).toEqual([200, 200, 200]);
    const options = needsRestarts ? ['--restart-command', await serveRestarts(live.cluster), ...desk.shares] : [];
    const ended = await desk.run(...restore, ...options);
    expect(ended.status, ended.stderr).toBe(0);
    // A standby of Vault that has not found the active node yet redirects.
    await waitUntil('every peer serves the mount', async () =>
      (await readEverywhere('deleted/a')).every((status) => status === 200),
    );
    expect(await readEverywhere('quorate/data/witness')).toEqual([403, 403, 403]);
  });
});

describe('quorate snapshot restore --in-place, from before a rotation', () => {
  it('proves the old shares first, and leaves three peers that restart with them', async () => {
    const old = await initialisedCluster({ voters: true, restores: true });
    const before = await createOperationsDesk(old);
    await writeValue(old, 'in the snapshot');
    const file = await saveSnapshot(before);
    const live = await rotateShares(old, 5, 3);
    await writeValue(live, 'later');
    await waitForVoters(live);
    const roster = await readRoster(live, { generation: 2, previous: old.shares });
    const desk = await createOperationsDesk(old, { roster, token: live.rootToken });

    const command = ['--restart-command', await serveRestarts(live.cluster)];
    const unproved = await desk.run('snapshot', 'restore', file, ...IN_PLACE, ...command);
    expect([errorCode(unproved), await valueOf(live)], unproved.stderr).toEqual(['ceremony-interrupted', 'later']);
    const unconfirmed = await desk.resume(...desk.shares);
    expect(unwrap(unconfirmed.stderr)).toContain('was not confirmed again');
    const ended = await desk.run('snapshot', 'restore', file, ...IN_PLACE, ...command, ...desk.shares);
    expect(unwrap(ended.stderr)).not.toContain('Consider resuming it');
    expect(ended.status, ended.stderr).toBe(0);
    expect([await standings(old), await valueOf(old)]).toEqual([[OPEN, OPEN, OPEN], 'in the snapshot']);
    expect(await loadRoster(join(desk.folder, 'prod.roster.yaml'))).toEqual(before.roster);
    const restarted = await desk.run('restart', ...command, ...desk.shares);
    expect([restarted.status, await valueOf(old)], restarted.stderr).toEqual([0, 'in the snapshot']);
  });

  it('brings the old recovery shares of an auto-unseal cluster back', async () => {
    const old = await autoUnsealed(1, { seal: await transitSeal('in-place') });
    const before = await createOperationsDesk(old);
    const file = await saveSnapshot(before);
    const roster = await readRoster(await rotateShares(old, 5, 3), { generation: 2, previous: old.shares });
    const desk = await createOperationsDesk(old, { roster, token: old.rootToken });
    const ended = await desk.run('snapshot', 'restore', file, ...IN_PLACE);
    expect(ended.status, ended.stderr).toBe(0);
    const drilled = await desk.run('drill', ...desk.shares);
    expect(drilled.status, drilled.stderr).toBe(0);
  });
});
