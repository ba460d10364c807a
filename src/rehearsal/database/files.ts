import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { renderYaml } from '../../core/documents/document.ts';
import { writeExclusive } from '../../core/files/files.ts';
import { CA_FILE, CONFIG_FILE } from '../layout.ts';
import { OPERATOR_TOKEN_FILE } from '../scenario/server.ts';
import { REHEARSAL_CLUSTER } from '../script.ts';

/* The names and files of the database rehearsal. Paths are relative to its folder. */

export const DATABASE = 'app';
export const ROLE = 'app-read';
/** PostgreSQL's superuser, and its entry in the service file. */
export const SUPERUSER = 'dba';
/** The database user with which the server creates the jobs' users. */
export const ADMIN = 'quorate_admin';
/** The job's AppRole, and its role ID. */
export const APPROLE = 'ci';

export const FOLDERS = { server: 'server', postgres: 'postgres' } as const;

export const FILES = {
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
export const ORDER_COUNT = ORDERS.length;

const SCHEMA = `CREATE TABLE orders (id serial PRIMARY KEY, item text NOT NULL);
INSERT INTO orders (item) VALUES ${ORDERS.map((item) => `('${item}')`).join(', ')};
`;

const JOB = `# quorate db exec sets PGHOST, PGUSER, PGPASSWORD and so on.
set -eu
# Leaks the credential on purpose, so that it can be tried after the job.
(umask 077 && export -p | grep -E '^export PG(HOST|PORT|DATABASE|USER|PASSWORD)=' > ${FILES.leaked})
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
export async function writeFiles(directory: string, endpoints: Endpoints): Promise<void> {
  const { serverAddress, postgresPort: port, superuserPassword } = endpoints;
  const host = '127.0.0.1';
  const cluster = {
    ca: `${FOLDERS.server}/${CA_FILE}`,
    auth: { method: 'token-file', file: `${FOLDERS.server}/${OPERATOR_TOKEN_FILE}` },
    peers: [{ name: 'peer-1', address: serverAddress }],
  };
  const setup = {
    connection: {
      ...{ name: DATABASE, engine: 'postgresql', host, port, database: DATABASE, tls: 'disable' },
      ...{ 'admin': ADMIN, 'admin-password-file': FILES.adminPassword },
    },
    roles: [{ name: ROLE, template: 'read-only' }],
    // A kept rehearsal may be used for days.
    login: [{ 'name': APPROLE, 'method': 'approle', 'roles': [ROLE], 'secret-id-ttl': '720h' }],
  };
  const service = { host, port, dbname: DATABASE, user: SUPERUSER, password: superuserPassword };
  const serviceLines = Object.entries(service).map(([key, value]) => `${key}=${value}\n`);
  const comment = 'A rehearsal: temporary servers on this machine.';
  const texts = {
    [CONFIG_FILE]: renderYaml({ clusters: { [REHEARSAL_CLUSTER]: cluster } }, { comment }),
    [FILES.setup]: renderYaml(setup, { comment: `${comment} Use tls: verify-full across a network.` }),
    [FILES.services]: `[${SUPERUSER}]\n${serviceLines.join('')}`,
    [FILES.adminPassword]: `${generatePassword()}\n`,
    [FILES.schema]: SCHEMA,
    [FILES.job]: JOB,
  };
  await Promise.all(Object.entries(texts).map(([name, text]) => writeExclusive(join(directory, name), text)));
}
