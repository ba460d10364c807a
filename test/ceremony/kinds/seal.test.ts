import { randomBytes } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import { QuorateError } from '../../../src/core/errors.ts';
import { eventsOf, faultsOf } from '../../support/completion.ts';
import { codeOf } from '../../support/errors.ts';
import { quorumCeremony } from '../../support/quorum.ts';
import { type QuorumCeremony, type QuorumOptions, rosterOf } from '../../support/quorum-ceremony.ts';
import { QuorumServers } from '../../support/quorum-server.ts';
import { planOf } from '../../support/root-token.ts';

/* What a seal makes of people, and of what servers answer. On real servers: three-peers.real.test.ts. */

const script = { ceremony: 'seal' };

let servers: QuorumServers;
beforeEach(() => {
  servers = new QuorumServers({ peers: 3 });
});

const prepare = (options: Partial<QuorumOptions> = {}): Promise<QuorumCeremony> =>
  quorumCeremony({
    ...{ peers: servers.peers, token: servers.login(), script, givers: servers.shares.slice(0, 2) },
    setting: { roster: rosterOf(servers) },
    ...options,
  });

const sealed = (): number => servers.servers.filter((one) => one.sealed).length;

describe('a seal', () => {
  it('seals nothing when too few are there', async () => {
    const [one = ''] = servers.shares;
    // The finding was accepted once; nobody can do so when the ceremony is resumed.
    const accepted = new Map([['ssh-key', 'a test']]);
    const few = await prepare({
      givers: [one, one],
      script: { ...script, witnesses: [{ name: 'Wendy', ssh: { fingerprint: `SHA256:${'A'.repeat(43)}` } }] },
      setting: { roster: rosterOf(servers), accepted },
    });
    expect(await codeOf(few.start())).toBe('ceremony-interrupted');
    expect(few.refused).toEqual(['share-duplicate']);
    expect(sealed()).toBe(0);
    accepted.clear();
    await few.resume(servers.shares.slice(1));
    expect(sealed()).toBe(3);
  });

  it('seals a peer that answers with an error when it is asked for the active node', async () => {
    const peers = servers.peers.map((peer, index) => ({
      ...peer,
      leader: (): ReturnType<typeof peer.leader> =>
        index === 2 ? Promise.reject(new QuorateError('server-error', 'in an election')) : peer.leader(),
    }));
    await (await prepare({ peers })).start();
    expect(sealed()).toBe(3);
  });

  it('seals nothing without a roster', async () => {
    expect(await codeOf((await prepare({ setting: {} })).start())).toBe('roster-invalid');
    expect(sealed()).toBe(0);
  });

  it('is recorded where more custodians show their shares than one line of the record can name', async () => {
    const shares = Array.from({ length: 9 }, (_, index) =>
      randomBytes(33)
        .fill(index + 1, 32)
        .toString('hex'),
    );
    servers.live = { shares, threshold: shares.length };
    const plain = rosterOf(servers);
    const named = plain.shares.map((one, index) => ({ ...one, holder: `${'Custodian '.repeat(7)}${index}` }));
    const ceremony = await prepare({ givers: shares, setting: { roster: { ...plain, shares: named } } });
    const events = await eventsOf((await ceremony.start()).folder);
    expect(events.filter(({ event }) => event === 'participant')).toHaveLength(9);
    expect(events.find((one) => one.event === 'check' && one.code === 'unseal-quorum')).toMatchObject({
      ok: true,
      facts: { shown: 9 },
    });
  });

  it('goes without a quorum only after a typed confirmation, which the record keeps', async () => {
    const without = { script: { ...script, 'without-quorum': true }, givers: [] };
    expect(await codeOf((await prepare(without)).start())).toBe('cancelled');
    expect(sealed()).toBe(0);
    const agreed = await prepare({ ...without, people: { acceptException: () => Promise.resolve(true) } });
    const { folder } = await agreed.start();
    expect(sealed()).toBe(3);
    expect((await eventsOf(folder)).some(({ event }) => event === 'exception')).toBe(true);
  });
});

describe('without the store of the ceremony lock', () => {
  const lock = new Map([['lock', 'a test']]);

  it('a seal, and a ceremony of another kind, come to their end where that was accepted', async () => {
    servers.storage.hasLockStore = false;
    expect(await codeOf((await prepare()).start())).toBe('preflight-failed');
    const roster = rosterOf(servers);
    const other = await prepare({ script: planOf(), setting: { roster, accepted: lock } });
    expect(await faultsOf((await other.start()).folder)).toEqual([]);
    const accepted = new Map(lock);
    const onStep = (): void => {
      if (accepted.size > 0) throw new QuorateError('cancelled', 'in a test');
    };
    const ceremony = await prepare({ setting: { roster, accepted, onStep } });
    expect(await codeOf(ceremony.start())).toBe('cancelled');
    // Before its first step all is looked at again, and what was accepted stays so.
    accepted.clear();
    expect(await faultsOf((await ceremony.resume(servers.shares.slice(0, 2))).folder)).toEqual([]);
    expect(sealed()).toBe(3);
  });

  it('a seal comes to its end where it went missing since the lock was taken', async () => {
    const [first = '', second = ''] = servers.shares;
    const unmount = (): Promise<string> => {
      servers.storage.hasLockStore = false;
      return Promise.resolve(second);
    };
    const { folder } = await (await prepare({ givers: [first, unmount] })).start();
    expect(sealed()).toBe(3);
    expect((await eventsOf(folder)).filter(({ event }) => event === 'exception')).toHaveLength(1);
  });
});
