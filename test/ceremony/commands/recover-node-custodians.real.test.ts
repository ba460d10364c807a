import { existsSync } from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import {
  parseCeremonyInvitation,
  renderCeremonyInvitation,
} from '../../../src/ceremony-protocol/messages/invitation.ts';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { eventsOf, faultsOf } from '../../support/completion.ts';
import { at } from '../../support/http.ts';
import { KEYRING, type Site, siteFactory } from '../../support/lost-machine.ts';
import { type Running, startQuorate, untilSaid } from '../../support/quorate.ts';
import { expectNothingOf, handIn } from '../../support/remote-custodians.ts';
import { asks, typeQuorate } from '../../support/typing.ts';
import { waitForInvitation } from '../../support/wallet-backup.ts';
import { succeed, unwrap } from '../../support/wallet-fixture.ts';
import { takeSnapshot } from '../../wallet/disasters/site.ts';

const { createSite, custodians } = siteFactory();

const start = ({ desk }: Site, words: readonly string[]): Running =>
  startQuorate(words, { cwd: desk.folder, env: custodians.env });

async function give({ desk }: Site, name: string, invitation: string): Promise<void> {
  const { receipt } = await succeed(custodians.join(desk, name, invitation));
  await handIn({ desk: desk.folder, handover: desk.path('handover') }, receipt);
}

async function expectRecovered(site: Site): Promise<void> {
  await site.expectSharesBoot();
  expect(await site.listLostLogins()).toEqual([]);
  expect(await faultsOf(await site.findRecord())).toEqual([]);
}

describe('node recover --remote', () => {
  it('takes one receipt per custodian, and only once their quorate.yaml has the key for each wallet', async () => {
    const site = await createSite({}, KEYRING);
    const { desk, names } = site;
    await site.refresh();
    await site.loseMachine();
    const before = parse(await site.readConfig()) as { wallets: Record<string, unknown> };
    const recovering = start(site, site.words('north', '--yes', '--remote', 'handover'));
    const invitation = await waitForInvitation(desk.path('handover'));

    const [, second = ''] = names;
    const after = parse(await site.readConfig()) as typeof before;
    const halfUpdated = { ...after, wallets: { ...after.wallets, [second]: before.wallets[second] } };
    for (const config of [before, halfUpdated]) {
      await writeFile(desk.path('old.yaml'), renderYaml(config));
      const refused = await custodians.join(desk, 'Anna', invitation, '--config', 'old.yaml');
      expect([refused.code, existsSync(refused.receipt)]).toEqual(['invitation-invalid', false]);
    }

    const { session: _, ...unsigned } = parseCeremonyInvitation(await readFile(invitation, 'utf8'));
    const script = renderYaml({ ...(parse(unsigned.script) as object), wallets: [desk.name] });
    await writeFile(desk.path('other.invitation'), renderCeremonyInvitation({ ...unsigned, script }));
    const unlisted = await custodians.join(desk, 'Anna', desk.path('other.invitation'));
    expect([unlisted.code, unwrap(unlisted.stderr)]).toEqual([
      'invitation-invalid',
      expect.stringContaining('different backup'),
    ]);

    for (const name of ['Anna', 'Cora']) await give(site, name, invitation);
    await succeed(recovering.ended);
    await expectRecovered(site);
    expect((await readdir(desk.path('handover'))).filter((name) => name.endsWith('.invitation'))).toHaveLength(1);
    const events = await eventsOf(await site.findRecord());
    expect(events.filter(({ event }) => event === 'receipt')).toHaveLength(2);
    expect(events.filter(({ event }) => event === 'share.accepted')).toHaveLength(4);
  });

  it('resumes after a kill, with other custodians per wallet, and revokes what a snapshot has revived', async () => {
    const site = await createSite({}, {});
    const { desk } = site;
    const config = parse(await site.readConfig()) as unknown;
    const entry = at(config, 'wallets', site.names[1] ?? '', 'nodes', 'north') as object;
    Object.assign(entry, { backup: custodians.describe('north', [site.storage], ['Bert', 'Cora']) });
    await writeFile(desk.path('quorate.yaml'), renderYaml(config));
    await site.refresh();
    const restoreSnapshot = await takeSnapshot(desk.clusters.north);
    await site.loseMachine();
    const killed = start(site, site.words('north', '--yes', '--remote', 'handover'));
    const first = await waitForInvitation(desk.path('handover'));
    await Promise.all([untilSaid(killed, 'receipt of Cora'), give(site, 'Cora', first)]);
    killed.child.kill('SIGKILL');
    await killed.ended;
    await restoreSnapshot();
    expect(await site.listLostLogins()).toEqual(site.names);

    const resumed = start(site, ['ceremony', 'resume', await site.findRecord(), '--remote', 'handover']);
    const second = await waitForInvitation(desk.path('handover'), first);
    for (const name of ['Anna', 'Cora'])
      await Promise.all([untilSaid(resumed, `receipt of ${name}`), give(site, name, second)]);
    await give(site, 'Bert', second);
    await succeed(resumed.ended);
    await expectRecovered(site);
  });
});

describe('node recover', () => {
  it('finishes although it is killed in every step', async () => {
    const site = await createSite({}, KEYRING);
    await site.refresh();
    await site.loseMachine();
    const pieces = await site.pieces(1);
    // A signal can arrive late, so that the next session has nothing to say about that work.
    const markers = [
      /1\/6/,
      /[23]\/6/,
      /3\/6/,
      /new SecretID is in|4\/6/,
      /4\/6/,
      /accepted from|6\/6/,
      /is restored|6\/6/,
      /can read/,
    ];
    const statuses: (number | null)[] = [];
    for (const [index, marker] of markers.entries()) {
      const words = index === 0 ? site.words('north', '--yes') : ['ceremony', 'resume', await site.findRecord()];
      const running = start(site, [...words, ...pieces]);
      let said = '';
      running.child.stderr?.on('data', (chunk: Buffer) => {
        said += chunk.toString();
        if (marker.test(said)) running.child.kill('SIGKILL');
      });
      statuses.push((await running.ended).status);
      expect([null, 0], said).toContain(statuses.at(-1));
    }
    expect(statuses.slice(0, 5)).not.toContain(0);
    await succeed(site.desk.run(['ceremony', 'resume', await site.findRecord(), ...pieces]));
    await expectRecovered(site);
    for (const { name } of site.wallets) expect(await site.readFormerKeys(name)).toHaveLength(1);
  });

  it('restores a member during a resharing, and says that a joining node has nothing to restore', async () => {
    const site = await createSite({});
    const { desk } = site;
    await site.refresh();
    const { json } = await succeed(desk.operator('enroll', '--home', desk.path('old-west')));
    const config = parse(await site.readConfig()) as unknown;
    const auth = { 'method': 'approle', 'role-id': 'west', 'secret-id-file': 'west.secret-id' };
    const west = { 'cluster': 'south', 'mount': 'west', 'signing-key': at(json, 'signingKey'), auth };
    Object.assign(at(config, 'wallets', desk.name) as object, { 'accept-shared-root': true });
    Object.assign(at(config, 'wallets', desk.name, 'nodes') as object, { west });
    await writeFile(desk.path('quorate.yaml'), renderYaml(config));
    await succeed(desk.operator('reshare', '--nodes', 'north,south,west', '--yes'));
    await succeed(desk.operator('setup', '--yes'));

    const options = ['--home', 'west', '--yes', '--format', 'json'];
    const joining = await desk.run(['node', 'recover', '--node', 'west', ...options]);
    const problem = expect.stringContaining('west is not a member of the committed epoch 1') as unknown;
    expect(joining, joining.stderr).toMatchObject({ status: 5, json: { recovery: { unfinished: [{ problem }] } } });
    await site.loseMachine();
    await succeed(site.recover(...(await site.pieces(1))));
    await expectRecovered(site);
  });

  it('asks each custodian once at a terminal, and records a manual revocation', async () => {
    const site = await createSite({}, { auth: undefined, role: undefined });
    const { desk } = site;
    await site.refresh();
    await site.loseMachine();
    const typed = await custodians.readPiece(await site.findBackup(desk.name, 1), 'Anna');
    const terminal = typeQuorate(site.words('north'), { cwd: desk.folder, env: custodians.env });
    await terminal.waitFor(asks('Change quorate.yaml'));
    expect(terminal.screen()).toContain('last-epoch: 1');
    terminal.enter('y');
    await terminal.waitFor(asks('Is the login revoked'));
    terminal.enter('revoked');
    for (const [name, text] of [
      ['Anna', typed],
      ['Bert', ''],
    ] as const) {
      await terminal.waitFor(asks('.*who submits it\\?'));
      terminal.press('enter');
      await terminal.waitFor(asks(`${name}, your .*\\(hidden`));
      terminal.enter(text);
    }
    await terminal.waitFor(asks('File with'));
    terminal.press('enter');
    expect((await terminal.exit).code, terminal.screen()).toBe(0);
    expectNothingOf(terminal, typed);
    await expectRecovered(site);
    const manual = { event: 'people', fields: { answer: 'revoked' } };
    expect(await eventsOf(await site.findRecord())).toContainEqual(expect.objectContaining(manual));
  });
});
