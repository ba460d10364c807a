import { writeFile } from 'node:fs/promises';
import { expect, it } from 'vitest';
import { KEYRING, siteFactory } from '../../support/lost-machine.ts';
import { type Ended, errorCode, startQuorate } from '../../support/quorate.ts';
import { softHsm } from '../../support/softhsm.ts';
import { succeed } from '../../support/wallet-fixture.ts';

const { createSite, custodians } = siteFactory();

it("recovers a node into an HSM, and revokes the next lost machine's logins although its key survives", async () => {
  const site = await createSite({}, KEYRING);
  const { desk } = site;
  await site.refresh();
  const hsm = await softHsm();
  const token = await hsm.addToken('node');
  await writeFile(desk.path('pin'), token.pin, { mode: 0o600 });
  const env = { ...custodians.env, ...hsm.env, QUORATE_PIN_FILE: desk.path('pin') };
  const run = (words: readonly string[]): Promise<Ended> =>
    startQuorate(words, { cwd: desk.folder, launcher: true, env }).ended;
  const recover = (...more: readonly string[]): Promise<Ended> => run(site.words('north', '--yes', ...more));
  const onToken = ['--module', hsm.module, '--token', token.label];
  const expectRecovered = async (): Promise<void> => {
    expect(await site.listLostLogins()).toEqual([]);
    for (const wallet of site.wallets) await succeed(run(wallet.words('north', 'verify')));
  };

  await site.loseMachine();
  await succeed(recover(...onToken, ...(await site.pieces(1))));
  await expectRecovered();
  const config = await site.readConfig();
  expect(config).toContain('p256:');

  await site.loseMachine();
  expect(await site.listLostLogins()).toEqual(site.names);
  const inFiles = await recover();
  expect([errorCode(inFiles), inFiles.stderr]).toEqual(['preflight-failed', expect.stringContaining('hsm: ')]);
  expect((await succeed(recover(...onToken))).stderr).toContain('no custodian is needed');
  await expectRecovered();
  expect(await site.readConfig()).toBe(config);
});
