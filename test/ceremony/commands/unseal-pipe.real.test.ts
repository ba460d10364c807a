// Servers: openbao (the terminal is under test, not the server)
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { sharedCluster, temporaryFolder } from '../../support/cluster.ts';
import { gnupgHome } from '../../support/gnupg.ts';
import { LAUNCHER } from '../../support/quorate.ts';
import { openTerminal } from '../../support/terminal.ts';

const PASSPHRASE = 'canary-passphrase';
/** Long enough for an unseal that does not wait to have printed something. */
const TYPING_DELAY_MS = 1500;

const shared = sharedCluster({ peers: 1, shares: 1, threshold: 1, unsealed: false });

const DECRYPT = '"$0" custodian decrypt alice.pgp';
const PIPE = `${DECRYPT} | "$0" unseal --share-fd 0`;
const SUBSTITUTION = `"$0" unseal --share-file <(${DECRYPT})`;
const FIFO = `mkfifo -m 600 fifo; ${DECRYPT} > fifo & "$0" unseal --share-file=fifo`;

it.each([
  [PIPE, '--ca missing.pem', 2],
  [SUBSTITUTION, '--ca missing.pem', 2],
  [PIPE, '', 0],
  [SUBSTITUTION, '', 0],
  [FIFO, '', 0],
])('leaves the terminal to pinentry until the share arrives: %s %s', async (command, options, status) => {
  const { cluster, shares } = shared();
  await cluster.restart(0);
  const [home, cwd] = [await gnupgHome(), await temporaryFolder()];
  onTestFinished(() => home.remove());
  await home.gpg('--passphrase', PASSPHRASE, '--quick-generate-key', 'alice@example.org', 'future-default');
  await writeFile(join(cwd, 'share'), shares[0] ?? '');
  await home.gpg(
    '--recipient',
    'alice@example.org',
    '--output',
    join(cwd, 'alice.pgp'),
    '--encrypt',
    join(cwd, 'share'),
  );
  const env = {
    QUORATE_NODE: process.execPath,
    GNUPGHOME: home.path,
    BAO_ADDR: cluster.peers[0]?.address ?? '',
    ...(options === '' ? { BAO_CACERT: cluster.caFile } : {}),
  };
  const terminal = openTerminal('bash', ['-c', `${command} ${options}`, LAUNCHER], { cwd, env, columns: 80, rows: 24 });
  await terminal.waitFor('Passphrase');
  await pause(TYPING_DELAY_MS);
  expect(terminal.raw().toString()).not.toMatch(/peer|127\.0\.0\.1|file-missing/);
  terminal.enter(PASSPHRASE);
  expect((await terminal.exit).code, terminal.screen()).toBe(status);
  expect(terminal.raw().toString()).not.toContain(PASSPHRASE);
});
