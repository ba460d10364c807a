import { readFileSync } from 'node:fs';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type RecordLine, filterRecordLines } from '../../../../src/record/events.ts';
import { DEFAULT_CEREMONY_POLICY } from '../../../../src/cli/connect-cluster.ts';
import { Secret } from '../../../../src/core/secret.ts';
import { CEREMONY_POLICY, initScriptText, prepareCeremony, type TestCeremony } from '../../../support/ceremony.ts';
import { temporaryFolder } from '../../../support/cluster.ts';
import { eventsOf, faultsOf } from '../../../support/completion.ts';
import { codeOf } from '../../../support/errors.ts';
import { dyingBefore, mortalSitting, noLogin } from '../../../support/mortal.ts';
import { rosterOf } from '../../../support/quorum-ceremony.ts';
import { paperCrew, type PaperCustodian } from '../../../support/quorum-people.ts';
import { MISHAPS, QuorumServers, theirs } from '../../../support/quorum-server.ts';

/* What an init makes of what servers answer. On real servers: init.real.test.ts, and faults.real.test.ts beside this. */

type Options = Partial<Parameters<typeof prepareCeremony>[0]> & { readonly changes?: Record<string, unknown> };

let crew: readonly PaperCustodian[];
let servers: QuorumServers;

beforeAll(async () => {
  crew = await paperCrew(await temporaryFolder(), 'Alice', 'Bo', 'Erin');
});
beforeEach(() => {
  servers = empty();
});

const empty = (): QuorumServers => new QuorumServers({ initialised: false });

async function prepare({ changes, ...options }: Options = {}, own = servers): Promise<TestCeremony> {
  const folder = options.folder ?? (await temporaryFolder());
  return prepareCeremony({
    folder,
    peers: own.peers,
    crew,
    onPaper: true,
    script: initScriptText(crew, changes),
    ...options,
  });
}

/** An open cluster without a root token, and a sound record that shows both ways back in. */
async function expectComplete(folder = '', own = servers): Promise<readonly RecordLine[]> {
  expect(own.servers.every(({ sealed }) => !sealed)).toBe(true);
  expect(own.storage.rootAccessors).toEqual([]);
  expect(await faultsOf(folder)).toEqual([]);
  const events = await eventsOf(folder);
  expect(events.at(-1)).toMatchObject({ event: 'ceremony.closed', result: 'complete' });
  const proved = events.flatMap((one) => (one.event === 'capability.proved' && one.started ? [one.request] : []));
  expect(new Set(proved).size).toBe(2);
  return events;
}

/** It is alive, and the cluster can still be got into. */
function expectRoot(): void {
  expect(servers.storage.rootAccessors).toHaveLength(1);
}

const count = (events: readonly RecordLine[], name: string): number =>
  events.filter(({ event }) => event === name).length;

describe('an init that is struck', () => {
  it('goes on to a complete and true record when it was killed before any of its lines', async () => {
    const whole = await prepare();
    const events = await eventsOf((await whole.start()).folder);
    const first = events.findIndex(({ event }) => event === 'step.started');
    const killBefore = async (line: number): Promise<void> => {
      const own = empty();
      const folder = await temporaryFolder();
      const sitting = mortalSitting(own.peers, noLogin, Infinity);
      const now = dyingBefore(sitting, line, () => killed.folder);
      const killed: TestCeremony = await prepare({ folder, peers: sitting.peers, now }, own);
      await codeOf(killed.start());
      expect(sitting.dead, `line ${line}`).toBe(true);
      await (await prepare({ folder }, own)).resume(killed.folder);
      const done = await expectComplete(killed.folder, own);
      for (const once of ['participant', 'share.issued', 'share.proved', 'roster', 'token.revoked', 'ceremony.closed'])
        expect(count(done, once), `line ${line}: ${once}`).toBe(count(events, once));
    };
    await Promise.all(events.slice(first).map((_, index) => killBefore(first + index + 1)));
  }, 120_000);

  it.each(MISHAPS)(
    'goes on after %s, whichever call it is, unless its shares are lost',
    async (mishap) => {
      const strike = async (struck: number): Promise<number> => {
        const own = empty();
        let calls = 0;
        let request = '';
        own.onRequest = (one) => {
          calls += 1;
          if (calls !== struck) return undefined;
          request = one;
          return mishap;
        };
        const ceremony = await prepare({}, own);
        const code = await codeOf(ceremony.start());
        if (request === 'POST sys/init' && mishap !== 'request lost') {
          expect([code, await codeOf(ceremony.resume())]).toEqual(['init-reply-lost', 'init-reply-lost']);
          return calls;
        }
        if (code !== 'nothing was thrown') await ceremony.resume();
        await expectComplete(ceremony.folder, own);
        return calls;
      };
      const calls = await strike(0);
      expect(calls).toBeGreaterThan(15);
      await Promise.all(Array.from({ length: calls }, (_, index) => strike(index + 1)));
    },
    120_000,
  );

  it('is finished where only its list of files is missing', async () => {
    const ceremony = await prepare();
    const outcome = await ceremony.start();
    expect(await ceremony.resume()).toEqual(outcome);
    await rm(join(outcome.folder, 'SHA256SUMS'));
    await rm(join(outcome.folder, 'CHECK.txt'));
    expect(await ceremony.resume()).toEqual(outcome);
    await expectComplete(outcome.folder);
  });

  it('makes files whole from the reply that an interruption left half written', async () => {
    const folder = await temporaryFolder();
    const prove = (): Promise<never> => Promise.reject(new Error('the power fails'));
    const ceremony = await prepare({ folder, people: { prove } });
    await expect(ceremony.start()).rejects.toThrow('the power fails');
    const record = ceremony.folder ?? '';
    await writeFile(join(record, 'issued', 'alice.pgp'), new Uint8Array(10));
    await rm(join(record, 'issued', 'bo.pgp'));
    await (await prepare({ folder })).resume(record);
    await expectComplete(record);
  });

  it('is not taken for the shares of storage that was replaced since', async () => {
    const folder = await temporaryFolder();
    const prove = (): Promise<never> => Promise.reject(new Error('the power fails'));
    const ceremony = await prepare({ folder, people: { prove } });
    await expect(ceremony.start()).rejects.toThrow('the power fails');
    const wiped = empty();
    const other = await prepare({ folder }, wiped);
    expect(await codeOf(other.resume(ceremony.folder))).toBe('ceremony-interrupted');
    expect(wiped.shares).toEqual([]);
  });
});

describe('an init that would leave no way back in', () => {
  const writes = (policy: string): Record<string, unknown> => ({
    'first-writes': [
      { path: 'sys/auth/approle', data: { type: 'approle' } },
      { path: 'sys/policies/acl/ceremony', data: { policy } },
    ],
  });
  const without = (path: string): string =>
    CEREMONY_POLICY.split('\n')
      .filter((line) => !line.includes(path))
      .join('\n');
  const putPolicy = (policy: string): void => {
    servers.storage.write('sys/policies/acl/ceremony', { policy });
  };

  it('says beforehand that the script names no login, and keeps the root token where that was accepted', async () => {
    const changes = { 'ceremony-login': undefined };
    expect(await codeOf((await prepare({ changes })).start())).toBe('preflight-failed');
    const ceremony = await prepare({ changes, setting: { accepted: new Map([['way-back', 'a lab']]) } });
    expect(await codeOf(ceremony.start())).toBe('no-way-back');
    expect(await codeOf(ceremony.resume())).toBe('no-way-back');
    expectRoot();
  });

  it.each(['sys/rotate/root', 'sys/generate-root-token'])(
    'keeps the root token when the login may not use %s, and goes on when that was mended on the server',
    async (path) => {
      const folder = await temporaryFolder();
      const changes = writes(without(path));
      const ceremony = await prepare({ changes, folder });
      expect(await codeOf(ceremony.start())).toBe('no-way-back');
      expectRoot();
      putPolicy(CEREMONY_POLICY);
      // Without a confirmation the script's own policy is written again.
      expect(await codeOf(ceremony.resume())).toBe('no-way-back');
      putPolicy(CEREMONY_POLICY);

      const asked: string[] = [];
      const acceptException = (_: string, typed: string): Promise<boolean> => Promise.resolve(asked.push(typed) > 0);
      await (await prepare({ changes, folder, people: { acceptException } })).resume(ceremony.folder);
      expect(asked).toEqual(['fixed']);
      const events = await expectComplete(ceremony.folder);
      expect(events.find(({ event }) => event === 'exception')).toMatchObject({
        happened: expect.stringContaining('sys/policies/acl/ceremony') as string,
      });
    },
  );

  it('keeps the root token when the login may start a rotation and not read it', async () => {
    const blind = CEREMONY_POLICY.replace('"create", "read", "update", "delete"', '"create", "update"');
    expect(await codeOf((await prepare({ changes: writes(blind) })).start())).toBe('no-way-back');
    expectRoot();
  });

  it('says which trial it could not cancel when the login may start and not cancel', async () => {
    const stuck = CEREMONY_POLICY.replace('"create", "read", "update", "delete"', '"create", "read", "update"');
    const ceremony = await prepare({ changes: writes(stuck) });
    expect(await codeOf(ceremony.start())).toBe('server-error');
    expectRoot();
    expect(servers.leader.rotation).toBeDefined();
    servers.leader.rotation = undefined;
    expect(await codeOf(ceremony.resume())).toBe('server-error');
  });

  it('keeps the root token when the login asks to be root itself', async () => {
    const login = { 'method': 'approle', 'role': 'ceremony', 'policies': ['root'], 'secret-id-file': 'a.secret-id' };
    const ceremony = await prepare({ changes: { 'ceremony-login': login } });
    expect(await codeOf(ceremony.start())).toBe('no-way-back');
    expectRoot();
  });

  it('keeps the root token when the auth method is missing', async () => {
    const ceremony = await prepare({ changes: { 'first-writes': [] } });
    expect(await codeOf(ceremony.start())).toBe('no-way-back');
    expectRoot();
    servers.storage.write('sys/auth/approle', { type: 'approle' });
    putPolicy(CEREMONY_POLICY);
    await ceremony.resume();
    await expectComplete(ceremony.folder);
  });

  it('is never closed when somebody revokes the root token before', async () => {
    const ceremony = await prepare({ changes: writes(without('sys/rotate/root')) });
    expect(await codeOf(ceremony.start())).toBe('no-way-back');
    servers.storage.revoke(servers.storage.rootAccessors[0]);
    expect(await codeOf(ceremony.resume())).toBe('no-way-back');
    const events = await eventsOf(ceremony.folder ?? '');
    expect(count(events, 'ceremony.closed') + count(events, 'token.revoked')).toBe(0);
  });

  it('does not touch a rotation that somebody else has started', async () => {
    const act = (): Promise<Record<string, string>> => {
      servers.leader.rotation = theirs();
      return Promise.resolve({});
    };
    const people = [{ before: 'way-back', say: 'All look away.' }];
    expect(await codeOf((await prepare({ changes: { people }, people: { act } })).start())).toBe('no-way-back');
    expectRoot();
    expect(servers.leader.rotation).toEqual(theirs());
  });
});

describe('the end of an init', () => {
  it('revokes a root token that was created outside it, and records that', async () => {
    const act = (): Promise<Record<string, string>> => {
      servers.storage.makeToken(['root'], 'auth/token/create');
      return Promise.resolve({});
    };
    const people = [{ before: 'way-back', say: 'All look away.' }];
    const ceremony = await prepare({ changes: { people }, people: { act } });
    const { folder } = await ceremony.start();
    expect(servers.storage.rootAccessors).toEqual([]);
    expect(filterRecordLines(await eventsOf(folder), 'exception')).toMatchObject([
      { decision: 'the token was revoked' },
    ]);
  });

  it('does not take a failed lookup for a token that is gone', async () => {
    const mishaps: 'internal error'[] = ['internal error'];
    const act = (): Promise<Record<string, string>> => {
      servers.storage.makeToken(['operations'], 'auth/token/create');
      servers.onRequest = (request) => (request.endsWith('lookup-accessor') ? mishaps.pop() : undefined);
      return Promise.resolve({});
    };
    const people = [{ before: 'way-back', say: 'All look away.' }];
    const ceremony = await prepare({ changes: { people }, people: { act } });
    expect(await codeOf(ceremony.start())).toBe('server-error');
    expectRoot();
    const { folder } = await ceremony.resume();
    expect(filterRecordLines(await eventsOf(folder), 'exception')).toContainEqual(
      expect.objectContaining({ decision: 'the token was revoked' }),
    );
  });

  it('is not there while another root token, created after the inventory, is valid', async () => {
    let other = '';
    const ceremony = await prepare();
    servers.onRequest = (request) => {
      if (
        request === 'POST auth/token/revoke-self' &&
        servers.storage.rootAccessors.length === 1 &&
        ceremony.folder !== undefined &&
        readFileSync(join(ceremony.folder, 'record.jsonl'), 'utf8').includes('"inventory"') &&
        other === ''
      )
        other = servers.storage.makeToken(['root'], 'auth/token/create').accessor;
      return undefined;
    };
    expect(await codeOf(ceremony.start())).toBe('server-error');
    // Gone is gone, and one is left: a resume must see it again.
    expect(await codeOf(ceremony.resume())).toBe('server-error');
    servers.storage.revoke(other);
    await ceremony.resume();
    await expectComplete(ceremony.folder);
  });

  it('leaves a login with a password, whose secret is in no record', async () => {
    const changes = {
      'ceremony-login': { method: 'userpass', username: 'erin', policies: ['ceremony'] },
      'first-writes': [
        { path: 'sys/auth/userpass', data: { type: 'userpass' } },
        { path: 'sys/policies/acl/ceremony', data: { policy: CEREMONY_POLICY } },
      ],
    };
    servers.onRequest = (request) => (request.endsWith('revoke-self') ? 'reply lost' : undefined);
    const ceremony = await prepare({ changes });
    await ceremony.start();
    const events = await expectComplete(ceremony.folder);
    expect(events.find(({ event }) => event === 'token.revoked')).toMatchObject({
      proof: expect.stringContaining('was lost') as string,
    });
  });

  it('is reached where a kill has left the file for the secret id empty', async () => {
    const folder = await temporaryFolder();
    const file = join(folder, 'login.secret-id');
    await writeFile(file, '', { mode: 0o600 });
    await expectComplete((await (await prepare({ folder })).start()).folder);
    expect(await readFile(file, 'utf8')).not.toBe('');
  });

  it('is not reached over the secret id of another cluster, before that was moved away', async () => {
    const folder = await temporaryFolder();
    const file = join(folder, 'login.secret-id');
    await writeFile(file, '00000000-0000-0000-0000-000000000000', { mode: 0o600 });
    const ceremony = await prepare({ folder });
    expect(await codeOf(ceremony.start())).toBe('file-exists');
    expectRoot();
    await rm(file);
    await ceremony.resume();
    await expectComplete(ceremony.folder);
    const record = await readFile(join(ceremony.folder ?? '', 'record.jsonl'), 'utf8');
    expect(record).not.toContain((await readFile(file, 'utf8')).trim());
  });
});

it('an init takes a single custodian where the policy does', async () => {
  const pair = crew.slice(1);
  const policy = { ...DEFAULT_CEREMONY_POLICY, 'smallest-threshold': 1 };
  const ceremony = await prepare({ crew: pair, script: initScriptText(pair, { threshold: 1 }), setting: { policy } });
  await ceremony.start();
  await expectComplete(ceremony.folder);
});

it('an init makes no second cluster, where servers that are down may have the data of the one in the roster', async () => {
  const own = new QuorumServers({ initialised: false, peers: 2 });
  const [, second] = own.servers;
  if (second === undefined) throw new Error('two servers are needed');
  own.down.add(second);
  const accepted = new Map([['reachable', 'it is night']]);
  const roster = rosterOf(new QuorumServers());
  expect(await codeOf((await prepare({ setting: { accepted, roster } }, own)).start())).toBe('preflight-failed');
  expect(own.live.shares).toEqual([]);
});

describe('an init with a bad OpenPGP key', () => {
  it('is not made, although somebody accepted that', async () => {
    const [alice, ...rest] = crew;
    if (alice === undefined) throw new Error('nobody is there');
    const script = initScriptText([{ ...alice, fingerprint: 'A'.repeat(40) }, ...rest]);
    const ceremony = await prepare({ script, setting: { accepted: new Map([['pgp-key', 'in a hurry']]) } });
    expect(await codeOf(ceremony.start())).toBe('key-unusable');
    expect(servers.shares).toEqual([]);
  });
});

describe('an init of peers that are of two clusters', () => {
  it.each([
    { shares: 1, isOpen: true },
    { shares: 3, isOpen: false },
    // The numbers alone tell: no share is given to anybody.
    { shares: 1, isOpen: false },
  ])('stops, also when it is resumed: $shares shares, open $isOpen', async ({ shares, isOpen }) => {
    const apart = empty();
    const other = apart.peer(0);
    const act = async (): Promise<Record<string, string>> => {
      if (apart.shares.length > 0) return {};
      await other.initialise({ shares, threshold: Math.min(2, shares), recovery: false });
      if (isOpen) await other.unseal(Secret.fromText(apart.shares[0] ?? ''));
      return {};
    };
    const people = [{ before: 'prove', say: 'All look away.' }];
    const peers = [...servers.peers, { ...other, name: 'peer-2' }];
    const ceremony = await prepare({ peers, changes: { people }, people: { act } });
    expect(await codeOf(ceremony.start())).toBe('cluster-mismatch');
    expect(await codeOf(ceremony.resume())).toBe('cluster-mismatch');
  });

  it('is resumed when the other one was wiped and has joined', async () => {
    servers = new QuorumServers({ peers: 2, initialised: false });
    const other = empty().peer(0);
    await other.initialise({ shares: 1, threshold: 1, recovery: false });
    const people = [{ before: 'prove', say: 'All look away.' }];
    const act = (): Promise<Record<string, string>> => {
      peers[1] = { ...other, name: 'peer-2' };
      return Promise.resolve({});
    };
    const peers = [...servers.peers];
    const folder = await temporaryFolder();
    const ceremony = await prepare({ folder, peers, changes: { people }, people: { act } });
    expect(await codeOf(ceremony.start())).toBe('cluster-mismatch');
    await (await prepare({ folder })).resume(ceremony.folder);
    await expectComplete(ceremony.folder);
  });

  it('is refused when one was there before', async () => {
    const peers = [...servers.peers, { ...new QuorumServers().peer(0), name: 'peer-2' }];
    const ceremony = await prepare({ peers });
    expect(await codeOf(ceremony.start())).toBe('preflight-failed');
    expect(await codeOf(ceremony.resume())).toBe('preflight-failed');
    expect(servers.shares).toEqual([]);
  });
});

it.each([
  [1, ['no reachable peer is initialised']],
  [3, []],
])('an init does not report %i unreachable peers of 3 as uninitialised', async (count, expected) => {
  const own = new QuorumServers({ peers: 3, initialised: false });
  for (const server of own.servers.slice(-count)) own.down.add(server);
  const ceremony = await prepare({}, own);
  expect(await codeOf(ceremony.start())).toBe('preflight-failed');
  const events = await eventsOf(ceremony.folder ?? '');
  const findings = events.flatMap((one) =>
    one.event === 'check' && one.code === 'uninitialised' ? [one.finding] : [],
  );
  expect(findings).toEqual(expected);
});
