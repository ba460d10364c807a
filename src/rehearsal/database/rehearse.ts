import { join } from 'node:path';
import { FLAVOUR_NAMES } from '../../vault/flavour.ts';
import { writeKept } from '../kept.ts';
import { runScenario, type ScenarioOptions, type ScenarioResult, type ScenarioRun } from '../scenario/scenario.ts';
import { startUnsealedServer } from '../scenario/server.ts';
import { BIN_FOLDER } from '../scenario/shell.ts';
import { FILES, FOLDERS, generatePassword, SUPERUSER, writeFiles } from './files.ts';
import { TemporaryPostgres } from './postgres.ts';
import {
  checkLoginRefused,
  checkUserDropped,
  createAccount,
  createDatabase,
  type JobResult,
  NEXT_COMMANDS,
  runJob,
  setUpServer,
} from './steps.ts';

interface DatabaseOptions extends ScenarioOptions {
  /** The folder of PostgreSQL's programs. */
  readonly binaries: string;
}

export interface DatabaseRehearsal extends ScenarioResult, JobResult {
  readonly scenario: 'database';
  /** Whether the job's user is absent from `pg_roles` afterwards. */
  readonly userDropped: boolean;
  /** Whether PostgreSQL refuses the job's credential afterwards. */
  readonly loginRefused: boolean;
}

/**
 * Sets up database credentials on a temporary server and PostgreSQL with the real commands, runs a job, and checks in
 * PostgreSQL that the job's user is gone.
 * @throws QuorateError `program-failed` when a server or a command fails; as `runScenario`.
 */
export function rehearseDatabase(options: DatabaseOptions): Promise<DatabaseRehearsal> {
  return runScenario(options, {
    servers: `${FLAVOUR_NAMES[options.server.flavour]} and PostgreSQL`,
    links: { [join(BIN_FOLDER, 'psql')]: join(options.binaries, 'psql') },
    // Before version 15, psql ignores HOME and would read the user's own files.
    variables: { PGSERVICEFILE: FILES.services, PSQLRC: '/dev/null' },
    perform: (run) => perform(options, run),
  });
}

async function perform(
  { server, binaries, run, keep }: DatabaseOptions,
  { directory, transcript, log, signal, onDiscard }: ScenarioRun,
): Promise<DatabaseRehearsal> {
  const folder = join(directory, FOLDERS.postgres);
  const superuser = { name: SUPERUSER, password: generatePassword() };
  const starting = [
    startUnsealedServer(join(directory, FOLDERS.server), server, signal),
    TemporaryPostgres.start({ binaries, folder, superuser, run, signal }),
  ] as const;
  for (const one of starting) onDiscard(async () => (await one).discard());
  const [cluster, postgres] = await Promise.all(starting);
  await writeFiles(directory, {
    serverAddress: cluster.peers[0]?.address ?? '',
    postgresPort: postgres.port,
    superuserPassword: superuser.password,
  });

  await createDatabase(transcript);
  await createAccount(transcript);
  await setUpServer(transcript, cluster, directory);
  const { username, proved } = await runJob(transcript);
  const userDropped = await checkUserDropped(transcript, username);
  const loginRefused = await checkLoginRefused(transcript, username);

  if (keep) {
    const peers = cluster.listRunning().map((peer) => ({ ...peer, name: FLAVOUR_NAMES[server.flavour] }));
    await writeKept({ folder: directory, peers, gnupgHomes: [], postgres: folder });
    await Promise.all([cluster.releaseWatchdog(), postgres.releaseWatchdog()]);
  }
  return {
    scenario: 'database',
    directory,
    server: server.flavour,
    steps: transcript.steps,
    username,
    proved,
    userDropped,
    loginRefused,
    log,
    verified: proved && userDropped && loginRefused,
    kept: keep,
    next: keep ? NEXT_COMMANDS : [],
  };
}
