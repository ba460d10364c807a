// Servers: openbao (tests how the rehearsal fails and cleans up, which is the same for both)
import { execFile } from 'node:child_process';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { PACKAGE_FOLDER } from '../../../src/core/package-info.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { markedServer } from '../../support/marked-server.ts';
import { waitUntilNoProcessIn } from '../../support/processes.ts';
import { type Ended, errorCode, startQuorate, untilSaid } from '../../support/quorate.ts';

/** Rehearses with a copy of the package, whose example node runs `prelude` first. */
async function rehearseWithFaultyNode(
  prelude: string,
  name = 'frost-node.cjs',
): Promise<Ended & { readonly directory: string }> {
  const cwd = await temporaryFolder();
  for (const path of ['bin/quorate', 'dist', 'package.json']) {
    await cp(join(PACKAGE_FOLDER, path), join(cwd, 'package', path), { recursive: true });
  }
  const program = join(cwd, 'package/dist/examples', name);
  await writeFile(program, `${prelude}\n${await readFile(program, 'utf8')}`);
  const env = { ...(await markedServer(cwd)), PATH: process.env['PATH'], QUORATE_NODE: process.execPath };
  const directory = join(cwd, 'w');
  const args = ['rehearse', '--scenario', 'wallet', '--directory', directory];
  return new Promise((resolve) => {
    const child = execFile(join(cwd, 'package/bin/quorate'), args, { cwd, env }, (_error, stdout, stderr) => {
      resolve({ status: child.exitCode, stdout, stderr, directory });
    });
  });
}

it('exits with status 5 when a signature does not verify', async () => {
  const ended = await rehearseWithFaultyNode(
    `if (process.argv.includes('mail/sign-again')) console.log = () => process.stdout.write('00'.repeat(64));`,
  );
  expect(ended.status, ended.stderr).toBe(5);
  expect(ended.stderr).toContain('The signature DOES NOT VERIFY');
  expect(ended.stdout).toMatch(/VERIFICATION FAILED[^]*1 of 2 verified/);
  await waitUntilNoProcessIn(ended.directory);
});

it("exits with status 5 when a customer's signature does not verify", async () => {
  const ended = await rehearseWithFaultyNode(
    `if (process.argv.includes('mail/sign-bob')) console.log = () => process.stdout.write('00'.repeat(64));`,
    'platform-node.cjs',
  );
  expect(ended.status, ended.stderr).toBe(5);
  expect(ended.stdout).toMatch(/VERIFICATION FAILED[^]*1 of 2 keys sign/);
  await waitUntilNoProcessIn(ended.directory);
});

it("reports a platform's program that does not start, and stops the other one", async () => {
  const ended = await rehearseWithFaultyNode(
    `if (process.argv.includes('south.sock')) { console.error('south is broken'); process.exit(1); }`,
    'platform-node.cjs',
  );
  expect([ended.status, errorCode(ended)], ended.stderr).toEqual([2, 'program-failed']);
  expect(ended.stderr).toMatch(/step 8 of the rehearsal[^]*south\s+is\s+broken/);
  await waitUntilNoProcessIn(ended.directory);
});

it('reports a failed command, and stops the commands that wait for it', async () => {
  const ended = await rehearseWithFaultyNode(
    `if (process.argv.includes('south')) { console.error('south is broken'); process.exit(1); }`,
  );
  expect([ended.status, errorCode(ended)], ended.stderr).toEqual([2, 'program-failed']);
  expect(ended.stderr).toMatch(/step 2 of the rehearsal[^]*south is broken/);
  await waitUntilNoProcessIn(ended.directory);
});

it.each([
  ['SIGINT', 'Starting two clusters', 130],
  ['SIGINT', 'shares refresh treasury --next', 130],
  ['SIGKILL', 'shares refresh treasury --next', null],
  ['SIGKILL', 'Both programs keep running', null],
] as const)('leaves no process after %s at "%s"', async (signal, text, status) => {
  const cwd = await temporaryFolder();
  const directory = join(cwd, 'w');
  const args = ['rehearse', '--scenario', 'wallet', '--keep', '--directory', directory];
  const running = startQuorate(args, { cwd, env: await markedServer(cwd) });
  await untilSaid(running, text);
  running.child.kill(signal);
  expect((await running.ended).status).toBe(status);
  await waitUntilNoProcessIn(directory);
});
