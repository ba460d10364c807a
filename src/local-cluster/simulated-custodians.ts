import { omitUndefined } from '../core/omit-undefined.ts';
import { createHash } from 'node:crypto';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { tmpdir } from 'node:os';
import { QuorateError } from '../core/errors.ts';
import { readTextFile } from '../core/files/files.ts';
import { MAX_SOCKET_PATH_BYTES } from '../core/platform/system.ts';
import type { SubprocessRunner } from '../core/programs/run.ts';
import { CleanupWatchdog } from './cleanup-watchdog.ts';

const KEYGEN_TIMEOUT_MS = 60_000;

/** A made-up person with real keys, which have no passphrase: for rehearsals and tests only. */
export interface SimulatedCustodian {
  readonly name: string;
  /** The person's own folder: the files named below are in it. */
  readonly folder: string;
  /** Holds the OpenPGP secret key; name it in GNUPGHOME. */
  readonly gnupgHome: string;
  /** The OpenPGP public key, armoured. */
  readonly pgpFile: string;
  /** 40 upper-case hexadecimal digits. */
  readonly fingerprint: string;
  readonly sshKeyFile: string;
  readonly sshPublicFile: string;
  /** `SHA256:` and 43 base64 characters, as `ssh-keygen -l` prints it. */
  readonly sshFingerprint: string;
}

export function getSimulatedCustodian(people: readonly SimulatedCustodian[], name: string): SimulatedCustodian {
  const found = people.find((one) => one.name === name);
  if (found === undefined) throw new QuorateError('bug', `the rehearsal has no person called ${name}`);
  return found;
}

export interface SimulatedCustodians {
  readonly people: readonly SimulatedCustodian[];
  readonly gnupgHomes: readonly string[];
  /** Ends their gpg-agents and deletes their GnuPG homes. Call it even when this process is about to end. */
  readonly cleanUp: () => Promise<void>;
  /** Ends their gpg-agents, and leaves the homes that are in the folder: their owners can still decrypt. */
  readonly leave: () => Promise<void>;
  /** Lets the homes live when this process ends; `ThrowawayCluster.keep` must know them then. */
  readonly keep: () => Promise<void>;
}

interface CustodiansOptions {
  /** Made when it is not there; each person gets a folder in it. */
  readonly folder: string;
  /** Letters, digits, dots and dashes. */
  readonly names: readonly string[];
  readonly run: SubprocessRunner;
  readonly signal?: AbortSignal;
}

/**
 * Makes people with an OpenPGP key (Ed25519 and Curve25519, never expiring) and an SSH key (Ed25519) each. Should this
 * process die, their agents and GnuPG homes go too.
 * @throws QuorateError `program-missing` (gpg, ssh-keygen), `program-failed`, `cancelled`; nothing runs on then.
 */
export async function createSimulatedCustodians(options: CustodiansOptions): Promise<SimulatedCustodians> {
  const watchdog = await CleanupWatchdog.start();
  const gnupgHomes: string[] = [];
  const cleanUp = async (): Promise<void> => {
    await Promise.all(gnupgHomes.map((home) => removeGnupgHome(home, options.run)));
    await watchdog.release();
  };
  const leave = async (): Promise<void> => {
    const end = (home: string): Promise<void> =>
      home.startsWith(`${options.folder}/`) ? endAgents(home, options.run) : removeGnupgHome(home, options.run);
    await Promise.all(gnupgHomes.map(end));
    await watchdog.release();
  };
  const made = await Promise.allSettled(
    options.names.map(async (name) => {
      const folder = join(options.folder, name);
      await mkdir(folder, { recursive: true, mode: 0o700 });
      const home = await makeHome(folder);
      gnupgHomes.push(home);
      await watchdog.guardHome(home);
      return makeKeys(name, folder, home, options);
    }),
  );
  const failed = made.find((one) => one.status === 'rejected');
  if (failed !== undefined) {
    await cleanUp();
    throw failed.reason;
  }
  const people = made.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  return { people, gnupgHomes, cleanUp, leave, keep: () => watchdog.release() };
}

async function makeKeys(
  name: string,
  folder: string,
  gnupgHome: string,
  options: CustodiansOptions,
): Promise<SimulatedCustodian> {
  const run = (program: string, args: readonly string[], stdin?: string) =>
    options.run({
      program,
      args,
      env: { GNUPGHOME: gnupgHome },
      timeout: KEYGEN_TIMEOUT_MS,
      ...(stdin === undefined ? {} : { stdin: new TextEncoder().encode(stdin) }),
      ...omitUndefined({ signal: options.signal }),
    });

  await run('gpg', ['--batch', '--quiet', '--generate-key'], keyParameters(name));
  const listing = new TextDecoder().decode((await run('gpg', ['--batch', '--with-colons', '--list-keys'])).stdout);
  const fingerprint = /^fpr:(?:[^:]*:){8}([0-9A-F]{40}):/m.exec(listing)?.[1];
  if (fingerprint === undefined) throw new QuorateError('program-failed', `gpg created no key for ${name}`);
  const pgpFile = join(folder, 'pgp.asc');
  const exported = await run('gpg', ['--batch', '--armor', '--export', fingerprint]);
  await writeFile(pgpFile, exported.stdout, { flag: 'wx' });

  const sshKeyFile = join(folder, 'ssh');
  const sshPublicFile = `${sshKeyFile}.pub`;
  await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-C', name, '-f', sshKeyFile]);
  const sshFingerprint = fingerprintOf(await readTextFile(sshPublicFile));
  return { name, folder, gnupgHome, pgpFile, fingerprint, sshKeyFile, sshPublicFile, sshFingerprint };
}

/** GnuPG's unattended key generation (doc/DETAILS of GnuPG 2.2): a signing key and a subkey for encryption. */
function keyParameters(name: string): string {
  return [
    'Key-Type: eddsa',
    'Key-Curve: ed25519',
    'Key-Usage: sign',
    'Subkey-Type: ecdh',
    'Subkey-Curve: cv25519',
    'Subkey-Usage: encrypt',
    `Name-Real: ${name}`,
    `Name-Email: ${name.toLowerCase()}@rehearsal.invalid`,
    'Expire-Date: 0',
    '%no-protection',
    '%commit',
    '',
  ].join('\n');
}

/** OpenSSH's fingerprint: SHA-256 over the key's blob, base64 without padding. */
function fingerprintOf(publicKey: string): string {
  const blob = Buffer.from(publicKey.split(' ')[1] ?? '', 'base64');
  return `SHA256:${createHash('sha256').update(blob).digest('base64').replaceAll('=', '')}`;
}

const PREFIX = 'quorate-gpg-';

/** GnuPG uses one byte less than the system allows. */
const MAX_GNUPG_SOCKET_BYTES = MAX_SOCKET_PATH_BYTES - 1;
/** The longest name that gpg-agent puts in a home. */
const LONGEST_SOCKET = '/S.gpg-agent.browser';

/** Makes `folder`/gnupg, or a folder with a short path in the system's temporary one when that path is too long. */
async function makeHome(folder: string): Promise<string> {
  const home = join(folder, 'gnupg');
  if (Buffer.byteLength(home + LONGEST_SOCKET) > MAX_GNUPG_SOCKET_BYTES) return mkdtemp(join(tmpdir(), PREFIX));
  await mkdir(home, { mode: 0o700 });
  return home;
}

/** Whether `home` is in `folder`, or has the name of those that `makeHome` puts elsewhere. */
export function isRehearsalGnupgHome(home: string, folder: string): boolean {
  return home.startsWith(`${folder}/`) || basename(home).startsWith(PREFIX);
}

export async function removeGnupgHome(home: string, run: SubprocessRunner): Promise<void> {
  await endAgents(home, run);
  await rm(home, { recursive: true, force: true });
}

async function endAgents(home: string, run: SubprocessRunner): Promise<void> {
  const ended = run({
    program: 'gpgconf',
    args: ['--homedir', home, '--kill', 'all'],
    statuses: 'any',
    timeout: 10_000,
  });
  // Without gpgconf no agent was started; and an agent ends by itself when its home is gone.
  await ended.catch(() => undefined);
}
