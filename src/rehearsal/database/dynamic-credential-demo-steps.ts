import { join } from 'node:path';
import { QuorateError } from '../../core/errors.ts';
import { readSecretFile, writeNewFile } from '../../core/files/files.ts';
import { apiCall, writePath } from '../../vault/api/node-vault-commands.ts';
import { connectPeer } from '../../vault/cluster/connect-peer.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import type { ThrowawayCluster } from '../../local-cluster/cluster.ts';
import type { SuggestedCommands } from '../scenario/run-scenario.ts';
import { OPERATOR_TOKEN_FILE } from '../scenario/start-vault-server.ts';
import type { ScenarioTranscript } from '../scenario/transcript.ts';
import {
  DATABASE_ADMIN_USER,
  JOB_APPROLE_NAME,
  REHEARSAL_DATABASE_NAME,
  DATABASE_REHEARSAL_FILES,
  SAMPLE_ORDER_COUNT,
  REHEARSAL_DATABASE_ROLE,
  POSTGRES_SUPERUSER,
} from './write-sample-files.ts';

const OPERATOR = 'operator';
/** The exit status of `quorate db exec` when it cannot prove the revocation. */
const UNPROVED_STATUS = 125;

const PSQL = `psql service=${POSTGRES_SUPERUSER}`;
const SETUP = `quorate db setup ${DATABASE_REHEARSAL_FILES.setup}`;
const JOB_LOGIN = `--login approle,role-id=${JOB_APPROLE_NAME},secret-id-file=${DATABASE_REHEARSAL_FILES.secretId}`;
const RUN_JOB = `quorate db exec ${REHEARSAL_DATABASE_ROLE} --prove ${JOB_LOGIN} -- sh ${DATABASE_REHEARSAL_FILES.job}`;
const LIST_USERS = `${PSQL} -XAtc 'SELECT rolname FROM pg_roles'`;
const TRY_LEAKED = `(. ./${DATABASE_REHEARSAL_FILES.leaked} && psql -Xwc 'SELECT 1')`;

export const SUGGESTED_DATABASE_COMMANDS: readonly SuggestedCommands[] = [
  {
    title: "List PostgreSQL's users as its superuser",
    commands: [`export PGSERVICEFILE="$PWD/${DATABASE_REHEARSAL_FILES.services}"`, LIST_USERS],
  },
  {
    title: 'Query with a new credential',
    commands: [`quorate db exec ${REHEARSAL_DATABASE_ROLE} --prove -- psql -c 'SELECT current_user, * FROM orders'`],
  },
  {
    title: "Test the role's privileges and its revocation",
    commands: [`quorate db doctor ${REHEARSAL_DATABASE_ROLE} --setup ${DATABASE_REHEARSAL_FILES.setup}`],
  },
];

export interface DatabaseJobResult {
  /** The database user that ran the query, according to PostgreSQL. */
  readonly username: string;
  /** Whether `quorate db exec --prove` confirmed the revocation. */
  readonly proved: boolean;
}

export async function createDatabase(transcript: ScenarioTranscript): Promise<void> {
  transcript.beginStep('database', `Create a database with a table of ${SAMPLE_ORDER_COUNT} orders`);
  await transcript.run(
    POSTGRES_SUPERUSER,
    `psql 'service=${POSTGRES_SUPERUSER} dbname=postgres' -c 'CREATE DATABASE ${REHEARSAL_DATABASE_NAME}'`,
  );
  await transcript.run(POSTGRES_SUPERUSER, `${PSQL} -v ON_ERROR_STOP=1 -f ${DATABASE_REHEARSAL_FILES.schema}`);
}

export async function createDatabaseAdminUser(transcript: ScenarioTranscript): Promise<void> {
  transcript.beginStep('account', 'Create the database user for Vault or OpenBao, and a group that may read the table');
  transcript.note(
    `${DATABASE_REHEARSAL_FILES.setup} describes the database, the role ${REHEARSAL_DATABASE_ROLE} and the AppRole ${JOB_APPROLE_NAME}.`,
  );
  await transcript.run(OPERATOR, `${SETUP} --account-sql > ${DATABASE_REHEARSAL_FILES.accountSql}`);
  transcript.note('psql asks twice for the new password. Without a terminal, it reads a pipe.');
  const answers = `cat ${DATABASE_REHEARSAL_FILES.adminPassword} ${DATABASE_REHEARSAL_FILES.adminPassword}`;
  await transcript.run(
    POSTGRES_SUPERUSER,
    `${answers} | ${PSQL} -v ON_ERROR_STOP=1 -f ${DATABASE_REHEARSAL_FILES.accountSql}`,
  );
  await transcript.run(POSTGRES_SUPERUSER, `${PSQL} -c 'GRANT SELECT ON orders TO ${REHEARSAL_DATABASE_NAME}_read'`);
}

export async function configureDatabaseEngine(
  transcript: ScenarioTranscript,
  cluster: ThrowawayCluster,
  directory: string,
): Promise<void> {
  transcript.beginStep('setup', 'Configure the server: connection, role, policies and AppRole');
  await transcript.run(OPERATOR, `${SETUP} --yes`);
  await issueSecretId(cluster, join(directory, DATABASE_REHEARSAL_FILES.secretId));
  transcript.note(`The rehearsal gives the job its AppRole secret ID, in ${DATABASE_REHEARSAL_FILES.secretId}.`);
}

export async function runDatabaseJob(transcript: ScenarioTranscript): Promise<DatabaseJobResult> {
  transcript.beginStep('job', 'Run a job that queries the table with a credential issued for it');
  const outcome = await transcript.attempt(JOB_APPROLE_NAME, RUN_JOB);
  const [, username] = new RegExp(String.raw`^(.+)\|${SAMPLE_ORDER_COUNT}$`, 'm').exec(outcome.stdout) ?? [];
  if (username === undefined || (outcome.status !== 0 && outcome.status !== UNPROVED_STATUS)) {
    throw transcript.describeFailure('the job failed', outcome);
  }
  const proved = outcome.status === 0;
  transcript.note(`The job counted ${SAMPLE_ORDER_COUNT} orders as the user ${username}`);
  transcript.note(
    `quorate ${proved ? 'revoked the credential, and verified the revocation' : 'COULD NOT VERIFY the revocation'}.`,
  );
  return { username, proved };
}

/** @returns whether PostgreSQL no longer lists the user. */
export async function checkDatabaseUserDropped(transcript: ScenarioTranscript, username: string): Promise<boolean> {
  transcript.beginStep('users', 'Ask PostgreSQL whether the user still exists');
  const users = (await transcript.run(POSTGRES_SUPERUSER, LIST_USERS)).split('\n');
  // An empty or garbled list would not contain the job's user either.
  if (!users.includes(DATABASE_ADMIN_USER))
    throw new QuorateError('program-failed', `psql's list of users does not contain ${DATABASE_ADMIN_USER}`);
  const isDropped = !users.includes(username);
  transcript.note(`The job's user ${isDropped ? 'is gone' : 'STILL EXISTS'}.`);
  return isDropped;
}

/** @returns whether PostgreSQL refuses the job's credential. */
export async function checkRevokedDatabasePasswordRejected(
  transcript: ScenarioTranscript,
  username: string,
): Promise<boolean> {
  transcript.beginStep('login', 'Try to log in with the password, which the job leaked on purpose');
  const outcome = await transcript.attempt('attacker', TRY_LEAKED);
  const isRefused = outcome.status !== 0;
  // Other failures, such as a server that is down, prove nothing.
  const refusals = [
    `password authentication failed for user "${username}"`,
    `"${username}" is not permitted to log in`,
  ];
  if (isRefused && !refusals.some((text) => outcome.stderr.includes(text))) {
    throw transcript.describeFailure('the login failed, but PostgreSQL did not refuse the credential', outcome);
  }
  transcript.note(`PostgreSQL ${isRefused ? 'refused' : 'ACCEPTED'} the login.`);
  return isRefused;
}

/** Stands in for the system that delivers secrets to CI jobs. */
async function issueSecretId({ folder, peers, caFile }: ThrowawayCluster, file: string): Promise<void> {
  const token = await readSecretFile(join(folder, OPERATOR_TOKEN_FILE));
  const peer = connectPeer({ name: folder, address: peers[0]?.address ?? '', ca: caFile });
  const session = peer.session(token);
  try {
    const role = { mount_point: 'approle', role_name: JOB_APPROLE_NAME };
    // The default is a UUID, which would make the job's command too long for one line.
    await session.write(writePath('updateApproleRoleId', role), { role_id: JOB_APPROLE_NAME });
    const secretId = getResponseData(await session.request(...apiCall('getApproleRoleSecret', role), {}))['secret_id'];
    if (typeof secretId !== 'string') throw new QuorateError('server-response', 'the server issued no secret ID');
    await writeNewFile(file, secretId);
  } finally {
    token.wipe();
    session.close();
    peer.close();
  }
}
