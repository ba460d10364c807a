import { join } from 'node:path';
import { SERVER_PRODUCT_NAMES } from '../../vault/cluster/server-product.ts';
import { writeRehearsalStateFile } from '../../local-cluster/stop-running-rehearsal.ts';
import {
  runScenario,
  type ScenarioOptions,
  type ScenarioResult,
  type RehearsalScenarioContext,
} from '../scenario/run-scenario.ts';
import { startUnsealedServer } from '../scenario/start-vault-server.ts';
import { BIN_FOLDER } from '../scenario/shell.ts';
import {
  DATABASE_REHEARSAL_FILES,
  DATABASE_REHEARSAL_FOLDERS,
  generatePassword,
  POSTGRES_SUPERUSER,
  writeDatabaseRehearsalFiles,
} from './write-sample-files.ts';
import { TemporaryPostgres } from './postgres.ts';
import {
  checkRevokedDatabasePasswordRejected,
  checkDatabaseUserDropped,
  createDatabaseAdminUser,
  createDatabase,
  type DatabaseJobResult,
  SUGGESTED_DATABASE_COMMANDS,
  runDatabaseJob,
  configureDatabaseEngine,
} from './dynamic-credential-demo-steps.ts';

interface DatabaseOptions extends ScenarioOptions {
  /** The folder of PostgreSQL's programs. */
  readonly binaries: string;
}

export interface DatabaseRehearsal extends ScenarioResult, DatabaseJobResult {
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
    servers: `${SERVER_PRODUCT_NAMES[options.server.flavour]} and PostgreSQL`,
    links: { [join(BIN_FOLDER, 'psql')]: join(options.binaries, 'psql') },
    // Before version 15, psql ignores HOME and would read the user's own files.
    variables: { PGSERVICEFILE: DATABASE_REHEARSAL_FILES.services, PSQLRC: '/dev/null' },
    perform: (run) => perform(options, run),
  });
}

async function perform(
  { server, binaries, run, keep }: DatabaseOptions,
  { directory, transcript, log, signal, onDiscard }: RehearsalScenarioContext,
): Promise<DatabaseRehearsal> {
  const folder = join(directory, DATABASE_REHEARSAL_FOLDERS.postgres);
  const superuser = { name: POSTGRES_SUPERUSER, password: generatePassword() };
  const startups = [
    startUnsealedServer(join(directory, DATABASE_REHEARSAL_FOLDERS.server), server, signal),
    TemporaryPostgres.start({ binaries, folder, superuser, run, signal }),
  ] as const;
  for (const startup of startups) onDiscard(async () => (await startup).discard());
  const [cluster, postgres] = await Promise.all(startups);
  await writeDatabaseRehearsalFiles(directory, {
    serverAddress: cluster.peers[0]?.address ?? '',
    postgresPort: postgres.port,
    superuserPassword: superuser.password,
  });

  await createDatabase(transcript);
  await createDatabaseAdminUser(transcript);
  await configureDatabaseEngine(transcript, cluster, directory);
  const { username, proved } = await runDatabaseJob(transcript);
  const userDropped = await checkDatabaseUserDropped(transcript, username);
  const loginRefused = await checkRevokedDatabasePasswordRejected(transcript, username);

  if (keep) {
    const peers = cluster.listRunning().map((peer) => ({ ...peer, name: SERVER_PRODUCT_NAMES[server.flavour] }));
    await writeRehearsalStateFile({ folder: directory, peers, gnupgHomes: [], postgres: folder });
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
    next: keep ? SUGGESTED_DATABASE_COMMANDS : [],
  };
}
