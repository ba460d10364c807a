import { spawnSync } from 'node:child_process';
import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { ARM64_LIBRARIES, ARM64_NODE, UNSHARE } from '../needs.ts';
import { temporaryFolder } from './cluster.ts';

/* Stand-ins for other platforms. Each returns the words that run a command there. */

/** Not in TMPDIR, which may be below /dev/shm. */
export const folderOnEveryPlatform = (): Promise<string> => temporaryFolder('/tmp');

const locate = (program: string): string =>
  realpathSync(spawnSync('sh', ['-c', 'command -v "$0"', program], { encoding: 'utf8' }).stdout.trim());

function writeProgram(path: string, script: string): string {
  writeFileSync(path, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return path;
}

const inNamespace = (mounts: readonly string[]): string[] => [
  ...UNSHARE,
  ...['sh', '-ec', `${mounts.join('\n')}\nexec "$@"`, 'sh'],
];

/** Returns a program that runs Node for arm64 under qemu-user. */
export async function arm64Node(): Promise<string> {
  const script = `exec ${locate('qemu-aarch64')} -L ${ARM64_LIBRARIES} '${ARM64_NODE}' "$@"`;
  return writeProgram(join(await temporaryFolder(), 'node'), script);
}

/** As Alpine: busybox is `/bin/sh`, and its tools come first on PATH. */
export async function withBusybox(): Promise<string[]> {
  const [folder, busybox] = [await temporaryFolder(), locate('busybox')];
  const tools = spawnSync(busybox, ['--list'], { encoding: 'utf8' }).stdout.trim().split('\n');
  for (const tool of tools) symlinkSync(busybox, join(folder, tool));
  const path = `${folder}${delimiter}${process.env['PATH'] ?? ''}`;
  return [...inNamespace([`mount --bind ${busybox} ${realpathSync('/bin/sh')}`]), 'env', `PATH=${path}`];
}

/**
 * As macOS: no `/proc`, no `/dev/shm` and no `flock`, and bash is `/bin/sh`.
 * @param hasPs whether ps and lsof work. Those of Linux read `/proc`, so they alone get to see it.
 */
export async function withoutProc({ hasPs = true } = {}): Promise<string[]> {
  const folder = await folderOnEveryPlatform();
  const dev = join(folder, 'dev');
  mkdirSync(join(dev, 'pts'), { recursive: true });
  const devices = ['null', 'zero', 'random', 'urandom', 'tty'].map((name) => {
    writeFileSync(join(dev, name), '');
    return `mount --bind /dev/${name} ${dev}/${name}`;
  });
  const tools = (hasPs ? ['ps', 'lsof'] : []).map((name) => {
    const tool = locate(name);
    const script = `exec unshare --mount sh -c 'umount -n /proc ${tool} && exec ${tool} "$@"' sh "$@"`;
    return `mount --bind ${writeProgram(join(folder, name), script)} ${tool}`;
  });
  return inNamespace([
    ...tools,
    `mount --bind ${locate('bash')} ${realpathSync('/bin/sh')}`,
    `mount --bind /dev/null ${locate('flock')}`,
    ...devices,
    `mount --rbind /dev/pts ${dev}/pts`,
    `mount --rbind ${dev} /dev`,
    'mount -t tmpfs tmpfs /proc',
  ]);
}
