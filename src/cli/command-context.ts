import { homedir } from 'node:os';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { AuthSettings } from '../config/auth-methods.ts';
import type { Config, CeremonyPolicy } from '../config/config.ts';
import type { ConfigDraft } from './connect-cluster/draft-quorate-yaml.ts';
import type { OpenPgp } from '../core/openpgp/openpgp.ts';
import type { ChildJob, ChildJobOptions } from '../core/programs/child-job.ts';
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

/** The world outside, as `main` was given it. */
export interface ProcessIo {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  readonly stdin: NodeJS.ReadStream;
  readonly stdout: NodeJS.WriteStream;
  readonly stderr: NodeJS.WriteStream;
  /** Aborted by the first SIGINT, SIGTERM or SIGHUP. */
  readonly signal: AbortSignal;
  /** Takes all signals for a command that runs a program, until what it returns is called. */
  readonly takeSignals?: SignalInterceptor;
}

interface LoginOptions extends Pick<LoginEnvironment, 'refusals'> {
  /** Saves a request: a token that is at hand is not looked up first (see `LoginEnvironment` in vault/login). */
  readonly unchecked?: boolean;
  /** A token that quorate made is not revoked when the command ends: something hangs on it that outlives the command. */
  readonly lasting?: boolean;
  /** Cancels the login, in place of the command's own signal. */
  readonly signal?: AbortSignal | undefined;
}

/** The administrator's login for as long as a command runs. */
export interface CeremonyAdminSession {
  readonly login: (peer: Peer) => Promise<LoginResult>;
  /** Revokes it. @returns what names the tokens that may live on. */
  readonly end: () => Promise<readonly string[]>;
}

/** What a command runs with. Everything that touches the world outside comes from here. */
export interface CommandContext {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  readonly stdin: NodeJS.ReadStream;
  readonly output: CommandOutput;
  readonly prompts: Prompts;
  readonly signal: AbortSignal;
  readonly takeSignals: SignalInterceptor;
  /** `quorate.yaml`, read once; undefined where there is none. @throws as `findConfig`. */
  config(): Promise<Config | undefined>;
  /** For who writes `quorate.yaml`: `config` reads it anew afterwards. */
  unwritten(): Promise<ConfigDraft>;
  /**
   * The cluster that the options name, else that of `quorate.yaml`, else the server of BAO_ADDR or VAULT_ADDR; says which
   * where these differ. Sends nothing yet. @throws QuorateError `cluster-unknown`, `environment-hostile`, `usage`.
   */
  cluster(choice: ClusterSelection): Promise<ConnectedCluster>;
  /** The limits that `quorate.yaml` sets, or the default ones. */
  policy(): Promise<CeremonyPolicy>;
  /** The peers of a cluster that another config file describes, and nothing but that file. */
  peersOf(configFile: string, cluster: string): Promise<readonly Peer[]>;
  /**
   * Logs in on a peer (default: with a token from the environment, the helper or the token file). A token that is made
   * by this is revoked when the command ends.
   */
  login(peer: Peer, auth?: AuthSettings, options?: LoginOptions): Promise<LoginResult>;
  /**
   * Logs in to a cluster by `logInAt`, at the peer that leads; the session goes where the leadership goes.
   * @throws QuorateError as `logInAt`; the last peer's fault when none answers.
   */
  atLeader(
    peers: readonly Peer[],
    logInAt: (peer: Peer) => Promise<LoginResult>,
    signal?: AbortSignal,
  ): Promise<ClusterLoginResult>;
  /**
   * The cluster's peers, and logins on them, in the root or in a namespace with a seal of its own: see `scopePeersToNamespace`.
   * `logInToCluster` logs in on the servers themselves.
   */
  enter(cluster: ConnectedCluster, logIn: CeremonyAdminSession['login'], namespace?: string): Promise<NamespacePeers>;
  /** A login on the peers of a cluster that is made once, and revoked by `end` where quorate itself logged in for it. */
  heldLogin(cluster: ConnectedCluster): CeremonyAdminSession;
  /**
   * The environment of a program of the user's: this one's, without what quorate logs in with (unless `keepToken`): see
   * `buildProgramEnvironment`.
   */
  programEnvironment(keepToken?: boolean): Promise<Record<string, string>>;
  /** Runs a program of the user's, with this one's standard streams. @throws QuorateError `program-missing` (126, 127). */
  startJob(request: ChildJobOptions): Promise<ChildJob>;
  /** gpg, ssh-keygen and what runs them, loaded at the first call. */
  programs(): Promise<ExternalPrograms>;
  /** OpenPGP with keys in files, loaded at the first call. */
  openpgp(): Promise<OpenPgp>;
  /** Standard output, or another open descriptor, for a secret: never a terminal, but where somebody asked for that. */
  secretOutput(descriptor?: number, options?: { readonly terminal?: boolean }): Promise<SecretOutput>;
  /** Has something done when the command has ended, whatever has come of it. */
  atEnd(work: () => void): void;
  /** Revokes the tokens that `login` made; then ends idle connections, and does what `atEnd` was given. */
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
  const connected: Peer[] = [];
  const ends: (() => void)[] = [];
  const clusters: (readonly Peer[])[] = [];
  const logins: { readonly login: LoginResult; readonly peers: readonly Peer[] }[] = [];
  const unwrapped = new Map<string, Secret>();
  /** The variables that held what somebody was logged in with. */
  const spent = new Set<string>();
  let prompts: Prompts | undefined;
  /** Whether it was said which of two servers is meant. */
  let isSaid = false;
  let config: Promise<Config | undefined> | undefined;
  const logIn = async (
    peer: Peer,
    auth: AuthSettings,
    { unchecked = false, signal: cancel, refusals }: LoginOptions = {},
  ): Promise<LoginResult> => {
    const { loginToPeer } = await import('../vault/auth/login.ts');
    if (auth.method === 'jwt' && auth.variable !== undefined) spent.add(auth.variable);
    let passwordCount = 0;
    const password = async (): Promise<Secret> => {
      passwordCount += 1;
      const user = auth.method === 'userpass' ? `${auth.username} (auth/${auth.mount})` : 'the user';
      return context.prompts.secret(`Password of ${user} on ${peer.name}`, {
        instead: 'password-file in quorate.yaml',
      });
    };
    // Whoever logs in after an interruption clears away what was begun.
    const heard = cancel ?? (signal.aborted ? new AbortController().signal : signal);
    const home = env['HOME'] ?? homedir();
    for (;;) {
      try {
        return await loginToPeer(peer, auth, { env, home, signal: heard, password, unchecked, unwrapped, refusals });
      } catch (error) {
        if (!isQuorateError(error, 'denied') || passwordCount === 0 || passwordCount >= MAX_PASSWORD_ATTEMPTS)
          throw error;
        context.output.warn(error.message);
      }
    }
  };
  const keep = (cluster: ConnectedCluster): ConnectedCluster => {
    connected.push(...cluster.peers);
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
    // Looking at standard input opens it, which costs time that most commands need not spend.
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
        keep,
        signal,
      );
    },
    cluster: async (choice) => {
      const { connectCluster } = await import('./connect-cluster.ts');
      const cluster = keep(await connectCluster(choice, await context.config(), env, cwd, signal));
      if (cluster.passedOver !== undefined && !isSaid) {
        isSaid = true;
        output.say(`using  ${cluster.name} from quorate.yaml, not the server of ${cluster.passedOver}`);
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
      return keep(await connectCluster({ cluster }, await loadConfig(configFile), {}, cwd)).peers;
    },
    login: async (peer, auth = { method: 'token' }, options = {}) => {
      const made = await logIn(peer, auth, options);
      // A batch token, which has no accessor, cannot be revoked: it is short-lived instead.
      if (made.own && options.lasting !== true && made.accessor !== undefined) {
        // Never a token to the peers of another cluster.
        const peers = clusters.find((one) => one.includes(peer)) ?? [peer];
        logins.push({ login: { ...made, session: made.session.at(peer) }, peers });
      }
      return made;
    },
    atLeader: async (peers, logInAt, cancel = signal) =>
      (await import('../vault/auth/login-at-active-node.ts')).loginAtActiveNode(peers, logInAt, cancel),
    enter: async (cluster, logIn, namespace = '') => {
      const { scopePeersToNamespace } = await import('../vault/cluster/sealable-namespace.ts');
      const entered = scopePeersToNamespace(cluster.peers, namespace, { home: cluster.config?.namespace ?? '', logIn });
      connected.push(...entered.peers);
      return entered;
    },
    heldLogin: ({ peers, auth }) => {
      const make = (peer: Peer): Promise<LoginResult> => logIn(peer, auth);
      // A token that somebody else made is theirs to revoke.
      if (auth.method === 'token' || auth.method === 'token-file') {
        return { login: make, end: () => Promise.resolve([]) };
      }
      let held: CachedLogin | undefined;
      return {
        login: async (peer) => {
          const { CachedLogin: Held } = await import('../vault/auth/cached-login.ts');
          return (held ??= new Held(make)).login(peer);
        },
        end: () => held?.end(peers) ?? Promise.resolve([]),
      };
    },
    takeSignals: streams.takeSignals ?? (() => () => undefined),
    programEnvironment: async (keepToken) =>
      (await import('../core/programs/program-environment.ts')).buildProgramEnvironment(
        env,
        keepToken === true ? undefined : spent,
      ),
    startJob: async (request) => {
      const { withCallerUmask } = await import('../core/programs/program-environment.ts');
      const { startChildJob } = await import('../core/programs/child-job.ts');
      return withCallerUmask(env, () => startChildJob(request));
    },
    programs: async () => (await import('../core/programs/external-programs.ts')).loadExternalPrograms(env),
    openpgp: async () => (await import('../core/openpgp/keys.ts')).openPgp,
    secretOutput: async (descriptor, options) =>
      (await import('./terminal/secret-output.ts')).createSecretOutput(descriptor, options),
    atEnd: (work) => {
      ends.push(work);
    },
    close: async () => {
      try {
        if (logins.length > 0) {
          const { revokeLoginTokens } = await import('../vault/auth/cached-login.ts');
          for (const left of await revokeLoginTokens(logins.splice(0))) {
            output.warn(
              `could not confirm that quorate's token is revoked; it may work until it expires. Accessor: ${left}`,
            );
          }
        }
      } finally {
        for (const secret of unwrapped.values()) secret.wipe();
        for (const peer of connected) peer.close();
        for (const end of ends) end();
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

async function readConfig(cwd: string, named: string | undefined, output: CommandOutput): Promise<Config | undefined> {
  // Without a file there is nothing to check, and the checker need not be loaded.
  if (named === undefined && !existsSync(join(cwd, 'quorate.yaml'))) {
    warnAboutMisnamedConfig(cwd, output);
    return undefined;
  }
  return (await import('../config/config.ts')).findConfig(cwd, named);
}
