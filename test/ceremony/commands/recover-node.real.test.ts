import { cp, mkdir, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { renderYaml } from '../../../src/core/documents/yaml.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { eventsOf, faultsOf } from '../../support/completion.ts';
import { at } from '../../support/http.ts';
import { KEYRING, siteFactory } from '../../support/lost-machine.ts';
import { damageFile, pieceOptions } from '../../support/wallet-backup.ts';
import { type Outcome, succeed, unwrap } from '../../support/wallet-fixture.ts';
import { NODES } from '../../support/wallet.ts';
import { takeSnapshot } from '../../wallet/disasters/site.ts';

const { createSite } = siteFactory();

const ACCEPT = ['--accept', 'commit-record', '--reason', 'the other operators confirm the epoch'];

const listUnfinished = ({ json }: Outcome): string[] =>
  (at(json, 'recovery', 'unfinished') as { wallet: string; problem: string }[]).map(
    ({ wallet, problem }) => `${wallet}: ${problem}`,
  );

describe('node recover', () => {
  it("restores two wallets and a keyring with one file per custodian, and revokes the lost machine's logins", async () => {
    const site = await createSite({}, {}, KEYRING);
    const [, , keyring = ''] = site.names;
    await site.refresh();
    const samples = ['--samples', `${keyring}=${await site.addSample(keyring)}`];
    await site.loseMachine();
    expect(await site.listLostLogins()).toEqual(site.names);

    const recovered = await succeed(site.recover(...(await site.pieces(1)), ...samples));
    expect(recovered.json).toMatchObject({ recovery: { recovered: site.names, unfinished: [] } });
    expect(JSON.stringify(at(recovered.json, 'recovery', 'next'))).toMatch(
      /up to 10m.*Refresh the shares.*keyring rotate/,
    );
    expect(await site.listLostLogins()).toEqual([]);
    await site.expectSharesBoot();
    for (const wallet of site.wallets) {
      expect(await site.readFormerKeys(wallet.name)).toEqual([{ 'key': wallet.keys.north, 'last-epoch': 1 }]);
      await succeed(wallet.operator('setup', '--check'));
      await succeed(wallet.on('north', 'verify'));
    }
    expect(await site.desk.operator('status')).toMatchObject({ status: 0, json: { committed: 1, advice: [] } });
    const record = await site.findRecord();
    expect(await faultsOf(record)).toEqual([]);
    const events = await eventsOf(record);
    expect(events.filter((one) => one.event === 'check' && one.code === 'backup-read-back')).toHaveLength(3);
    expect(events).toContainEqual(expect.objectContaining({ facts: { wallet: keyring, samples: 1, versions: '1' } }));

    const config = await site.readConfig();
    const again = await succeed(site.desk.run(site.words('north', '--yes')));
    expect(again.stderr).toContain('no custodian is needed');
    expect(await site.readConfig()).toBe(config);
    const lines = (again.stdout + again.stderr).split('\n');
    expect(lines.filter((line) => line.length > 80 && !line.includes('/'))).toEqual([]);
    await site.refresh();
    await site.expectSharesBoot();
  });

  it('works after all clusters were restored from older snapshots', async () => {
    const site = await createSite({}, {}, KEYRING);
    await site.refresh();
    const restores = await Promise.all(NODES.map((node) => takeSnapshot(site.desk.clusters[node])));
    await site.refresh();
    await site.loseMachine();
    // The snapshot revives these SecretIDs.
    await succeed(
      site.desk.operator('setup', '--node', 'north', '--secret-ids', 'x', '--destroy-old-secret-ids', '--yes'),
    );
    await Promise.all(restores.map((restore) => restore()));
    expect(await site.listLostLogins()).toEqual(site.names);

    const config = await site.readConfig();
    const refused = await site.recover(...(await site.pieces(2)));
    expect(refused).toMatchObject({ status: 2, code: 'preflight-failed' });
    expect(unwrap(refused.stderr)).toContain('no readable KV store records epoch 2');
    expect(await site.readConfig()).toBe(config);

    const { json } = await succeed(site.recover(...(await site.pieces(2)), ...ACCEPT));
    expect(await site.listLostLogins()).toEqual([]);
    await site.expectSharesBoot();
    for (const { name, keys } of site.wallets)
      expect(await site.readFormerKeys(name)).toEqual([{ 'key': keys.north, 'last-epoch': 2 }]);

    expect(JSON.stringify(json)).toContain('quorate node recover --node south');
    const pieces = pieceOptions(await site.findBackup(site.desk.name, 2, 'south'), 'Dora', 'Emil');
    const wallets = site.wallets.slice(0, 2);
    await succeed(
      site.desk.run(site.words('south', '--yes', ...pieces, ...wallets.flatMap(({ name }) => ['--wallet', name]))),
    );
    for (const wallet of wallets) {
      expect((await wallet.bootShare('south')).epoch).toBe(2);
      expect(await wallet.confirm()).toMatchObject({ status: 0, json: { committed: 2, advice: [] } });
    }
  });

  it('restores what it can, and names a stale backup, a missing one and a login that it cannot revoke', async () => {
    const site = await createSite({}, {}, { backup: undefined }, { auth: undefined, role: undefined });
    const [, stale = '', unprotected = '', manual = ''] = site.names;
    await site.refresh();
    await site.refresh(site.wallets.slice(1, 2));
    const latest = await site.findBackup(stale, 2);
    const elsewhere = await temporaryFolder();
    await cp(latest, join(elsewhere, basename(latest)), { recursive: true });
    await rm(latest, { recursive: true });
    await site.loseMachine();

    const partial = await site.recover(...(await site.pieces(1)));
    expect(partial.status, partial.stderr).toBe(5);
    expect(partial.json).toMatchObject({ recovery: { recovered: [site.desk.name] } });
    expect(listUnfinished(partial)).toEqual([
      `${stale}: the newest backup is stale: it is from epoch 1, but epoch 2 is committed`,
      `${unprotected}: no backup of the committed epoch 1 is configured`,
      `${manual}: the old machine's login is not revoked`,
    ]);
    expect(await site.listLostLogins()).toEqual([]);
    expect(await faultsOf(await site.findRecord())).toEqual([]);
    await site.expectSharesBoot([site.desk, ...site.wallets.slice(3)]);

    const fix = String(at(partial.json, 'recovery', 'unfinished', 0, 'fix'));
    const options = /--wallet \S+ --backups/.exec(fix)?.[0].split(' ') ?? [];
    await succeed(
      site.recover(...options, elsewhere, ...pieceOptions(join(elsewhere, basename(latest)), 'Anna', 'Bert')),
    );
    await site.expectSharesBoot(site.wallets.slice(0, 2));
  });

  it("takes a damaged later backup as proof that the stores' epoch is stale", async () => {
    const site = await createSite({});
    await site.refresh();
    const restores = await Promise.all(NODES.map((node) => takeSnapshot(site.desk.clusters[node])));
    await site.refresh();
    await Promise.all(restores.map((restore) => restore()));
    await site.loseMachine();
    const backup = await site.findBackup(site.desk.name, 2);
    await rm(await site.findBackup(site.desk.name, 2, 'south'), { recursive: true });

    await rename(join(backup, 'manifest.sig'), join(backup, 'signature'));
    const uncertain = await site.recover(...(await site.pieces(1)));
    expect([uncertain.code, unwrap(uncertain.stderr)]).toEqual([
      'preflight-failed',
      expect.stringContaining('a backup of epoch 2 exists, but is not valid'),
    ]);

    await rename(join(backup, 'signature'), join(backup, 'manifest.sig'));
    await damageFile(join(backup, 'shares.pgp'));
    const refused = await site.recover(...(await site.pieces(1)), ...ACCEPT);
    expect([refused.status, listUnfinished(refused)]).toEqual([5, [expect.stringContaining('epoch 2 is not usable')]]);
    expect(await site.desk.heldEpochs('north')).toEqual([]);
    expect(await site.readFormerKeys(site.desk.name)).toMatchObject([{ 'last-epoch': 2 }]);
  });

  it('runs from a reviewed script, and leaves an unused SecretID if each allows one login', async () => {
    const site = await createSite({});
    const { desk } = site;
    await site.refresh();
    await site.loseMachine();
    await writeFile(
      desk.path('quorate.yaml'),
      (await site.readConfig()).replace('secret-id-uses: 0', 'secret-id-uses: 1'),
    );
    await succeed(desk.operator('setup', '--yes'));
    await mkdir(desk.path('scripts'));
    const script = { ceremony: 'recover-node', title: 'Recover north', cluster: 'north', node: 'north' };
    await writeFile(desk.path('scripts/north.yaml'), renderYaml({ ...script, home: '../north', confirm: false }));
    await succeed(desk.run(['ceremony', 'check', 'scripts/north.yaml', '--live']));
    expect(await readdir(desk.folder)).not.toContain('north');
    expect(await site.listLostLogins()).toEqual(site.names);
    await succeed(desk.run(['ceremony', 'run', 'scripts/north.yaml', ...(await site.pieces(1))]));
    expect(await site.listLostLogins()).toEqual([]);
    await site.expectSharesBoot();
  });

  it("changes nothing without consent, with another node's key, or with a token that cannot revoke", async () => {
    const site = await createSite({});
    const { desk } = site;
    await site.refresh();
    await site.loseMachine();
    const config = await site.readConfig();
    expect((await desk.run(site.words('north'))).code).toBe('terminal-needed');
    expect((await site.recover('--home', desk.path('south'))).code).toBe('key-unusable');
    expect((await site.recover('--wallet', 'other')).code).toBe('usage');
    const policies = [`quorate-shares-${desk.name}-north-operator`];
    const { body } = await desk.asRoot('north', 'POST', 'auth/token/create', { policies });
    await writeFile(desk.path('north.token'), String(at(body, 'auth', 'client_token')));
    const denied = await site.recover();
    expect([denied.code, denied.stderr]).toEqual(['preflight-failed', expect.stringContaining(`role-${desk.name}`)]);
    expect(await site.readConfig()).toBe(config);
    expect(await site.listLostLogins()).toEqual(site.names);
  });
});
