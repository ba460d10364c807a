// Servers: vault, vault-1.21 (the tests beside this file cover OpenBao)
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, it } from 'vitest';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import type { QuorateError } from '../../../src/core/errors.ts';
import type { SimulatedCustodian } from '../../../src/local-cluster/simulated-custodians.ts';
import { peersOf } from '../../support/ceremony.ts';
import { callPeer, type LiveCluster, sharedCluster, waitForVoters } from '../../support/cluster.ts';
import { eventsOf, faultsOf } from '../../support/completion.ts';
import { madeUpCustodians } from '../../support/custodians.ts';
import { codeOf } from '../../support/errors.ts';
import { at } from '../../support/http.ts';
import { ceremonyToken, quorumCeremony } from '../../support/quorum.ts';
import { exists, expectDone, planOf } from '../../support/root-token.ts';
import { opensCold, prepareRotation, restarting, rosterOf, rotationScript, underWay } from '../../support/rotation.ts';
import { leader, stepDown, withProxy } from '../../support/rotation-faults.ts';
import { SEALED, standings } from '../../support/sealed.ts';
import { serverBinary } from '../../support/server.ts';

const REKEY = 'sys/rekey/init';

describe('three peers of HashiCorp Vault', () => {
  const shared = sharedCluster({ voters: true });
  let crew: readonly SimulatedCustodian[];
  let live: LiveCluster;
  let roster: Roster;
  beforeAll(async () => {
    crew = await madeUpCustodians('Dora', 'Eve', 'Fay');
    live = shared();
    roster = await rosterOf(live, ['Alice', 'Bo', 'Cleo']);
  });

  it('are drilled, also when the leader steps down in the middle', async () => {
    let stepped = false;
    const ceremony = await prepareRotation({
      live,
      roster,
      script: { ceremony: 'drill' },
      onShare: async (_request, number) => {
        if (number === 2 && !stepped) {
          stepped = true;
          await stepDown(live);
        }
        return undefined;
      },
    });
    const { folder } = await ceremony.start();
    const events = await eventsOf(folder);
    expect(events.some((one) => one.event === 'exception' && one.happened.includes('leader-changed'))).toBe(true);
    expect(events.some((one) => one.event === 'check' && one.code === 'drill' && one.ok)).toBe(true);
    expect(await underWay(live, REKEY)).toEqual([]);
  });

  it("refuse a drill beside somebody's rekey, with a command that cancels it", async () => {
    const { cluster, rootToken: token } = live;
    await callPeer(cluster, await leader(live), 'PUT', REKEY, {
      token,
      body: { secret_shares: 3, secret_threshold: 2 },
    });
    const people = { acceptException: () => Promise.resolve(false) };
    const ceremony = await prepareRotation({ live, roster, people, script: { ceremony: 'drill' } });
    const refused = JSON.stringify(await ceremony.start().catch((error: unknown) => (error as QuorateError).faults));
    const [, command = ''] = /: vault (operator [^"]+)/.exec(refused) ?? [];
    expect(command, refused).toContain('-cancel');
    const env = { VAULT_TOKEN: token, VAULT_CACERT: cluster.caFile, HOME: cluster.folder };
    await promisify(execFile)(await serverBinary(), command.split(' '), { env });
    expect(await underWay(live, REKEY)).toEqual([]);
  });

  it('get one new term of the keyring, and show the automatic rotation', async () => {
    const token = await ceremonyToken(live);
    const term = async (): Promise<number> =>
      Number(at((await callPeer(live.cluster, await leader(live), 'GET', 'sys/key-status', { token })).body, 'term'));
    const before = await term();
    const script = { ceremony: 'rotate-keyring' };
    const { folder } = await (await quorumCeremony({ peers: peersOf(live.cluster), token, script })).start();
    expect(await term()).toBe(before + 1);
    const events = await eventsOf(folder);
    expect(events.find((one) => one.event === 'check' && one.code === 'keyring-policy')).toMatchObject({
      finding: expect.stringContaining('automatic rotation: on') as string,
    });
  });

  it('make a root token for one plan, and revoke it, also after wrong shares', async () => {
    const token = await ceremonyToken(live);
    const script = planOf();
    const [one = '', two = ''] = live.shares;
    const wrong = `${one.startsWith('a') ? 'b' : 'a'}${one.slice(1)}`;
    const givers = [wrong, two, one, two];
    const ceremony = await quorumCeremony({ peers: peersOf(live.cluster), token, script, givers });
    await ceremony.start();
    await expectDone(live, ceremony);
    expect(ceremony.refused).toEqual(['shares-wrong']);
    expect(await exists(live, script)).toBe(true);
  });

  it('tell a lost root token by its accessor', async () => {
    const token = await ceremonyToken(live);
    const { proxy, peers } = await withProxy(live);
    void proxy.cut({ method: 'PUT', path: 'sys/generate-root/update', fault: { kind: 'before-reply' }, skip: 1 });
    const [one = '', two = ''] = live.shares;
    const ceremony = await quorumCeremony({ peers, token, script: planOf(), givers: [one, two, two, one] });
    await ceremony.start();
    await expectDone(live, ceremony);
    const events = await eventsOf(ceremony.folder ?? '');
    expect(events.filter(({ event }) => event === 'token.revoked')).toHaveLength(2);
    await proxy.close();
  });

  it('give out new shares, proved by a cold unseal of a standby', async () => {
    await waitForVoters(live);
    const script = rotationScript(crew, 2);
    const ceremony = await prepareRotation({
      live,
      roster,
      crew,
      script,
      onAct: restarting(live),
    });
    const { folder } = await ceremony.start();
    expect(await faultsOf(folder)).toEqual([]);
    expect(await underWay(live, REKEY)).toEqual([]);
    roster = await ceremony.roster();
    const fresh = { ...live, shares: [...ceremony.newShares().values()], threshold: 2 };
    await opensCold(live, fresh, live);
    live = fresh;
  });

  // Vault has no call that would write the root key anew under the old shares.
  it('are said to be lost where neither set opens them, and nothing is cancelled or restarted', async () => {
    await waitForVoters(live);
    const { proxy, peers } = await withProxy(live);
    const third = async (): Promise<void> => {
      const leading = await leader(live);
      const put = async (path: string, body: Record<string, unknown>): Promise<unknown> =>
        (await callPeer(live.cluster, leading, 'PUT', path, { body, token: live.rootToken })).body;
      // What a torn write leaves, made by hand: a root key that is neither's.
      const asked = { token: live.rootToken };
      const running = at((await callPeer(live.cluster, leading, 'GET', REKEY, asked)).body, 'nonce');
      await callPeer(live.cluster, leading, 'DELETE', REKEY, { ...asked, body: { nonce: running } });
      const nonce = at(await put(REKEY, { secret_shares: 3, secret_threshold: 2 }), 'nonce');
      for (const key of live.shares.slice(0, 2)) await put('sys/rekey/update', { key, nonce });
    };
    void proxy.cut({ path: 'sys/rekey/verify', method: 'PUT', skip: 1, fault: { kind: 'around', before: third } });
    const ceremony = await prepareRotation({
      live,
      roster,
      crew,
      script: rotationScript(crew, 2),
      onAct: restarting(live),
      peers,
    });
    expect(await codeOf(ceremony.start())).toBe('outcome-unknown');
    expect(ceremony.said.join('\n')).toContain(
      'This server cannot rotate the root key without shares, so the old shares cannot be made valid again.',
    );
    const events = await eventsOf(ceremony.folder);
    expect(events.some(({ event }) => event === 'snapshot')).toBe(true);
    expect(events.some((one) => one.event === 'people')).toBe(false);
  });
});

describe('one peer of HashiCorp Vault', () => {
  const shared = sharedCluster({ peers: 1 });

  it('is sealed once enough custodians have shown their shares', async () => {
    const live = shared();
    const token = await ceremonyToken(live);
    const setting = { roster: await rosterOf(live, ['Alice', 'Bo', 'Cleo']) };
    const options = { peers: peersOf(live.cluster), token, givers: live.shares.slice(0, 2), setting };
    const ceremony = await quorumCeremony({ ...options, script: { ceremony: 'seal' } });
    await ceremony.start();
    expect(await standings(live)).toEqual([SEALED]);
  });
});
