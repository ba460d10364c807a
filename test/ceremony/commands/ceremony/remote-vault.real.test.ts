// Servers: vault, vault-1.21 (the tests beside this file cover OpenBao)
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import {
  administrate,
  type Apart,
  type Custodian,
  expectNothingOf,
  handIn,
  type Invited,
  invitationTo,
  joinWith,
  layApart,
  tryToJoin,
  writeScript,
} from '../../../support/remote-custodians.ts';
import { killBetween, restartAsAsked, rotationTo } from '../../../support/remote-rotation.ts';
import { initialisedCluster, type LiveCluster } from '../../../support/cluster.ts';
import { lastRecord } from '../../../support/desk.ts';
import { itOn } from '../../../support/only-on.ts';
import { rootAccessors } from '../../../support/quorum.ts';
import { UNAUTHENTICATED_ACCESS } from '../../../support/server.ts';
import { ticketFor } from '../../../support/tickets.ts';

describe('custodians apart, on a Vault that takes shares without a token', () => {
  let live: LiveCluster;
  let there: Apart;

  const uses = new Set<string>();

  beforeAll(async () => {
    live = await initialisedCluster({ peers: 1, extra: UNAUTHENTICATED_ACCESS });
    there = await layApart(live);
  });

  it('a root token takes no tickets: shares go there without a login', async () => {
    const [alice, bo] = there.people;
    await writeScript(there, 'root.yaml', {
      ceremony: 'root-token',
      plan: [
        { action: 'write', path: 'sys/policies/acl/made', data: { policy: 'path "x" { capabilities = ["read"] }' } },
      ],
    });
    const desk = administrate(there, 'root-token', 'root.yaml');
    const use = await invitationTo(there, 'use', uses);
    for (const person of [alice, bo]) await handIn(there, await joinWith(person, use));
    expect((await desk.exit).code, desk.screen()).toBe(0);
    expect(await rootAccessors(live)).toHaveLength(1);
  });

  it('a rekey goes through all its phases without a login, over lost answers', async () => {
    const [alice, bo, cleo] = there.people;
    const seen = new Set<string>();
    await writeScript(there, 'rotate.yaml', rotationTo(there.crew));
    const desk = administrate(there, 'ceremony', 'run', 'rotate.yaml');
    const give = async (person: Custodian, to: Invited, ...args: readonly string[]): Promise<void> =>
      handIn(there, await joinWith(person, to, ...args));
    const collect = await invitationTo(there, 'collect', seen);
    await give(alice, collect);
    // The answer that is lost here is the one with the new shares: they are read from the server's copy.
    await killBetween(there, bo, collect, /rekey\/update$/);
    await give(bo, collect);

    const prove = await invitationTo(there, 'prove', seen);
    const kept = (person: Custodian): string => join(person.home, 'new.pgp');
    for (const person of [cleo, bo, alice]) await give(person, prove, '--keep', kept(person));

    const verify = await invitationTo(there, 'verify', seen);
    const own = (person: Custodian): readonly string[] => ['--share-file', kept(person)];
    await give(alice, verify, ...own(alice));
    await give(bo, verify, ...own(bo));

    await restartAsAsked(desk, live);
    const cold = await invitationTo(there, 'cold', seen);
    for (const person of [alice, cleo]) await give(person, cold, ...own(person));
    const retire = await invitationTo(there, 'retire', seen);
    for (const person of [alice, bo]) await give(person, retire);
    expect((await desk.exit).code, desk.screen()).toBe(0);
    expectNothingOf(desk, ...live.shares);
    const { lines: record } = await lastRecord(there.desk);
    expect(record.find((one) => one.event === 'check' && one.code === 'live-set')).toMatchObject({
      facts: { set: 'new', by: 'the reply' },
    });
    expect(record.find((one) => one.event === 'check' && one.code === 'old-shares')).toMatchObject({ ok: true });
  });
});

itOn('vault-2')('custodians without a ticket are told that Vault 2 needs one', async () => {
  const live = await initialisedCluster({ peers: 1 });
  const there = await layApart(live);
  const [alice, bo] = there.people;
  await writeScript(there, 'two.yaml', {
    ceremony: 'root-token',
    plan: [{ action: 'read', path: 'sys/policies/acl/default' }],
  });
  const desk = administrate(there, 'root-token', 'two.yaml');
  const use = await invitationTo(there, 'use');
  const without = await tryToJoin(alice, use);
  expect([without.status, without.stderr]).toEqual([4, expect.stringContaining('--ticket')]);
  for (const person of [alice, bo]) {
    await handIn(there, await joinWith(person, use, '--ticket', await ticketFor(there, person)));
  }
  expect((await desk.exit).code, desk.screen()).toBe(0);
  expect(await rootAccessors(live)).toHaveLength(1);
});
