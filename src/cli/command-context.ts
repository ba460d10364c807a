import { homedir } from 'node:os';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { AuthSettings } from '../config/auth-methods.ts';
import type { Config, CeremonyPolicy } from '../config/config.ts';
import type { ConfigDraft } from './connect-cluster/draft-quorate-yaml.ts';
import type { OpenPgp } from '../core/openpgp/openpgp.ts';
import type { ChildProcessGroup, ChildProcessGroupOptions } from '../core/programs/child-process-group.ts';
import type { ExternalPrograms } from '../core/programs/external-programs.ts';
import type { SignalInterceptor } from './process-hardening.ts';
import type { SecretOutput } from './terminal/secret-output.ts';
import type { OutputFormat, CommandOutput, Prompts } from './terminal/terminal.ts';
import { isQuorateError } from '../core/errors.ts';
import type { Secret } from '../core/secret.ts';
import type { CachedLogin } from '../vault/auth/cached-login.ts';
import { MAX_PASSWORD_ATTEMPTS, type LoginEnvironment } from '../vault/auth/auth-method.ts';
import type { ClusterLoginResult, LoginResult } from '../vault/auth/login-request.ts';
import type { NamespacePeers } from '../vault/cluster/sealable-namespace.ts';
import type { Peer } from '../vault/cluster/peer.ts';
import type { ConnectedCluster, ClusterSelection } from './connect-cluster.ts';

/** The process's environment, streams and signals, as passed to `main`. */
export interface ProcessIo {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  readonly stdin: NodeJS.ReadStream;
  readonly stdout: NodeJS.WriteStream;
  readonly stderr: NodeJS.WriteStream;
  /** Aborted by the first SIGINT, SIGTERM or SIGHUP. */
  readonly signal: AbortSignal;
  /** Intercepts signals for a command that runs a program, until the returned function is called. */
  readonly takeSignals?: SignalInterceptor;
}

interface LoginOptions extends Pick<LoginEnvironment, 'refusals'> {
  /** Saves a request by not looking up an existing token first (see `LoginEnvironment`). */
  readonly unchecked?: boolean;
  /**
   * Does not revoke the login's token when the command ends, because something that depends on the token outlives the
   * command.
   */
  readonly lasting?: boolean;
  /** Cancels the login, instead of the command's signal. */
  readonly signal?: AbortSignal | undefined;
}

/** The administrator's login for the duration of a command. */
export interface CeremonyAdminSession {
  readonly login: (peer: Peer) => Promise<LoginResult>;
  /**
   * Revokes the token.
   * @returns identifiers of the tokens that may still be valid.
   */
  readonly end: () => Promise<readonly string[]>;
}

/** A command's access to its environment: I/O, configuration, clusters and external programs. */
export interface CommandContext {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  readonly stdin: NodeJS.ReadStream;
  readonly output: CommandOutput;
  readonly prompts: Prompts;
  readonly signal: AbortSignal;
  readonly takeSignals: SignalInterceptor;
  /**
   * Reads `quorate.yaml` once. Returns undefined if there is none.
   * @throws as `findConfig`.
   */
  config(): Promise<Config | undefined>;
  /** Returns a draft for commands that write `quorate.yaml`. The next call of `config` reads the file again. */
  unwritten(): Promise<ConfigDraft>;
  /**
   * Resolves the cluster from the options, else from `quorate.yaml`, else from BAO_ADDR or VAULT_ADDR, and prints the
   * choice if the last two differ. Sends no request.
   * @throws QuorateError `cluster-unknown`, `environment-hostile`, `usage`.
   */
  cluster(selection: ClusterSelection): Promise<ConnectedCluster>;
  /** Returns the ceremony limits from `quorate.yaml`, or the defaults. */
  policy(): Promise<CeremonyPolicy>;
  /** Returns the peers of a cluster in another config file, ignoring the environment. */
  peersOf(configFile: string, cluster: string): Promise<readonly Peer[]>;
  /**
   * Logs in to a peer, by default with a token from the environment, the token helper or the token file. A token
   * created by the login is revoked when the command ends.
   */
  login(peer: Peer, auth?: AuthSettings, options?: LoginOptions): Promise<LoginResult>;
  /**
   * Logs in to a cluster's active node with `logInAt`. The session follows leader changes.
   * @throws QuorateError as `logInAt`; the last peer's error if no peer responds.
   */
  atLeader(
    peers: readonly Peer[],
    logInAt: (peer: Peer) => Promise<LoginResult>,
    signal?: AbortSignal,
  ): Promise<ClusterLoginResult>;
  /**
   * Returns the cluster's peers and logins, scoped to the root or a sealable namespace: see `scopePeersToNamespace`.
   * `logIn` logs in to the servers themselves.
   */
  enter(cluster: ConnectedCluster, logIn: CeremonyAdminSession['login'], namespace?: string): Promise<NamespacePeers>;
  /** Returns a cached login for a cluster's peers. `end` revokes the token if quorate itself created it. */
  heldLogin(cluster: ConnectedCluster): CeremonyAdminSession;
  /**
   * Returns the environment for a user's program: this process's, without quorate's credentials unless `keepToken` is
   * set. See `buildProgramEnvironment`.
   */
  programEnvironment(keepToken?: boolean): Promise<Record<string, string>>;
  /**
   * Starts a user's program with this process's standard streams.
   * @throws QuorateError `program-missing` (126, 127).
   */
  startJob(request: ChildProcessGroupOptions): Promise<ChildProcessGroup>;
  /** Loads the wrappers of gpg and ssh-keygen, and the subprocess runner, on first use. */
  programs(): Promise<ExternalPrograms>;
  /** Loads the OpenPGP implementation for key files on first use. */
  openpgp(): Promise<OpenPgp>;
  /** Opens standard output or another descriptor for writing a secret. Rejects a terminal unless `terminal` is set. */
  secretOutput(descriptor?: number, options?: { readonly terminal?: boolean }): Promise<SecretOutput>;
  /** Registers cleanup that runs when the command ends, whether or not it succeeded. */
  atEnd(cleanup: () => void): void;
  /** Revokes the tokens that `login` created, closes idle connections and runs the `atEnd` callbacks. */
  close(): Promise<void>;
}

/** Builds the context of one command. Adapters are loaded when a command first asks for them. */
export async function createContext(
  streams: ProcessIo,
  options: { readonly format: OutputFormat; readonly config?: string },
): Promise<CommandContext> {
  const { env, cwd, signal } = streams;
  const { format } = options;
  const [{ createOutput }, { createPrompts }] = await Promise.all([
    import('./terminal/output.ts'),
    import('./terminal/prompts.ts'),
  ]);
  const output = await createOutput({
    format,
    get stdout() {
      return streams.stdout;
    },
    stderr: streams.stderr,
    env,
  });
  const connectedPeers: Peer[] = [];
  const cleanupCallbacks: (() => void)[] = [];
  const clusters: (readonly Peer[])[] = [];
  const logins: { readonly login: LoginResult; readonly peers: readonly Peer[] }[] = [];
  const unwrapped = new Map<string, Secret>();
  /** Environment variables that held login credentials. */
  const credentialVariables = new Set<string>();
  let prompts: Prompts | undefined;
  /** Whether the choice between `quorate.yaml` and the environment's server has been printed. */
  let isChoicePrinted = false;
  /** Options that have been reported as ignored. */
  const reportedOptions = new Set<string>();
  let config: Promise<Config | undefined> | undefined;
  const logIn = async (
    peer: Peer,
    auth: AuthSettings,
    { unchecked = false, signal: cancelSignal, refusals }: LoginOptions = {},
  ): Promise<LoginResult> => {
    const { loginToPeer } = await import('../vault/auth/login.ts');
    if (auth.method === 'jwt' && auth.variable !== undefined) credentialVariables.add(auth.variable);
    let passwordCount = 0;
    const password = async (): Promise<Secret> => {
      passwordCount += 1;
      const user = auth.method === 'userpass' ? `${auth.username} (auth/${auth.mount})` : 'the user';
      return context.prompts.secret(`Password of ${user} on ${peer.name}`, {
        instead: 'password-file in quorate.yaml',
      });
    };
    // A login after an interruption is for cleanup, so it ignores the aborted signal.
    const loginSignal = cancelSignal ?? (signal.aborted ? new AbortController().signal : signal);
    const home = env['HOME'] ?? homedir();
    for (;;) {
      try {
        return await loginToPeer(peer, auth, {
          env,
          home,
          signal: loginSignal,
          password,
          unchecked,
          unwrapped,
          refusals,
        });
      } catch (error) {
        if (!isQuorateError(error, 'denied') || passwordCount === 0 || passwordCount >= MAX_PASSWORD_ATTEMPTS)
          throw error;
        context.output.warn(error.message);
      }
    }
  };
  const trackCluster = (cluster: ConnectedCluster): ConnectedCluster => {
    connectedPeers.push(...cluster.peers);
    clusters.push(cluster.peers);
    return cluster;
  };
  const context: CommandContext = {
    env,
    cwd,
    signal,
    output,
    get stdin() {
      return streams.stdin;
    },
    // Accessing standard input opens it, which costs time that most commands can save.
    get prompts() {
      return (prompts ??= createPrompts(streams));
    },
    config: () => (config ??= readConfig(cwd, options.config, output)),
    unwritten: async () => {
      config = undefined;
      return (await import('./connect-cluster/draft-quorate-yaml.ts')).createConfigDraft(
        env,
        cwd,
        options.config,
        trackCluster,
        signal,
      );
    },
    cluster: async (selection) => {
      const { connectCluster } = await import('./connect-cluster.ts');
      const cluster = trackCluster(await connectCluster(selection, await context.config(), env, cwd, signal));
      if (cluster.passedOver !== undefined && !isChoicePrinted) {
        isChoicePrinted = true;
        output.say(`using  ${cluster.name} from quorate.yaml; ignoring ${cluster.passedOver}`);
      }
      // A configured cluster takes its TLS settings from quorate.yaml, so even a wrong --pin would go unnoticed.
      for (const option of ['ca', 'pin'] as const) {
        if (cluster.config === undefined || selection[option] === undefined || reportedOptions.has(option)) continue;
        reportedOptions.add(option);
        output.warn(`--${option} is ignored without --address: set ${option} in quorate.yaml`);
      }
      return cluster;
    },
    policy: async () =>
      (await context.config())?.policy ?? (await import('./connect-cluster.ts')).DEFAULT_CEREMONY_POLICY,
    peersOf: async (configFile, cluster) => {
      const [{ connectCluster }, { loadConfig }] = await Promise.all([
        import('./connect-cluster.ts'),
        import('../config/config.ts'),
      ]);
      return trackCluster(await connectCluster({ cluster }, await loadConfig(configFile), {}, cwd)).peers;
    },
    login: async (peer, auth = { method: 'token' }, options = {}) => {
      const loginResult = await logIn(peer, auth, options);
      // A batch token, which has no accessor, cannot be revoked: it is short-lived instead.
      if (loginResult.own && options.lasting !== true && loginResult.accessor !== undefined) {
        // Never send a token to another cluster's peers.
        const peers = clusters.find((one) => one.includes(peer)) ?? [peer];
        logins.push({ login: { ...loginResult, session: loginResult.session.at(peer) }, peers });
      }
      return loginResult;
    },
    atLeader: async (peers, logInAt, cancelSignal = signal) =>
      (await import('../vault/auth/login-at-active-node.ts')).loginAtActiveNode(peers, logInAt, cancelSignal),
    enter: async (cluster, logIn, namespace = '') => {
      const { scopePeersToNamespace } = await import('../vault/cluster/sealable-namespace.ts');
      const scoped = scopePeersToNamespace(cluster.peers, namespace, { home: cluster.config?.namespace ?? '', logIn });
      connectedPeers.push(...scoped.peers);
      return scoped;
    },
    heldLogin: ({ peers, auth }) => {
      const createLogin = (peer: Peer): Promise<LoginResult> => logIn(peer, auth);
      // A token that quorate did not create is not quorate's to revoke.
      if (auth.method === 'token' || auth.method === 'token-file') {
        return { login: createLogin, end: () => Promise.resolve([]) };
      }
      let cachedLogin: CachedLogin | undefined;
      return {
        login: async (peer) => {
          const { CachedLogin: Held } = await import('../vault/auth/cached-login.ts');
          return (cachedLogin ??= new Held(createLogin)).login(peer);
        },
        end: () => cachedLogin?.end(peers) ?? Promise.resolve([]),
      };
    },
    takeSignals: streams.takeSignals ?? (() => () => undefined),
    programEnvironment: async (keepToken) =>
      (await import('../core/programs/program-environment.ts')).buildProgramEnvironment(
        env,
        keepToken === true ? undefined : credentialVariables,
      ),
    startJob: async (request) => {
      const { withOriginalUmask } = await import('../core/programs/program-environment.ts');
      const { startChildProcessGroup } = await import('../core/programs/child-process-group.ts');
      return withOriginalUmask(env, () => startChildProcessGroup(request));
    },
    programs: async () => (await import('../core/programs/external-programs.ts')).loadExternalPrograms(env),
    openpgp: async () => (await import('../core/openpgp/keys.ts')).openPgp,
    secretOutput: async (descriptor, options) =>
      (await import('./terminal/secret-output.ts')).createSecretOutput(descriptor, options),
    atEnd: (cleanup) => {
      cleanupCallbacks.push(cleanup);
    },
    close: async () => {
      try {
        if (logins.length > 0) {
          const { revokeLoginTokens } = await import('../vault/auth/cached-login.ts');
          for (const accessor of await revokeLoginTokens(logins.splice(0))) {
            output.warn(
              `could not confirm that quorate's token is revoked; it may work until it expires. Accessor: ${accessor}`,
            );
          }
        }
      } finally {
        for (const secret of unwrapped.values()) secret.wipe();
        for (const peer of connectedPeers) peer.close();
        for (const cleanup of cleanupCallbacks) cleanup();
      }
    },
  };
  return context;
}

/** Warns if `folder`, which has no quorate.yaml, has a quorate.yml. */
export function warnAboutMisnamedConfig(folder: string, output: CommandOutput): void {
  if (existsSync(join(folder, 'quorate.yml'))) {
    output.warn('quorate.yml is ignored: rename it to quorate.yaml, or use --config');
  }
}

async function readConfig(
  cwd: string,
  configPath: string | undefined,
  output: CommandOutput,
): Promise<Config | undefined> {
  // Without a file, the validator need not be loaded.
  if (configPath === undefined && !existsSync(join(cwd, 'quorate.yaml'))) {
    warnAboutMisnamedConfig(cwd, output);
    return undefined;
  }
  return (await import('../config/config.ts')).findConfig(cwd, configPath);
}
