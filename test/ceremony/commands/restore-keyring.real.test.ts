import { readFile, writeFile } from 'node:fs/promises';
import { describe, expect, it } from 'vitest';
import { eventsOf } from '../../support/completion.ts';
import { at } from '../../support/http.ts';
import { KEYRING, type Site, siteFactory } from '../../support/lost-machine.ts';
import { startQuorate } from '../../support/quorate.ts';
import { handIn } from '../../support/remote-custodians.ts';
import { pieceOptions, waitForInvitation } from '../../support/wallet-backup.ts';
import { type Outcome, succeed } from '../../support/wallet-fixture.ts';
import { takeSnapshot } from '../../wallet/disasters/site.ts';

const { createSite, custodians } = siteFactory();

async function restore(site: Site, epoch: number, ...more: readonly string[]): Promise<Outcome> {
  const backup = await site.findBackup(site.desk.name, epoch);
  return site.desk.on('north', 'restore', '--backup', backup, ...pieceOptions(backup, 'Anna', 'Bert'), ...more);
}

const listFailedChecks = ({ stderr }: Outcome): string[] =>
  ['later-backup', 'go-back', 'epoch'].filter((code) => new RegExp(`(?<![\\w-])${code}: `).test(stderr));

const hasTrialReport = async ({ desk }: Site): Promise<boolean> =>
  JSON.stringify((await desk.asRoot('north', 'GET', `mpc/data/${desk.name}/statements`)).body).includes(
    'trial-restore',
  );

describe("a keyring's restore", () => {
  it('passes a trial only if the backup opens every sample', async () => {
    const site = await createSite(KEYRING);
    const { desk } = site;
    await site.refresh();
    await site.addSample(desk.name);
    await site.refresh();
    const samples = await site.addSample(desk.name);
    expect((await restore(site, 2, '--trial')).code).toBe('usage');
    await writeFile(desk.path('wrong.jsonl'), (await readFile(samples, 'utf8')).replace('customer', 'another'));
    expect((await restore(site, 2, '--trial', '--samples', 'wrong.jsonl')).code).toBe('backup-invalid');
    expect(await hasTrialReport(site)).toBe(false);

    const { json } = await succeed(restore(site, 2, '--trial', '--samples', samples));
    const opened = { code: 'samples-opened', facts: { wallet: desk.name, samples: 2, versions: '1, 2' } };
    expect(await eventsOf(String(at(json, 'folder')))).toContainEqual(expect.objectContaining(opened));
    expect(await hasTrialReport(site)).toBe(true);

    await desk.loseEpochKey('north', 2);
    expect((await restore(site, 2, '--samples', 'wrong.jsonl')).code).toBe('backup-invalid');
    const recovery = await site.recover(...(await site.pieces(2)), '--samples', `${desk.name}=wrong.jsonl`);
    expect(recovery).toMatchObject({ status: 5, json: { recovery: { recovered: [] } } });
    expect(await desk.heldEpochs('north')).toEqual([]);
    await succeed(restore(site, 2));
    await site.expectSharesBoot();
  });

  it('needs no samples for a trial if every key is imported, and takes none for a wallet', async () => {
    const site = await createSite(KEYRING, {});
    const { desk } = site;
    await writeFile(desk.path('legacy.key'), 'a legacy password', { mode: 0o600 });
    await succeed(desk.run(desk.words('north', 'import', '--key-file', 'legacy.key').with(0, 'keyring')));
    await succeed(restore(site, 1, '--trial'));
    const [, wallet = desk] = site.wallets;
    await wallet.commit();
    const backup = await site.findBackup(wallet.name, 1);
    expect((await wallet.on('north', 'restore', '--backup', backup, '--trial', '--samples', 'x')).code).toBe('usage');
  });

  it('refuses an earlier backup, also if the disk is lost and the store is rolled back', async () => {
    const site = await createSite(KEYRING);
    const { desk } = site;
    await site.refresh();
    const samples = await site.addSample(desk.name);
    const restoreSnapshot = await takeSnapshot(desk.clusters.north);
    await site.refresh();
    await desk.loseEpochKey('north', 2);
    expect(listFailedChecks(await restore(site, 1, '--go-back'))).toEqual(['later-backup', 'go-back']);

    await restoreSnapshot();
    const key = await desk.enroll('north');
    await succeed(desk.operator('replace-key', '--node', 'north', '--key', key, '--last-epoch', '2', '--yes'));
    for (const more of [[], ['--trial', '--samples', samples]])
      expect(listFailedChecks(await restore(site, 1, ...more))).toEqual(['later-backup']);
    await succeed(restore(site, 2, '--accept', 'commit-record', '--reason', 'the store was rolled back'));
    await site.expectSharesBoot();
  });

  it('follows replace-key, with remote custodians', async () => {
    const site = await createSite(KEYRING);
    const { desk } = site;
    await site.refresh();
    await site.refresh();
    const replaced = await desk.operator(
      'replace-key',
      '--node',
      'north',
      '--key',
      await desk.enroll('north'),
      '--yes',
    );
    expect(replaced).toMatchObject({ status: 0, json: { lastEpoch: 2 } });
    const words = desk.words('north', 'restore', '--backup', await site.findBackup(desk.name, 2));
    const restoring = startQuorate([...words, '--remote', 'handover'], { cwd: desk.folder });
    const handover = desk.path('handover');
    const invitation = await waitForInvitation(handover);
    for (const name of ['Anna', 'Cora'])
      await handIn({ desk: desk.folder, handover }, (await succeed(custodians.join(desk, name, invitation))).receipt);
    await succeed(restoring.ended);
    await site.expectSharesBoot();
  });
});
