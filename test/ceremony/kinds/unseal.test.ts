import { beforeEach, describe, expect, it } from 'vitest';
import { Secret } from '../../../src/core/secret.ts';
import type { Peer } from '../../../src/vault/cluster/peer.ts';
import { eventsOf, faultsOf } from '../../support/completion.ts';
import { codeOf } from '../../support/errors.ts';
import { dyingBefore, mortalSitting, noLogin } from '../../support/mortal.ts';
import { quorumCeremony } from '../../support/quorum.ts';
import { type QuorumCeremony, type QuorumOptions, rosterOf } from '../../support/quorum-ceremony.ts';
import { MISHAPS, QuorumServers } from '../../support/quorum-server.ts';

/* What an unseal makes of what servers answer. On real servers: test/ceremony/commands/unseal*. */

/** Three servers that are all sealed. */
function sealed(): QuorumServers {
  const own = new QuorumServers({ peers: 3 });
  for (const index of own.servers.keys()) own.restart(index);
  return own;
}

const prepare = (own: QuorumServers, options: Partial<QuorumOptions> = {}): Promise<QuorumCeremony> =>
  quorumCeremony({
    ...{ peers: own.peers, token: '', script: { ceremony: 'unseal' }, givers: own.shares },
    ...{
      setting: { roster: rosterOf(own), login: noLogin },
      people: { foreignProgress: () => Promise.resolve('reset') },
    },
    ...options,
  });

async function expectOpen(own: QuorumServers, folder = ''): Promise<void> {
  expect(own.servers.map((one) => one.sealed)).toEqual([false, false, false]);
  expect(await faultsOf(folder)).toEqual([]);
  expect((await eventsOf(folder)).at(-1)).toMatchObject({ event: 'ceremony.closed', result: 'complete' });
}

it.each(MISHAPS)(
  'an unseal opens every peer after %s, whichever call it is',
  async (mishap) => {
    const strike = async (struck: number): Promise<number> => {
      const own = sealed();
      let calls = 0;
      own.onRequest = () => ((calls += 1) === struck ? mishap : undefined);
      const ceremony = await prepare(own);
      if ((await codeOf(ceremony.start())) !== 'nothing was thrown') await ceremony.resume(own.shares);
      await expectOpen(own, ceremony.folder);
      return calls;
    };
    const calls = await strike(0);
    expect(calls).toBe(6);
    await Promise.all(Array.from({ length: calls }, (_, index) => strike(index + 1)));
  },
  60_000,
);

it('an unseal that was killed before any line of its record is resumed', async () => {
  const whole = await prepare(sealed());
  const events = await eventsOf((await whole.start()).folder);
  const first = events.findIndex(({ event }) => event === 'step.started');
  const killBefore = async (line: number): Promise<void> => {
    const own = sealed();
    const sitting = mortalSitting(own.peers, noLogin, Infinity);
    const killed: QuorumCeremony = await prepare(own, {
      peers: sitting.peers,
      now: dyingBefore(sitting, line, () => killed.folder),
    });
    await codeOf(killed.start());
    expect(sitting.dead, `line ${line}`).toBe(true);
    await (await prepare(own)).resume(own.shares, killed.folder);
    await expectOpen(own, killed.folder);
  };
  await Promise.all(events.slice(first).map((_, index) => killBefore(first + index + 1)));
}, 60_000);

describe('an unseal in which others have a hand', () => {
  let own: QuorumServers;
  beforeEach(() => {
    own = sealed();
  });
  const share = (index: number): string => own.shares[index] ?? '';
  const give = (peer: number, index: number): Promise<unknown> => own.peer(peer).unseal(Secret.fromText(share(index)));
  const states = (): readonly boolean[] => own.servers.map((one) => one.sealed);
  const decisions = async ({ folder = '' }: QuorumCeremony): Promise<readonly string[]> =>
    (await eventsOf(folder)).flatMap((one) => (one.event === 'exception' ? [one.decision] : []));

  it('goes on with shares that were given before, and records it', async () => {
    await give(1, 2);
    const people = { foreignProgress: () => Promise.resolve('go on' as const) };
    const ceremony = await prepare(own, { givers: [share(0)], people });
    expect(await codeOf(ceremony.start())).toBe('sealed');
    expect(states()).toEqual([true, false, true]);
    expect(await decisions(ceremony)).toEqual(['go on']);
  });

  it('counts a share once that was given there before', async () => {
    await give(0, 0);
    const ceremony = await prepare(own, {
      ...{ givers: [share(0)], people: { foreignProgress: () => Promise.resolve('go on' as const) } },
    });
    expect(await codeOf(ceremony.start())).toBe('sealed');
    expect(own.servers.map(({ given }) => given.length)).toEqual([1, 1, 1]);
  });

  it('counts from zero when somebody resets it in the middle, and still opens', async () => {
    const reset = async (): Promise<string> => {
      await own.peer(1).resetUnseal();
      return share(1);
    };
    const ceremony = await prepare(own, { givers: [share(0), reset, share(2)] });
    await ceremony.start();
    await expectOpen(own, ceremony.folder);
  });

  it('takes a peer in that comes back, and asks nobody where all are down', async () => {
    const [, , last] = own.servers;
    if (last === undefined) throw new Error('three servers are needed');
    own.down.add(last);
    const back = (): Promise<string> => {
      own.down.clear();
      return Promise.resolve(share(1));
    };
    const ceremony = await prepare(own, { givers: [share(0), back, share(2), share(0)] });
    await ceremony.start();
    await expectOpen(own, ceremony.folder);
    for (const one of own.servers) own.down.add(one);
    const refused = await prepare(own);
    expect(await codeOf(refused.start())).toBe('preflight-failed');
    expect(refused.asked).toEqual([]);
  });
});

describe('an unseal where a server lost its disk', () => {
  const emptied = (servers: QuorumServers, lost: readonly number[]): readonly Peer[] =>
    servers.peers.map((peer, index) => {
      if (!lost.includes(index)) return peer;
      return { ...peer, sealStatus: async (call) => ({ ...(await peer.sealStatus(call)), initialised: false }) };
    });
  const failure = async (ceremony: QuorumCeremony): Promise<unknown> =>
    ceremony.start().then(
      () => undefined,
      (error: unknown) => error,
    );

  it('opens the others, and says that the empty one has to join them', async () => {
    const servers = sealed();
    const error = await failure(await prepare(servers, { peers: emptied(servers, [0]) }));
    expect(servers.servers.map((one) => one.sealed)).toEqual([true, false, false]);
    expect(error).toMatchObject({
      code: 'sealed',
      hint: expect.stringContaining('Do not initialise peer-1') as string,
    });
  });

  it.each([
    ['a roster', [0, 1, 2], {}],
    ['another peer with data', [0], { setting: { login: noLogin }, script: { ceremony: 'unseal', peers: ['peer-1'] } }],
  ])('never advises to initialise it where there is %s', async (_, lost, options) => {
    const servers = sealed();
    const error = await failure(await prepare(servers, { peers: emptied(servers, lost), ...options }));
    expect(error).toMatchObject({
      code: 'not-initialised',
      hint: expect.stringMatching(/^Do not initialise peer-1/) as string,
    });
  });

  it('advises to initialise a cluster of which nothing is known', async () => {
    const servers = sealed();
    const peers = emptied(servers, [0, 1, 2]);
    const error = await failure(await prepare(servers, { peers, setting: { login: noLogin } }));
    expect(error).toMatchObject({ code: 'not-initialised', hint: 'Initialise it with: quorate init SCRIPT.' });
  });
});
