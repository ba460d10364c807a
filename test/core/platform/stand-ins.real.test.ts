// Servers: none
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { gnupgHome } from '../../support/gnupg.ts';
import { makeKeyPair, sealTo } from '../../support/pgp.ts';
import { folderOnEveryPlatform, withBusybox, withoutProc } from '../../support/platforms.ts';
import { isRunning, waitUntilSleeping } from '../../support/processes.ts';
import { errorCode, PROGRAM } from '../../support/quorate.ts';
import { openTerminal } from '../../support/terminal.ts';
import { waitUntil } from '../../support/wait.ts';

const SOURCE = join(import.meta.dirname, '../../../src');

/** The words that run a script, in which `load` imports a file of src/. */
const nodeWords = (script: string): string[] => [
  ...[process.execPath, '--input-type=module', '--eval'],
  `const load = (path) => import(${JSON.stringify(`${SOURCE}/`)} + path);\n${script}`,
];

function run([program = '', ...args]: readonly string[], cwd = '/') {
  return spawnSync(program, args, { cwd, encoding: 'utf8', env: { PATH: process.env['PATH'] } });
}

function runInTerminal([program = '', ...args]: readonly string[]) {
  return openTerminal(program, args);
}

describe('without /proc and /dev/shm', () => {
  let platform: readonly string[];
  beforeAll(async () => {
    platform = await withoutProc();
  });

  it('gpg is told the terminal on which to ask for the passphrase', async () => {
    const home = await gnupgHome();
    try {
      const { publicKey, privateKey } = await makeKeyPair('horse');
      const [key, message, pinentry] = [join(home.path, 'key'), join(home.path, 'message'), join(home.path, 'ask')];
      writeFileSync(key, privateKey);
      writeFileSync(message, await sealTo(publicKey, 'abc'));
      const answers = `*ttyname=*) echo "asked on \${line#*=}" >"\${line#*=}";; GETPIN) echo 'D horse';;`;
      const script = `echo OK; while read -r line; do case $line in ${answers} esac; echo OK; done`;
      writeFileSync(pinentry, `#!/bin/sh\n${script}\n`, { mode: 0o700 });
      writeFileSync(join(home.path, 'gpg-agent.conf'), `pinentry-program ${pinentry}\n`);
      await home.gpg('--import', key);
      const decrypt = `const { createGpgCli: gpg } = await load('core/programs/gpg.ts');
        const { createSubprocessRunner } = await load('core/programs/run.ts');
        const message = fs.readFileSync('${message}');
        const text = await gpg(createSubprocessRunner(process.env), process.env).decrypt(message, { home: '${home.path}' });
        console.log('decrypted', text.exposeText());`;
      const terminal = runInTerminal([...platform, ...nodeWords(decrypt)]);
      expect(await terminal.waitFor('decrypted abc')).toMatch(/asked on \/dev\/pts\/\d+/);
    } finally {
      await home.remove();
    }
  });

  it('a program in a terminal is known to get Ctrl-C directly, and is stopped with its children', async () => {
    const script = `const { isForegroundProcess } = await load('core/programs/process-group.ts');
      const { startChildProcessGroup } = await load('core/programs/child-process-group.ts');
      const command = ['sh', '-c', 'sleep 600 >/dev/null & echo $!; exec >&-; wait'];
      const job = await startChildProcessGroup({ command, env: process.env, cwd: '/', capture: 20 });
      const child = Buffer.from(await job.output).toString().trim();
      job.group.signal('SIGTERM');
      await job.ended;
      console.log('foreground ' + isForegroundProcess() + ', child ' + child + '.');
      setInterval(() => undefined, 1000);`;
    const terminal = runInTerminal([...platform, ...nodeWords(script)]);
    const [, foreground, child] = /foreground (\w+), child (\d+)\./.exec(await terminal.waitFor(/child \d+\./)) ?? [];
    expect(foreground).toBe('true');
    await waitUntil('the child has exited', () => !isRunning(Number(child)));
    terminal.kill();
  });

  it('a lock is held by a running process, but not by an earlier one with the same PID', async () => {
    const lock = join(await folderOnEveryPlatform(), 'lock');
    const script = `const { withFileLock, readLockState } = await load('core/files/file-lock.ts');
      fs.writeFileSync('${lock}.' + process.pid + '.1.aa', '');
      const options = { patience: 0, busy: () => new Error('busy') };
      const second = () => withFileLock('${lock}', options, async () => 'entered').catch(({ message }) => message);
      console.log(await withFileLock('${lock}', options, async () => await readLockState('${lock}') + ' ' + await second()));`;
    expect(run([...platform, ...nodeWords(script)]).stdout).toBe('held busy\n');
  });

  it("a killed run's secret files are removed without flock, and those in use are not", async () => {
    const base = await folderOnEveryPlatform();
    const left = join(base, 'quorate-exec-left');
    mkdirSync(left);
    writeFileSync(join(left, 'lock'), `${spawnSync('true').pid}\n`);
    utimesSync(left, 0, 0);
    const script = `const { PrivateFolder } = await load('credentials/private-temp-folder.ts');
      const until = async (isDone) => { while (!isDone()) await timers.promises.setTimeout(20); };
      const used = await PrivateFolder.make({ XDG_RUNTIME_DIR: '${base}' });
      await until(() => !fs.existsSync('${left}') && fs.statSync(used.path + '/lock', { throwIfNoEntry: false })?.size);
      fs.utimesSync(used.path, 0, 0);
      await PrivateFolder.make({ XDG_RUNTIME_DIR: '${base}' });
      await timers.promises.setTimeout(500);
      console.log(fs.existsSync(used.path));`;
    const { stdout, stderr } = run([...platform, 'timeout', '60', ...nodeWords(script)]);
    expect([stdout, existsSync(left)], stderr).toEqual(['true\n', false]);
  });

  it('masks are not written to standard output, which a shell may have captured', () => {
    const words = nodeWords(
      `console.log((await load('credentials/github-mask.ts')).chooseGithubMaskFileDescriptor({}) === 1);`,
    );
    expect([run(words).stdout, run([...platform, ...words]).stdout]).toEqual(['true\n', 'false\n']);
  });

  it('node boot refuses --exec before it reads its configuration, and takes a tmpfs in XDG_RUNTIME_DIR', async () => {
    const folder = await folderOnEveryPlatform();
    const boot = [process.execPath, ...PROGRAM, 'node', 'boot', 'treasury', '--exec', '--', 'true'];
    const refused = run([...platform, ...boot], folder);
    expect([errorCode(refused), refused.stderr]).toEqual(['file-missing', expect.stringContaining('XDG_RUNTIME_DIR')]);
    const handOver = `const { execWithShares, findWritableTmpfs } = await load('wallet/shares/exec-with-shares.ts');
      execWithShares('/bin/sh', ['-c', 'cat <&3'], Buffer.from('shares'), findWritableTmpfs(process.env), {});`;
    const withTmpfs = ['sh', '-c', 'mount -n -t tmpfs tmpfs "$0" && XDG_RUNTIME_DIR=$0 exec "$@"', folder];
    expect(run([...platform, ...withTmpfs, ...nodeWords(handOver)]).stdout).toBe('shares');
  });

  it('rehearse --stop deletes nothing if ps does not work either', async () => {
    const folder = await folderOnEveryPlatform();
    const peers = [
      { name: 'peer-1', address: 'https://127.0.0.1:1', pid: 2, config: join(folder, 'peer-1/server.hcl') },
    ];
    writeFileSync(
      join(folder, 'cluster.json'),
      JSON.stringify({ quorate: 'kept cluster', folder, peers, gnupgHomes: [] }),
    );
    const ended = run([
      ...(await withoutProc({ hasPs: false })),
      process.execPath,
      ...PROGRAM,
      'rehearse',
      '--stop',
      folder,
    ]);
    expect([errorCode(ended), readdirSync(folder)]).toEqual(['program-failed', ['cluster.json']]);
  });
});

it.each([
  ['busybox', withBusybox],
  ['bash', withoutProc],
])("with %s as sh, a killed quorate's program is terminated", async (_, createPlatform) => {
  const file = join(await folderOnEveryPlatform(), 'pid');
  const script = `const { startChildWatchdog } = await load('core/programs/kill-orphaned-child.ts');
    const { startChildProcessGroup } = await load('core/programs/child-process-group.ts');
    const command = ['sh', '-c', 'sleep 600 & echo $! >${file}; wait'];
    await (await startChildProcessGroup({ command, env: process.env, cwd: '/', guard: startChildWatchdog() })).ended;`;
  const [program = '', ...args] = [...(await createPlatform()), ...nodeWords(script)];
  const quorate = spawn(program, args, { stdio: 'ignore', detached: true });
  await waitUntil('the program runs', () => existsSync(file) && readFileSync(file, 'utf8').endsWith('\n'));
  const pid = Number(readFileSync(file, 'utf8'));
  await waitUntilSleeping(quorate.pid ?? 0);
  expect(isRunning(pid)).toBe(true);
  quorate.kill('SIGKILL');
  await once(quorate, 'exit');
  await waitUntil('the program has exited', () => !isRunning(pid));
});
