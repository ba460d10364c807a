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

/** A simulated person with real keys that have no passphrase. For rehearsals and tests only. */
export interface SimulatedCustodian {
  readonly name: string;
  /** The person's folder, which contains the files below. */
  readonly folder: string;
  /** The GNUPGHOME that holds the OpenPGP secret key. */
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
  /** Stops the gpg-agents and deletes the GnuPG homes. Call it even if this process is about to exit. */
  readonly cleanUp: () => Promise<void>;
  /** Stops the gpg-agents, but keeps the homes that are inside the folder, so that their owners can still decrypt. */
  readonly leave: () => Promise<void>;
  /** Keeps the homes after this process exits. They must then be passed to `ThrowawayCluster.keep`. */
  readonly keep: () => Promise<void>;
}

interface CustodiansOptions {
  /** Created if missing. Each person gets a subfolder. */
  readonly folder: string;
  /** Letters, digits, dots and dashes. */
  readonly names: readonly string[];
  readonly run: SubprocessRunner;
  readonly signal?: AbortSignal;
}

/**
 * Creates simulated people, each with an OpenPGP key (Ed25519 and Curve25519, no expiry) and an SSH key (Ed25519). If
 * this process dies, their agents are stopped and their GnuPG homes removed.
 * @throws QuorateError `program-missing` (gpg, ssh-keygen), `program-failed`, `cancelled`; no process is left running.
 */
export async function createSimulatedCustodians(options: CustodiansOptions): Promise<SimulatedCustodians> {
  const watchdog = await CleanupWatchdog.start();
  const gnupgHomes: string[] = [];
  const cleanUp = async (): Promise<void> => {
    await Promise.all(gnupgHomes.map((home) => removeGnupgHome(home, options.run)));
    await watchdog.release();
  };
  const leave = async (): Promise<void> => {
    const releaseHome = (home: string): Promise<void> =>
      home.startsWith(`${options.folder}/`) ? stopGpgAgents(home, options.run) : removeGnupgHome(home, options.run);
    await Promise.all(gnupgHomes.map(releaseHome));
    await watchdog.release();
  };
  const results = await Promise.allSettled(
    options.names.map(async (name) => {
      const folder = join(options.folder, name);
      await mkdir(folder, { recursive: true, mode: 0o700 });
      const home = await createGnupgHome(folder);
      gnupgHomes.push(home);
      await watchdog.guardHome(home);
      return generateKeys(name, folder, home, options);
    }),
  );
  const failed = results.find((one) => one.status === 'rejected');
  if (failed !== undefined) {
    await cleanUp();
    throw failed.reason;
  }
  const people = results.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
  return { people, gnupgHomes, cleanUp, leave, keep: () => watchdog.release() };
}

async function generateKeys(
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

  await run('gpg', ['--batch', '--quiet', '--generate-key'], renderKeyParameters(name));
  const listing = new TextDecoder().decode((await run('gpg', ['--batch', '--with-colons', '--list-keys'])).stdout);
  const fingerprint = /^fpr:(?:[^:]*:){8}([0-9A-F]{40}):/m.exec(listing)?.[1];
  if (fingerprint === undefined) throw new QuorateError('program-failed', `gpg created no key for ${name}`);
  const pgpFile = join(folder, 'pgp.asc');
  const exported = await run('gpg', ['--batch', '--armor', '--export', fingerprint]);
  await writeFile(pgpFile, exported.stdout, { flag: 'wx' });

  const sshKeyFile = join(folder, 'ssh');
  const sshPublicFile = `${sshKeyFile}.pub`;
  await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-C', name, '-f', sshKeyFile]);
  const sshFingerprint = computeSshFingerprint(await readTextFile(sshPublicFile));
  return { name, folder, gnupgHome, pgpFile, fingerprint, sshKeyFile, sshPublicFile, sshFingerprint };
}

/**
 * Returns the parameters for unattended key generation (doc/DETAILS of GnuPG 2.2): a signing key and an encryption
 * subkey.
 */
function renderKeyParameters(name: string): string {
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

/** Computes OpenSSH's fingerprint: the SHA-256 of the key blob, in base64 without padding. */
function computeSshFingerprint(publicKey: string): string {
  const blob = Buffer.from(publicKey.split(' ')[1] ?? '', 'base64');
  return `SHA256:${createHash('sha256').update(blob).digest('base64').replaceAll('=', '')}`;
}

const TEMP_HOME_PREFIX = 'quorate-gpg-';

/** GnuPG uses one byte less than the system allows. */
const MAX_GNUPG_SOCKET_BYTES = MAX_SOCKET_PATH_BYTES - 1;
/** The longest socket name that gpg-agent creates in a home. */
const LONGEST_SOCKET_NAME = '/S.gpg-agent.browser';

/** Creates `folder`/gnupg, or a home in the system's temporary folder if that path is too long for a socket. */
async function createGnupgHome(folder: string): Promise<string> {
  const home = join(folder, 'gnupg');
  if (Buffer.byteLength(home + LONGEST_SOCKET_NAME) > MAX_GNUPG_SOCKET_BYTES)
    return mkdtemp(join(tmpdir(), TEMP_HOME_PREFIX));
  await mkdir(home, { mode: 0o700 });
  return home;
}

/** Reports whether `home` is inside `folder`, or is named like the temporary homes that `createGnupgHome` creates. */
export function isRehearsalGnupgHome(home: string, folder: string): boolean {
  return home.startsWith(`${folder}/`) || basename(home).startsWith(TEMP_HOME_PREFIX);
}

export async function removeGnupgHome(home: string, run: SubprocessRunner): Promise<void> {
  await stopGpgAgents(home, run);
  await rm(home, { recursive: true, force: true });
}

async function stopGpgAgents(home: string, run: SubprocessRunner): Promise<void> {
  const killResult = run({
    program: 'gpgconf',
    args: ['--homedir', home, '--kill', 'all'],
    statuses: 'any',
    timeout: 10_000,
  });
  // Without gpgconf, no agent was started. An agent also exits by itself once its home is removed.
  await killResult.catch(() => undefined);
}
