import { beforeEach, describe, expect, it } from 'vitest';
import type { RemoteCustodians } from '../../../src/ceremony/remote/remote-custodians-interface.ts';
import { createCeremonySessionSigningKey } from '../../../src/ceremony-protocol/messages/session-signing-key.ts';
import type { CeremonyEnvironment } from '../../../src/ceremony/engine/engine.ts';
import { type RotationAttempt, getCurrentRotationAttempt } from '../../../src/ceremony/rotation/attempt-state.ts';
import type { Roster } from '../../../src/ceremony-protocol/roster/schema.ts';
import { Secret } from '../../../src/core/secret.ts';
import type { Peer } from '../../../src/vault/cluster/peer.ts';
import { eventsOf, faultsOf, liveBy } from '../../support/completion.ts';
import { codeOf } from '../../support/errors.ts';
import { mortalSitting } from '../../support/mortal.ts';
import { rosterOf } from '../../support/quorum-ceremony.ts';
import { MISHAPS, QuorumServers } from '../../support/quorum-server.ts';
import { prepareRotation, type RotationCeremony, type RotationTest } from '../../support/rotation.ts';

/* On real servers: test/ceremony/kinds/rotate-root-key-auto.real.test.ts. */

const SCRIPT = { ceremony: 'rotate-root-key', seal: 'auto' };
const UPDATE = 'PUT sys/rotate/root/update';

const start = (): QuorumServers => new QuorumServers({ peers: 3, opensItself: true });
let servers: QuorumServers;
beforeEach(() => {
  servers = start();
});

const recoveryRoster = (own: QuorumServers): Roster => ({ ...rosterOf(own), seal: 'recovery' });
const restarting = (own: QuorumServers) => (): Promise<void> => {
  own.restart(2);
  return Promise.resolve();
};
const prepare = (changes: Partial<RotationTest> = {}, own = servers): Promise<RotationCeremony> =>
  prepareRotation({ live: own, roster: recoveryRoster(own), script: SCRIPT, onAct: restarting(own), ...changes });

const loginWith =
  (token: string): CeremonyEnvironment['login'] =>
  (peer) =>
    Promise.resolve(peer.session(Secret.fromText(token)));

const underWay = (own: QuorumServers): boolean => own.servers.some(({ rotation }) => rotation !== undefined);

describe('a new root key of a cluster that unseals itself', () => {
  it.each(MISHAPS)(
    'is in force in the end after %s, whichever call it is',
    async (mishap) => {
      const strike = async (struck: number): Promise<number> => {
        const own = start();
        let calls = 0;
        own.onRequest = () => ((calls += 1) === struck ? mishap : undefined);
        const ceremony = await prepare({}, own);
        const code = await codeOf(ceremony.start());
        if (code === 'preflight-failed') return calls;
        if (code !== 'nothing was thrown') await ceremony.resume();
        expect(own.rootKeys, `call ${struck}`).toBeGreaterThan(0);
        expect(underWay(own)).toBe(false);
        expect(await faultsOf(ceremony.folder)).toEqual([]);
        return calls;
      };
      const calls = await strike(0);
      expect(calls).toBeGreaterThan(7);
      await Promise.all(Array.from({ length: calls }, (_, index) => strike(index + 1)));
    },
    120_000,
  );

  it('is written once more after an unclear answer to the last share', async () => {
    let given = 0;
    servers.onRequest = (request) => (request === UPDATE && (given += 1) === 2 ? 'reply lost' : undefined);
    const ceremony = await prepare();
    const { folder } = await ceremony.start();
    expect(ceremony.said.join('\n')).toContain('Do not restart, seal or upgrade any peer of test');
    expect(liveBy(await eventsOf(folder))).toBe('rotating the root key once more');
  });

  it('keeps the snapshot from before an unclear last call, and the lock, until shares given again settle it', async () => {
    let given = 0;
    servers.onRequest = (request) => (request === UPDATE && (given += 1) === 2 ? 'reply lost' : undefined);
    const [, , away] = servers.servers;
    if (away === undefined) throw new Error('three servers are needed');
    let isFirstSession = true;
    const ceremony = await prepare({
      onShare: (_request, number) => {
        // Nobody can say how it is.
        if (isFirstSession && number === 4) servers.down.add(away);
        return Promise.resolve(undefined);
      },
      setting: { accepted: new Map([['rights', 'a test']]), login: loginWith(servers.login(/^sys\/rotate\/root$/)) },
    });
    const error = await ceremony.start().catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({
      code: 'preflight-failed',
      hint: expect.stringContaining('submit all recovery shares again') as string,
    });
    expect(underWay(servers)).toBe(false);
    const before = await eventsOf(ceremony.folder);
    expect(before.some((one) => one.event === 'lock' && one.state === 'released')).toBe(false);

    isFirstSession = false;
    servers.down.clear();
    await ceremony.resume();
    const events = await eventsOf(ceremony.folder);
    expect(events.filter((one) => one.event === 'snapshot')).toHaveLength(1);
    expect(liveBy(events)).toBe('the reply');
    expect(ceremony.said.join('\n')).not.toContain('must also be destroyed');
  });

  it('never takes the shares of remote custodians for given whose receipts did not come', async () => {
    const login = loginWith(servers.rootToken);
    let sitting = mortalSitting(servers.peers, login, 1000);
    /** What happens each time that receipts are waited for: none comes yet, or (null) none will come. */
    let waiting: (() => Promise<null | undefined>)[] = [];
    const said: string[] = [];
    const unauthorised = (): readonly string[] => said.filter((line) => line.includes('lacks signed receipts'));
    let diesBeforeInviting = false;
    const remote: RemoteCustodians = {
      key: createCeremonySessionSigningKey(),
      report: () => Promise.resolve(),
      invite: () => Promise.resolve(),
      next: () => waiting.shift()?.() ?? Promise.resolve(null),
      signer: () => Promise.resolve(undefined),
    };
    let away = true;
    const ssh = `SHA256:${'A'.repeat(43)}`;
    let withKeys = 1;
    const roster = recoveryRoster(servers);
    const ceremony = await prepareRotation({
      ...{ live: servers, script: SCRIPT, onAct: restarting(servers) },
      get roster() {
        return { ...roster, shares: roster.shares.map((one, index) => (index < withKeys ? { ...one, ssh } : one)) };
      },
      people: {
        say: (line) => {
          said.push(line);
          if (diesBeforeInviting && line.includes('no SSH key is registered')) sitting.dieIn(0);
        },
      },
      get peers() {
        return sitting.peers;
      },
      now: () => sitting.now(),
      get setting() {
        return { login: (peer: Peer) => sitting.login(peer), ...(away ? { remote } : {}) };
      },
    });
    const attempt = async (): Promise<RotationAttempt | undefined> =>
      getCurrentRotationAttempt(await eventsOf(ceremony.folder));
    const isSent = async (): Promise<boolean | undefined> => (await attempt())?.lastCallSent;
    const cancel = (): void => {
      servers.leader.rotation = undefined;
    };

    expect(await codeOf(ceremony.start())).toBe('preflight-failed');
    const failed = (await eventsOf(ceremony.folder)).flatMap((one) =>
      one.event === 'check' && !one.ok ? [one.code] : [],
    );
    expect(failed).toEqual(['ssh-keys']);
    withKeys = 2;

    // Nobody comes.
    expect(await codeOf(ceremony.resume())).toBe('ceremony-interrupted');
    expect(await isSent()).toBe(false);
    expect(underWay(servers)).toBe(false);

    // The machine of the administrator is killed before anybody is invited, and the servers forget.
    diesBeforeInviting = true;
    await codeOf(ceremony.resume());
    expect(sitting.dead).toBe(true);
    expect(await isSent()).toBe(true);
    cancel();
    diesBeforeInviting = false;
    sitting = mortalSitting(servers.peers, login, 1000);
    expect(await codeOf(ceremony.resume())).toBe('ceremony-interrupted');
    expect(unauthorised()).toHaveLength(1);
    expect(await isSent()).toBe(false);

    // It is killed while they wait.
    waiting = [
      () => {
        sitting.dieIn(0);
        return codeOf(Promise.resolve().then(() => sitting.now())).then(() => null);
      },
    ];
    await codeOf(ceremony.resume());
    expect(sitting.dead).toBe(true);
    expect(await isSent()).toBe(true);
    expect(underWay(servers)).toBe(true);

    // Somebody cancels the next one, which looks as if it were done; the one after it loses its leader; nobody comes.
    sitting = mortalSitting(servers.peers, login, 1000);
    const happens = (act: () => void) => (): Promise<undefined> => {
      act();
      return Promise.resolve(undefined);
    };
    waiting = [
      happens(cancel),
      () => Promise.resolve(null),
      happens(() => {
        servers.lead();
      }),
    ];
    expect(await codeOf(ceremony.resume())).toBe('ceremony-interrupted');
    expect(unauthorised()).toHaveLength(3);
    expect(await isSent()).toBe(false);
    expect(underWay(servers)).toBe(false);

    away = false;
    await ceremony.resume();
    const events = (await attempt())?.events ?? [];
    expect(events.filter(({ event }) => event === 'share.accepted')).toHaveLength(2);
    expect(liveBy(events)).toBe('the reply');
    expect(underWay(servers)).toBe(false);
  }, 60_000);

  it('is not for a script that says nothing of who gets shares', async () => {
    const ceremony = await prepare({ script: { ceremony: 'rotate-root-key' } });
    expect(await codeOf(ceremony.start())).toBe('document-invalid');
  });
});
