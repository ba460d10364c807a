// Servers: openbao (the terminal is under test, not the server)
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { temporary } from '../../record/samples.ts';
import { finishedCeremony, makeKey } from '../../record/ssh-keys.ts';
import { sharedCluster } from '../../support/cluster.ts';
import { gnupgHome } from '../../support/gnupg.ts';
import { asks, typeQuorate } from '../../support/typing.ts';

const PASSPHRASE = 'canary-passphrase';

const shared = sharedCluster({ peers: 1, shares: 1, threshold: 1, unsealed: false });

it("asks for the share again after Cancel in gpg's dialog", async () => {
  const { cluster, shares } = shared();
  const [home, cwd] = [await gnupgHome(), temporary()];
  onTestFinished(() => home.remove());
  await home.gpg('--passphrase', PASSPHRASE, '--quick-generate-key', 'alice@example.org', 'future-default');
  writeFileSync(join(cwd, 'share'), shares[0] ?? '');
  await home.gpg('--recipient', 'alice@example.org', '--output', join(cwd, 'a b.pgp'), '--encrypt', join(cwd, 'share'));
  const env = {
    HOME: cwd,
    GNUPGHOME: home.path,
    BAO_ADDR: cluster.peers[0]?.address ?? '',
    BAO_CACERT: cluster.caFile,
  };
  const terminal = typeQuorate(['unseal'], { cwd, env });
  const nameFile = async (path: string): Promise<void> => {
    await terminal.waitFor(asks('.*\\(hidden'));
    terminal.press('enter');
    await terminal.waitFor(asks('File with the share'));
    terminal.enter(path);
    await terminal.waitFor('Passphrase:');
  };
  await nameFile('~/"a b.pgp"');
  terminal.press('tab', 'tab', 'enter');
  expect(await terminal.waitFor('Try again')).toContain('To decrypt the share, gpg may ask');
  await nameFile("$HOME/'a b.pgp' ");
  terminal.enter(PASSPHRASE);
  expect((await terminal.exit).code, terminal.screen()).toBe(0);
  expect(terminal.raw().toString()).not.toContain(PASSPHRASE);
});

it('says whose SSH key signs what, and asks again after a wrong passphrase', async () => {
  const cwd = temporary();
  const key = makeKey(cwd, 'ada');
  execFileSync('ssh-keygen', ['-q', '-p', '-P', '', '-N', PASSPHRASE, '-f', key.file]);
  mkdirSync(join(cwd, 'record'));
  await finishedCeremony(join(cwd, 'record'), [{ event: 'participant', role: 'witness', name: 'Ada' }], []);
  const terminal = typeQuorate(['ceremony', 'sign', 'record', '--key', 'ada', '--as', 'Ada'], { cwd });
  expect(await terminal.waitFor('Enter passphrase')).toMatch(
    /To sign the record, ssh-keygen .* Ada's\s+SSH\s+key\s+ada/,
  );
  terminal.enter('mistyped');
  await terminal.waitFor(asks('Try again'));
  terminal.enter('y');
  await terminal.waitFor(/Try again[^]*Enter passphrase/);
  terminal.enter(PASSPHRASE);
  expect((await terminal.exit).code, terminal.screen()).toBe(0);
  expect(existsSync(join(cwd, 'record/signatures/ada.sig'))).toBe(true);
  expect(terminal.raw().toString()).not.toContain(PASSPHRASE);
});
