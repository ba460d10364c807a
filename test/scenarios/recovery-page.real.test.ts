import { copyFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { beforeAll, describe, expect, it } from 'vitest';
import { ROLE_ID_FILE } from '../../src/ceremony-protocol/scripts/auth-method-schema.ts';
import { QuorateError } from '../../src/core/errors.ts';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';
import type { SimulatedCustodian } from '../../src/local-cluster/simulated-custodians.ts';
import { unwrapResponseData } from '../../src/vault/responses/parse.ts';
import { initScriptText, peersOf, prepareCeremony } from '../support/ceremony.ts';
import {
  callPeer,
  freshCluster,
  initialisedCluster,
  type LiveCluster,
  reseal,
  sharedCluster,
  startOver,
  temporaryFolder,
} from '../support/cluster.ts';
import { madeUpCustodians } from '../support/custodians.ts';
import { type Fault, startCuttingProxy } from '../support/cutting-proxy.ts';
import { HOLDERS, lastRecord, layDesk, rosterOf } from '../support/desk.ts';
import { type Answer, answerUntilExit, givingShares } from '../support/dialogue.ts';
import { codeOf } from '../support/errors.ts';
import { at } from '../support/http.ts';
import { reportingTime } from '../support/other-versions.ts';
import { type Ended, errorCode, quorateHere } from '../support/quorate.ts';
import { handsOn } from '../support/recovery.ts';
import { expectServing, readCommands, readSection } from '../support/recovery-page.ts';
import { mountLockStore, prepareRotation, restarting, rotationScript } from '../support/rotation.ts';
import { withProxy } from '../support/rotation-faults.ts';
import { shareFiles } from '../support/sealed.ts';
import { PATHS } from '../support/server.ts';
import { sessionAt } from '../support/session.ts';
import type { TestTerminal } from '../support/terminal.ts';
import { putBack, WRITES, writesOn } from '../support/partial-writes.ts';
import { asks, typeQuorate } from '../support/typing.ts';
import { waitUntil } from '../support/wait.ts';

/* Rows of the table in docs/recovery.md. test/structure/recovery-table.test.ts lists the test of each row. */

interface Desk {
  readonly folder: string;
  /** Runs a command without a terminal, with these shares in files. */
  run(args: readonly string[], shares?: readonly string[]): Promise<Ended>;
  type(args: readonly string[]): TestTerminal;
}

/** An administrator's folder with a `quorate.yaml`, and a roster of `listed`. */
async function createDesk(live: LiveCluster, listed = live.shares, previous?: readonly string[]): Promise<Desk> {
  const cwd = await temporaryFolder();
  const generation = previous === undefined ? {} : { generation: 2, previous };
  const roster = rosterOf(listed, { cluster: 'test', threshold: 2, ...generation });
  const peers = live.cluster.peers.map(({ name, address }) => ({ name, address }));
  await layDesk(cwd, { test: { peers, ca: live.cluster.caFile, roster } }, { 'shortest-key-validity-days': 0 });
  const env = { VAULT_TOKEN: live.rootToken };
  return {
    folder: cwd,
    run: async (args, shares = []) =>
      quorateHere([...args, ...(await shareFiles(cwd, shares.slice(0, 2)))], { cwd, env }),
    type: (args) => typeQuorate(args, { cwd, env }),
  };
}

/** Rotates the shares with the server's own API. */
async function rekey({ cluster, shares, rootToken: token }: LiveCluster): Promise<readonly string[]> {
  const put = async (part: string, body: unknown): Promise<unknown> => {
    const reply = await callPeer(cluster, 0, 'PUT', `${PATHS.rotateRoot}/${part}`, { token, body });
    return unwrapResponseData(reply.body) ?? reply.body;
  };
  const nonce = at(await put('init', { secret_shares: 3, secret_threshold: 2 }), 'nonce');
  await put('update', { key: shares[0], nonce });
  return at(await put('update', { key: shares[1], nonce }), 'keys') as string[];
}

async function startCluster(): Promise<LiveCluster> {
  const live = await initialisedCluster({ peers: 1 });
  await mountLockStore(live);
  return live;
}

let crew: readonly SimulatedCustodian[];
beforeAll(async () => {
  crew = await madeUpCustodians('Dora', 'Eve', 'Fay');
});

describe('a cluster whose shares stay the same', () => {
  const shared = sharedCluster({ peers: 1 });
  beforeAll(() => mountLockStore(shared()));

  it('is unsealed when all servers are sealed', async () => {
    const live = shared();
    const desk = await createDesk(live);
    await reseal(live);
    expect((await desk.run(['status'])).status).toBe(3);
    const [unseal = []] = readCommands(readSection('Unseal a cluster', 'docs/unseal.md'));
    await answerUntilExit(desk.type(unseal), givingShares(live.shares));
    await expectServing(live);
  });

  it('finishes a ceremony after quorate crashed', async () => {
    const live = shared();
    const desk = await createDesk(live);
    const crashing = desk.type(['drill']);
    await crashing.waitFor(asks('Share 1 of 2'));
    crashing.kill('SIGKILL');
    await crashing.exit;
    const record = `records/${(await lastRecord(desk.folder)).folder.split('/').at(-1) ?? ''}`;
    const section = readSection('An interrupted ceremony');
    const [list = [], resume = []] = readCommands(section, { 'records/2027-01-12-init-19fe0c2d': record });
    expect((await desk.run(list)).stdout).toContain(`quorate ${resume.join(' ')}`);
    await answerUntilExit(desk.type(resume), givingShares(live.shares));
    await expectServing(live);
  });

  it('cancels an abandoned operation at a terminal', async () => {
    const live = shared();
    const desk = await createDesk(live);
    const body = { secret_shares: 3, secret_threshold: 2 };
    await callPeer(live.cluster, 0, 'PUT', `${PATHS.rotateRoot}/init`, { token: live.rootToken, body });
    expect((await desk.run(['drill'], live.shares)).stderr).toContain('under-way');
    await answerUntilExit(desk.type(['drill']), [[/Type cancel/, () => 'cancel'], ...givingShares(live.shares)]);
    await expectServing(live);
  });

  it('is unsealed although its roster is wrong', async () => {
    const live = shared();
    const others = live.shares.map((hex) => hex.replace(/^../, hex.startsWith('aa') ? 'bb' : 'aa'));
    const desk = await createDesk(live, others);
    await reseal(live);
    expect((await desk.run(['unseal'], live.shares)).stderr).toContain('--unlisted-share');
    const [unseal = []] = readCommands(readSection('The roster is lost or wrong'));
    await answerUntilExit(desk.type(unseal), givingUnlisted(live.shares));
    await expectServing(live);
  });
});

/** The roster cannot name the holder of an unlisted share, so the shares are given by their number. */
function givingUnlisted(shares: readonly string[]): readonly Answer[] {
  const queue = [...shares];
  return [[/\(hidden/, () => queue.shift() ?? ''], ...givingShares(shares)];
}

it('unseals a snapshot from before a rotation with the earlier shares', async () => {
  const live = await startCluster();
  const session = sessionAt(live);
  const chunks: Buffer[] = [];
  const { size } = await session.download('sys/storage/raft/snapshot', (chunk) => {
    chunks.push(Buffer.from(chunk));
    return Promise.resolve();
  });
  const current = await rekey(live);
  const LATER = 'sys/policies/acl/later';
  await session.write(LATER, { policy: '# Written after the snapshot.' });
  // Vault can deadlock in a restore with the short autopilot intervals of a test cluster (L13).
  const config = join(live.cluster.peers[0]?.folder ?? '', 'server.hcl');
  await writeFile(config, (await readFile(config, 'utf8')).replaceAll(/^ *autopilot_.*\n/gm, ''));
  await reseal(live);
  const desk = await createDesk(live, current, live.shares);
  expect((await desk.run(['unseal'], current)).status).toBe(0);
  await session.upload('sys/storage/raft/snapshot-force', { size, chunks: () => Readable.from(chunks) });
  await waitUntil('the snapshot is restored', async () => {
    const reply = await callPeer(live.cluster, 0, 'GET', LATER, { token: live.rootToken });
    return reply.status === 404;
  });

  await reseal(live);
  expect(errorCode(await desk.run(['unseal'], current))).toBe('shares-wrong');
  const [unseal = []] = readCommands(readSection('A snapshot from before a rotation was restored'));
  await answerUntilExit(desk.type(unseal), givingUnlisted(live.shares));
  await expectServing(live);
  await live.cluster.remove();
});

it('rotates the shares without a custodian who has left, to a higher threshold', async () => {
  const live = await startCluster();
  const rotation = await prepareRotation({
    live,
    crew,
    roster: rosterOf(live.shares, { cluster: 'test', threshold: 2 }),
    script: rotationScript(crew, 3),
    onShare: (_request, _number, share) => Promise.resolve(share === live.shares[2] ? null : undefined),
    onAct: restarting(live),
    people: { acceptException: () => Promise.resolve(false) },
  });
  await rotation.start();
  const desk = await createDesk(live);
  await copyFile(join(rotation.folder, 'roster.yaml'), join(desk.folder, 'test.roster.yaml'));
  await reseal(live);
  expect(errorCode(await desk.run(['unseal'], live.shares.slice(2)))).toBe('share-generation');
  await answerUntilExit(desk.type(['unseal']), givingUnlisted([...rotation.newShares().values()]));
  await expectServing(live);
  await live.cluster.remove();
});

describe('a rotation during whose last share all servers went down', () => {
  /** @param unwritten the entries that the rotation had not written yet. */
  async function crashInRotation(unwritten: readonly string[]) {
    const live = await startCluster();
    const { proxy, peers } = await withProxy(live);
    const disk = live.cluster.peers[0]?.dataFolder ?? '';
    let old: ReadonlyMap<string, Uint8Array> = new Map();
    const fault: Fault = {
      kind: 'before-reply',
      before: () => Promise.resolve((old = writesOn(disk, unwritten))),
      after: async () => {
        await live.cluster.stop();
        putBack(disk, old);
      },
    };
    void proxy.cut({ path: `${PATHS.rotateRoot}/verify`, method: 'PUT', skip: 1, fault });
    const rotation = await prepareRotation({
      ...{ live, peers, crew, script: rotationScript(crew, 2) },
      roster: rosterOf(live.shares, { cluster: 'test', threshold: 2 }),
      people: {
        say(line) {
          if (line.includes('Do not restart')) throw new QuorateError('cancelled', 'the power has failed');
        },
      },
    });
    expect(await codeOf(rotation.start())).toBe('cancelled');
    await proxy.close();
    const values = { 'records/2027-03-01-rotate-root-key-1a2b3c4d': rotation.folder };
    const [resume = []] = readCommands(readSection('All servers went down during a rotation'), values);
    const operate = async (before: string): Promise<void> => {
      const [, task = ''] = /.*((?:Stop|Start|Restart) the server.*)/.exec(before) ?? [];
      if (task.startsWith('Start the servers that are down')) await live.cluster.start(0);
      else await handsOn(live)(task);
    };
    const answers: readonly Answer[] = [
      ...givingShares(live.shares, rotation.newShares()),
      [/Press enter when it is done|where the old data folders are/, (_, before) => operate(before).then(() => 'done')],
    ];
    return { live, desk: await createDesk(live), values, resume, answers };
  }

  it('is completed by resuming it', async () => {
    const { live, desk, resume, answers } = await crashInRotation([]);
    expect(await answerUntilExit(desk.type(resume), answers)).toContain('the NEW shares are valid');
    await expectServing(live);
    await live.cluster.remove();
  });

  it('is undone by quorate recover where no shares open a peer', async () => {
    const { live, desk, values, resume, answers } = await crashInRotation(WRITES.slice(1));
    expect(await answerUntilExit(desk.type(resume), answers, 2)).toContain('quorate recover --record');
    const [recover = []] = readCommands(readSection('Restore a sealed cluster after a failed rotation'), values);
    await answerUntilExit(desk.type(recover), answers);
    await expectServing(live);
    await live.cluster.remove();
  });
});

describe('an initialisation', () => {
  /** A folder with `init.yaml`, and a `quorate.yaml` that reaches the only peer at `address`. */
  async function createInitDesk(cluster: ThrowawayCluster, address: string) {
    const cwd = await temporaryFolder();
    const peers = [{ name: 'peer-1', address }];
    await layDesk(cwd, { test: { peers, ca: cluster.caFile } }, { 'shortest-key-validity-days': 0 });
    const custodians = HOLDERS.slice(0, 2).map((name) => ({ name }));
    const lab = { custodians, 'root-token': undefined, 'insecure-plain-shares': true };
    await writeFile(join(cwd, 'init.yaml'), initScriptText(crew, lab));
    const run = (args: readonly string[]): Promise<Ended> => quorateHere(args, { cwd });
    const complete = (args: readonly string[]): Promise<string> =>
      answerUntilExit(typeQuorate(args, { cwd }), [[/who submits it\?|\(hidden|File with the share/, () => '']]);
    return { cwd, run, complete };
  }

  /** Logs in with the AppRole that the initialisation has left. */
  async function logIn(cluster: ThrowawayCluster, folder: string): Promise<LiveCluster> {
    const secretId = (await readFile(join(folder, 'login.secret-id'), 'utf8')).trim();
    const roleId = (await readFile(join((await lastRecord(folder)).folder, ROLE_ID_FILE), 'utf8')).trim();
    const body = { role_id: roleId, secret_id: secretId };
    const reply = await callPeer(cluster, 0, 'POST', 'auth/approle/login', { body });
    return { cluster, shares: [], threshold: 2, rootToken: String(at(reply.body, 'auth', 'client_token')) };
  }

  it('goes on after a failed check that is accepted', async () => {
    const cluster = await freshCluster({ peers: 1 });
    const proxy = await startCuttingProxy(cluster, 0, reportingTime(1_700_000_000));
    const { cwd, run, complete } = await createInitDesk(cluster, proxy.address);
    const refused = await run(['ceremony', 'run', 'init.yaml']);
    expect([errorCode(refused), refused.stderr]).toEqual(['preflight-failed', expect.stringContaining('clock')]);
    const [accept = []] = readCommands(readSection('A check fails, and there is no time'));
    await complete(accept);
    await expectServing(await logIn(cluster, cwd));
    await cluster.remove();
  });

  it('starts again on empty storage after its reply was lost', async () => {
    const cluster = await freshCluster({ peers: 1 });
    const proxy = await startCuttingProxy(cluster);
    const { cwd, run, complete } = await createInitDesk(cluster, proxy.address);
    void proxy.cut({ path: 'sys/init', method: 'PUT', fault: { kind: 'before-reply' } });
    void proxy.cut({ path: 'sys/init', method: 'POST', fault: { kind: 'before-reply' } });
    expect(errorCode(await run(['init', 'init.yaml']))).toBe('init-reply-lost');
    proxy.mend();
    expect(errorCode(await run(['ceremony', 'resume', (await lastRecord(cwd)).folder]))).toBe('init-reply-lost');
    await startOver(cluster);
    await complete(['init', 'init.yaml']);
    await expectServing(await logIn(cluster, cwd));
    await cluster.remove();
  });

  it('starts again with another key after a custodian could not read their share', async () => {
    const cluster = await freshCluster({ peers: 1 });
    const initialise = async (people: readonly SimulatedCustodian[]): Promise<string> => {
      const folder = await temporaryFolder();
      const script = initScriptText(people);
      await (await prepareCeremony({ folder, peers: peersOf(cluster), crew: people, script })).start();
      return folder;
    };
    const emptyHome = await temporaryFolder();
    const withoutKey = crew.map((one, index) => (index === 0 ? { ...one, gnupgHome: emptyHome } : one));
    expect(await codeOf(initialise(withoutKey))).toBe('share-undecryptable');
    await startOver(cluster);
    const folder = await initialise([...(await madeUpCustodians('Dora')), ...crew.slice(1)]);
    await expectServing(await logIn(cluster, folder));
    await cluster.remove();
  });
});
