import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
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
  expect(nonces).toHaveLength(4);
  for (const [lock, nonce] of nonces as [unknown, unknown][]) expect(lock).toMatchObject({ nonce });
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
