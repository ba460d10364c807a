import { execFile } from 'node:child_process';
import { copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { KmsPluginClient } from '../../src/hsm/kms/plugin-client.ts';
import { installPlugin, type InstalledPlugin, renderPluginStanza } from '../../src/hsm/kms/install.ts';
import type { ThrowawayCluster } from '../../src/local-cluster/cluster.ts';
import { atEnd } from './at-end.ts';
import { baoBinary } from './server.ts';
import { callPeer, freshCluster, leaderIndex, temporaryFolder } from './cluster.ts';
import { at, type HttpReply } from './http.ts';
import { compile } from './pkcs11-stub.ts';
import { quorate } from './quorate.ts';
import { SOFTHSM_MODULE, type SoftHsm, type SoftToken } from './softhsm.ts';
import { waitUntil } from './wait.ts';

export type Stanza = Readonly<Record<string, string>>;

const plugins: KmsPluginClient[] = [];

/** Ends those that were launched: for `afterEach`, where each test has its own. At the end of a test file they end anyway. */
export async function endPlugins(): Promise<void> {
  await Promise.all(plugins.splice(0).map((plugin) => plugin.kill()));
}
atEnd(endPlugins);

/** The built plugin, installed as an administrator does it, on the Node that runs the tests. */
export async function installed(): Promise<InstalledPlugin> {
  const folder = join(await temporaryFolder(), 'plugins');
  await mkdir(folder, { mode: 0o755 });
  return installPlugin({ folder, node: process.execPath });
}

/** Launches the plugin without a server, and configures it. See `endPlugins`. */
export async function launched(
  { path, sha256 }: Pick<InstalledPlugin, 'path' | 'sha256'>,
  env: Readonly<Record<string, string>>,
  stanza?: Stanza,
): Promise<KmsPluginClient> {
  const { PATH = '' } = process.env;
  // Where it leaves its own folder when it is killed.
  const TMPDIR = await temporaryFolder();
  const plugin = await KmsPluginClient.launch({ command: path, sha256, env: { PATH, TMPDIR, ...env } });
  plugins.push(plugin);
  if (stanza !== undefined) await plugin.setConfig(stanza);
  return plugin;
}

/** A stanza for one token whose key is called `seal`. */
export function oneToken({ label, pin }: SoftToken, more: Stanza = {}): Stanza {
  return { lib: SOFTHSM_MODULE, token_label: label, pin, key_label: 'seal', ...more };
}

/** A stanza for several. */
export function severalTokens(tokens: readonly SoftToken[], threshold: number, more: Stanza = {}): Stanza {
  const own = tokens.flatMap(({ label, pin }, index) => [
    [`token${index + 1}_token_label`, label],
    [`token${index + 1}_pin`, pin],
  ]);
  return {
    lib: SOFTHSM_MODULE,
    key_label: 'seal',
    threshold: threshold.toString(),
    ...(Object.fromEntries(own) as Stanza),
    ...more,
  };
}

/** Tokens with an AES key called `seal` that cannot be had from them. */
export async function sealTokens(hsm: SoftHsm, ...labels: readonly string[]): Promise<SoftToken[]> {
  const tokens: SoftToken[] = [];
  for (const label of labels) {
    const token = await hsm.addToken(label, { pin: `1234-${label}` });
    await hsm.addKey(token, 'AES:32', 'seal', '01', '--sensitive');
    tokens.push(token);
  }
  return tokens;
}

export type LostCall = 'C_Initialize' | 'C_OpenSession' | 'C_Login' | 'C_FindObjects' | 'C_Encrypt' | 'C_Decrypt';

/** SoftHSM in a library of its own that hangs while a file exists, fails when told to, and counts logins. */
export interface SlowLibrary {
  readonly lib: string;
  readonly env: Readonly<Record<string, string>>;
  hang(): void;
  goOn(): void;
  /** The next encryption fails as one does whose HSM hiccups. */
  failOnce(): void;
  /** Whether that has not happened yet. */
  isToFail(): boolean;
  /** The next such call never ends, as one does whose answer is lost on its way. */
  loseOnce(call?: LostCall): void;
  /** Whether that has happened. */
  hasLost(): boolean;
  /** Whether the library starts; one does not whose HSM cannot be reached. */
  reachable(whether: boolean): void;
  /** How often somebody has tried to log in. */
  logins(): number;
  /** How a wrong PIN is answered, in place of CKR_PIN_INCORRECT, and whether the token's flags tell of it; or the next login. */
  answerLogins(ckr: number, how: 'with-flags' | 'without-flags' | 'once'): void;
}

export async function slowLibrary(): Promise<SlowLibrary> {
  const folder = await temporaryFolder();
  const [lib, real] = [await compile('pkcs11-slow'), join(folder, 'libreal.so')];
  copyFileSync(SOFTHSM_MODULE, real);
  const [hang, fail, logins] = [join(folder, 'hang'), join(folder, 'fail'), join(folder, 'logins')];
  const [answer, mute] = [join(folder, 'answer'), join(folder, 'mute')];
  const [lost, unreachable] = [join(folder, 'lost'), join(folder, 'unreachable')];
  return {
    lib,
    env: {
      ...{ SLOW_REAL: real, SLOW_WHILE: hang, SLOW_FAIL: fail, SLOW_LOGINS: logins },
      ...{ SLOW_LOGIN_ANSWER: answer, SLOW_MUTE: mute },
      ...{ SLOW_LOST: lost, SLOW_UNREACHABLE: unreachable },
    },
    hang: () => {
      writeFileSync(hang, '');
    },
    goOn: () => {
      rmSync(hang, { force: true });
    },
    failOnce: () => {
      writeFileSync(fail, '');
    },
    loseOnce: (call = 'C_Decrypt') => {
      writeFileSync(lost, call);
    },
    hasLost: () => !existsSync(lost),
    reachable: (whether) => {
      if (whether) rmSync(unreachable, { force: true });
      else writeFileSync(unreachable, '');
    },
    isToFail: () => existsSync(fail),
    logins: () => (existsSync(logins) ? readFileSync(logins).length : 0),
    answerLogins: (ckr, how) => {
      rmSync(mute, { force: true });
      if (how === 'without-flags') writeFileSync(mute, '');
      writeFileSync(answer, `${ckr.toString(16)} ${how === 'once' ? 'once' : ''}`);
    },
  };
}

/** What a server's configuration holds for the plugin, and a seal. */
export function sealHcl(plugin: Pick<InstalledPlugin, 'path' | 'sha256'>, stanza: Stanza): string {
  const lines = Object.entries(stanza).map(([key, value]) => `  ${key} = ${JSON.stringify(value)}`);
  return [...renderPluginStanza(plugin), '', 'seal "quorate-kms" {', ...lines, '}', ''].join('\n');
}

/** One OpenBao server with the seal; nothing is initialised. */
export function sealedServer(
  plugin: Pick<InstalledPlugin, 'path' | 'sha256'>,
  stanza: Stanza,
  environment: Readonly<Record<string, string>>,
): Promise<ThrowawayCluster> {
  return freshCluster({ peers: 1, audit: false, seal: sealHcl(plugin, stanza), environment });
}

/** Writes another seal stanza into the configuration of a server, for its next start. */
export async function changeSeal(
  cluster: ThrowawayCluster,
  plugin: Pick<InstalledPlugin, 'path' | 'sha256'>,
  stanza: Stanza,
): Promise<void> {
  const file = join(cluster.peers[0]?.folder ?? '', 'server.hcl');
  const text = await readFile(file, 'utf8');
  const start = text.indexOf('plugin_directory');
  const end = text.indexOf('\n}\n', text.indexOf('seal "')) + 3;
  await writeFile(file, text.slice(0, start) + sealHcl(plugin, stanza) + text.slice(end));
}

/** Initialises with one recovery share; the reply, whatever it is. */
export function initServer(cluster: ThrowawayCluster): Promise<HttpReply> {
  return callPeer(cluster, 0, 'PUT', 'sys/init', { body: { recovery_shares: 1, recovery_threshold: 1 } });
}

export function unsealed(cluster: ThrowawayCluster): Promise<boolean> {
  return callPeer(cluster, 0, 'GET', 'sys/seal-status').then((reply) => at(reply.body, 'sealed') === false);
}

/**
 * Waits until a server has unsealed itself and leads. Before it leads it looks at what it has stored, and encrypts that
 * anew where it has to: whoever changes a token earlier changes what is stored.
 */
export async function waitUnsealed(cluster: ThrowawayCluster): Promise<void> {
  await waitUntil('the server has unsealed itself', () => leaderIndex(cluster));
}

/** What the server has logged since `from` characters, with the quotes in its errors as they were before it quoted them. */
export async function logOf(cluster: ThrowawayCluster, from = 0): Promise<string> {
  const log = await readFile(cluster.peers[0]?.logFile ?? '', 'utf8');
  return log.replaceAll(String.raw`\"`, '"').slice(from);
}

/** Waits until the log of the server, after `from` characters, has `text`. */
export async function waitForLog(cluster: ThrowawayCluster, text: string, from = 0): Promise<string> {
  return waitUntil(`the log says: ${text}`, async () => {
    const log = await logOf(cluster, from);
    return log.includes(text) && log;
  });
}

/** Takes a snapshot, and has `hsm rotate` say which keys it needs: the status, and what it said. */
export async function snapshotVerdict(
  cluster: ThrowawayCluster,
  rootToken: string,
  env: Readonly<Record<string, string>>,
): Promise<readonly [status: number | null, said: unknown]> {
  const folder = await temporaryFolder();
  const [peer] = cluster.peers;
  const file = join(folder, 'now.snap');
  await promisify(execFile)(await baoBinary(), ['operator', 'raft', 'snapshot', 'save', file], {
    env: { BAO_ADDR: peer?.address ?? '', BAO_CACERT: cluster.caFile, BAO_TOKEN: rootToken, HOME: folder },
  });
  const config = join(peer?.folder ?? '', 'server.hcl');
  const args = ['hsm', 'rotate', config, '--snapshot', file, '--format', 'json'];
  const { status, stdout } = await quorate(args, { cwd: folder, env });
  return [status, JSON.parse(stdout)];
}
