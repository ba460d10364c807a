import { defined } from '../core/defined.ts';
import { createHash, randomBytes } from 'node:crypto';
import { dirname, join } from 'node:path';
import { readFile, realpath } from 'node:fs/promises';
import { rethrowBug } from '../core/errors.ts';
import { fault, type Finding, hasFault, ok, warning } from '../core/finding.ts';
import { listCommandLines } from '../core/platform/processes.ts';
import { KmsPlugin } from './kms/client.ts';
import { factsOf, may, type ServerUser } from './access.ts';
import { PLUGIN_FILE } from './kms/install.ts';
import type { SealFound } from './check-config.ts';
import { type SealState, stateIn } from './kms/title.ts';
import type { StoredSeal } from './stored-seal.ts';

const ROUND_TRIP_CHECK = { code: 'round-trip', subject: 'round trip' };
const STORED_KEYS_CHECK = { code: 'stored-keys', subject: 'stored keys' };
const PLUGIN_LOG_CHECK = { code: 'plugin-log', subject: 'plugin log' };

/** What a plugin is started with. */
interface PluginStart {
  /** See `environmentOf`. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Whom it runs as, where whoever starts it is root. */
  readonly user: ServerUser | undefined;
}

const OTHERS_WRITE = 0o022;
const TIMEOUT = 60_000;

/** Looks at the plugin's folder and file as the server does before it starts it; nothing is started. */
export async function examinePluginFile(
  { plugin }: SealFound,
  folder: string | undefined,
  user: ServerUser | undefined,
): Promise<readonly Finding[]> {
  if (plugin?.command === undefined || folder === undefined) return [];
  const path = join(folder, plugin.command);
  const [around, file] = [await factsOf(folder), await factsOf(path)];
  if (around === undefined)
    return [fault('plugin', `the folder ${folder} does not exist`, 'Create it, owned by root, with mode 755.')];
  if (file === undefined) {
    const isForeign = !plugin.command.startsWith(PLUGIN_FILE);
    const install = isForeign
      ? "This is not quorate's plugin. Follow its own installation instructions."
      : `quorate hsm plugin install --dir ${folder}`;
    return [fault('plugin', `${path} does not exist`, install)];
  }
  const findings: Finding[] = [];
  const real = await realpath(path);
  if (dirname(real) !== (await realpath(folder))) {
    // "cannot execute files outside of configured plugin directory" (OpenBao 2.7.2)
    findings.push(
      fault(
        'plugin',
        `${path} is a link to ${real}: the server does not run files outside plugin_directory`,
        'Replace the link with the file itself.',
      ),
    );
  }
  for (const [name, one] of [
    [folder, around],
    [path, file],
  ] as const) {
    if ((one.mode & OTHERS_WRITE) !== 0) {
      findings.push(fault('plugin', `${name} is writable by users other than its owner`, `chmod go-w ${name}`));
    }
    if (user !== undefined && one.uid === user.uid && user.uid !== 0) {
      findings.push(warning('plugin', `${user.name} owns ${name}, and could modify it`, `chown root ${name}`));
    }
    if (user !== undefined && !(may('execute', one, user) && may('read', one, user))) {
      findings.push(fault('plugin', `${user.name} cannot read and execute ${name}`, `chmod 755 ${name}`));
    }
  }
  if ((file.mode & 0o111) === 0) findings.push(fault('plugin', `${path} is not executable`, `chmod 755 ${path}`));
  const is = createHash('sha256')
    .update(await readFile(path))
    .digest('hex');
  if (is !== plugin.sha256?.toLowerCase()) {
    findings.push(
      fault(
        'plugin',
        `the SHA-256 of ${path} does not match sha256sum`,
        `If it is the right file, set sha256sum = "${is}"`,
      ),
    );
  }
  return hasFault(findings) ? findings : [...findings, ok('plugin', `${path} has the configured SHA-256`)];
}

/** What a plugin is tried with. */
export interface PluginTrial {
  /** Whether all tokens are there, which an encryption may need. */
  readonly encrypts: boolean;
  /** What the server has to decrypt at its next start, where that is known. */
  readonly stored: StoredSeal | undefined;
}

/**
 * Starts the plugin as the server does, and has it encrypt and decrypt. It logs in to the tokens: only for PINs that are
 * known to be right.
 */
export async function tryPlugin(
  { seal, plugin }: SealFound,
  folder: string,
  { env, user }: PluginStart,
  { encrypts, stored }: PluginTrial,
): Promise<readonly Finding[]> {
  if (plugin?.command === undefined || (!encrypts && stored === undefined)) return [];
  let process: KmsPlugin | undefined;
  try {
    process = await KmsPlugin.launch({
      command: join(folder, plugin.command),
      args: plugin.args,
      env,
      ...defined({ sha256: plugin.sha256, user }),
      timeout: TIMEOUT,
    });
    await process.setConfig(Object.fromEntries(seal.settings));
    const type = await process.type();
    const tried = encrypts ? await goRound(process, type) : undefined;
    if (tried?.severity === 'error') return [tried];
    const opened = await tryStored(process, type, stored);
    const said = logged(process);
    const ended = await process.stop();
    process = undefined;
    return [
      ...(tried === undefined ? [] : [tried]),
      ...opened,
      ...said,
      ...(ended ? [] : [warning(ROUND_TRIP_CHECK, 'the plugin did not terminate when asked to, and was killed')]),
    ];
  } catch (error) {
    rethrowBug(error);
    return [fault(ROUND_TRIP_CHECK, error.message, error.hint), ...(process === undefined ? [] : logged(process))];
  } finally {
    // One that is killed leaves its folder behind.
    await process?.stop();
  }
}

async function goRound(plugin: KmsPlugin, type: string): Promise<Finding> {
  const plaintext = new Uint8Array(randomBytes(32));
  const start = performance.now();
  const back = await plugin.decrypt(await plugin.encrypt(plaintext));
  const took = (performance.now() - start).toFixed(0);
  return Buffer.compare(back, plaintext) === 0
    ? ok(ROUND_TRIP_CHECK, `the plugin (type ${type}) encrypted and decrypted in ${took} ms`)
    : fault(ROUND_TRIP_CHECK, 'the plugin could not decrypt its own ciphertext');
}

/** What a finding is about that says that the server needs a migration before this seal opens it. */
export const MIGRATION = 'migration';

/** A good token with a good key may still be another one than what the server has stored was encrypted with. */
async function tryStored(plugin: KmsPlugin, type: string, stored: StoredSeal | undefined): Promise<readonly Finding[]> {
  if (stored === undefined) return [];
  if (stored.type !== type) {
    const under = stored.type === 'shamir' ? 'a Shamir seal' : `a seal of type ${stored.type}`;
    return [
      warning(
        MIGRATION,
        `this server still uses ${under}: after a restart with this configuration, it stays sealed until it is migrated`,
        'quorate ceremony new migrate-seal',
      ),
    ];
  }
  if (stored.blobs.length === 0) return [];
  try {
    for (const blob of stored.blobs) (await plugin.decrypt(blob)).fill(0);
    return [ok(STORED_KEYS_CHECK, "the plugin decrypts the server's stored keys")];
  } catch (error) {
    rethrowBug(error);
    return [
      fault(
        STORED_KEYS_CHECK,
        `the plugin cannot decrypt the server's stored keys: ${error.message}`,
        'If the server is still unsealed, do not restart or seal it. Restore the token or key named here, or the seal stanza that the server was started with.',
      ),
    ];
  }
}

function logged({ log }: KmsPlugin): Finding[] {
  return log
    .filter(({ level }) => level === 'warn' || level === 'error')
    .map(({ message }) => warning(PLUGIN_LOG_CHECK, message));
}

/**
 * What the processes of the plugin `program` that run on this machine say of their seal; nothing where none runs. It is
 * what each server's plugin has seen since its start, by its title: no proof, but the only word from the server's side.
 */
export function examineRunning(program: string): readonly Finding[] {
  const commandLines = listCommandLines();
  if (commandLines === undefined)
    return [warning('running', 'cannot list processes, so running plugins were not checked')];
  return commandLines.flatMap(({ pid, text }) => {
    const state = stateIn(text, program);
    return state === undefined ? [] : findingsOf(pid, state);
  });
}

function findingsOf(pid: number, { missing, away }: SealState): Finding[] {
  const who = `the running plugin (process ${pid})`;
  if (missing.length + away.length === 0) return [ok('running', `${who} has all tokens`)];
  return [
    ...(missing.length === 0
      ? []
      : [
          warning(
            'running',
            `${who} is degraded: the server's stored keys were encrypted without ${missing.join(', ')}`,
            'Once all tokens respond, restart the peers one at a time: the active node re-encrypts the stored keys when it is unsealed.',
          ),
        ]),
    ...(away.length === 0 ? [] : [warning('running', `${who} gets no response from ${away.join(', ')}`)]),
  ];
}
