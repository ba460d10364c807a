import { readdir, realpath, rm, rmdir } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import * as v from 'valibot';
import { QuorateError } from '../core/errors.ts';
import { toFileError } from '../core/files/file-errors.ts';
import { readTextFile, replaceFile } from '../core/files/files.ts';
import { listCommandLines, readWorkingFolder } from '../core/platform/processes.ts';
import type { SubprocessRunner } from '../core/programs/run.ts';
import { isRehearsalGnupgHome, removeGnupgHome } from './simulated-custodians.ts';
import { pollUntil } from '../core/retry.ts';

/** The state file in a kept cluster's folder, which lists the running servers. */
const STATE_FILE = 'cluster.json';

const POLL_INTERVAL_MS = 50;
const STOP_TIMEOUT_MS = 5_000;

const stateFileSchema = v.strictObject({
  quorate: v.literal('kept cluster'),
  folder: v.string(),
  peers: v.array(
    v.strictObject({
      name: v.string(),
      address: v.string(),
      pid: v.pipe(v.number(), v.integer(), v.minValue(2)),
      config: v.string(),
    }),
  ),
  /** The folder of a PostgreSQL server that was started with `buildPostgresProcessTag`. */
  postgres: v.optional(v.string()),
  gnupgHomes: v.array(v.string()),
  /** More folders whose files are useless without the servers, including files that are written later. */
  folders: v.optional(v.array(v.string())),
  /** The files that the rehearsal created, relative to the folder, except those of the servers and the GnuPG homes. */
  made: v.optional(v.array(v.string()), []),
});

type KeptCluster = Omit<v.InferOutput<typeof stateFileSchema>, 'quorate'>;
export type RunningRehearsalPeer = KeptCluster['peers'][number];

interface KeptServer {
  readonly name: string;
  /** The signal for an orderly shutdown. */
  readonly stopSignal: NodeJS.Signals;
  /** The argument that identifies its process. */
  readonly argument: string;
  /** Its working directory, which must match too. */
  readonly folder?: string;
}

/**
 * Builds the argument by which `stopRunningRehearsal` identifies a PostgreSQL server: a custom setting, which has no effect. Its
 * working directory cannot be used, because root in a container may not read that of another user's process.
 */
export function buildPostgresProcessTag(folder: string): string {
  return `--quorate.rehearsal=${folder}`;
}

/** Writes a kept cluster's state file, including a list of the files now in its folder. Returns the file's path. */
export async function writeRehearsalStateFile(cluster: Omit<KeptCluster, 'made'>): Promise<string> {
  const { folder } = cluster;
  const file = join(folder, STATE_FILE);
  const made = (await listFilesRecursively(folder, listOwnedFolders(cluster))).map((path) => relative(folder, path));
  await replaceFile(file, `${JSON.stringify({ quorate: 'kept cluster', ...cluster, made }, undefined, 2)}\n`);
  return file;
}

/** Returns the folders whose entire content belongs to the cluster, whenever it was written. */
function listOwnedFolders({
  peers,
  postgres,
  gnupgHomes,
  folders = [],
}: Omit<KeptCluster, 'made'>): ReadonlySet<string> {
  const servers = [...peers.map(({ config }) => dirname(config)), ...(postgres === undefined ? [] : [postgres])];
  return new Set([...servers, ...gnupgHomes, ...folders]);
}

/** Lists every file and link under `folder`, skipping the folders in `skippedFolders`. */
async function listFilesRecursively(folder: string, skippedFolders: ReadonlySet<string>): Promise<readonly string[]> {
  const entries = await readdir(folder, { withFileTypes: true });
  const nestedFiles = entries.map(async (entry) => {
    const path = join(folder, entry.name);
    if (!entry.isDirectory()) return [path];
    return skippedFolders.has(path) ? [] : listFilesRecursively(path, skippedFolders);
  });
  return (await Promise.all(nestedFiles)).flat();
}

interface StopResult {
  /** The names of the servers that were running. */
  readonly stopped: readonly string[];
  /** Files that the rehearsal did not create, relative to the folder. They are not deleted. */
  readonly left: readonly string[];
}

/**
 * Stops the cluster kept in `folder`, and deletes its custodians' GnuPG homes and the files that the rehearsal created.
 * The folder itself is removed if it is then empty and does not contain `callerCwd`.
 * A process is stopped only if it runs with this cluster's configuration file and working directory, so a reused
 * process id is safe.
 * @param callerCwd the working directory of the caller's shell, which is kept.
 * @throws QuorateError `file-missing` or `file-invalid` if no cluster was kept there, or it was moved; `program-failed`
 * if a server does not exit, or processes cannot be listed. Nothing is deleted in these cases.
 */
export async function stopRunningRehearsal(
  folder: string,
  run: SubprocessRunner,
  callerCwd?: string,
): Promise<StopResult> {
  const realFolder = await realpath(folder).catch((error: unknown) => {
    throw toFileError(folder, error);
  });
  const cluster = await readStateFile(realFolder);
  const servers = listServers(cluster);
  const stopped = servers.filter((server) => findProcesses(server).length > 0).map(({ name }) => name);
  await Promise.all(servers.map(stopServer));
  for (const home of cluster.gnupgHomes) if (isRehearsalGnupgHome(home, realFolder)) await removeGnupgHome(home, run);
  const ownedFolders = listOwnedFolders(cluster);
  for (const path of ownedFolders)
    if (path.startsWith(`${realFolder}/`)) await rm(path, { recursive: true, force: true });
  const createdFiles = new Set([STATE_FILE, ...cluster.made]);
  const names = (await listFilesRecursively(realFolder, ownedFolders)).map((path) => relative(realFolder, path));
  await removeFilesAndEmptyFolders(
    realFolder,
    names.filter((name) => createdFiles.has(name)),
    callerCwd,
  );
  return { stopped, left: names.filter((name) => !createdFiles.has(name)).sort() };
}

/** Deletes the named files, then every empty folder including `folder` itself, except `callerCwd` and its parents. */
export async function removeFilesAndEmptyFolders(
  folder: string,
  names: readonly string[],
  callerCwd?: string,
): Promise<void> {
  for (const name of names) await rm(join(folder, name), { force: true });
  await removeEmptyFolders(await realpath(folder), callerCwd);
}

async function removeEmptyFolders(folder: string, callerCwd = ''): Promise<void> {
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    if (entry.isDirectory()) await removeEmptyFolders(join(folder, entry.name), callerCwd);
  }
  // `rmdir` fails on a non-empty folder, which is kept.
  if (!`${callerCwd}/`.startsWith(`${folder}/`)) await rmdir(folder).catch(() => undefined);
}

async function readStateFile(folder: string): Promise<KeptCluster> {
  const file = join(folder, STATE_FILE);
  const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), stateFileSchema), await readTextFile(file));
  if (!parsed.success)
    throw new QuorateError('file-invalid', `${file} is not a valid state file of quorate rehearse --keep`);
  if (parsed.output.folder !== folder) {
    throw new QuorateError('file-invalid', `${file} belongs to a cluster in another folder`, {
      hint: 'The folder was moved or copied. Stop the cluster in its original folder.',
    });
  }
  return parsed.output;
}

function listServers({ peers, postgres }: KeptCluster): KeptServer[] {
  // This also matches a peer that was restarted by hand.
  const servers = peers.map(({ name, config }): KeptServer => ({
    name,
    stopSignal: 'SIGTERM',
    argument: `-config=${config}`,
    folder: dirname(config),
  }));
  if (postgres === undefined) return servers;
  // After SIGTERM, PostgreSQL would wait for its clients to disconnect.
  return [...servers, { name: 'PostgreSQL', stopSignal: 'SIGINT', argument: buildPostgresProcessTag(postgres) }];
}

function findProcesses({ argument, folder }: KeptServer): readonly number[] {
  const commandLines = listCommandLines();
  if (commandLines === undefined) {
    throw new QuorateError('program-failed', 'cannot list processes, so no server was stopped', {
      hint: 'On Linux, mount procfs; elsewhere, install ps. Then run this command again.',
    });
  }
  return commandLines
    .filter(
      ({ pid, hasArgument }) => hasArgument(argument) && (folder === undefined || readWorkingFolder(pid) === folder),
    )
    .map(({ pid }) => pid);
}

async function stopServer(server: KeptServer): Promise<void> {
  for (const signal of [server.stopSignal, 'SIGKILL'] as const) {
    for (const pid of findProcesses(server)) sendSignal(pid, signal);
    const hasExited = (): Promise<boolean> => Promise.resolve(findProcesses(server).length === 0);
    if (await pollUntil(hasExited, Boolean, { timeoutMs: STOP_TIMEOUT_MS, intervalMs: POLL_INTERVAL_MS })) return;
  }
  throw new QuorateError(
    'program-failed',
    `${server.name} (process ${findProcesses(server).join(', ')}) does not exit`,
  );
}

function sendSignal(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has already exited, or belongs to another user. The caller checks again.
  }
}
