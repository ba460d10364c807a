import { beforeEach, describe, expect, it } from 'vitest';
import { getCurrentRotationAttempt } from '../../../src/ceremony/rotation/attempt-state.ts';
import type { RecordLine } from '../../../src/record/events.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { Secret } from '../../../src/core/secret.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { eventsOf, faultsOf, liveBy } from '../../support/completion.ts';
import { codeOf } from '../../support/errors.ts';
import { dyingBefore, mortalSitting, type Sitting } from '../../support/mortal.ts';
import { rosterOf } from '../../support/quorum-ceremony.ts';
import { paperCrew, type PaperCustodian } from '../../support/quorum-people.ts';
import { type Mishap, MISHAPS, QuorumServers, theirs } from '../../support/quorum-server.ts';
import { prepareRotation, type RotationCeremony, rotationScript, type RotationTest } from '../../support/rotation.ts';
import { atNewShare, isNew } from '../../support/rotation-faults.ts';

/* What a rotation makes of what servers answer, and of people. What depends on Raft and on disks: test/ceremony/kinds/rotate-root-key.real.test.ts. */

const VERIFY = 'PUT sys/rotate/root/verify';

let servers: QuorumServers;
let crew: readonly PaperCustodian[];

beforeEach(async () => {
  servers = new QuorumServers({ peers: 3 });
  crew = await paperCrew(await temporaryFolder(), 'Dora', 'Eve', 'Fay');
});

/** The peer that one is told to restart. */
const restarting =
  (own: QuorumServers) =>
  (say: string): Promise<void> => {
    const name = /Restart the server of (\S+),/.exec(say)?.[1];
    if (name !== undefined) own.restart(own.servers.findIndex((one) => one.name === name));
    return Promise.resolve();
  };

const prepare = (changes: Partial<RotationTest> = {}, own = servers): Promise<RotationCeremony> =>
  prepareRotation({
    ...{ live: own, roster: rosterOf(own), crew, script: rotationScript(crew, 2), onAct: restarting(own) },
    ...changes,
  });

const nobodyAnswers = (): Promise<never> =>
  Promise.reject(new QuorateError('deadline-passed', 'nobody has answered for 1 min'));

const underWay = (own: QuorumServers): readonly string[] =>
  own.servers.flatMap(({ name, rotation }) => (rotation === undefined ? [] : [name]));

/** The new shares are live, the record says so, it is sound, and nothing is under way. */
async function expectDone(ceremony: RotationCeremony, own = servers): Promise<readonly RecordLine[]> {
  expect(underWay(own)).toEqual([]);
  expect(own.shares).toEqual([...ceremony.newShares().values()]);
  expect(await faultsOf(ceremony.folder)).toEqual([]);
  const events = await eventsOf(ceremony.folder);
  expect(getCurrentRotationAttempt(events)?.live?.set).toBe('new');
  expect(events.at(-1)).toMatchObject({ event: 'ceremony.closed', result: 'complete' });
  return events;
}

/** Something goes wrong with the last call. */
function strikeLastCall(mishap: Mishap): { calls: number } {
  const seen = { calls: 0 };
  servers.onRequest = (request) => {
    if (request === VERIFY) seen.calls += 1;
    return request === VERIFY && seen.calls === 2 ? mishap : undefined;
  };
  return seen;
}

describe('a rotation in which nobody answers', () => {
  it.each([
    ['old', (wanted: boolean) => !wanted],
    ['new', (wanted: boolean) => wanted],
  ])('while they give their %s shares is cancelled on every peer, and resumed', async (_which, counts) => {
    let asked = 0;
    const ceremony = await prepare({
      onShare: (request) => {
        if (counts(isNew(request))) asked += 1;
        return asked === 2 && counts(isNew(request)) ? nobodyAnswers() : Promise.resolve(undefined);
      },
    });
    expect(await codeOf(ceremony.start())).toBe('deadline-passed');
    expect(underWay(servers)).toEqual([]);
    expect(ceremony.said.join('\n')).toMatch(/submitted by .*\. This ceremony's operations in progress are cancelled/);
    await ceremony.resume();
    await expectDone(ceremony);
  });

  it('after its last call is left as it is', async () => {
    const seen = strikeLastCall('internal error');
    let left = false;
    const ceremony = await prepare({
      onShare: () => {
        if (left || seen.calls < 2) return Promise.resolve(undefined);
        left = true;
        return nobodyAnswers();
      },
    });
    expect(await codeOf(ceremony.start())).toBe('deadline-passed');
    expect(ceremony.said.join('\n')).toContain('Nothing is cancelled, because the outcome');
    await ceremony.resume();
    expect(liveBy(await expectDone(ceremony))).toBe('a share drill');
  });
});

describe('a rotation', () => {
  it('finds by a drill which shares are live after an unclear answer to the last call', async () => {
    strikeLastCall('internal error');
    const ceremony = await prepare();
    await ceremony.start();
    expect(ceremony.said.join('\n')).toContain('Do not restart, seal or upgrade any peer of test');
    expect(liveBy(await expectDone(ceremony))).toBe('a share drill');
  });

  it('is proved on the only peer where there is one', async () => {
    const own = new QuorumServers();
    const ceremony = await prepare({}, own);
    await ceremony.start();
    const events = await expectDone(ceremony, own);
    expect(events.some((one) => one.event === 'check' && one.code === 'cold' && one.ok)).toBe(true);
  });

  it('takes a crash of all peers, opened with the new shares, for the cold proof', async () => {
    let crashed = false;
    const ceremony = await prepare({
      onAct: () => {
        if (crashed) throw new Error('there is nothing to restart any more');
        crashed = true;
        for (const index of servers.servers.keys()) servers.restart(index);
        return nobodyAnswers();
      },
    });
    expect(await codeOf(ceremony.start())).toBe('deadline-passed');
    await ceremony.resume();
    const events = await expectDone(ceremony);
    expect(events.flatMap((one) => (one.event === 'check' && one.code === 'cold' ? [one.finding] : []))).toEqual([
      'all peers were down, and only the new shares were used to unseal the restarted peers',
    ]);
  });

  it('has a peer opened with the new shares that was restarted beside the one of the proof', async () => {
    const beside = 1;
    let elsewhere = 0;
    const ceremony = await prepare({
      onAct: async (say) => {
        await restarting(servers)(say);
        servers.restart(beside);
        elsewhere = 1;
      },
      setting: {
        // For a moment it knows no leader to ask, and sends a login on.
        login: (peer) => {
          if (peer.name === servers.servers[beside]?.name && elsewhere > 0) {
            elsewhere -= 1;
            return Promise.reject(new QuorateError('server-redirect', `${peer.name} sends the request on elsewhere`));
          }
          return Promise.resolve(peer.session(Secret.fromText(servers.rootToken)));
        },
      },
    });
    await ceremony.start();
    const events = await expectDone(ceremony);
    expect(elsewhere).toBe(0);
    expect(events.flatMap((one) => (one.event === 'check' && one.code === 'reopened' ? [one.finding] : []))).toEqual([
      'the new shares unsealed peer-2',
    ]);
  });

  it('leaves alone what somebody else has started before it, or in its place', async () => {
    const starts = (): void => {
      servers.leader.rotation = theirs();
    };
    const expectTheirs = (): void => {
      expect(servers.leader.rotation?.nonce).toBe('theirs');
    };
    let isFirst = true;
    servers.onRequest = (request) => {
      if (isFirst && request === 'PUT sys/rotate/root/init') starts();
      return undefined;
    };
    let asked = 0;
    const ceremony = await prepare({
      onShare: () => {
        asked += 1;
        if (asked === 2) starts();
        return Promise.resolve(undefined);
      },
      people: { acceptException: () => Promise.resolve(false) },
    });
    expect(await codeOf(ceremony.start())).toBe('ceremony-locked');
    expectTheirs();
    expect(await codeOf(ceremony.resume())).toBe('ceremony-locked');
    expectTheirs();
    isFirst = false;
    servers.leader.rotation = undefined;

    expect(await codeOf(ceremony.resume())).toBe('ceremony-locked');
    expect(asked).toBe(2);
    expectTheirs();
  });

  it('looks at every peer again with the last new share in hand, and takes a snapshot of this session', async () => {
    let onShare = atNewShare(2, () => {
      servers.restart(2);
      return Promise.resolve();
    });
    const ceremony = await prepare({ onShare: (...given) => onShare(...given) });
    expect(await codeOf(ceremony.start())).toBe('preflight-failed');
    expect(getCurrentRotationAttempt(await eventsOf(ceremony.folder))?.lastCallSent).toBe(false);
    expect(servers.leader.rotation?.made?.given).toHaveLength(1);

    Object.assign(servers.servers[2] ?? {}, { sealed: false });
    onShare = () => Promise.resolve(undefined);
    await ceremony.resume();
    const events = await expectDone(ceremony);
    expect(liveBy(events)).toBe('the reply');
    const own = events.filter((one) => one.event === 'snapshot' || one.event === 'ceremony.resumed');
    expect(own.map(({ event }) => event)).toEqual(['snapshot', 'ceremony.resumed', 'snapshot']);
    const [first] = own.flatMap((one) => (one.event === 'snapshot' ? [one.file] : []));
    const notes = events.flatMap((one) => (one.event === 'note' ? [one.text] : []));
    expect(notes.filter((text) => text.endsWith(`must also be destroyed: ${first ?? ''}`))).toHaveLength(1);
  });
});

describe('a rotation that is struck', () => {
  /** One that can be killed: its later sessions are others. */
  async function mortal(own: QuorumServers, sitting: () => Sitting, now: () => Date): Promise<RotationCeremony> {
    return prepareRotation({
      ...{ live: own, roster: rosterOf(own), crew, script: rotationScript(crew, 2), onAct: restarting(own), now },
      get peers() {
        return sitting().peers;
      },
      setting: { login: (peer) => sitting().login(peer) },
    });
  }

  const sittingOn = (own: QuorumServers, lines: number): Sitting =>
    mortalSitting(own.peers, (peer) => Promise.resolve(peer.session(Secret.fromText(own.rootToken))), lines);

  it('is resumed after any number of kills', async () => {
    let lines = 6;
    let sitting = sittingOn(servers, lines);
    const ceremony = await mortal(
      servers,
      () => sitting,
      () => sitting.now(),
    );
    let code = await codeOf(ceremony.start());
    let kills = 0;
    for (; sitting.dead; kills += 1) {
      lines += 1;
      sitting = sittingOn(servers, lines);
      code = await codeOf(ceremony.resume());
    }
    expect(code).toBe('nothing was thrown');
    expect(kills).toBeGreaterThan(10);
    await expectDone(ceremony);
  }, 120_000);

  it('settles what a kill leaves before any line from its last call on', async () => {
    const whole = await prepare();
    await whole.start();
    const events = await eventsOf(whole.folder);
    const sending = events.findIndex(({ event }) => event === 'last-share.sending');
    const killBefore = async (line: number): Promise<void> => {
      const own = new QuorumServers({ peers: 3 });
      let sitting = sittingOn(own, Infinity);
      let now = dyingBefore(sitting, line, () => (ceremony.folder === '' ? undefined : ceremony.folder));
      const ceremony: RotationCeremony = await mortal(
        own,
        () => sitting,
        () => now(),
      );
      await codeOf(ceremony.start());
      expect(sitting.dead, `line ${line}`).toBe(true);
      sitting = sittingOn(own, Infinity);
      ({ now } = sitting);
      await ceremony.resume();
      await expectDone(ceremony, own);
    };
    await Promise.all(events.slice(sending).map((_, index) => killBefore(sending + index + 1)));
  }, 120_000);

  const FAULTS = [...MISHAPS, 'another leader'] as const;

  /** One call is struck; then the new shares are live, and people know it. */
  async function strike(struck: number, mishap: (typeof FAULTS)[number], kind = 'root'): Promise<number> {
    const own = new QuorumServers({ peers: 3, opensItself: kind === 'recovery' });
    const roster: Roster = { ...rosterOf(own), seal: kind === 'root' ? 'shamir' : 'recovery' };
    let calls = 0;
    own.onRequest = () => {
      calls += 1;
      if (calls !== struck) return undefined;
      if (mishap !== 'another leader') return mishap;
      own.lead();
      return undefined;
    };
    const ceremony = await prepare({ script: rotationScript(crew, 2, `rotate-${kind}-key`), roster }, own);
    const code = await codeOf(ceremony.start());
    // In the preflight nothing has begun.
    if (code === 'preflight-failed' && ceremony.newShares().size === 0) return calls;
    if (code !== 'nothing was thrown') await ceremony.resume();
    await expectDone(ceremony, own);
    return calls;
  }

  it.each(FAULTS)(
    'ends with shares that are live, and known, after %s, whichever call it is',
    async (mishap) => {
      const calls = await strike(0, mishap);
      expect(calls).toBeGreaterThan(15);
      await Promise.all(Array.from({ length: calls }, (_, index) => strike(index + 1, mishap)));
    },
    120_000,
  );

  it('ends so too where it is of the recovery key', async () => {
    const calls = await strike(0, 'request lost', 'recovery');
    expect(calls).toBeGreaterThan(15);
    const places = Array.from({ length: calls }, (_, index) => index + 1);
    await Promise.all(
      places.map((struck) => strike(struck, FAULTS[struck % FAULTS.length] ?? 'reply lost', 'recovery')),
    );
  }, 120_000);
});
