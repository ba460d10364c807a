import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { callPeer, sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { lastRecord, layDesk, rosterOf } from '../../support/desk.ts';
import { at } from '../../support/http.ts';
import { errorCode, quorate, quorateHere } from '../../support/quorate.ts';
import { ceremonyToken } from '../../support/quorum.ts';
import { PATHS } from '../../support/server.ts';
import type { TestTerminal } from '../../support/terminal.ts';
import { asks, finishDrill, typeQuorate, typeShare } from '../../support/typing.ts';
import { unwrapResponseData } from '../../../src/vault/responses/parse.ts';

const shared = sharedCluster({ peers: 1 });
let folder: string;
let token: string;

const QUESTION = 'Does anybody object?';

async function writeScript(name: string, script: Readonly<Record<string, unknown>>): Promise<void> {
  const text = renderYaml({ title: 'A test', cluster: 'prod', administrator: { name: 'Erin Example' }, ...script });
  await writeFile(join(folder, name), text);
}

beforeAll(async () => {
  folder = await temporaryFolder();
  const { cluster, shares } = shared();
  token = await ceremonyToken(shared());
  await writeFile(join(folder, 'token'), token, { mode: 0o600 });
  const { body } = await callPeer(cluster, 0, 'GET', 'sys/seal-status');
  await layDesk(folder, {
    prod: {
      peers: cluster.peers.map(({ name, address }) => ({ name, address })),
      ca: cluster.caFile,
      auth: { method: 'token-file', file: 'token' },
      roster: rosterOf(shares, { cluster: 'prod', clusterId: String(at(body, 'cluster_id')), threshold: 2 }),
    },
  });
  await writeScript('drill.yaml', {
    ceremony: 'drill',
    people: [
      { before: 'drill', say: 'Open the bags.' },
      { before: 'roster', say: QUESTION, record: ['objections'] },
      { before: 'unlock', say: 'Close the bags.', record: ['bag numbers'] },
    ],
  });
});

const open = (...args: readonly string[]): TestTerminal => typeQuorate(args, { cwd: folder });

async function give(terminal: TestTerminal): Promise<void> {
  for (const [index, share] of shared().shares.slice(0, 2).entries())
    await typeShare(terminal, `${index + 1} of 2`, share);
  await finishDrill(terminal);
}

/** Answers up to a question, which is left open. */
const UP_TO: Readonly<Record<string, (terminal: TestTerminal) => Promise<void>>> = {
  'people do something before a step': async (terminal) => {
    await terminal.waitFor(asks('Press enter when it is done'));
  },
  'somebody is asked for their share': async (terminal) => {
    await UP_TO['people do something before a step']?.(terminal);
    terminal.press('enter');
    await terminal.waitFor(asks('Share 1 of 2: who submits it\\?'));
    terminal.press('enter');
    await terminal.waitFor(asks('.*\\(hidden'));
  },
  'people write something down before the last step': async (terminal) => {
    await UP_TO['people do something before a step']?.(terminal);
    terminal.press('enter');
    await give(terminal);
    await terminal.waitFor(asks('objections:'));
    terminal.enter('none');
    await terminal.waitFor(asks('bag numbers:'));
  },
};

/** Who holds the lock, and whether an operation is under way. */
async function left(): Promise<readonly unknown[]> {
  const { cluster, rootToken } = shared();
  const lock = await callPeer(cluster, 0, 'GET', 'quorate/data/ceremony-lock', { token: rootToken });
  const rotation = await callPeer(cluster, 0, 'GET', `${PATHS.rotateRoot}/init`, { token: rootToken });
  return [at(lock.body, 'data', 'data', 'ceremony'), at(unwrapResponseData(rotation.body), 'started')];
}

describe('a ceremony that ends by itself', () => {
  // In every other way: drill-terminal. Before every line of a record: test/ceremony/kinds/drill.test.ts.
  it.each(Object.entries(UP_TO))('by Ctrl-C while %s leaves the cluster to others', async (_, answer) => {
    const terminal = open('ceremony', 'run', 'drill.yaml');
    await answer(terminal);
    expect((await left())[0]).not.toBe('');
    terminal.press('ctrl-c');
    expect((await terminal.exit).code, terminal.screen()).toBe(130);
    expect(await left()).toEqual(['', false]);
  });

  it('asks again what was not written down, where all else was done', async () => {
    const terminal = open('ceremony', 'resume', (await lastRecord(folder)).folder);
    await terminal.waitFor(asks('bag numbers:'));
    terminal.enter('12, 13');
    expect((await terminal.exit).code, terminal.screen()).toBe(0);
    expect(await left()).toEqual(['', false]);
  });

  it('stops at an objection, unless it is overruled for a reason', async () => {
    const answer = async (terminal: TestTerminal, objection: string): Promise<void> => {
      await UP_TO['people do something before a step']?.(terminal);
      terminal.press('enter');
      await give(terminal);
      await terminal.waitFor(asks('objections:'));
      terminal.enter(objection);
    };
    const exceptions = async (): Promise<unknown> =>
      (await lastRecord(folder)).lines.filter((one) => one.event === 'exception' && one.expected === 'no objection');
    const stopped = open('ceremony', 'run', 'drill.yaml');
    await answer(stopped, 'Bo says the room is not locked');
    await stopped.waitFor(asks('The administrator overrules the objection'));
    stopped.press('enter');
    expect((await stopped.exit).code, stopped.screen()).toBe(130);
    expect(stopped.screen()).toContain('“Bo says the room is not locked”');
    expect(await left()).toEqual(['', false]);
    const objection = { happened: 'Bo says the room is not locked', step: '3' };
    expect(await exceptions()).toMatchObject([
      { ...objection, decision: 'the ceremony stops here', by: 'Erin Example' },
    ]);

    // It is asked again, and overruled.
    const resumed = open('ceremony', 'resume', (await lastRecord(folder)).folder);
    await resumed.waitFor(asks('objections:'));
    resumed.enter('Bo says the room is not locked');
    await resumed.waitFor(asks('The administrator overrules the objection'));
    resumed.enter('overrule');
    await resumed.waitFor(asks('reason:'));
    resumed.enter('it is locked now');
    await resumed.waitFor(asks('who decides:'));
    resumed.enter('Erin and Bo');
    await resumed.waitFor(asks('bag numbers:'));
    resumed.enter('12, 13');
    expect((await resumed.exit).code, resumed.screen()).toBe(0);
    const overruled = { ...objection, decision: 'overruled: it is locked now', by: 'Erin and Bo' };
    expect(await exceptions()).toMatchObject([objection, overruled]);
  });

  it('that is killed leaves a lock that the next one on this machine takes over by itself', async () => {
    const killed = open('ceremony', 'run', 'drill.yaml');
    await UP_TO['somebody is asked for their share']?.(killed);
    killed.kill('SIGKILL');
    await killed.exit;
    const [holder, underWay] = await left();
    expect([holder, underWay]).toEqual([expect.stringMatching(/-drill-/), true]);
    const shares = shared().shares.slice(0, 2);
    for (const [index, share] of shares.entries()) {
      await writeFile(join(folder, `${index}.share`), share, { mode: 0o600 });
    }
    const given = shares.flatMap((_, index) => ['--share-file', `${index}.share`]);
    const next = await quorate(['drill', ...given], { cwd: folder });
    expect([next.status, next.stderr]).toEqual([0, expect.stringMatching(/was killed on this\s+machine/)]);
    expect(await left()).toEqual(['', false]);
    const { lines } = await lastRecord(folder);
    expect(lines.filter(({ event }) => event === 'exception')).toMatchObject([
      { happened: expect.stringContaining('left by a ceremony whose process was killed') as string },
      { happened: expect.stringContaining(String(holder)) as string },
    ]);
  });

  it('elsewhere is asked about before its lock is taken over', async () => {
    const { cluster, rootToken } = shared();
    const data = { ceremony: '2027-01-12-drill-0000', kind: 'drill', who: 'Dana Example', nonce: '' };
    await callPeer(cluster, 0, 'POST', 'quorate/data/ceremony-lock', { token: rootToken, body: { data } });
    const refused = await quorateHere(['drill'], { cwd: folder });
    expect([refused.status, errorCode(refused)]).toEqual([2, 'preflight-failed']);
    const terminal = open('drill');
    await terminal.waitFor(asks('Confirm that the other ceremony has been abandoned'));
    expect(terminal.screen()).toMatch(/run by Dana\s+Example/);
    terminal.enter('take over');
    await terminal.waitFor(asks('Share 1 of 2'));
    terminal.press('ctrl-c');
    expect((await terminal.exit).code).toBe(130);
    expect(await left()).toEqual(['', false]);
  });

  it('is listed with how to go on, but where nothing had happened', async () => {
    const before = await quorate(['ceremony', 'records', '--format', 'json'], { cwd: folder });
    const terminal = open('ceremony', 'run', 'drill.yaml');
    await UP_TO['people do something before a step']?.(terminal);
    expect((await quorate(['ceremony', 'records'], { cwd: folder })).stdout).toContain('under way');
    terminal.press('ctrl-c');
    await terminal.exit;
    expect(terminal.screen()).toContain('no record is kept');
    const after = await quorate(['ceremony', 'records', '--format', 'json'], { cwd: folder });
    expect([after.status, after.stdout]).toEqual([0, before.stdout]);
    const listed = JSON.parse(after.stdout) as { state: string; record: string; next?: string }[];
    const states = new Set(listed.map(({ state }) => state));
    expect(states).toEqual(new Set(['finished', 'unfinished']));
    for (const { state, record, next } of listed) {
      expect(next).toBe(state === 'unfinished' ? `quorate ceremony resume ${record}` : undefined);
    }
    const unfinished = await quorate(['ceremony', 'records', '--unfinished'], { cwd: folder });
    expect(unfinished.stdout).toMatch(
      /^20[-0-9]{8} [0-9:]{5} UTC {3}drill {3}prod {3}unfinished\n {2}quorate ceremony resume /,
    );
    expect(unfinished.stdout).not.toContain(' finished');
  });

  it('does not begin without a terminal where people are needed', async () => {
    const refused = await quorateHere(['ceremony', 'run', 'drill.yaml'], { cwd: folder });
    expect([refused.status, errorCode(refused)]).toEqual([1, 'terminal-needed']);
    expect(await left()).toEqual(['', false]);
  });
});
