import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { renderYaml } from '../../core/documents/yaml.ts';
import { writeNewFile } from '../../core/files/files.ts';
import { CA_FILE, CLUSTER_CONFIG_FILE } from '../../local-cluster/cluster-files.ts';
import { OPERATOR_TOKEN_FILE } from '../scenario/start-vault-server.ts';
import { REHEARSAL_CLUSTER } from '../render-ceremony-scripts.ts';

/* The names and files of the database rehearsal. Paths are relative to its folder. */

export const REHEARSAL_DATABASE_NAME = 'app';
export const REHEARSAL_DATABASE_ROLE = 'app-read';
/** PostgreSQL's superuser, and its entry in the service file. */
export const POSTGRES_SUPERUSER = 'dba';
/** The database user with which the server creates the jobs' users. */
export const DATABASE_ADMIN_USER = 'quorate_admin';
/** The job's AppRole, and its role ID. */
export const JOB_APPROLE_NAME = 'ci';

export const DATABASE_REHEARSAL_FOLDERS = { server: 'server', postgres: 'postgres' } as const;

export const DATABASE_REHEARSAL_FILES = {
  setup: 'app.yaml',
  schema: 'schema.sql',
  accountSql: 'account.sql',
  adminPassword: 'admin.password',
  services: 'pg_service.conf',
  secretId: 'ci.secret-id',
  job: 'job.sh',
  leaked: 'leaked.env',
} as const;

const ORDERS = ['tea', 'coffee', 'cocoa'];
export const SAMPLE_ORDER_COUNT = ORDERS.length;

const SCHEMA = `CREATE TABLE orders (id serial PRIMARY KEY, item text NOT NULL);
INSERT INTO orders (item) VALUES ${ORDERS.map((item) => `('${item}')`).join(', ')};
`;

const JOB = `# quorate db exec sets PGHOST, PGUSER, PGPASSWORD and so on.
set -eu
# Leaks the credential on purpose, so that it can be tried after the job.
(umask 077 && export -p | grep -E '^export PG(HOST|PORT|DATABASE|USER|PASSWORD)=' > ${DATABASE_REHEARSAL_FILES.leaked})
psql -XAtc 'SELECT current_user, count(*) FROM orders'
`;

interface Endpoints {
  readonly serverAddress: string;
  readonly postgresPort: number;
  readonly superuserPassword: string;
}

export function generatePassword(): string {
  return randomBytes(24).toString('hex');
}

/** Writes the files that a user would write, each with mode 0600. */
export async function writeDatabaseRehearsalFiles(directory: string, endpoints: Endpoints): Promise<void> {
  const { serverAddress, postgresPort: port, superuserPassword } = endpoints;
  const host = '127.0.0.1';
  const cluster = {
    ca: `${DATABASE_REHEARSAL_FOLDERS.server}/${CA_FILE}`,
    auth: { method: 'token-file', file: `${DATABASE_REHEARSAL_FOLDERS.server}/${OPERATOR_TOKEN_FILE}` },
    peers: [{ name: 'peer-1', address: serverAddress }],
  };
  const setup = {
    connection: {
      ...{
        name: REHEARSAL_DATABASE_NAME,
        engine: 'postgresql',
        host,
        port,
        database: REHEARSAL_DATABASE_NAME,
        tls: 'disable',
      },
      ...{ 'admin': DATABASE_ADMIN_USER, 'admin-password-file': DATABASE_REHEARSAL_FILES.adminPassword },
    },
    roles: [{ name: REHEARSAL_DATABASE_ROLE, template: 'read-only' }],
    // A kept rehearsal may be used for days.
    login: [
      { 'name': JOB_APPROLE_NAME, 'method': 'approle', 'roles': [REHEARSAL_DATABASE_ROLE], 'secret-id-ttl': '720h' },
    ],
  };
  const service = {
    host,
    port,
    dbname: REHEARSAL_DATABASE_NAME,
    user: POSTGRES_SUPERUSER,
    password: superuserPassword,
  };
  const serviceLines = Object.entries(service).map(([key, value]) => `${key}=${value}\n`);
  const comment = 'A rehearsal: temporary servers on this machine.';
  const texts = {
    [CLUSTER_CONFIG_FILE]: renderYaml({ clusters: { [REHEARSAL_CLUSTER]: cluster } }, { comment }),
    [DATABASE_REHEARSAL_FILES.setup]: renderYaml(setup, {
      comment: `${comment} Use tls: verify-full across a network.`,
    }),
    [DATABASE_REHEARSAL_FILES.services]: `[${POSTGRES_SUPERUSER}]\n${serviceLines.join('')}`,
    [DATABASE_REHEARSAL_FILES.adminPassword]: `${generatePassword()}\n`,
    [DATABASE_REHEARSAL_FILES.schema]: SCHEMA,
    [DATABASE_REHEARSAL_FILES.job]: JOB,
  };
  await Promise.all(Object.entries(texts).map(([name, text]) => writeNewFile(join(directory, name), text)));
}
