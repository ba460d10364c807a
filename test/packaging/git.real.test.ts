// Servers: openbao (tests the installation, for which one server is enough)
import { execFile } from 'node:child_process';
import { lstat, mkdir, mkdtemp, readdir, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { version } from '../../src/core/package-info.ts';
import { baoBinary } from '../support/server.ts';
import { RUN_MARK } from '../support/run-mark.ts';

const run = promisify(execFile);
const ROOT = join(import.meta.dirname, '../..');

/** What a machine without a compiler has not, and Node, of which there may be an older one. */
const LEFT_OUT = /^(?:c\+\+|g\+\+|gcc|cc|make|python|clang|node$|npm$|npx$)/;

let folder: string;
let source: string;
let env: NodeJS.ProcessEnv;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-git-'));
  const [repository, programs, cache] = ['repository', 'programs', 'cache'].map((name) => join(folder, name)) as [
    string,
    string,
    string,
  ];
  await Promise.all([mkdir(programs), mkdir(cache)]);
  const there = (await readdir('/usr/bin')).filter((name) => !LEFT_OUT.test(name));
  await Promise.all(there.map((name) => symlink(join('/usr/bin', name), join(programs, name))));
  await symlink(process.execPath, join(programs, 'node'));
  const find = async (name: string): Promise<string> =>
    (await run('/bin/sh', ['-c', `readlink -f "$(command -v ${name})"`])).stdout.trim();
  for (const name of ['npm', 'npx']) await symlink(await find(name), join(programs, name));
  // What the checkout was installed from is used again. All else that npm keeps goes with this folder.
  const { stdout } = await run('npm', ['config', 'get', 'cache'], { cwd: folder });
  await mkdir(join(stdout.trim(), '_cacache'), { recursive: true });
  await symlink(join(stdout.trim(), '_cacache'), join(cache, '_cacache'));
  env = {
    ...process.env,
    ...RUN_MARK,
    PATH: programs,
    TMPDIR: folder,
    npm_config_cache: cache,
    npm_config_prefer_offline: 'true',
    QUORATE_BAO: await baoBinary(),
  };

  // The checkout as it stands, committed or not.
  const git = (...args: string[]): Promise<unknown> =>
    run('git', [
      `--git-dir=${repository}`,
      `--work-tree=${ROOT}`,
      '-c',
      'user.name=a',
      '-c',
      'user.email=a@b',
      ...args,
    ]);
  await run('git', ['init', '--quiet', '--bare', repository]);
  // It is cloned from the same disk, and gone in a minute: nobody gains from a small one.
  for (const setting of ['core.compression', 'pack.window'])
    await run('git', [`--git-dir=${repository}`, 'config', setting, '0']);
  await git('add', '--all');
  await git('commit', '--quiet', '--no-gpg-sign', '--message=x');
  source = `git+file://${repository}`;
});

afterAll(() => rm(folder, { recursive: true, force: true }));

describe('from its repository, without a compiler', () => {
  it('is installed for good by npm install --global, and runs a whole rehearsal by npx', async () => {
    const prefix = join(folder, 'prefix');
    // npm 12 wants to be told; older ones pass over what they do not know.
    const trusted = ['--allow-git=all', '--allow-scripts=quorate'];
    await run('npm', ['install', '--global', '--prefix', prefix, ...trusted, source], { env, cwd: folder });
    const installed = join(prefix, 'lib/node_modules/quorate');
    expect((await lstat(installed)).isDirectory()).toBe(true);
    expect((await run(join(prefix, 'bin/quorate'), ['--version'], { env })).stdout).toContain(version);

    // npx builds it from the repository in the same way, which takes half a minute: it is given what was built.
    await run('npm', ['pack', '--ignore-scripts', '--pack-destination', folder], { env, cwd: installed });
    const tarball = join(folder, `quorate-${version}.tgz`);
    const { stdout } = await run('npx', ['--yes', `file:${tarball}`, 'rehearse'], { env, cwd: folder });
    expect(stdout).toMatch(/REHEARSAL completed .*\n[^]*verified +yes/);
  }, 1_200_000);
});
