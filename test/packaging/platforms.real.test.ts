// Servers: openbao (tests the platforms, for which one server is enough)
import { execFile } from 'node:child_process';
import { chmod, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { installPlugin } from '../../src/hsm/kms/install.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { arm64Node, folderOnEveryPlatform, withBusybox, withoutProc } from '../support/platforms.ts';
import { type Ended, LAUNCHER } from '../support/quorate.ts';
import { RUN_MARK } from '../support/run-mark.ts';
import { baoBinary } from '../support/server.ts';

const SMOKE = join(import.meta.dirname, 'smoke');
const SWAP_WARNING = 'cannot check swap';
const DISK_WARNING = 'secret files are stored on disk';

async function runSmoke(platform: readonly string[], node = process.execPath): Promise<Ended> {
  const folder = await folderOnEveryPlatform();
  const env = {
    ...RUN_MARK,
    PATH: process.env['PATH'],
    HOME: folder,
    TMPDIR: folder,
    QUORATE_NODE: node,
    QUORATE_BAO: await baoBinary(),
  };
  const [program, ...args] = [...platform, 'sh', SMOKE, LAUNCHER];
  const ended = await new Promise<Ended>((resolve) => {
    const child = execFile(program, args, { env }, (_error, stdout, stderr) => {
      resolve({ status: child.exitCode, stdout, stderr });
    });
    child.stdin?.end();
  });
  expect([ended.status, ended.stdout], ended.stderr).toEqual([0, expect.stringContaining('smoke: passed')]);
  return ended;
}

describe.concurrent('a rehearsal, custodian commands and exec', () => {
  // Emulation is CPU-bound, and takes over six minutes beside the other tests.
  it('work on arm64', { timeout: 1_200_000 }, async () => {
    const { stderr } = await runSmoke([], await arm64Node());
    expect(stderr).not.toContain(SWAP_WARNING);
  });

  it('work with busybox, without a warning about the platform', async () => {
    const { stderr } = await runSmoke(await withBusybox());
    expect([SWAP_WARNING, DISK_WARNING].filter((warning) => stderr.includes(warning))).toEqual([]);
  });

  it('work without /proc and /dev/shm, and announce the missing protections', async () => {
    const { stderr } = await runSmoke(await withoutProc());
    expect(stderr).toContain(SWAP_WARNING);
    expect(stderr.split(DISK_WARNING)).toHaveLength(2);
  });
});

it('the KMS plugin is not installed for a Node of another processor', async () => {
  const folder = await temporaryFolder();
  await chmod(folder, 0o755);
  await expect(installPlugin({ folder, node: await arm64Node() })).rejects.toMatchObject({
    code: 'program-failed',
    message: expect.stringContaining("cannot load the plugin's PKCS#11 addon") as string,
  });
  expect(await readdir(folder)).toEqual([]);
});
