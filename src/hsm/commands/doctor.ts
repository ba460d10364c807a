import { join, resolve } from 'node:path';
import type { Context } from '../../cli/context.ts';
import { EXIT, type Exit, QuorateError, rethrowBug } from '../../core/errors.ts';
import { readText } from '../../core/files/files.ts';
import { type ServerUser, userOf } from '../access.ts';
import { checkConfig, overridingVariables, OWN_PLUGIN, type SealFound, settingsOf } from '../check-config.ts';
import { examinePluginFile, examineRunning, MIGRATION, tryPlugin } from '../examine-plugin.ts';
import { examineToken, type ExamineTools } from '../examine-token.ts';
import { type Finding, hasFault, ok, warning, toFindingJson } from '../../core/finding.ts';
import { environmentOf, type ServerConfig, serverSeal } from '../server-config.ts';
import { type Server, SERVERS } from '../stanza.ts';
import { readStoredSeal, type StoredSeal } from '../stored-seal.ts';
import { environmentSettings, type SealSettings } from '../kms/configuration.ts';
import { defineCommand } from '../../cli/command.ts';
import { findingLines } from '../../cli/finding-lines.ts';
import { readServerFiles, sealTools, serverEnvironment } from './config-files.ts';

const STORED_KEYS_CHECK = { code: 'stored-keys', subject: 'stored keys' };

/** ms for a library to start: the plugin gives it no more. */
const OPEN_TIMEOUT = 10_000;

/** `quorate hsm doctor`: everything between a server and its HSM, looked at in one go; 5 when something is wrong. */
export const command = defineCommand({
  arguments: [{ name: 'CONFIG', description: "the server's configuration file or folder" }],
  options: {
    server: {
      value: 'SERVER',
      choices: SERVERS,
      description: 'openbao (2.7 and later, default), openbao-2.6 (and before), or vault (Enterprise)',
    },
    user: { value: 'NAME', description: 'the user that the server runs as, to check file permissions' },
    credentials: { value: 'DIR', description: 'folder with the systemd credentials of the running server' },
  },
  examples: [
    {
      command: 'quorate hsm doctor /etc/openbao/openbao.hcl --user openbao',
      text: 'as root: check the library, token, PIN, key and plugin, and test encryption as the server would',
    },
    {
      command: 'quorate hsm doctor /etc/openbao/openbao.hcl --credentials /run/credentials/openbao.service',
      text: 'use the PIN that the server gets from systemd',
    },
  ],
  async run(context, values, [path = '']) {
    const server = SERVERS.find((one) => one === values.server) ?? 'openbao';
    const known = serverEnvironment(context, values.credentials);
    const config = await readServerFiles(context, path);
    // A seal can come from the environment alone.
    const named = known['BAO_SEAL_TYPE'] ?? known['VAULT_SEAL_TYPE'] ?? 'shamir';
    if (named === 'shamir' && config.seals.every(({ type }) => type === 'shamir'))
      return withoutSeal(context, config, path);
    const { findings: checked, found } = checkConfig(config, server, known);
    // What follows can take as long as an HSM does not answer.
    if (found.length > 0) {
      context.output.say(
        hasFault(checked) ? 'The configuration has errors.' : 'The configuration is valid. Checking its HSM ...',
      );
    }
    const findings: Finding[] = [...checked];
    const user = await serverUser(values.user);
    const isRoot = process.getuid?.() === 0;
    if (user !== undefined && !isRoot && process.getuid?.() !== user.uid) {
      findings.push(
        warning(
          'user',
          `only file permissions were checked for ${user.name}`,
          'Run this command as root to perform every check as that user.',
        ),
      );
    }
    const folder = config.pluginDirectory;
    const raft = known['BAO_RAFT_PATH'] ?? known['VAULT_RAFT_PATH'] ?? config.raftFolder;
    const stored = raft === undefined ? undefined : await storedUnder(found, resolve(context.cwd, raft), findings);
    const surroundings: Surroundings = { context, server, known, folder, user, as: isRoot ? user : undefined, stored };
    /** Faults of tokens that their seal opens without, or of seals that the server opens without. */
    const spared = new Set<Finding>();
    const isAlternative = found.filter(({ seal }) => !seal.disabled).length > 1;
    let opening = 0;
    for (const seal of found) {
      // A wrong PIN is tried once: another seal may have the same token.
      if (hasFault(findings) && !(isAlternative && !hasFault(checked) && !findings.some(isOfPin))) {
        if (!isAlternative) spared.clear();
        break;
      }
      const settings = settingsOf(seal, server, known);
      const examined = await examineSeal(seal, settings, surroundings, !hasFault(findings));
      const seen = [...examined.findings, ...(seal.seal.disabled || isAlternative ? [] : loneToken(settings))];
      findings.push(...seen);
      for (const one of examined.spared) spared.add(one);
      if (!hasFault(seen.filter((one) => !spared.has(one)))) opening += 1;
      else if (isAlternative) for (const one of seen) spared.add(one);
    }
    // Then no seal is left that opens without them.
    if (isAlternative && opening === 0) spared.clear();
    // To this seal, or away from it to unseal shares.
    const migrates =
      findings.some(({ code }) => code === MIGRATION) || (found.length > 0 && found.every(({ seal }) => seal.disabled));
    const opens = !migrates && !hasFault(findings.filter((one) => !spared.has(one)));
    const { paint } = context.output;
    context.output.result({ findings: findings.map(toFindingJson), opens }, () => [
      ...findingLines(findings, paint),
      '',
      !hasFault(findings)
        ? found.length === 0
          ? 'This server does not use an HSM.'
          : migrates
            ? paint.warn('The HSM is ready. After a restart, the server stays sealed until its seal is migrated.')
            : paint.good('The server can unseal with this configuration.')
        : opens
          ? paint.warn('The server can still unseal with its other tokens. Fix this before another one fails.')
          : paint.bad('The server would fail to start or to unseal.'),
    ]);
    return hasFault(findings) ? EXIT.unverified : EXIT.done;
  },
});

interface Surroundings {
  readonly context: Context;
  readonly server: Server;
  /** The server's environment. */
  readonly known: Readonly<Record<string, string | undefined>>;
  /** That the server has its plugins in. */
  readonly folder: string | undefined;
  readonly user: ServerUser | undefined;
  /** Whom libraries and plugins are run as. */
  readonly as: ServerUser | undefined;
  /** What the server has stored under its seal, where that is known. */
  readonly stored: StoredSeal | undefined;
}

/**
 * What a server with Raft storage on this machine has stored under its only seal. With several, nobody can tell which
 * of them it is under.
 * @param findings is told where that cannot be read.
 */
async function storedUnder(
  found: readonly SealFound[],
  folder: string,
  findings: Finding[],
): Promise<StoredSeal | undefined> {
  const [one, ...others] = found;
  if (one?.plugin === undefined || one.seal.disabled || others.length > 0) return undefined;
  try {
    return await readStoredSeal(folder);
  } catch (error) {
    rethrowBug(error);
    findings.push(
      warning(
        'storage',
        `cannot check whether the seal decrypts the server's stored keys: ${error.message}`,
        error.hint,
      ),
    );
    return undefined;
  }
}

/**
 * A seal from its tokens to its plugin, as the server would use it.
 * @param isWell whether nothing was wrong so far.
 * @returns also those of the findings that are about tokens that the seal opens without.
 */
async function examineSeal(
  found: SealFound,
  settings: SealSettings,
  { context, server, known, folder, user, as, stored }: Surroundings,
  isWell: boolean,
): Promise<{ readonly findings: readonly Finding[]; readonly spared: readonly Finding[] }> {
  const { seal, plugin } = found;
  const env = environmentOf(plugin, known);
  const { open } = sealTools(context, env, as);
  // As long as the server's own seal would wait.
  const patience = { timeout: settings.timeout * 1000, openTimeout: OPEN_TIMEOUT };
  const tools: ExamineTools = { env, user, open: (lib, options) => open(lib, { ...patience, ...options }) };
  const isOurs = seal.type === OWN_PLUGIN;
  const findings: Finding[] = isOurs ? [...overridingVariables(seal, environmentSettings(env))] : [];
  const own = isOurs ? undefined : serverSeal(seal, server);
  if (settings.tokens.length === 0 && plugin?.command === undefined) {
    findings.push(warning('plugin', `the plugin of seal "${seal.type}" was not tested: it is in an OCI image`));
  }
  const unwell: (readonly Finding[])[] = [];
  for (const token of settings.tokens) {
    const seen = await context.output.progress(`checking token "${token.name}"`, () => examineToken(token, tools, own));
    findings.push(...seen);
    if (hasFault(seen)) unwell.push(seen);
  }
  const spared = settings.tokens.length - unwell.length >= settings.threshold ? unwell.flat() : [];
  findings.push(...(await examinePluginFile(found, folder, user)));
  if (folder === undefined) return { findings, spared };
  // Before another is started, for the trial.
  if (plugin?.command !== undefined) findings.push(...examineRunning(join(folder, plugin.command)));
  const isOpening = !hasFault(findings.filter((one) => !spared.includes(one)));
  if (isWell && isOpening && findings.some(isOfPin)) {
    // The plugin would be the second to try a wrong PIN.
    findings.push(
      warning(
        STORED_KEYS_CHECK,
        "cannot check whether the other tokens decrypt the server's stored keys: the plugin is not started with a wrong PIN",
        'Correct the PIN, and run this again before you restart the server.',
      ),
    );
  } else if (isWell && isOpening) {
    const trial = { encrypts: spared.length === 0, stored };
    findings.push(
      ...(await context.output.progress('testing the plugin', () =>
        tryPlugin(found, folder, { env, user: as }, trial),
      )),
    );
  }
  return { findings, spared };
}

/** A server that people unseal has nothing that could be wrong here, if this is its whole configuration. */
function withoutSeal({ output }: Context, { hasStorage }: ServerConfig, path: string): Exit {
  if (!hasStorage) {
    throw new QuorateError('document-invalid', `${path} has neither a seal nor a storage stanza`, {
      hint: "Pass the file or folder from the server's -config option.",
    });
  }
  const findings = [ok('seal', 'no HSM: this server is unsealed with Shamir shares')];
  output.result({ findings: findings.map(toFindingJson), opens: null }, () => [
    ...findingLines(findings, output.paint),
    '',
    'To set up auto-unseal with an HSM: quorate hsm config',
  ]);
  return EXIT.done;
}

/** Whether a token may have counted a wrong PIN. */
const isOfPin = ({ error }: Finding): boolean => error?.startsWith('pin-') === true;

function loneToken({ tokens, threshold }: SealSettings): Finding[] {
  if (tokens.length === 1) {
    return [
      warning(
        'seal',
        'it has a single token: if that token is lost, the server cannot be unsealed, even with recovery key shares',
        'Back up its key to another HSM, or use several tokens (quorate hsm config --threshold). If you keep this token as one of them, you need a new stanza and a restart, but no migration. Afterwards run quorate rotate-root-key --auto-unseal and quorate rotate-keyring, and destroy old snapshots and disks, which this token alone can still decrypt.',
      ),
    ];
  }
  if (threshold < tokens.length || tokens.length === 0) return [];
  return [
    warning(
      'seal',
      `it needs all of its ${tokens.length} tokens: if one is lost, the server cannot be unsealed`,
      'Choose a lower threshold. This needs a new stanza and a restart, but no migration.',
    ),
  ];
}

async function serverUser(name: string | undefined): Promise<ServerUser | undefined> {
  if (name === undefined) return undefined;
  const user = userOf(name, await readText('/etc/passwd'), await readText('/etc/group'));
  if (user !== undefined) return user;
  throw new QuorateError('usage', 'there is no such user in /etc/passwd', {
    hint: 'Pass the name of a local user to --user.',
  });
}
