// Servers: openbao, vault, vault-1.21
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import type { Roster } from '../../../../src/ceremony-protocol/roster/schema.ts';
import { type KeyService, keyService, transitSeal } from '../../../support/auto-seal.ts';
import { peersOf } from '../../../support/ceremony.ts';
import { callPeer, initialisedCluster, type LiveCluster, temporaryFolder } from '../../../support/cluster.ts';
import { eventsOf, faultsOf, notesOf } from '../../../support/completion.ts';
import { startCuttingProxy } from '../../../support/cutting-proxy.ts';
import { at } from '../../../support/http.ts';
import { administering, DISABLED, opensCold, writeKept } from '../../../support/migration.ts';
import { itOn } from '../../../support/only-on.ts';
import { reportingVersion } from '../../../support/other-versions.ts';
import { prepareRotation, type RotationCeremony, rosterOf, type RotationTest } from '../../../support/rotation.ts';

const TO_TRANSIT = { ceremony: 'migrate-seal', from: 'shamir', to: 'transit' };

interface Migration {
  readonly live: LiveCluster;
  readonly roster: Roster;
  /** Changes a server's configuration and restarts it, as the ceremony says. */
  readonly administer: (say: string) => Promise<void>;
}

async function clusterFor(key: string, peers: number): Promise<Migration> {
  const live = await initialisedCluster({ peers, voters: true });
  const roster = await rosterOf(live, ['Alice', 'Bo', 'Cleo']);
  await writeKept(live);
  return { live, roster, administer: administering(live, (_, disabled) => transitSeal(key, disabled ? DISABLED : '')) };
}

let keys: KeyService;
beforeAll(async () => {
  keys = await keyService();
});

itOn('vault')('refuses Vault 1.14, which does not report the stages of a migration', async () => {
  const migration = await clusterFor('unused', 1);
  const { cluster } = migration.live;
  const peers = peersOf(cluster, await startCuttingProxy(cluster, 0, reportingVersion('1.14.0')));
  await expect((await prepareRotation({ ...migration, peers, script: TO_TRANSIT })).start()).rejects.toMatchObject({
    code: 'server-unsupported',
  });
});

describe('a migration to a transit seal, with try-seal', () => {
  const KEY = 'tried';
  let migration: Migration;
  let script: RotationTest['script'];
  let token = '';
  beforeAll(async () => {
    migration = await clusterFor(KEY, 1);
    token = await keys.token(KEY);
    const file = join(await temporaryFolder(), 'seal.token');
    await writeFile(file, `${token}\n`, { mode: 0o600 });
    const trial = { 'token-file': file, 'ca': keys.live.cluster.caFile };
    script = { ...TO_TRANSIT, 'stanza': keys.stanza(KEY), 'try-seal': trial };
  });

  const prepare = (changes: Partial<RotationTest> = {}): Promise<RotationCeremony> =>
    prepareRotation({ ...migration, script, onAct: migration.administer, ...changes });
  const sealType = async (): Promise<unknown> =>
    at((await callPeer(migration.live.cluster, 0, 'GET', 'sys/seal-status')).body, 'type');

  it.each([
    ['encrypt', 'decrypt'],
    ['decrypt', 'encrypt'],
  ] as const)('is refused before any restart where the seal cannot %s', async (denied, allowed) => {
    await keys.allow(KEY, allowed);
    await expect((await prepare()).start()).rejects.toMatchObject({
      code: 'preflight-failed',
      faults: [{ message: expect.stringContaining(`the new seal (transit) cannot ${denied}`) as string }],
    });
    expect(await sealType()).toBe('shamir');
  });

  it('tries the seal again before the keys are put under it, and is resumed once it works', async () => {
    await keys.allow(KEY, 'encrypt', 'decrypt');
    let breaks = true;
    const ceremony = await prepare({
      script: { ...script, people: [{ before: 'step-down', say: 'Hours pass.' }] },
      onAct: (say) => (say === 'Hours pass.' && breaks ? keys.allow(KEY, 'encrypt') : migration.administer(say)),
    });
    await expect(ceremony.start()).rejects.toMatchObject({
      code: 'not-ready',
      message: expect.stringContaining('cannot decrypt') as string,
    });
    expect(await sealType()).toBe('shamir');
    breaks = false;
    await keys.allow(KEY, 'encrypt', 'decrypt');
    await ceremony.resume();
    expect(await faultsOf(ceremony.folder)).toEqual([]);
    expect(JSON.stringify([await eventsOf(ceremony.folder), ceremony.said])).not.toContain(token);
    await opensCold(migration.live, 'transit');
  });
});

it('names the peer whose untried seal cannot encrypt, and completes when the hint is followed', async () => {
  const KEY = 'untried';
  const { live, roster, administer } = await clusterFor(KEY, 3);
  let breaks = true;
  const ceremony = await prepareRotation({
    live,
    roster,
    script: { ...TO_TRANSIT, people: [{ before: 'step-down', say: 'Hours pass.' }] },
    onAct: (say) => (say === 'Hours pass.' && breaks ? keys.allow(KEY) : administer(say)),
  });
  const error = await ceremony.start().catch((thrown: unknown) => thrown);
  const message = String(at(error, 'message'));
  expect([at(error, 'code'), message]).toEqual([
    'not-ready',
    expect.stringContaining('cannot encrypt with its new seal (transit)'),
  ]);
  expect(await notesOf(ceremony.folder)).toContainEqual(expect.stringContaining('is not tested from this machine'));
  breaks = false;
  await keys.allow(KEY, 'encrypt', 'decrypt');
  for (const [index, { name }] of live.cluster.peers.entries()) {
    if (message.includes(name)) await live.cluster.restart(index);
  }
  await ceremony.resume();
  expect(await faultsOf(ceremony.folder)).toEqual([]);
  await opensCold(live, 'transit');
});
