import { defined } from '../../../core/defined.ts';
import { type DatabaseSession, PORTS } from '../../drivers/database.ts';
import { readPrivileges, superusers } from '../../mongodb-accounts.ts';
import {
  hostAndPort,
  longUsername,
  ONLY_SUPERUSER,
  type SetupEngine,
  type Statements,
  superuserWarning,
  unfit,
} from '../engine.ts';
import type { Setup, SetupConnection, SetupRole } from '../schema.ts';

export const mongodb: SetupEngine = {
  protocol: 'mongodb',
  statementsOf,
  connectionData,
  usernameTemplate: longUsername,
  accountSql,
  checkAccount,
};

/** MongoDB's own: https://www.mongodb.com/docs/manual/reference/built-in-roles/ */
const ROLES: Readonly<Record<SetupRole['template'], readonly string[]>> = {
  'read-only': ['read'],
  'read-write': ['readWrite'],
  'migration': ['readWrite', 'dbAdmin'],
};

/** The plugin drops a user by itself, and MongoDB then takes all rights from its open sessions (Vault 1.14.0, MongoDB 8.0). */
function statementsOf({ template }: SetupRole, { database }: SetupConnection): Statements {
  const roles = ROLES[template].map((role) => ({ role, db: database }));
  return { creation_statements: [JSON.stringify({ db: 'admin', roles })], revocation_statements: [] };
}

/** The path is the database of the account: the plugin changes its password there (Vault 1.14.0). */
function connectionData(connection: SetupConnection, ca: string | undefined): Readonly<Record<string, unknown>> {
  const { tls, 'replica-set': replicaSet } = connection;
  const mode = {
    'disable': [],
    'require': ['tls=true', 'tlsInsecure=true'],
    'verify-ca': [],
    'verify-full': ['tls=true'],
  };
  const options = [...mode[tls], ...(replicaSet === undefined ? [] : [`replicaSet=${replicaSet}`])];
  const query = options.length === 0 ? '' : `?${options.join('&')}`;
  return {
    plugin_name: 'mongodb-database-plugin',
    connection_url: `mongodb://{{username}}:{{password}}@${hostAndPort(connection, PORTS.mongodb)}/admin${query}`,
    ...defined({ tls_ca: ca }),
  };
}

/** `grantRole` is for roles of the one database: with that on `admin` the account could make itself anything. */
function accountSql({ connection }: Setup): string {
  const { admin, database } = connection;
  const role = {
    createRole: admin,
    privileges: [
      { resource: { db: 'admin', collection: '' }, actions: ['createUser', 'dropUser', 'changeOwnPassword'] },
      { resource: { db: database, collection: '' }, actions: ['grantRole'] },
    ],
    roles: [],
  };
  const user = JSON.stringify({ createUser: admin, roles: [admin] }).replace(/\}$/, ',"pwd":passwordPrompt()}');
  const lines = [
    '// Run in mongosh as an administrator. The second command asks for a password: enter the long random one from',
    `// ${connection['admin-password-file']}. This account can grant any privilege on ${database}, and remove any user.`,
    `db.getSiblingDB('admin').runCommand(${JSON.stringify(role)})`,
    `db.getSiblingDB('admin').runCommand(${user})`,
  ];
  return `${lines.join('\n')}\n`;
}

async function checkAccount(session: DatabaseSession, { connection }: Setup): Promise<readonly string[]> {
  const { admin, database } = connection;
  const { may } = await readPrivileges(session);
  if (!may('createUser', 'admin')) throw unfit(admin, 'may not create users (createUser on admin)');
  if (!may('dropUser', 'admin')) throw unfit(admin, 'may not remove users (dropUser on admin)');
  if (!may('grantRole', database)) throw unfit(admin, `may not grant roles on ${database} (grantRole)`);
  if (!may('grantRole', 'admin')) return [];
  if (may('viewUser', 'admin') && (await superusers(session)).every((name) => name === admin))
    throw unfit(admin, ONLY_SUPERUSER);
  return [superuserWarning(admin)];
}
