import { X509Certificate } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { trySealEncryption } from '../../../src/ceremony/rotation/seal-encrypts.ts';
import { PEER_FILES } from '../../../src/rehearsal/layout.ts';
import { keyService, transitSeal } from '../../support/auto-seal.ts';
import { autoUnsealed } from '../../support/auto-unseal.ts';
import { makeChain } from '../../support/certificate-chain.ts';
import {
  callPeer,
  initialisedCluster,
  leaderIndex,
  type LiveCluster,
  reseal,
  temporaryFolder,
  waitForAll,
} from '../../support/cluster.ts';
import { lastRecord, layDesk, rosterOf } from '../../support/desk.ts';
import { at } from '../../support/http.ts';
import { itOn } from '../../support/only-on.ts';
import { type Ended, errorCode, quorateHere } from '../../support/quorate.ts';
import { mountLockStore } from '../../support/rotation.ts';
import { OPEN, SEALED, shareFiles, standings } from '../../support/sealed.ts';
import { sessionAt } from '../../support/session.ts';
import { waitUntil } from '../../support/wait.ts';

interface Desk {
  readonly folder: string;
  /** The options that give a threshold of shares. */
  readonly shares: readonly string[];
  readonly run: (...args: readonly string[]) => Promise<Ended>;
}

/** An administrator's folder, with `quorate.yaml` and the roster. */
async function createDesk(live: LiveCluster, seal: 'shamir' | 'recovery' = 'shamir'): Promise<Desk> {
  const folder = await temporaryFolder();
  const peers = live.cluster.peers.map(({ name, address }) => ({ name, address }));
  const roster = { ...rosterOf(live.shares, { cluster: 'prod', threshold: live.threshold }), seal };
  await layDesk(folder, { prod: { peers, ca: live.cluster.caFile, roster } });
  return {
    folder,
    shares: await shareFiles(folder, live.shares.slice(0, live.threshold)),
    run: (...args) => quorateHere(args, { cwd: folder, env: { VAULT_TOKEN: live.rootToken } }),
  };
}

/**
 * A server that started uninitialised tries to unseal itself every 5 s until it finds itself unsealed, and would undo a
 * seal in that time. After a restart its first attempt succeeds.
 */
async function startTransitCluster(peers: number, key: string): Promise<LiveCluster> {
  const live = await autoUnsealed(peers, { seal: await transitSeal(key) });
  await reseal(live);
  await waitForAll(live.cluster, 'is unsealed', (status) => status['sealed'] === false);
  await waitUntil('a peer is active', () => leaderIndex(live.cluster));
  await mountLockStore(live);
  return live;
}

async function fetchStatus({ run }: Desk): Promise<unknown> {
  return JSON.parse((await run('status', '--format', 'json')).stdout);
}

const unwrap = (text: string): string => text.replaceAll(/\s+/g, ' ');

describe('an auto-unseal cluster', () => {
  const KEY = 'emergencies';
  let live: LiveCluster;
  let desk: Desk;
  const allow = async (...operations: readonly ('encrypt' | 'decrypt')[]): Promise<void> =>
    (await keyService()).allow(KEY, ...operations);

  beforeAll(async () => {
    live = await startTransitCluster(1, KEY);
    desk = await createDesk(live, 'recovery');
  });

  it('is not sealed once its key service fails, although the seal worked before', async () => {
    expect(await trySealEncryption(sessionAt(live))).toEqual({ result: 'encrypts' });
    await allow();
    const refused = await desk.run('seal');
    expect([errorCode(refused), await standings(live)]).toEqual(['preflight-failed', [OPEN]]);
    expect(unwrap(refused.stderr)).toContain('permission denied');
    const { lines } = await lastRecord(desk.folder);
    expect(lines.filter((line) => line.event === 'check' && line.code === 'unseal-quorum')).toEqual([]);
  });

  it('does not blame the shares of a drill for a seal that cannot decrypt', async () => {
    await allow('encrypt');
    const drill = await desk.run('drill', ...desk.shares);
    expect(errorCode(drill)).toBe('server-error');
    expect((await lastRecord(desk.folder)).text).not.toContain('shares-wrong');
    await allow('encrypt', 'decrypt');
    expect((await desk.run('drill', ...desk.shares)).status).toBe(0);
  });

  it('is unsealed by recovery shares only while its key service works', async () => {
    await allow('encrypt', 'decrypt');
    expect((await desk.run('seal')).status).toBe(0);
    expect(await fetchStatus(desk)).toMatchObject({ remarks: [{ code: 'auto-unseal' }] });
    const without = await desk.run('unseal');
    expect([without.status, errorCode(without)]).toEqual([3, 'not-ready']);

    await allow();
    const failed = await desk.run('unseal', ...desk.shares);
    expect([failed.status, errorCode(failed), await standings(live)]).toEqual([3, 'not-ready', [SEALED]]);
    expect(unwrap(failed.stderr)).toContain('its seal does not decrypt');
    expect((await lastRecord(desk.folder)).text).not.toContain('shares-wrong');

    await allow('encrypt', 'decrypt');
    expect((await desk.run('unseal', ...desk.shares)).status).toBe(0);
    expect(await fetchStatus(desk)).toMatchObject({ peers: [{ state: 'active' }] });
  });
});

itOn('vault')('tests the seal again when a seal is resumed', async () => {
  const KEY = 'resumed';
  const live = await startTransitCluster(3, KEY);
  const desk = await createDesk(live, 'recovery');
  const findUnsealed = async (): Promise<number[]> =>
    (await standings(live)).flatMap((standing, index) => (standing?.sealed === false ? [index] : []));
  // Without a terminal nobody stops the last standby.
  expect(errorCode(await desk.run('seal'))).toBe('not-ready');
  const { folder } = await lastRecord(desk.folder);
  expect((await desk.run('unseal', ...desk.shares)).status).toBe(0);
  await waitUntil('a peer is active', () => leaderIndex(live.cluster));

  const keys = await keyService();
  await keys.allow(KEY);
  expect(errorCode(await desk.run('ceremony', 'resume', folder))).toBe('preflight-failed');
  expect(await findUnsealed()).toHaveLength(3);

  await keys.allow(KEY, 'encrypt', 'decrypt');
  expect(errorCode(await desk.run('ceremony', 'resume', folder))).toBe('not-ready');
  for (const index of await findUnsealed()) await live.cluster.kill(index);
  expect((await desk.run('ceremony', 'resume', folder)).status).toBe(0);
  await live.cluster.remove();
});

itOn('vault')('gives no share to a peer that was removed', async () => {
  const live = await initialisedCluster({ peers: 3, voters: true });
  const { cluster, rootToken: token } = live;
  const leader = (await leaderIndex(cluster)) ?? 0;
  const removed = (leader + 1) % 3;
  const body = { server_id: cluster.peers[removed]?.name };
  await callPeer(cluster, leader, 'POST', 'sys/storage/raft/remove-peer', { token, body });
  await waitUntil('the peer has sealed itself', async () => {
    const { body: status } = await callPeer(cluster, removed, 'GET', 'sys/seal-status');
    return at(status, 'removed_from_cluster') === true && at(status, 'sealed') === true;
  });
  const desk = await createDesk(live);
  expect(at(await fetchStatus(desk), 'remarks')).toContainEqual(expect.objectContaining({ code: 'removed' }));
  const unseal = await desk.run('unseal', ...desk.shares);
  expect([unseal.status, unwrap(unseal.stdout)]).toEqual([3, expect.stringContaining('from quorate.yaml')]);
  expect((await lastRecord(desk.folder)).text).not.toContain('sys/unseal');
  await cluster.remove();
});

it('unseals a server with an expired certificate by its address and a pin, as the error advises', async () => {
  const live = await initialisedCluster({ peers: 1, unsealed: false });
  const { address = '', folder = '' } = live.cluster.peers[0] ?? {};
  const desk = await createDesk(live);
  const expired = await makeChain('127.0.0.1', [-5, -2]);
  await writeFile(join(folder, PEER_FILES.certificate), expired.server);
  await writeFile(join(folder, PEER_FILES.key), expired.key);
  await writeFile(live.cluster.caFile, expired.root);
  await live.cluster.kill(0, 'SIGHUP');
  await waitUntil('the server has loaded the certificate', async () =>
    String(at(await fetchStatus(desk), 'peers', 0, 'fault', 'message')).includes('expired'),
  );

  const refused = await desk.run('unseal', ...desk.shares);
  expect(errorCode(refused)).toBe('server-identity');
  expect(unwrap(refused.stderr)).toContain('quorate unseal --address URL --pin SHA256');
  const pin = ['--pin', new X509Certificate(expired.server).fingerprint256];

  // The roster cannot vouch for an address that quorate.yaml does not have.
  const unknown = await desk.run(
    'unseal',
    '--address',
    address.replace('127.0.0.1', 'localhost'),
    ...pin,
    ...desk.shares,
  );
  expect(errorCode(unknown)).toBe('cluster-mismatch');
  expect(unwrap(unknown.stderr)).toContain('add it to the peers');

  expect((await desk.run('unseal', '--address', address, ...pin, ...desk.shares)).status).toBe(0);
  expect((await desk.run('status', '--address', address, ...pin)).status).toBe(0);
  await live.cluster.remove();
});
