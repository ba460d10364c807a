import { beforeAll, describe, expect, it } from 'vitest';
import {
  acquireCeremonyLock,
  type CeremonyLockHolder,
  checkCeremonyLock,
  readCeremonyLock,
  releaseCeremonyLock,
  writeOperationNonceToLock,
} from '../../../src/ceremony/cluster/ceremony-lock.ts';
import { Secret } from '../../../src/core/secret.ts';
import type { PeerSession } from '../../../src/vault/cluster/peer.ts';
import { peersOf } from '../../support/ceremony.ts';
import { callPeer, type LiveCluster, sharedCluster } from '../../support/cluster.ts';
import { type Fault, startCuttingProxy } from '../../support/cutting-proxy.ts';
import { codeOf } from '../../support/errors.ts';
import { ceremonyToken, quorumCeremony } from '../../support/quorum.ts';
import { PATHS } from '../../support/server.ts';

const PATH = 'quorate/data/ceremony-lock';

let made = 0;
const claim = (): CeremonyLockHolder => ({
  ceremony: `2026-11-01-drill-${(made += 1)}`,
  kind: 'drill',
  who: 'Erin Example',
  nonce: '',
});

describe('the ceremony lock', () => {
  const shared = sharedCluster({ peers: 1 });
  let live: LiveCluster;
  let session: PeerSession;
  let token: string;

  const open = (proxy?: { readonly address: string }, text = token): PeerSession => {
    const [peer] = peersOf(live.cluster, proxy);
    if (peer === undefined) throw new Error('there is no peer');
    return peer.session(Secret.fromText(text));
  };

  beforeAll(async () => {
    live = shared();
    expect(await checkCeremonyLock(open(undefined, live.rootToken))).toMatchObject({ code: 'lock', severity: 'error' });
    const missing = acquireCeremonyLock(open(undefined, live.rootToken), claim());
    expect(await codeOf(missing)).toBe('server-unsupported');
    token = await ceremonyToken(live);
    session = open();
  });

  it('is taken, carries the nonce, and is released', async () => {
    const own = claim();
    expect(await checkCeremonyLock(session)).toMatchObject({ severity: 'ok' });
    await acquireCeremonyLock(session, own);
    await writeOperationNonceToLock(session, own, '6f1c1e0a-0000-4000-8000-000000000001');
    expect(await readCeremonyLock(session)).toMatchObject({
      kind: 'held',
      holder: { ...own, nonce: '6f1c1e0a-0000-4000-8000-000000000001' },
    });
    expect(await checkCeremonyLock(session)).toMatchObject({ code: 'lock', severity: 'error' });
    expect(await releaseCeremonyLock(session, own)).toBe(true);
    expect(await releaseCeremonyLock(session, own)).toBe(false);
    expect(await readCeremonyLock(session)).toMatchObject({ kind: 'free' });
  });

  it('is given to one of many that race for it', async () => {
    const claims = Array.from({ length: 8 }, claim);
    const outcomes = await Promise.all(claims.map((one) => codeOf(acquireCeremonyLock(session, one))));
    expect(outcomes.filter((code) => code === 'nothing was thrown')).toHaveLength(1);
    expect(outcomes.filter((code) => code === 'ceremony-locked')).toHaveLength(7);
    const winner = claims[outcomes.indexOf('nothing was thrown')];
    expect(await readCeremonyLock(session)).toMatchObject({ holder: { ceremony: winner?.ceremony } });
    if (winner !== undefined) await releaseCeremonyLock(session, winner);
  });

  it('is kept by whoever resumes with the same id, and lost by whoever was taken over', async () => {
    const [first, second] = [claim(), claim()];
    await acquireCeremonyLock(session, first);
    await acquireCeremonyLock(session, first);
    expect(await codeOf(acquireCeremonyLock(session, second))).toBe('ceremony-locked');
    expect(await codeOf(acquireCeremonyLock(session, second, { mayTakeOver: () => Promise.resolve(false) }))).toBe(
      'ceremony-locked',
    );
    const holders: CeremonyLockHolder[] = [];
    await acquireCeremonyLock(session, second, { mayTakeOver: (holder) => Promise.resolve(holders.push(holder) > 0) });
    expect(holders).toMatchObject([first]);
    expect(await codeOf(writeOperationNonceToLock(session, first, 'x'))).toBe('ceremony-locked');
    expect(await releaseCeremonyLock(session, first)).toBe(false);
    expect(await readCeremonyLock(session)).toMatchObject({ holder: { ceremony: second.ceremony } });
    await releaseCeremonyLock(session, second);
  });

  it('goes on after its entry was deleted', async () => {
    const own = claim();
    await callPeer(live.cluster, 0, 'DELETE', PATH, { token: live.rootToken });
    await acquireCeremonyLock(session, own);
    await releaseCeremonyLock(session, own);
  });

  const FAULTS: readonly Fault[] = [
    { kind: 'before-request' },
    { kind: 'before-reply' },
    { kind: 'within-reply', bytes: 20 },
  ];

  it.each(FAULTS)('settles a reply that is lost $kind by reading back', async (fault) => {
    const proxy = await startCuttingProxy(live.cluster);
    const through = open(proxy);
    const own = claim();
    let struck = proxy.cut({ method: 'POST', path: PATH, fault });
    await acquireCeremonyLock(through, own);
    await struck;
    expect(await readCeremonyLock(session)).toMatchObject({ holder: own });
    struck = proxy.cut({ method: 'POST', path: PATH, fault });
    expect(await releaseCeremonyLock(through, own)).toBe(true);
    await struck;
    expect(await readCeremonyLock(session)).toMatchObject({ kind: 'free' });
    await proxy.close();
  });

  it('lets one of two ceremonies run, and is taken over only when the peers are idle', async () => {
    const holder = claim();
    await acquireCeremonyLock(session, holder);
    const script = { ceremony: 'rotate-keyring' };
    const accepted = new Map([['lock', 'its administrator is gone']]);
    const peers = peersOf(live.cluster);
    const refused = await quorumCeremony({ peers, token, script });
    expect(await codeOf(refused.start())).toBe('preflight-failed');

    const attempt = `${PATHS.generateRoot}/attempt`;
    await callPeer(live.cluster, 0, 'POST', attempt, { token: live.rootToken, body: {} });
    const busy = new Map([...accepted, ['under-way', 'nobody is at it']]);
    const early = await quorumCeremony({ peers, token, script, setting: { accepted: busy } });
    expect(await codeOf(early.start())).toBe('ceremony-locked');
    expect(await readCeremonyLock(session)).toMatchObject({ holder });

    await callPeer(live.cluster, 0, 'DELETE', attempt, { token: live.rootToken });
    const taking = await quorumCeremony({ peers, token, script, setting: { accepted } });
    await taking.start();
    expect(await readCeremonyLock(session)).toMatchObject({ kind: 'free' });
  });

  it('is had by one of two ceremonies that start at once', async () => {
    const script = { ceremony: 'rotate-keyring' };
    const two = await Promise.all([1, 2].map(() => quorumCeremony({ peers: peersOf(live.cluster), token, script })));
    const before = await callPeer(live.cluster, 0, 'GET', 'sys/key-status', { token });
    const outcomes = await Promise.all(two.map((one) => codeOf(one.start())));
    const after = await callPeer(live.cluster, 0, 'GET', 'sys/key-status', { token });
    const term = (reply: typeof before): number => (reply.body as { term: number }).term;
    const done = outcomes.filter((code) => code === 'nothing was thrown').length;
    expect(done).toBeGreaterThan(0);
    // The slower one is refused, or begins after the faster one has ended.
    for (const code of outcomes) expect(['nothing was thrown', 'ceremony-locked', 'preflight-failed']).toContain(code);
    expect(term(after)).toBe(term(before) + done);
    expect(await readCeremonyLock(session)).toMatchObject({ kind: 'free' });
  });
});
