import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { ExecRunReport } from '../../../src/credentials/exec-run-report.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { isRunning, processesNaming } from '../../support/processes.ts';
import { type Running, startQuorate } from '../../support/quorate.ts';
import type { ServiceCluster } from './service-cluster.ts';
import type { CredentialKind, Probe, ServiceEvent } from './service-program.ts';

/** `restart`: the database user and the KV value are variables. `reload`: they are files, and SIGHUP announces a change. */
export type Mode = 'restart' | 'reload';

/** The name of each credential in quorate's messages. */
export const CREDENTIAL_NAMES: Readonly<Record<CredentialKind, string>> = {
  database: 'database/read',
  certificate: 'pki/web',
  ssh: 'ssh/admin',
};
export const CREDENTIAL_KINDS = Object.keys(CREDENTIAL_NAMES) as readonly CredentialKind[];

/** quorate's use of resources at one time. */
export interface Usage {
  readonly rssBytes: number;
  readonly descriptors: number;
  readonly children: number;
  readonly privateFiles: number;
}

const MODE_OPTIONS: Readonly<Record<Mode, readonly string[]>> = {
  restart: ['--kv', 'secret/app#setting=APP_SETTING'],
  reload: [
    ...['--kv-file', 'secret/app#setting=APP_SETTING', '--file', 'json'],
    ...['--reload', 'SIGHUP', '--on-expiry', 'replace'],
  ],
};

const SAMPLE_INTERVAL_MS = 1_000;

/** Like `npm start`, the script dies of SIGTERM at once, without passing it on or waiting for the service. */
const START_SCRIPT = `unset NODE_OPTIONS
trap '[ -s "$3/service.pid" ] && kill -HUP "$(cat "$3/service.pid")"' HUP
"$1" "$2" "$3" &
while kill -0 $! 2>/dev/null; do wait $!; done
exit 1
`;

/**
 * By default V8 lets its heap grow by tens of megabytes before it collects garbage, which would hide a leak or feign one.
 * Within these limits RSS levels off early, and a large leak crashes quorate.
 */
const HEAP_LIMITS = '--max-semi-space-size=1 --max-old-space-size=32';

/** One `quorate exec` with the service, and the observations of both. */
export class ServiceRun {
  readonly mode: Mode;
  readonly folder: string;
  /** The lines of quorate's standard error, with their times of arrival. */
  readonly messages: { readonly at: number; readonly text: string }[] = [];
  readonly usage: Usage[] = [];
  readonly #running: Running;
  readonly #sampling: NodeJS.Timeout;
  /** Command lines by PID, which tell a process that is left from a reused PID. */
  readonly #children = new Map<number, string>();

  static async start(cluster: ServiceCluster, mode: Mode): Promise<ServiceRun> {
    return new ServiceRun(cluster, mode, await temporaryFolder());
  }

  private constructor({ broker, login }: ServiceCluster, mode: Mode, folder: string) {
    this.mode = mode;
    this.folder = folder;
    mkdirSync(this.#privateParent);
    writeFileSync(join(folder, 'start.sh'), START_SCRIPT);
    const args = [
      ...['exec', '--config', broker.live.cluster.configFile, '--login', login],
      ...['--db', 'read', '--target', `postgresql://127.0.0.1:${broker.database.port}/app?sslmode=disable`],
      ...['--cert', 'web,common-name=app.internal', '--ssh', 'admin,principal=deploy', ...MODE_OPTIONS[mode]],
      ...['--watch', '--watch-interval', '2s', '--receipt', 'receipt.json'],
      ...['--', 'sh', 'start.sh', process.execPath, join(import.meta.dirname, 'service-program.ts'), folder],
    ];
    const env = { XDG_RUNTIME_DIR: this.#privateParent, NODE_OPTIONS: HEAP_LIMITS };
    this.#running = startQuorate(args, { cwd: folder, env });
    const { stderr } = this.#running.child;
    if (stderr !== null) createInterface(stderr).on('line', (text) => this.messages.push({ at: Date.now(), text }));
    this.#sampling = setInterval(() => {
      this.#sample();
    }, SAMPLE_INTERVAL_MS).unref();
  }

  get #privateParent(): string {
    return join(this.folder, 'memory');
  }

  get hasExited(): boolean {
    const { exitCode, signalCode } = this.#running.child;
    return exitCode !== null || signalCode !== null;
  }

  readEvents(): readonly ServiceEvent[] {
    // The last line is empty, or still being written.
    const lines = readIfPresent(join(this.folder, 'events.jsonl')).split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line) as ServiceEvent);
  }

  readReceipt(): ExecRunReport | undefined {
    const text = readIfPresent(join(this.folder, 'receipt.json'));
    return text === '' ? undefined : (JSON.parse(text) as ExecRunReport);
  }

  #sample(): void {
    const { pid } = this.#running;
    const [, rssKib] = /VmRSS:\s+(\d+)/.exec(readIfPresent(`/proc/${pid}/status`)) ?? [];
    if (this.hasExited || rssKib === undefined) return;
    const children = readIfPresent(`/proc/${pid}/task/${pid}/children`).split(' ').filter(Boolean).map(Number);
    for (const child of children) this.#children.set(child, readIfPresent(`/proc/${child}/cmdline`));
    try {
      const descriptors = readdirSync(`/proc/${pid}/fd`).length;
      const privateFiles = this.listPrivateFiles().length;
      this.usage.push({ rssBytes: Number(rssKib) * 1024, descriptors, children: children.length, privateFiles });
    } catch {
      // A folder was replaced while it was listed. The next sample will do.
    }
  }

  /** Stops quorate as a service manager does. @returns its exit status. */
  async stop(): Promise<number | null> {
    this.#sample();
    clearInterval(this.#sampling);
    const { child } = this.#running;
    // Not `ended`, which also waits for a process that is left and still has the pipes.
    if (!this.hasExited) await new Promise((resolve) => child.once('exit', resolve).kill('SIGTERM'));
    return child.exitCode;
  }

  listPrivateFiles(): readonly string[] {
    return readdirSync(this.#privateParent, { recursive: true, encoding: 'utf8' });
  }

  /** Lists the command lines of quorate's children, the service and the ssh-agent, as far as they still run. */
  listProcesses(): readonly string[] {
    const readCommand = (pid: number): string => readIfPresent(`/proc/${pid}/cmdline`);
    const children = [...this.#children].filter(([pid, command]) => isRunning(pid) && readCommand(pid) === command);
    const pids = new Set([...children.map(([pid]) => pid), ...processesNaming(this.folder)]);
    return [...pids].map((pid) => readCommand(pid).replaceAll('\0', ' '));
  }
}

export const selectProbes = (events: readonly ServiceEvent[], kind: CredentialKind): (ServiceEvent & Probe)[] =>
  events.flatMap((event) => (event.type === 'probe' && event.kind === kind ? [event] : []));

/** Lists the users or serial numbers that the service has used with success, oldest first. */
export const listWorkingIds = (events: readonly ServiceEvent[], kind: CredentialKind): readonly string[] => [
  ...new Set(selectProbes(events, kind).flatMap(({ id, error }) => (error === undefined ? [id] : []))),
];

function readIfPresent(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
