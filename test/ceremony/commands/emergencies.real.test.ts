import { execFile } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import { testAutoUnsealEncryption } from '../../../src/ceremony/rotation/check-seal-can-encrypt.ts';
import { PEER_FILES, replaceSealStanzas } from '../../../src/local-cluster/cluster-files.ts';
import { administrate, handIn, invitationTo, joinWith, layApart, tryToJoin } from '../../support/remote-custodians.ts';
import { keyService, transitSeal } from '../../support/auto-seal.ts';
import { autoUnsealed } from '../../support/auto-unseal.ts';
import { makeChain } from '../../support/certificate-chain.ts';
import {
  callPeer,
  freshCluster,
  initialisedCluster,
  leaderIndex,
  type LiveCluster,
  reseal,
  temporaryFolder,
  waitForAll,
  waitForVoters,
} from '../../support/cluster.ts';
import { eventsOf, liveBy } from '../../support/completion.ts';
import { lastRecord, layDesk, rosterOf } from '../../support/desk.ts';
import { at } from '../../support/http.ts';
import { DISABLED } from '../../support/migration.ts';
import { itOn } from '../../support/only-on.ts';
import { type Ended, errorCode, quorateHere } from '../../support/quorate.ts';
import { expectServing, readCommands, readSection } from '../../support/recovery-page.ts';
import { mountLockStore, prepareRotation, restarting } from '../../support/rotation.ts';
import { OPEN, SEALED, shareFiles, standings } from '../../support/sealed.ts';
import { FLAVOUR, serverBinary } from '../../support/server.ts';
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
    expect(await testAutoUnsealEncryption(sessionAt(live))).toEqual({ result: 'encrypts' });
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
    expect(unwrap(failed.stderr)).toContain('its auto-unseal device fails to decrypt');
    expect((await lastRecord(desk.folder)).text).not.toContain('shares-wrong');

    await allow('encrypt', 'decrypt');
    const [unseal = []] = readCommands(readSection('An auto-unseal server stays sealed'));
    expect((await desk.run(...unseal, ...desk.shares)).status).toBe(0);
    expect(await fetchStatus(desk)).toMatchObject({ peers: [{ state: 'active' }] });
    await expectServing(live);
  });

  it('is unsealed by the recovery shares of remote custodians, who are told of a failing seal', async () => {
    const apart = await layApart(live, { seal: 'recovery' });
    const [alice, bo] = apart.people;
    expect((await desk.run('seal')).status).toBe(0);
    await allow();
    const failing = administrate(apart, 'unseal');
    const seen = new Set<string>();
    const first = await invitationTo(apart, 'collect', seen);
    await handIn(apart, await joinWith(alice, first));
    const refused = await tryToJoin(bo, first);
    expect(unwrap(refused.stderr)).toMatch(/its auto-unseal device fails to decrypt.*Do not restart/);
    failing.press('ctrl-c');
    await failing.exit;
    expect((await lastRecord(apart.desk)).text).not.toContain('shares-wrong');

    await allow('encrypt', 'decrypt');
    const terminal = administrate(apart, 'unseal');
    const second = await invitationTo(apart, 'collect', seen);
    for (const custodian of [alice, bo]) await handIn(apart, await joinWith(custodian, second));
    expect((await terminal.exit).code, terminal.screen()).toBe(0);
    await expectServing(live);
  });

  it("asks for the shares again after its seal failed at a rotation's last share", async () => {
    const rotation = await prepareRotation({
      live,
      roster: { ...rosterOf(live.shares, { cluster: 'test', threshold: 2 }), seal: 'recovery' },
      script: { ceremony: 'rotate-root-key', seal: 'auto' },
      onAct: restarting(live),
    });
    await allow('encrypt');
    await expect(rotation.start()).rejects.toMatchObject({
      code: 'server-error',
      message: expect.stringContaining('its auto-unseal device fails to decrypt') as string,
      hint: expect.stringContaining('Do not restart') as string,
    });
    await allow('encrypt', 'decrypt');
    await rotation.resume();
    const events = await eventsOf(rotation.folder);
    expect(JSON.stringify(events)).not.toContain('shares-wrong');
    // The server had not checked the first set, so it authorises nothing.
    expect(liveBy(events)).toBe('the reply');
    await expectServing(live);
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

it('reports a peer that was removed, which then joins again', async () => {
  const live = await initialisedCluster({ peers: 3, voters: true });
  const { cluster, rootToken: token } = live;
  const leader = (await leaderIndex(cluster)) ?? 0;
  const removed = (leader + 1) % 3;
  const { name = '' } = cluster.peers[removed] ?? {};
  const desk = await createDesk(live);
  expect(await fetchStatus(desk)).not.toHaveProperty('remarks');
  await callPeer(cluster, leader, 'POST', 'sys/storage/raft/remove-peer', { token, body: { server_id: name } });
  if (FLAVOUR === 'vault') {
    await waitUntil('the peer has sealed itself', async () => {
      const { body: status } = await callPeer(cluster, removed, 'GET', 'sys/seal-status');
      return at(status, 'removed_from_cluster') === true && at(status, 'sealed') === true;
    });
    const unseal = await desk.run('unseal', ...desk.shares);
    expect([unseal.status, unwrap(unseal.stdout)]).toEqual([3, expect.stringContaining('from quorate.yaml')]);
    expect((await lastRecord(desk.folder)).text).not.toContain('sys/unseal');
  }
  await expectServing(live);
  expect(at(await fetchStatus(desk), 'remarks')).toEqual([
    { code: FLAVOUR === 'vault' ? 'removed' : 'not-replicating', text: expect.stringMatching(`^${name}: `) as string },
  ]);

  await cluster.kill(removed);
  await cluster.wipe(removed);
  await cluster.start(removed);
  const body = {
    leader_api_addr: cluster.peers[leader]?.address,
    leader_ca_cert: await readFile(cluster.caFile, 'utf8'),
  };
  await callPeer(cluster, removed, 'POST', 'sys/storage/raft/join', { body });
  const unseal = readCommands(readSection('A server lost its disk'), { 'vault-1': name }).at(-1) ?? [];
  const joined = await desk.run(...unseal, ...desk.shares);
  expect(joined.status, joined.stdout + joined.stderr).toBe(0);
  await waitForVoters(live);
  await expectServing(live);
  await cluster.remove();
});

it('lists an unseal that left a peer sealed as partial, and as superseded after the next one', async () => {
  const live = await initialisedCluster({ peers: 1, unsealed: false });
  const desk = await createDesk(live);
  const listStates = async (...args: readonly string[]): Promise<unknown> => {
    const { stdout } = await desk.run('ceremony', 'records', '--format', 'json', ...args);
    return (JSON.parse(stdout) as { state: string }[]).map(({ state }) => state);
  };
  expect((await desk.run('unseal', ...desk.shares.slice(0, 2))).status).toBe(3);
  expect(await listStates()).toEqual(['unfinished']);

  const stopped = await freshCluster({ peers: 1 });
  await stopped.stop();
  const peers = [...live.cluster.peers, ...stopped.peers].map(({ address }, index) => ({
    name: `peer-${index + 1}`,
    address,
  }));
  await layDesk(desk.folder, { prod: { peers, ca: live.cluster.caFile } });
  expect((await desk.run('unseal', '--reset', ...desk.shares)).status).toBe(3);
  expect(await listStates()).toEqual(['partial', 'unfinished']);

  expect((await desk.run('unseal', '--peer', 'peer-1')).status).toBe(0);
  expect(await listStates()).toEqual(['finished', 'superseded', 'superseded']);
  expect(await listStates('--unfinished')).toEqual([]);
  await live.cluster.remove();
});

it('unseals a server that waits for a seal migration, in both ways that the error advises', async () => {
  const live = await initialisedCluster({ peers: 1 });
  const desk = await createDesk(live);
  const { address = '', folder = '' } = live.cluster.peers[0] ?? {};
  await replaceSealStanzas(folder, await transitSeal('migrated'));
  await reseal(live);
  const refused = await desk.run('unseal', ...desk.shares);
  expect([errorCode(refused), await standings(live)]).toEqual(['not-ready', [SEALED]]);
  expect(unwrap(refused.stderr)).toContain('restore the previous seal configuration, restart the server');
  await replaceSealStanzas(folder, '');
  await reseal(live);
  expect((await desk.run('unseal', ...desk.shares)).status).toBe(0);
  await expectServing(live);

  // There, and back to Shamir.
  for (const more of ['', DISABLED]) {
    await replaceSealStanzas(folder, await transitSeal('migrated', more));
    await reseal(live);
    expect(unwrap((await desk.run('unseal', ...desk.shares)).stderr)).toContain('operator unseal -migrate');
    for (const share of live.shares.slice(0, 2)) {
      const args = ['operator', 'unseal', '-migrate', `-address=${address}`, `-ca-cert=${live.cluster.caFile}`, share];
      await promisify(execFile)(await serverBinary(), args, { env: { HOME: desk.folder } });
    }
    await expectServing(live);
  }
  await live.cluster.remove();
});

it('unseals a server with an expired certificate by its address and a pin, as the error advises', async () => {
  const live = await initialisedCluster({ peers: 1, unsealed: false });
  const { address = '', folder = '' } = live.cluster.peers[0] ?? {};
  const desk = await createDesk(live);
  const files = [join(folder, PEER_FILES.certificate), join(folder, PEER_FILES.key), live.cluster.caFile];
  const valid = await Promise.all(files.map(async (file) => ({ file, text: await readFile(file) })));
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
  const section = readSection('The certificate of a sealed server has expired');
  const [show = []] = readCommands(
    section,
    { '/etc/openbao/tls.crt': join(folder, PEER_FILES.certificate) },
    'openssl',
  );
  const [, FINGERPRINT = ''] = (await promisify(execFile)('openssl', show)).stdout.trim().split('=');
  const [unseal = []] = readCommands(section, { 'https://vault-1.example:8200': address, FINGERPRINT });
  const pin = ['--pin', FINGERPRINT];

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

  const mistyped = (live.shares[0] ?? '').replace(/^./, (digit) => (digit === 'a' ? 'b' : 'a'));
  await writeFile(join(desk.folder, 'mistyped'), mistyped, { mode: 0o600 });
  expect(errorCode(await desk.run(...unseal, '--share-file', 'mistyped'))).toBe('share-unknown');

  expect((await desk.run(...unseal, ...desk.shares)).status).toBe(0);
  expect((await lastRecord(desk.folder)).lines.find(({ event }) => event === 'share.accepted')).toMatchObject({
    who: 'Alice Example',
  });
  expect((await desk.run('status', '--address', address, ...pin)).status).toBe(0);

  for (const { file, text } of valid) await writeFile(file, text);
  await live.cluster.kill(0, 'SIGHUP');
  await waitUntil('the server has a valid certificate', async () => (await desk.run('status')).status === 0);
  await expectServing(live);
  await live.cluster.remove();
});
