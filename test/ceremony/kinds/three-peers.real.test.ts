// Servers: openbao, vault, vault-1.21
import { beforeAll, describe, expect, it } from 'vitest';
import type { ParticipantInteraction } from '../../../src/ceremony/people/participant-prompts.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { peersOf } from '../../support/ceremony.ts';
import {
  callPeer,
  leaderIndex,
  type LiveCluster,
  reseal,
  sharedCluster,
  startAll,
  unsealAll,
  waitForVoters,
} from '../../support/cluster.ts';
import { eventsOf, faultsOf, notesOf } from '../../support/completion.ts';
import { startCuttingProxy } from '../../support/cutting-proxy.ts';
import { codeOf } from '../../support/errors.ts';
import { at } from '../../support/http.ts';
import { itOn } from '../../support/only-on.ts';
import { attemptOf, ceremonyToken, quorumCeremony } from '../../support/quorum.ts';
import { HOLDERS, type QuorumCeremony, type QuorumOptions } from '../../support/quorum-ceremony.ts';
import { exists, expectDone, planOf } from '../../support/root-token.ts';
import { prepareRotation, restarting, rosterOf, underWay } from '../../support/rotation.ts';
import { leadAgain, leader, stepDown, withProxy } from '../../support/rotation-faults.ts';
import { SEALED, standings } from '../../support/sealed.ts';
import { FLAVOUR, PATHS } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';
import { unwrapResponseData } from '../../../src/vault/responses/parse.ts';
import { QuorateError } from '../../../src/core/errors.ts';

/*
 * Only on Vault: vault-three-peers.real.test.ts. What ceremonies make of everything else that servers answer:
 * drill.test.ts, root-token.test.ts, seal.test.ts.
 */

const DRILL = { ceremony: 'drill' };
const SEAL = { ceremony: 'seal' };

/** One cluster for all: each leaves it as it was. */
const shared = sharedCluster({ voters: true });
let live: LiveCluster;
let roster: Roster;
let token: string;
let quorum: readonly string[];

beforeAll(async () => {
  live = shared();
  quorum = live.shares.slice(0, 2);
  token = await ceremonyToken(live);
  roster = await rosterOf(live, HOLDERS);
});

const prepare = (options: Partial<QuorumOptions> = {}): Promise<QuorumCeremony> =>
  quorumCeremony({
    ...{ peers: peersOf(live.cluster), token, script: planOf(), givers: quorum, setting: { roster } },
    ...options,
  });

describe('a drill on three peers', () => {
  async function answersForItself(index: number): Promise<void> {
    await waitUntil('the standby answers for itself', async () => {
      const { body } = await callPeer(live.cluster, index, 'GET', 'sys/health');
      return at(body, 'replication_performance_mode') !== 'unknown';
    });
  }

  it('proves who opens the cluster, writes it on the roster, and changes nothing', async () => {
    const withoutCleo = (_: unknown, number: number) => Promise.resolve(number === 3 ? null : undefined);
    const ceremony = await prepareRotation({ live, script: DRILL, roster, onShare: withoutCleo });
    const { folder, signers } = await ceremony.start();
    expect(await faultsOf(folder)).toEqual([]);
    expect(signers).toEqual(expect.arrayContaining(['Alice', 'Bo']));
    const events = await eventsOf(folder);
    expect(events.filter((one) => one.event === 'check' && !one.ok)).toEqual([]);
    expect(events.find((one) => one.event === 'check' && one.code === 'drill')).toMatchObject({
      facts: { givers: 'Alice, Bo' },
    });
    const written = await ceremony.roster();
    expect(written.shares.map((one) => one['proved-at'] === '2026-01-01T00:00:00.000Z')).toEqual([false, false, true]);
    expect(await underWay(live)).toEqual([]);
  });

  it('starts again when the leader steps down in the middle, and leaves no stale operation (L4)', async () => {
    const ceremony = await prepareRotation({
      live,
      script: DRILL,
      roster,
      onShare: (_request, number) => (number === 2 ? stepDown(live) : Promise.resolve()).then(() => undefined),
    });
    const { folder } = await ceremony.start();
    expect((await eventsOf(folder)).some((one) => one.event === 'exception')).toBe(true);
    expect(await underWay(live)).toEqual([]);
  });

  itOn('openbao')('stops when something is under way on any peer, and cancels it only when told to (L4)', async () => {
    const leading = await leader(live);
    const [one, other] = [(leading + 1) % 3, (leading + 2) % 3];
    const names = live.cluster.peers.map(({ name }) => name);
    const put = (index: number, path: string, body: unknown): ReturnType<typeof callPeer> =>
      callPeer(live.cluster, index, 'PUT', path, { token: live.rootToken, body });
    const rotation = { secret_shares: 1, secret_threshold: 1, require_verification: true };
    await Promise.all([one, other].map((index) => answersForItself(index)));
    expect(await put(one, `${PATHS.rotateRoot}/init`, rotation)).toMatchObject({ status: 200 });
    // The other one is in its verification: whoever has that share could make it take effect.
    const { body } = await put(other, `${PATHS.rotateRoot}/init`, rotation);
    for (const key of live.shares.slice(0, live.threshold)) {
      const given = { key, nonce: at(unwrapResponseData(body), 'nonce') };
      expect(await put(other, `${PATHS.rotateRoot}/update`, given)).toMatchObject({ status: 200 });
    }
    await put(leading, `${PATHS.generateRoot}/attempt`, {});
    const nothing = { live, script: DRILL, roster };

    // As where nobody can be asked.
    const refusing = await prepareRotation({ ...nothing, people: { acceptException: () => Promise.resolve(false) } });
    const fault = await refusing.start().catch((error: unknown) => error);
    expect(fault).toMatchObject({ code: 'preflight-failed', faults: { length: 3 } });
    const accepted = new Map([['under-way', 'nobody is at it']]);
    const unasked = await prepareRotation({
      ...nothing,
      setting: { accepted },
      people: { acceptException: () => Promise.resolve(false) },
    });
    expect(await codeOf(unasked.start())).toBe('ceremony-locked');
    expect((await underWay(live)).toSorted()).toEqual([names[one], names[other]].toSorted());

    const asked: string[] = [];
    const told = await prepareRotation({
      ...nothing,
      people: {
        acceptException: (question, typed) => {
          asked.push(`${question} ${typed}`);
          return Promise.resolve(true);
        },
      },
    });
    const { folder } = await told.start();
    expect(asked).toHaveLength(3);
    for (const [index, what] of [
      [one, 'root key rotation in progress (nonce'],
      [other, '(awaiting verification) in progress (nonce'],
      [leading, 'root token generation in progress (nonce'],
    ] as const)
      expect(asked.some((line) => line.startsWith(names[index] ?? '-') && line.includes(what))).toBe(true);
    expect(await underWay(live)).toEqual([]);
    expect(at(await attemptOf(live), 'started')).toBe(false);
    const kept = (await eventsOf(folder)).filter((event) => event.event === 'exception');
    expect(kept.map(({ decision }) => decision)).toEqual(Array(3).fill('cancelled after confirmation'));
  });
});

describe('a root token on three peers', () => {
  it('does the plan and leaves no root token, tells what a peer that stopped leading may hold, and cancels that when it leads again', async () => {
    const first = await leader(live);
    const name = live.cluster.peers[first]?.name ?? '';
    const [one = '', two = ''] = quorum;
    const steppingDown = (): Promise<string> => stepDown(live).then(() => two);
    const script = planOf();
    const ceremony = await prepare({ script, givers: [one, steppingDown, one, two] });
    await ceremony.start();
    await expectDone(live, ceremony);
    expect(await exists(live, script)).toBe(true);
    const events = await eventsOf(ceremony.folder ?? '');
    const accepted = events.filter((event) => event.event === 'share.accepted');
    expect(accepted.slice(-2).map(({ who }) => who)).toEqual(HOLDERS.slice(0, 2));
    expect(events.filter(({ event }) => event === 'token.revoked')).toHaveLength(1);
    expect(ceremony.said.join('\n')).toContain('+ policy: path "app/*"');
    const notes = await notesOf(ceremony.folder);
    const told = notes.find((text) => text.startsWith(`${name} stepped down with an abandoned root token generation`));
    expect(told).toBeDefined();

    await leadAgain(live, first);
    const nonce = String(at(await attemptOf(live), 'nonce'));
    expect(told).toContain(nonce);
    const unasked = await prepare();
    expect(await codeOf(unasked.start())).toBe('preflight-failed');
    const asked: string[] = [];
    const next = await prepare({
      people: { acceptException: (question) => Promise.resolve(asked.push(question) > 0) },
    });
    await next.start();
    await expectDone(live, next);
    expect(asked).toHaveLength(1);
    expect(asked[0]).toContain(`${name} has a root token generation in progress (nonce ${nonce}, progress 1)`);
  });
});

describe('the ceremony lock on three peers', () => {
  const LOCK = 'quorate/data/ceremony-lock';
  const holder = async (): Promise<unknown> =>
    at((await callPeer(live.cluster, await leader(live), 'GET', LOCK, { token })).body, 'data', 'data', 'ceremony');

  it.each([
    ['taken', 0, () => ({ ceremony: 'rotate-keyring' })],
    ['released', 1, () => ({ ceremony: 'rotate-keyring' })],
    ['told the nonce of a drill', 1, () => DRILL],
    ['told the nonce of a root token', 1, () => ({ ...planOf(), ceremony: 'root-token' })],
  ])('is free in the end where the active node steps down while it is %s', async (_, skip, script) => {
    await waitForVoters(live);
    const { proxy, peers } = await withProxy(live);
    // The write is applied. Its reply and the read after it meet a peer that knows no active node.
    const noLeader = { errors: ['local node not active but active cluster node not found'] };
    const after = async (): Promise<void> => {
      await stepDown(live);
      void proxy.cut({ path: LOCK, times: 100, fault: { kind: 'instead', status: 500, body: noLeader } });
    };
    const struck = proxy.cut({ method: 'POST', path: LOCK, skip, fault: { kind: 'before-reply', after } });
    const { folder } = await (await prepareRotation({ live, roster, peers, script: script() })).start();
    await struck;
    const states = (await eventsOf(folder)).flatMap((one) => (one.event === 'lock' ? [one.state] : []));
    expect([states, await holder()]).toEqual([['taken', 'released'], '']);
    await proxy.close();
  });
});

describe('a seal of three peers', () => {
  const restart: ParticipantInteraction['act'] = async ({ say }) => {
    await restarting(live)(say);
    return {};
  };

  // One that has stopped leading since it started now and then never answers a seal (OpenBao 2.7.2).
  beforeAll(async () => {
    await reseal(live);
    await unsealAll(live);
  });

  it('seals every peer once enough custodians have shown their shares, and sends none', async () => {
    const proxy = await startCuttingProxy(live.cluster);
    const ceremony = await prepare({ script: SEAL, peers: peersOf(live.cluster, proxy), people: { act: restart } });
    const { folder, signers } = await ceremony.start();
    // Whether the last standby of Vault has to be restarted depends on its election. It is announced in any case.
    expect((await notesOf(folder)).some((text) => text.includes('manually when prompted'))).toBe(FLAVOUR === 'vault');
    expect(signers).toHaveLength(2);
    expect(await standings(live)).toEqual([SEALED, SEALED, SEALED]);
    expect(await faultsOf(folder)).toEqual([]);
    const events = await eventsOf(folder);
    expect(events.find((one) => one.event === 'check' && one.code === 'unseal-quorum')).toMatchObject({
      ok: true,
      facts: { shown: 2, threshold: 2 },
    });
    expect(proxy.requests.filter((one) => /unseal$|update$/.test(one))).toEqual([]);
    await proxy.close();
    await unsealAll(live);
    // The lock was released before, so that the next ceremony can have it.
    await (await prepare({ script: { ceremony: 'rotate-keyring' } })).start();
  });

  itOn('vault')(
    'has a standby without a majority restarted by hand, or names it where nobody is at a terminal',
    async () => {
      await waitForVoters(live);
      for (const index of [1, 2]) {
        await live.cluster.kill(index);
        await live.cluster.start(index);
      }
      await waitUntil('peer-1 is a standby', async () => (await leaderIndex(live.cluster)) === undefined);
      const act = (): Promise<never> => Promise.reject(new QuorateError('terminal-needed', 'in a test'));
      const setting = { roster, accepted: new Map([['leader', 'an emergency']]) };
      const unattended = await prepare({ script: SEAL, setting, people: { act } });
      await expect(unattended.start()).rejects.toMatchObject({
        code: 'not-ready',
        message: expect.stringMatching(/^not sealed: peer-1 /) as string,
      });
      const { folder } = await (await prepare({ script: SEAL, setting, people: { act: restart } })).start();
      const asked = (await eventsOf(folder)).flatMap((one) => (one.event === 'people' ? [one.say] : []));
      expect(asked).toEqual([
        expect.stringMatching(/^Restart the server of peer-1, because Vault cannot seal a standby/),
      ]);
      expect(await standings(live)).toEqual([SEALED, SEALED, SEALED]);
      await unsealAll(live);
    },
  );

  it('waits for the next leader where the last one has just died, which does not stop it', async () => {
    await waitForVoters(live);
    const dead = await waitUntil('a leader', () => leaderIndex(live.cluster));
    const ceremony = await prepare({ script: SEAL, people: { act: restart } });
    await live.cluster.kill(dead);
    const { folder } = await ceremony.start();
    // Nobody can tell what a dead peer is, and the record does not say that it is sealed.
    expect((await eventsOf(folder)).find((one) => one.event === 'check' && one.code === 'sealed')).toMatchObject({
      ok: false,
    });
    await startAll(live.cluster);
    expect(await standings(live)).toEqual([SEALED, SEALED, SEALED]);
    await unsealAll(live);
  });
});
