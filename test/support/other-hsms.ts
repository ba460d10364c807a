import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { atEnd } from './at-end.ts';
import { temporaryFolder } from './cluster.ts';
import { RUN_MARK } from './run-mark.ts';
import { SOFTHSM_MODULE } from './softhsm.ts';
import { waitUntil } from './wait.ts';

/*
 * PKCS#11 implementations that are not SoftHSM, each with its state, its daemon and its sockets in a folder of the test.
 * What a machine has of them comes with bin/setup --extended.
 */

/** One that runs. */
export interface OtherHsm {
  /** The library. */
  readonly module: string;
  readonly env: Readonly<Record<string, string>>;
  /** A command that runs another one where the daemon is to be seen; its working directory is the root. */
  readonly within: readonly string[];
  /** The label of a token that is ready; undefined where `hsm init` makes one. */
  readonly token: string | undefined;
}

interface HsmKind {
  readonly name: string;
  /** What is lacking here; undefined when it can run. */
  readonly absent: string | undefined;
  /** The keys that it makes for a seal. */
  readonly types: readonly ('aes' | 'rsa')[];
  /** @param pin for a token that has to be made by other means. */
  readonly start: (pin: string) => Promise<OtherHsm>;
}

const LIBRARIES = '/usr/lib/x86_64-linux-gnu';
const OPENCRYPTOKI = `${LIBRARIES}/opencryptoki/libopencryptoki.so.0`;
const TPM = `${LIBRARIES}/pkcs11/libtpm2_pkcs11.so`;
const NSS = `${LIBRARIES}/libsoftokn3.so`;
const KRYOPTIC = fileURLToPath(new URL('../../.setup/kryoptic.so', import.meta.url));
const PROXY = `${LIBRARIES}/p11-kit-proxy.so`;

/** What is not here of programs, by their names, and of files. */
function lacking(...wanted: readonly string[]): string | undefined {
  const places = ['/usr/bin', '/usr/sbin'];
  const missing = wanted.filter((one) =>
    one.startsWith('/') ? !existsSync(one) : !places.some((folder) => existsSync(join(folder, one))),
  );
  return missing.length === 0 ? undefined : `not installed here: ${missing.join(', ')}`;
}

const daemons: ChildProcess[] = [];

// Registered with the file: what is registered while a test runs never runs.
atEnd(() => {
  for (const one of daemons.splice(0)) one.kill('SIGKILL');
});

function daemon(command: string, args: readonly string[], env: Readonly<Record<string, string>> = {}): number {
  const { PATH = '' } = process.env;
  const child = spawn(command, args, { stdio: 'ignore', env: { PATH, ...RUN_MARK, ...env } });
  daemons.push(child);
  return child.pid ?? 0;
}

const reached = (path: string): Promise<unknown> => waitUntil(`${path} is there`, () => existsSync(path));

/** Its folders, its socket and its memory have fixed places, so the daemon gets file systems of its own there, which end with it. */
async function startOpencryptoki(): Promise<OtherHsm> {
  const folder = await temporaryFolder();
  const configuration = join(folder, 'opencryptoki.conf');
  await writeFile(configuration, 'version opencryptoki-3.1\nslot 0\n{\nstdll = libpkcs11_sw.so\n}\n');
  const script = `set -e
own() {
  mkdir -p "$1"
  mount -t tmpfs -o mode=755 none "$1"
}
for one in /var/lib/opencryptoki /var/log/opencryptoki /run; do own "$one"; done
# The files of the tests may be in /dev/shm.
mkdir /run/tests
mount --bind "$2" /run/tests
own /dev/shm
mkdir -p "$2"
mount --bind /run/tests "$2"
mkdir -p /run/lock/opencryptoki/swtok /var/lib/opencryptoki/swtok/TOK_OBJ
chgrp -R pkcs11 /run/lock/opencryptoki /var/lib/opencryptoki /var/log/opencryptoki
chmod -R 770 /run/lock/opencryptoki /var/lib/opencryptoki /var/log/opencryptoki
mount --bind "$1" /etc/opencryptoki/opencryptoki.conf
exec pkcsslotd -f`;
  const pid = daemon('unshare', ['--mount', '--ipc', 'sh', '-c', script, 'sh', configuration, tmpdir()]).toString();
  await reached(`/proc/${pid}/root/run/pkcsslotd.socket`);
  return {
    module: OPENCRYPTOKI,
    env: {},
    within: ['nsenter', '--mount', '--ipc', '--target', pid, '--'],
    token: undefined,
  };
}

/** A software TPM behind a resource manager, as the kernel is one for a real TPM, on a D-Bus that is the test's own. */
async function startTpm(): Promise<OtherHsm> {
  const folder = await temporaryFolder();
  const [socket, bus, store] = [join(folder, 'tpm'), join(folder, 'bus'), join(folder, 'store')];
  await mkdir(store);
  const state = ['--tpm2', '--tpmstate', `dir=${folder}`, '--flags', 'not-need-init,startup-clear'];
  const sockets = ['--server', `type=unixio,path=${socket}`, '--ctrl', `type=unixio,path=${socket}.ctrl`];
  daemon('swtpm', ['socket', ...state, ...sockets]);
  daemon('dbus-daemon', ['--session', `--address=unix:path=${bus}`, '--nofork', '--nopidfile']);
  await Promise.all([reached(socket), reached(bus)]);
  const env = { DBUS_SESSION_BUS_ADDRESS: `unix:path=${bus}` };
  daemon('tpm2-abrmd', ['--session', '--allow-root', `--tcti=swtpm:path=${socket}`], env);
  const owner = ['--session', '--print-reply', '--dest=org.freedesktop.DBus', '/org/freedesktop/DBus'];
  const question = [...owner, 'org.freedesktop.DBus.NameHasOwner', 'string:com.intel.tss2.Tabrmd'];
  await waitUntil('the resource manager of the TPM answers', () =>
    spawnSync('dbus-send', question, { env: { ...process.env, ...env }, encoding: 'utf8' }).stdout.includes('true'),
  );
  return {
    module: TPM,
    env: { ...env, TPM2_PKCS11_STORE: store, TPM2_PKCS11_TCTI: 'tabrmd:bus_type=session' },
    within: [],
    token: undefined,
  };
}

async function startNss(pin: string): Promise<OtherHsm> {
  const folder = await temporaryFolder();
  const file = join(folder, 'pin');
  await writeFile(file, pin, { mode: 0o600 });
  execFileSync('certutil', ['-N', '-d', `sql:${folder}`, '-f', file]);
  const parameters = `configdir='sql:${folder}' certPrefix='' keyPrefix='' secmod='secmod.db' flags=`;
  return { module: NSS, env: { QUORATE_PKCS11_PARAMETERS: parameters }, within: [], token: 'NSS Certificate DB' };
}

async function startKryoptic(): Promise<OtherHsm> {
  const folder = await temporaryFolder();
  const configuration = join(folder, 'kryoptic.toml');
  await writeFile(configuration, `[[slots]]\nslot = 1\ndbtype = "sqlite"\ndbargs = "${join(folder, 'token.sql')}"\n`);
  return { module: KRYOPTIC, env: { KRYOPTIC_CONF: configuration }, within: [], token: undefined };
}

/** All that is registered on this machine, behind one library. Of SoftHSM it sees the folder that the environment names. */
async function startProxy(): Promise<OtherHsm> {
  const folder = await temporaryFolder();
  const configuration = join(folder, 'softhsm2.conf');
  await mkdir(join(folder, 'tokens'));
  await writeFile(configuration, `directories.tokendir = ${join(folder, 'tokens')}\nobjectstore.backend = file\n`);
  // The TPM's library is registered as well, and would look for a TPM and a store of this machine.
  const env = { SOFTHSM2_CONF: configuration, TPM2_PKCS11_STORE: folder, TPM2_PKCS11_TCTI: 'none' };
  return { module: PROXY, env, within: [], token: undefined };
}

const mayUnshare = (): string | undefined =>
  spawnSync('unshare', ['--mount', '--ipc', 'true']).status === 0
    ? undefined
    : 'this user may not give its daemon folders of its own (root can)';

export const OTHER_HSMS: readonly HsmKind[] = [
  {
    name: 'openCryptoki',
    absent: lacking('pkcsslotd', OPENCRYPTOKI) ?? mayUnshare(),
    types: ['rsa'],
    start: startOpencryptoki,
  },
  {
    name: 'a TPM',
    absent: lacking('swtpm', 'tpm2-abrmd', 'dbus-daemon', TPM),
    types: ['rsa'],
    start: startTpm,
  },
  { name: 'NSS', absent: lacking('certutil', NSS), types: ['aes', 'rsa'], start: startNss },
  { name: 'Kryoptic', absent: lacking(KRYOPTIC), types: ['aes', 'rsa'], start: startKryoptic },
  {
    name: "p11-kit's proxy",
    absent: lacking(PROXY, SOFTHSM_MODULE, '/usr/share/p11-kit/modules/softhsm2.module'),
    types: ['aes'],
    start: startProxy,
  },
];
