import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { eventsOf, faultsOf, notesOf } from '../../support/completion.ts';
import { codeOf } from '../../support/errors.ts';
import { dyingBefore, mortalSitting, noLogin } from '../../support/mortal.ts';
import { quorumCeremony } from '../../support/quorum.ts';
import { type QuorumCeremony, type QuorumOptions, rosterOf } from '../../support/quorum-ceremony.ts';
import { MISHAPS, QuorumServers, theirs } from '../../support/quorum-server.ts';
import { planOf } from '../../support/root-token.ts';

/* What a root-token ceremony makes of what servers answer. On real servers: three-peers.real.test.ts. */

const ATTEMPT = 'sys/generate-root-token/attempt';

let servers: QuorumServers;
let token: string;
let quorum: readonly string[];
const share = (index: number): string => servers.shares[index] ?? '';

beforeEach(() => {
  servers = new QuorumServers({ peers: 3 });
  token = servers.login();
  quorum = servers.shares.slice(0, 2);
});

const prepare = (options: Partial<QuorumOptions> = {}): Promise<QuorumCeremony> =>
  quorumCeremony({
    peers: servers.peers,
    token,
    script: planOf(),
    givers: quorum,
    setting: { roster: rosterOf(servers) },
    ...options,
  });

const generation = (): { readonly nonce: string; readonly given: readonly string[] } | undefined =>
  servers.leader.generation;
const yes = (): Promise<boolean> => Promise.resolve(true);

/** Something happens before a share is given. */
const after = (act: () => unknown, index: number) => (): Promise<string> => {
  act();
  return Promise.resolve(share(index));
};

/** A colleague cancels what runs, and starts one of their own. */
function replace(): void {
  servers.leader.generation = theirs();
}

/** However it ended: no attempt, and no root token but the one that was there. */
function expectClean({ leader, storage } = servers): void {
  expect(leader.generation).toBeUndefined();
  expect(storage.rootAccessors).toHaveLength(1);
}

async function expectDone(folder = '', on = servers): Promise<void> {
  expectClean(on);
  expect(await faultsOf(folder)).toEqual([]);
  const events = await eventsOf(folder);
  expect(events.at(-1)).toMatchObject({ event: 'ceremony.closed', result: 'complete' });
}

async function countOf(folder = ''): Promise<unknown> {
  return (await eventsOf(folder)).findLast((one) => one.event === 'check' && one.code === 'root-tokens');
}

describe('a root-token ceremony', () => {
  it('starts over when the attempt is cancelled by somebody, and when the leader steps down', async () => {
    const cancel = after(() => (servers.leader.generation = undefined), 1);
    const stepDown = after(() => {
      servers.lead();
    }, 2);
    const ceremony = await prepare({ givers: [share(0), cancel, share(0), stepDown, share(0), share(1)] });
    await ceremony.start();
    await expectDone(ceremony.folder);
    expect(await countOf(ceremony.folder)).toMatchObject({ ok: true, facts: { before: 1, left: 1 } });
    const events = await eventsOf(ceremony.folder ?? '');
    const restarts = events.filter(
      (one) => one.event === 'exception' && one.decision.includes('restarted with a new nonce'),
    );
    expect(restarts).toHaveLength(2);
  });

  it('gives nothing to an attempt of somebody else, and cancels it only when told to', async () => {
    const asked: string[] = [];
    const ceremony = await prepare({
      givers: [share(0), after(replace, 1)],
      people: { acceptException: (question) => Promise.resolve(asked.push(question) > 1) },
    });
    expect(await codeOf(ceremony.start())).toBe('ceremony-locked');
    expect(asked.at(-1)).toContain('this ceremony did not start');
    expect(generation()).toMatchObject({ nonce: 'theirs', given: [] });
    await ceremony.resume(quorum);
    await expectDone(ceremony.folder);
  });

  const steppingDown = () =>
    after(() => {
      servers.lead();
    }, 1);

  it('tells where people leave what a peer that stopped leading holds, and ends it when it is resumed', async () => {
    const ceremony = await prepare({ givers: [share(0), steppingDown()], people: { acceptException: yes } });
    expect(await codeOf(ceremony.start())).toBe('ceremony-interrupted');
    const notes = await notesOf(ceremony.folder);
    expect(notes.some((text) => text.includes('stepped down with an abandoned root token generation'))).toBe(true);
    servers.lead(0);
    expect(generation()).toBeDefined();
    await ceremony.resume(quorum);
    await expectDone(ceremony.folder);
  });

  it('cancels its own attempt that comes alive before its end', async () => {
    const act = (): Promise<Record<string, string>> => {
      servers.lead(0);
      return Promise.resolve({});
    };
    const ceremony = await prepare({
      script: { ...planOf(), people: [{ before: 'compare', say: 'The first leader leads again.' }] },
      givers: [share(0), steppingDown(), ...quorum],
      people: { act, acceptException: yes },
    });
    await ceremony.start();
    await expectDone(ceremony.folder);
    const notes = await notesOf(ceremony.folder);
    expect(notes.some((text) => text.startsWith("cancelled this ceremony's own attempt"))).toBe(true);
    expect(notes.some((text) => text.includes('stepped down with an abandoned root token generation'))).toBe(false);
  });

  it('cancels the attempt when nobody gives another share, and is resumed', async () => {
    const ceremony = await prepare({ givers: [share(0)] });
    expect(await codeOf(ceremony.start())).toBe('ceremony-interrupted');
    expectClean();
    await ceremony.resume([share(1), share(2)]);
    await expectDone(ceremony.folder);
  });

  it('revokes the token when an action of the plan fails, and leaves nothing in the way of the next', async () => {
    const write = (name: string, policy: string) => ({
      action: 'write',
      path: `sys/policies/acl/${name}`,
      data: { policy },
    });
    const plan = [write('first', 'path "x" { capabilities = ["read"] }'), write('second', 'this is no policy {')];
    const ceremony = await prepare({ script: { ceremony: 'root-token', plan } });
    expect(await codeOf(ceremony.start())).toBe('server-error');
    expectClean();
    const events = await eventsOf(ceremony.folder ?? '');
    expect(events.filter(({ event }) => event === 'token.revoked')).toHaveLength(1);
    const next = await prepare();
    await next.start();
    await expectDone(next.folder);
  });

  it.each(['generated a root token with accessor', '"share.accepted"'])(
    'leaves nothing when it is interrupted after %s',
    async (moment) => {
      const controller = new AbortController();
      let record: string | undefined;
      const ceremony = await prepare({
        setting: { roster: rosterOf(servers), signal: controller.signal },
        onFolder: (folder) => {
          record = join(folder, 'record.jsonl');
        },
        now: () => {
          if (record !== undefined && readFileSync(record, 'utf8').includes(moment)) controller.abort();
          return new Date();
        },
      });
      expect(await codeOf(ceremony.start())).toBe('cancelled');
      expectClean();
    },
  );

  it('names root tokens that others made meanwhile, and revokes them after asking', async () => {
    let stray = '';
    const make = after(() => (stray = servers.storage.makeToken(['root'], 'auth/token/create').accessor), 1);
    const questions: string[] = [];
    let agree = false;
    const acceptException = (question: string): Promise<boolean> => {
      questions.push(question);
      return Promise.resolve(agree);
    };
    const ceremony = await prepare({ givers: [share(0), make], people: { acceptException } });
    expect(await codeOf(ceremony.start())).toBe('server-error');
    expect(questions[0]).toContain(stray);
    agree = true;
    await ceremony.resume();
    await expectDone(ceremony.folder);
  });

  it('shows the plan against the server before, and refuses what is not as expected', async () => {
    const plan = [{ action: 'read', path: 'sys/auth/approle', expect: { type: 'ldap' } }];
    const ceremony = await prepare({ script: { ceremony: 'root-token', plan } });
    expect(await codeOf(ceremony.start())).toBe('preflight-failed');
    expect(ceremony.asked).toEqual([]);
  });

  it('cancels an attempt again whose cancellation did not arrive, and does not call it cancelled before', async () => {
    let lost = false;
    servers.onRequest = (request) => {
      if (lost || request !== `DELETE ${ATTEMPT}`) return undefined;
      lost = true;
      return 'request lost';
    };
    const act = (): Promise<Record<string, string>> => {
      replace();
      return Promise.resolve({});
    };
    const ceremony = await prepare({
      script: { ...planOf(), people: [{ before: 'compare', say: 'Somebody starts another.' }] },
      people: { act, acceptException: yes },
    });
    const cancelled = async (): Promise<boolean> =>
      (await notesOf(ceremony.folder)).some((text) => text.startsWith('cancelled an attempt started outside'));
    expect(await codeOf(ceremony.start())).toBe('server-error');
    expect(generation()).toBeDefined();
    expect(await cancelled()).toBe(false);
    await ceremony.resume();
    expect(await cancelled()).toBe(true);
    await expectDone(ceremony.folder);
  });

  it('asks nobody for a share when only the revocation was left', async () => {
    servers.onRequest = (request) => (request.includes('auth/token/revoke-') ? 'request lost' : undefined);
    const ceremony = await prepare();
    expect(await codeOf(ceremony.start())).toBe('server-error');
    expect(servers.storage.rootAccessors).toHaveLength(2);
    servers.onRequest = () => undefined;
    const asked = ceremony.asked.length;
    await ceremony.resume();
    expect(ceremony.asked).toHaveLength(asked);
    await expectDone(ceremony.folder);
  });
});

describe('a root-token ceremony whose login may not look for root tokens', () => {
  const setting = { accepted: new Map([['root-tokens', 'a test']]) };
  let blind: string;
  beforeEach(() => {
    blind = servers.login(/^auth\/token\/(?:accessors|lookup-accessor|revoke-accessor)/);
  });

  /** The reply to the last share is lost, and with it the token. */
  async function loseToken(script: Record<string, unknown>): Promise<{ folder: string; stray: string }> {
    let given = 0;
    servers.onRequest = (request) => {
      if (request.endsWith('/update')) given += 1;
      return given === 2 ? 'reply lost' : undefined;
    };
    const ceremony = await prepare({ script, setting, token: blind });
    expect(await codeOf(ceremony.start())).toBe('outcome-unknown');
    servers.onRequest = () => undefined;
    expect(servers.storage.rootAccessors).toHaveLength(2);
    return { folder: ceremony.folder ?? '', stray: servers.storage.rootAccessors[1] ?? '' };
  }

  /** Never as many as before: nobody has counted them. */
  async function expectUncounted(folder = ''): Promise<void> {
    await expectDone(folder);
    expect(await countOf(folder)).toMatchObject({ ok: false });
  }

  it('asks about each that is alive once it may look, and never counts a lost one as there before', async () => {
    const script = planOf();
    const { folder, stray } = await loseToken(script);
    const asked: string[] = [];
    const acceptException = (question: string): Promise<boolean> =>
      Promise.resolve(asked.push(question) > 0 && question.includes(stray));
    const sighted = await prepare({ script, setting, people: { acceptException } });
    await sighted.resume(quorum, folder);
    expect(asked).toHaveLength(1);
    await expectUncounted(folder);
  });

  it('goes on when somebody has looked by hand', async () => {
    const script = planOf();
    const { folder, stray } = await loseToken(script);
    servers.storage.revoke(stray);
    const acceptException = (_: string, typed: string): Promise<boolean> => Promise.resolve(typed === 'none is alive');
    const ceremony = await prepare({ script, setting, token: blind, people: { acceptException } });
    await ceremony.resume(quorum, folder);
    await expectUncounted(folder);
  });

  it('knows that no token came of an attempt that was still open when people left', async () => {
    const wrong = `${share(0)[0] === 'a' ? 'b' : 'a'}${share(0).slice(1)}`;
    const ceremony = await prepare({ setting, token: blind, givers: [wrong, share(1)] });
    expect(await codeOf(ceremony.start())).toBe('ceremony-interrupted');
    const locked = (await eventsOf(ceremony.folder ?? '')).findLast(({ event }) => event === 'lock');
    expect(locked).toMatchObject({ state: 'released' });
    await ceremony.resume(quorum);
    await expectUncounted(ceremony.folder);
  });
});

describe('a root-token ceremony, resumed', () => {
  const plan = [
    { action: 'write', path: 'sys/policies/acl/one', data: { policy: 'path "one" { capabilities = ["read"] }' } },
    { action: 'delete', path: 'sys/policies/acl/one' },
  ];
  const script = { ceremony: 'root-token', plan };
  // Enough for a generation that starts over.
  const givers = (own: QuorumServers): readonly string[] => [...own.shares, ...own.shares];
  const prepareOn = (own: QuorumServers, options: Partial<QuorumOptions> = {}): Promise<QuorumCeremony> =>
    prepare({ script, peers: own.peers, token: own.login(), givers: givers(own), setting: {}, ...options });

  it('leaves nothing when it was killed before any line of its record', async () => {
    const whole = await prepareOn(new QuorumServers());
    const events = await eventsOf((await whole.start()).folder);
    // The preflight comes before the first step; nothing has happened by then.
    const first = events.findIndex(({ event }) => event === 'step.started');
    expect(events.length - first).toBeGreaterThan(20);
    const killBefore = async (line: number): Promise<void> => {
      const own = new QuorumServers();
      const sitting = mortalSitting(own.peers, noLogin, Infinity);
      const now = dyingBefore(sitting, line, () => killed.folder);
      const killed = await prepareOn(own, { peers: sitting.peers, now });
      await codeOf(killed.start());
      expect(sitting.dead, `line ${line}`).toBe(true);
      expect(await eventsOf(killed.folder ?? ''), `line ${line}`).toHaveLength(line - 1);
      await (await prepareOn(own)).resume(givers(own), killed.folder);
      await expectDone(killed.folder, own);
    };
    await Promise.all(events.slice(first).map((_, index) => killBefore(first + index + 1)));
  }, 120_000);

  it.each(MISHAPS)(
    'leaves nothing after %s, whichever call it strikes',
    async (mishap) => {
      const strike = async (struck: number): Promise<number> => {
        const own = new QuorumServers();
        let calls = 0;
        own.onRequest = () => ((calls += 1) === struck ? mishap : undefined);
        const ceremony = await prepareOn(own, { people: { acceptException: yes } });
        const code = await codeOf(ceremony.start());
        // In the preflight nothing has begun.
        if (code === 'preflight-failed') return calls;
        if (code !== 'nothing was thrown') await ceremony.resume(givers(own));
        await expectDone(ceremony.folder, own);
        return calls;
      };
      const calls = await strike(0);
      expect(calls).toBeGreaterThan(10);
      await Promise.all(Array.from({ length: calls }, (_, index) => strike(index + 1)));
    },
    120_000,
  );
});
