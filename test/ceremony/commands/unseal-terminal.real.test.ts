import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { formsOf, lastRecord, layDesk, rosterOf } from '../../support/desk.ts';
import { errorCode, quorate } from '../../support/quorate.ts';
import { expectServing } from '../../support/recovery-page.ts';
import { OPEN, SEALED, sealAgain, standings } from '../../support/sealed.ts';
import type { TestTerminal } from '../../support/terminal.ts';
import { asks, typeQuorate, typeShare } from '../../support/typing.ts';

const shared = sharedCluster({ peers: 1, shares: 5, threshold: 3 });
const share = (index: number): string => shared().shares[index] ?? '';
const mistyped = (hex: string): string => hex.replace(/^../, hex.startsWith('aa') ? 'bb' : 'aa');
let folder: string;

beforeAll(async () => {
  folder = await temporaryFolder();
});

async function desk(roster: boolean): Promise<void> {
  const { cluster, shares } = shared();
  await layDesk(folder, {
    prod: {
      peers: cluster.peers.map(({ name, address }) => ({ name, address })),
      ca: cluster.caFile,
      ...(roster ? { roster: rosterOf(shares, { cluster: 'prod', threshold: 3 }) } : {}),
    },
  });
}

beforeEach(async () => {
  await sealAgain(shared());
  await desk(true);
});

const open = (...args: readonly string[]): TestTerminal => typeQuorate(args, { cwd: folder });
const give = (terminal: TestTerminal, number: number, down: number, text: string): Promise<void> =>
  typeShare(terminal, `${number} of 3`, text, down);

function expectNothingOf(terminal: TestTerminal, ...secrets: readonly string[]): void {
  const seen = terminal.raw().toString('latin1');
  for (const hex of secrets) for (const form of formsOf(hex)) expect(seen).not.toContain(form);
}

describe('quorate unseal at a terminal', () => {
  it('gives up when people leave, says who gave, and leaves no share in any server', async () => {
    const terminal = open('unseal', '--longest-wait', '0.2');
    await give(terminal, 1, 0, share(0));
    await terminal.waitFor(/accepted from Alice Example/);
    await terminal.waitFor(asks('Share 2 of 3'));
    expect((await standings(shared())).map((one) => one?.progress)).toEqual([1]);
    const { code } = await terminal.exit;
    expect(code).toBe(2);
    expect(terminal.screen()).toContain('deadline-passed');
    expect(terminal.screen()).toContain('submitted by Alice Example');
    expect(await standings(shared())).toEqual([SEALED]);
  });

  it('takes hidden shares, calls wrong ones by their owner, and shows every peer', async () => {
    const terminal = open('unseal');
    await give(terminal, 1, 0, share(1));
    await terminal.waitFor("Bo Example's share, not Alice Example's. Not sent.");
    expect(await standings(shared())).toEqual([SEALED]);
    await give(terminal, 1, 0, mistyped(share(0)));
    await terminal.waitFor(/fingerprint\s+is\s+not\s+in\s+the\s+roster/);
    await give(terminal, 1, 0, share(0));
    await terminal.waitFor(/accepted from Alice Example \(share [0-9a-f]{2}, generation 1\)/);
    // Too early: nobody has asked yet. It is neither shown nor taken.
    terminal.type('zqxjzqxjzqxj');
    await terminal.waitFor('Share 2 of 3');
    expect(terminal.screen()).toContain('1/3');
    // Alice is no longer in the list.
    await give(terminal, 2, 0, `  ${share(1).slice(0, 30)} ${share(1).slice(30)} `);
    await terminal.waitFor('accepted from Bo Example');
    // From a file, with an empty answer first, and one that is not there.
    await terminal.waitFor(asks('Share 3 of 3'));
    terminal.press('enter');
    await terminal.waitFor(asks('.*\\(hidden'));
    terminal.press('enter');
    await terminal.waitFor(asks('File with the share'));
    terminal.enter('nowhere');
    await terminal.waitFor('does not exist');
    await writeFile(join(folder, 'cleo (1).share'), share(2), { mode: 0o600 });
    // As a terminal inserts a file that is dragged into it.
    terminal.enter(String.raw`cleo\ \(1\).share `);
    const screen = await terminal.waitFor('1 of 1 peers unsealed.');
    expect((await terminal.exit).code).toBe(0);
    expect(await standings(shared())).toEqual([OPEN]);
    expectNothingOf(terminal, ...shared().shares, mistyped(share(0)));
    expect(terminal.raw().includes('zqxj')).toBe(false);
    // All but the stars of a share fit the terminal.
    for (const line of screen.split('\n')) if (!line.includes('***')) expect(line.length).toBeLessThanOrEqual(80);
  });

  it('hides a share that is pasted at another question, and takes it where a file was asked for', async () => {
    const terminal = open('unseal');
    await terminal.waitFor(asks('Share 1 of 3: who submits it'));
    terminal.press('enter');
    await terminal.waitFor(asks('.*\\(hidden'));
    terminal.press('enter');
    await terminal.waitFor(asks('File with the share'));
    terminal.enter(`x${share(0)}`);
    await terminal.waitFor(/not a share|invalid|characters/);
    await terminal.waitFor(asks('Share 1 of 3: who submits it'));
    terminal.press('enter');
    await terminal.waitFor(asks('.*\\(hidden'));
    terminal.press('enter');
    await terminal.waitFor(asks('File with the share'));
    terminal.enter(share(0));
    await terminal.waitFor('accepted from Alice Example');
    // Somebody else, who names no file either.
    await terminal.waitFor(asks('Share 2 of 3: who submits it'));
    terminal.press('up', 'up', 'enter');
    await terminal.waitFor(asks('.*\\(hidden'));
    terminal.press('enter');
    await terminal.waitFor(asks('File with the share'));
    terminal.press('enter');
    await terminal.waitFor(asks('Stop here\\?'));
    terminal.enter(share(1));
    await terminal.waitFor('Answer yes or no');
    terminal.press('ctrl-u');
    terminal.enter('yes');
    expect((await terminal.exit).code).toBe(3);
    expectNothingOf(terminal, ...shared().shares);
  });

  it('reveals nothing on Ctrl-T, ends with 130 on Ctrl-C, and is resumed', async () => {
    const terminal = open('unseal');
    await give(terminal, 1, 0, share(0));
    await terminal.waitFor(asks('Share 2 of 3'));
    terminal.press('enter');
    await terminal.waitFor(asks('.*\\(hidden'));
    terminal.type(share(1));
    terminal.press('ctrl-t');
    await terminal.waitFor('****');
    // Somebody elsewhere believes that it was interrupted already.
    const { folder: record } = await lastRecord(folder);
    const second = await quorate(['ceremony', 'resume', record], { cwd: folder });
    expect([second.status, errorCode(second)]).toEqual([2, 'ceremony-locked']);
    terminal.press('ctrl-c');
    expect((await terminal.exit).code).toBe(130);
    expectNothingOf(terminal, share(0), share(1));
    expect(terminal.screen()).toContain('ceremony resume');

    const again = open('ceremony', 'resume', record);
    // The peers have kept Alice's share, and the record says that it was hers.
    await give(again, 2, 0, share(1));
    await again.waitFor('accepted from Bo');
    await give(again, 3, 0, share(2));
    expect((await again.exit).code).toBe(0);
    expect(await standings(shared())).toEqual([OPEN]);
    expectNothingOf(again, share(1), share(2));
  });

  it('lets an unlisted share through after a typed confirmation, which the record keeps', async () => {
    const { cluster, shares } = shared();
    // The roster knows Alice's share otherwise, and another threshold: someone has rotated with another tool.
    await layDesk(folder, {
      prod: {
        peers: cluster.peers.map(({ name, address }) => ({ name, address })),
        ca: cluster.caFile,
        roster: rosterOf([mistyped(share(0)), ...shares.slice(1)], { cluster: 'prod', threshold: 2 }),
      },
    });
    const refused = await quorate(['unseal', '--share-fd', '0'], { cwd: folder, input: share(0) });
    expect([refused.status, refused.stdout.replace(/\s+/g, ' ')]).toEqual([
      3,
      expect.stringMatching(/expects 3 of 5 shares, not 2 of 5.*--unlisted-share/),
    ]);
    const terminal = open('unseal', '--unlisted-share');
    await give(terminal, 1, 0, share(0));
    await terminal.waitFor(asks('[^\\n]*Type unlisted'));
    terminal.press('enter');
    await terminal.waitFor(asks('Share 1 of 3: who submits it'));
    expect(await standings(shared())).toEqual([SEALED]);
    terminal.press('enter');
    await terminal.waitFor(asks('.*\\(hidden'));
    terminal.enter(share(0));
    await terminal.waitFor(asks('[^\\n]*Type unlisted'));
    terminal.enter('unlisted');
    await terminal.waitFor('Share 2 of 3');
    expect((await standings(shared())).map((one) => one?.progress)).toEqual([1]);
    terminal.press('ctrl-c');
    expect((await terminal.exit).code).toBe(130);
    const { lines } = await lastRecord(folder);
    expect(lines.find((line) => line.event === 'exception')).toMatchObject({
      decision: 'submitted to the peers despite the roster, after a typed confirmation',
    });
    expectNothingOf(terminal, share(0));
  });

  it('with a roster from before a rotation, takes the dead shares once, then the right ones', async () => {
    const { cluster, shares } = shared();
    const dead = shares.map(mistyped);
    await layDesk(folder, {
      prod: {
        peers: cluster.peers.map(({ name, address }) => ({ name, address })),
        ca: cluster.caFile,
        roster: rosterOf(dead, { cluster: 'prod', threshold: 3 }),
      },
    });
    const terminal = open('unseal');
    await give(terminal, 1, 0, share(0));
    await terminal.waitFor(/this\s+roster\s+is\s+out\s+of\s+date[^]*--unlisted-share/);
    for (const [index, text] of dead.slice(0, 3).entries()) await give(terminal, index + 1, 0, text);
    await terminal.waitFor(/match\s+the\s+roster,\s+but\s+peer-1\s+rejected/);
    await give(terminal, 1, 0, dead[0] ?? '');
    await terminal.waitFor(/server\s+already\s+rejected/);
    expect(await standings(shared())).toEqual([SEALED]);
    for (const [index, text] of shares.slice(0, 3).entries()) {
      await give(terminal, index + 1, 0, text);
      await terminal.waitFor(asks('[^\\n]*Type unlisted'));
      terminal.enter('unlisted');
    }
    expect((await terminal.exit).code).toBe(0);
    expect(await standings(shared())).toEqual([OPEN]);
    expectNothingOf(terminal, ...shares, ...dead);
  });

  it('without a roster, tells a wrong set and starts again', async () => {
    await desk(false);
    const terminal = open('unseal', '--peer', 'peer-1');
    for (const [text, shown] of [
      [share(0), 'Share 2 of 3'],
      [mistyped(share(1)), 'Share 3 of 3'],
      [share(2), 'was rejected by peer-1'],
      [share(0), 'Share 2 of 3'],
      [share(1), 'Share 3 of 3'],
    ] as const) {
      await terminal.waitFor(asks('.*\\(hidden'));
      terminal.enter(text);
      await terminal.waitFor(shown.startsWith('Share') ? asks(shown) : shown);
    }
    terminal.enter(share(2));
    expect((await terminal.exit).code).toBe(0);
    expect((await standings(shared()))[0]).toEqual(OPEN);
    expectNothingOf(terminal, ...shared().shares);
    await expectServing(shared());
  });
});
