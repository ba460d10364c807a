import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import { Secret } from '../../../src/core/secret.ts';
import { eventsOf, faultsOf, notesOf } from '../../support/completion.ts';
import { codeOf } from '../../support/errors.ts';
import { rosterOf } from '../../support/quorum-ceremony.ts';
import { QuorumServers } from '../../support/quorum-server.ts';
import { prepareRotation, type RotationCeremony, type RotationTest } from '../../support/rotation.ts';

/* What a drill makes of people, and of what servers answer. On real servers: three-peers.real.test.ts. */

let servers: QuorumServers;
beforeEach(() => {
  servers = new QuorumServers({ peers: 3 });
});

const prepare = (changes: Partial<RotationTest> = {}, own = servers): Promise<RotationCeremony> =>
  prepareRotation({ live: own, roster: rosterOf(own), script: { ceremony: 'drill' }, ...changes });

it('a drill refuses a mistyped share, a duplicate, and then takes the right ones; the lock tells the nonce', async () => {
  const given = [`${'ab'.repeat(32)}01`, undefined, servers.shares[0]];
  const nonces: unknown[] = [];
  const ceremony = await prepare({
    onShare: (_request, number) => {
      nonces.push([servers.storage.lockData, servers.leader.rotation?.nonce]);
      return Promise.resolve(given[number - 1]);
    },
  });
  const { folder } = await ceremony.start();
  expect(await faultsOf(folder)).toEqual([]);
  // The fifth share is a further one, which is entered between two rounds.
  expect(nonces).toHaveLength(5);
  for (const [lock, nonce] of nonces.slice(0, 4) as [unknown, unknown][]) expect(lock).toMatchObject({ nonce });
  expect(ceremony.refused.map(({ code }) => code)).toEqual(['share-unknown', 'share-duplicate']);
});

it('a drill needs only a threshold of shares in the roster', async () => {
  const full = rosterOf(servers);
  const enrolled = (count: number): Partial<RotationTest> => ({
    roster: { ...full, shares: full.shares.slice(0, count), unlisted: full.shares.length - count },
  });
  expect(await codeOf((await prepare(enrolled(1))).start())).toBe('preflight-failed');
  const { folder } = await (await prepare(enrolled(2))).start();
  expect(await faultsOf(folder)).toEqual([]);
  expect(await notesOf(folder)).toContainEqual(expect.stringContaining('1 share is not in the custodian roster'));
});

it('a drill cancels what it started when nobody gives another share, and can be resumed', async () => {
  let there = false;
  const ceremony = await prepare({
    onShare: (_request, number) => Promise.resolve(number === 2 && !there ? null : undefined),
  });
  expect(await codeOf(ceremony.start())).toBe('ceremony-interrupted');
  expect(servers.leader.rotation).toBeUndefined();
  there = true;
  await ceremony.resume();
});

it('a drill does not begin with a sealed peer (L6)', async () => {
  servers.restart(2);
  const ceremony = await prepare();
  expect(await codeOf(ceremony.start())).toBe('preflight-failed');
  const events = await eventsOf(ceremony.folder);
  expect(events.some((one) => one.event === 'check' && one.code === 'unsealed' && !one.ok)).toBe(true);
});

it('a drill that is interrupted before any line of its record leaves the cluster to others', async () => {
  const whole = await prepare();
  const events = await eventsOf((await whole.start()).folder);
  const first = events.findIndex(({ event }) => event === 'step.started');
  const interruptBefore = async (line: number): Promise<void> => {
    const own = new QuorumServers({ peers: 3 });
    const controller = new AbortController();
    const now = (): Date => {
      const record = ceremony.folder === '' ? '' : readFileSync(join(ceremony.folder, 'record.jsonl'), 'utf8');
      if (record.split('\n').length === line) controller.abort();
      return new Date();
    };
    const ceremony: RotationCeremony = await prepare({ now, setting: { signal: controller.signal } }, own);
    await codeOf(ceremony.start());
    expect(controller.signal.aborted, `line ${line}`).toBe(true);
    expect(own.storage.lockData, `line ${line}`).toMatchObject({ ceremony: '' });
    expect(own.leader.rotation, `line ${line}`).toBeUndefined();
  };
  await Promise.all(events.slice(first + 1).map((_, index) => interruptBefore(first + index + 2)));
}, 60_000);

it('a drill does not report an unreachable peer as unsealed', async () => {
  for (const server of servers.servers.slice(2)) servers.down.add(server);
  const ceremony = await prepare();
  expect(await codeOf(ceremony.start())).toBe('preflight-failed');
  const checks = (await eventsOf(ceremony.folder)).filter((one) => one.event === 'check' && one.code === 'unsealed');
  expect(checks).toMatchObject([
    { finding: `all reachable peers are unsealed; not checked: ${servers.peers[2]?.name}` },
  ]);
});

describe('a drill with five custodians and a threshold of three', () => {
  // Together longer than a line of the record allows.
  const NAMES = ['Alice', 'Bo', 'Cleo', 'Dan', 'Eve'].map((name) => `${name}${' of Example'.repeat(6)} and Co.`);
  const createShare = (x: number): string => `${randomBytes(32).toString('hex')}0${x}`;
  const claim = (shares: readonly string[]): Roster => {
    const roster = rosterOf({ shares, threshold: 3 });
    const entries = roster.shares.map(({ x, fingerprint }, index) => ({
      holder: NAMES[index] ?? '',
      x,
      fingerprint,
      status: 'claimed' as const,
    }));
    return { ...roster, shares: entries };
  };
  /** Prepares an unattended drill that is given these shares. */
  const prepareWith = (given: readonly string[], changes: Partial<RotationTest> = {}): Promise<RotationCeremony> => {
    const queue = [...given];
    const nextShare = () => {
      const text = queue.shift();
      return Promise.resolve(text === undefined ? null : { text: Secret.fromText(text) });
    };
    return prepare({
      roster: claim(servers.shares),
      people: { nextShare, refused: (error) => Promise.reject(error) },
      ...changes,
    });
  };
  const readProved = async (ceremony: RotationCeremony): Promise<boolean[]> =>
    (await ceremony.roster()).shares.map(({ status }) => status === 'proved');

  beforeEach(() => {
    servers.live = { shares: [1, 2, 3, 4, 5].map(createShare), threshold: 3 };
  });

  it('proves every share at the server', async () => {
    const ceremony = await prepareWith(servers.shares);
    const started = Date.now();
    const { drill, folder } = await ceremony.start();
    expect(drill).toEqual({ proved: NAMES, rejected: [] });
    for (const one of (await ceremony.roster()).shares)
      expect(Date.parse(one['proved-at'] ?? '')).toBeGreaterThanOrEqual(started);
    expect([await faultsOf(folder), servers.leader.rotation]).toEqual([[], undefined]);
    expect(ceremony.said.join('\n')).not.toContain('Not tested');
  });

  it('names the absent custodian, and does not mark their share', async () => {
    const ceremony = await prepareWith(servers.shares.slice(1));
    await ceremony.start();
    expect(await readProved(ceremony)).toEqual([false, true, true, true, true]);
    expect(ceremony.said).toContainEqual(expect.stringContaining(`Not tested: ${NAMES[0]}. Include`));
  });

  it('does not mark a share that matches the roster, but not the cluster', async () => {
    const enrolled = servers.shares.with(3, createShare(4));
    const ceremony = await prepareWith(enrolled, { roster: claim(enrolled) });
    expect((await ceremony.start()).drill?.rejected).toEqual([NAMES[3]]);
    expect(await readProved(ceremony)).toEqual([true, true, true, false, true]);
    expect(ceremony.said.join('\n')).not.toContain('Drill passed');
  });

  it('goes on after a further share that is not in the roster', async () => {
    const ceremony = await prepareWith(servers.shares.with(3, createShare(4)));
    expect((await ceremony.start()).drill?.rejected).toEqual(['an unidentified custodian']);
    expect(await readProved(ceremony)).toEqual([true, true, true, false, true]);
  });

  it('does not mark the new shares of the same custodians when it is resumed after a rotation', async () => {
    let roster = claim(servers.shares);
    let isInterrupted = true;
    const ceremony = await prepareWith(servers.shares, {
      script: { ceremony: 'drill', people: [{ before: 'roster', say: 'Close the bags.' }] },
      onAct: () => (isInterrupted ? Promise.reject(new QuorateError('cancelled', 'interrupted')) : Promise.resolve()),
      setting: {
        get roster() {
          return roster;
        },
      },
    });
    expect(await codeOf(ceremony.start())).toBe('cancelled');
    [roster, isInterrupted] = [claim([1, 2, 3, 4, 5].map(createShare)), false];
    await ceremony.resume();
    expect(await readProved(ceremony)).toEqual([false, false, false, false, false]);
  });
});
