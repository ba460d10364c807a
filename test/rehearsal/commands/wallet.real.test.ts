import { execFile } from 'node:child_process';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ed25519 } from '@noble/curves/ed25519.js';
import { hexToBytes } from '@noble/curves/utils.js';
import { expect, it, onTestFinished } from 'vitest';
import type { WalletRehearsal } from '../../../src/rehearsal/wallet/rehearse.ts';
import { renderWalletRehearsalSummary } from '../../../src/rehearsal/wallet/summary.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { markedServer } from '../../support/marked-server.ts';
import { processesNaming } from '../../support/processes.ts';
import { errorCode, quorate } from '../../support/quorate.ts';
import { FLAVOUR } from '../../support/server.ts';
import { waitUntil } from '../../support/wait.ts';

const BROKEN_CONFIG = 'clusters: [not valid';

it('restores a lost node and signs again, in few commands, and keeps a wallet that works', async () => {
  const [cwd, home] = [await temporaryFolder(), await temporaryFolder()];
  await writeFile(join(cwd, 'quorate.yaml'), BROKEN_CONFIG);
  await mkdir(join(home, 'tmp'));
  // Each of these would break a command, or leave a file in the user's folders.
  const env = {
    ...(await markedServer(cwd)),
    HOME: home,
    TMPDIR: join(home, 'tmp'),
    GNUPGHOME: join(home, 'gnupg'),
    QUORATE_NODE_HOME: join(home, 'node'),
    QUORATE_NODE_NAME: 'west',
    QUORATE_MOUNT: 'other',
    BAO_ADDR: 'not an address',
    BAO_NAMESPACE: 'other',
    VAULT_TOKEN: 'not a token',
    VAULT_CACERT: join(home, 'missing.pem'),
  };
  const stop = () => quorate(['rehearse', '--stop', 'w'], { cwd, env });
  onTestFinished(async () => {
    await stop();
  });

  const args = ['--scenario', 'wallet', '--server', FLAVOUR, '--directory', 'w', '--keep', '--format', 'json'];
  const ended = await quorate(['rehearse', ...args], { cwd, env });
  expect(ended.status, ended.stderr).toBe(0);
  const rehearsal = JSON.parse(ended.stdout) as WalletRehearsal;
  const { directory, steps, signatures, publicKey } = rehearsal;
  expect(rehearsal).toMatchObject({ scenario: 'wallet', server: FLAVOUR, recordVerified: true, verified: true });

  expect(signatures.map(({ step }) => step)).toEqual(['sign', 'sign-again']);
  for (const { signature, message } of signatures) {
    expect(ed25519.verify(hexToBytes(signature), hexToBytes(message), hexToBytes(publicKey))).toBe(true);
  }
  const commandsOf = (id: string) => steps.find((step) => step.id === id)?.commands ?? [];
  const untilSigned = steps.slice(0, steps.findIndex(({ id }) => id === 'sign') + 1);
  expect(untilSigned.map(({ id }) => id)).toEqual(['setup', 'keygen', 'sign']);
  expect(untilSigned.flatMap(({ commands }) => commands).length).toBeLessThanOrEqual(10);
  const onNode: unknown = expect.stringMatching(
    /^quorate node boot .* --exec -- node frost-node\.cjs refresh .* \| quorate shares put .* --from-json --wait \d+$/,
  );
  expect(commandsOf('refresh').map(({ command }) => command)).toEqual([
    onNode,
    onNode,
    expect.stringMatching(/^quorate shares refresh treasury --next --wait \d+$/),
  ]);
  expect(commandsOf('loss').map(({ status }) => status)).toEqual([0, 0, 1, 1]);
  const quorateCommandsOf = (id: string): string[] =>
    commandsOf(id).flatMap(
      ({ by, command }) =>
        /quorate (\w+ \w+)/
          .exec(command)
          ?.slice(1)
          .map((name) => `${by}: ${name}`) ?? [],
    );
  expect(['customers', 'rotate', 'trial', 'replace-key', 'restore'].map((id) => quorateCommandsOf(id))).toEqual([
    ['north: node boot', 'south: node boot'],
    ['north: keyring rotate', 'north: node boot', 'north: keyring destroy'],
    ['north: shares restore'],
    ['north: shares enroll'],
    ['north: node recover', 'Bert: ceremony join', 'Cora: ceremony join'],
  ]);
  expect(rehearsal.customers.map(({ keyId }) => keyId)).toEqual(['alice', 'bob']);
  for (const { signature, message, publicKey: key } of rehearsal.customers) {
    expect(ed25519.verify(hexToBytes(signature), hexToBytes(message), hexToBytes(key))).toBe(true);
  }
  expect(JSON.parse(await readFile(join(directory, 'usage.json'), 'utf8'))).toHaveProperty('records', { 2: 2 });
  // Only the two servers are kept.
  expect(steps.flatMap(({ commands }) => commands).filter(({ status }) => status === null)).toEqual([]);
  expect(await readdir(join(rehearsal.record, 'signatures'))).toEqual(['bert.sig', 'cora.sig', 'olga.sig']);

  const summary = renderWalletRehearsalSummary(rehearsal, 25_000);
  const lines = [...ended.stderr.split('\n'), ...summary].map((line) => line.replace(directory, 'w'));
  expect(lines.filter((line) => line.length > 80)).toEqual([]);

  // The suggestions run as they are printed, from the first comment to the one before --stop.
  const comments = summary.flatMap((line, index) => (line.startsWith('  # ') ? [index] : []));
  const script = summary.slice(comments[0], comments.at(-1)).join('\n');
  const { stdout, stderr } = await promisify(execFile)('/bin/sh', ['-ec', script], {
    env: { PATH: process.env['PATH'], HOME: directory },
  });
  const [signature = ''] = /^[\da-f]{128}$/m.exec(stdout) ?? [];
  expect(ed25519.verify(hexToBytes(signature), hexToBytes('c0ffee'), hexToBytes(publicKey))).toBe(true);
  expect(stdout).toContain('its share was decrypted');
  expect(stderr).toContain('the backup holds the key share that the MPC node north stored');
  expect(stdout).toContain('epoch 3 is committed');

  const stopped = await stop();
  expect(stopped.stdout, stopped.stderr).toContain('stopped eu, us');
  await waitUntil('no process is left', () => processesNaming(directory).length === 0);
  // The record of the trial is the user's own.
  expect(await readdir(directory)).toEqual(['records']);
  expect(await readdir(home, { recursive: true })).toEqual(['tmp']);
  expect(await readFile(join(cwd, 'quorate.yaml'), 'utf8')).toBe(BROKEN_CONFIG);
});

it.each([
  ['SCRIPT', ['init.yaml']],
  ['--seal', ['--seal', 'transit']],
  ['--interactive', ['--interactive']],
  ['":"', ['--directory', 'a:b']],
])('refuses %s before it starts anything', async (name, args) => {
  const [cwd, env] = [await temporaryFolder(), await markedServer(await temporaryFolder())];
  const ended = await quorate(['rehearse', '--scenario', 'wallet', ...args], { cwd, env: { ...env, TMPDIR: cwd } });
  expect([ended.status, errorCode(ended), ended.stderr]).toEqual([1, 'usage', expect.stringContaining(name)]);
  expect(await readdir(cwd)).toEqual([]);
});
