import { omitUndefined } from '../../../core/omit-undefined.ts';
import { type DatabaseSession, DEFAULT_DATABASE_PORTS } from '../../drivers/driver-interface.ts';
import { readMongodbPrivileges, listMongodbSuperusers } from '../../mongodb-accounts.ts';
import {
  formatHostAndPort,
  buildDefaultUsernameTemplate,
  SOLE_SUPERUSER_MESSAGE,
  type DatabaseSetupEngine,
  type RoleSqlStatements,
  superuserWarning,
  unsuitableDatabaseAccountError,
} from '../engine-interface.ts';
import type { DatabaseSetup, DatabaseSetupConnection, DatabaseSetupRole } from '../schema.ts';

export const mongodbSetupEngine: DatabaseSetupEngine = {
  protocol: 'mongodb',
  statementsOf,
  connectionData,
  usernameTemplate: buildDefaultUsernameTemplate,
  accountSql,
  checkAccount,
};

/** MongoDB's built-in roles: https://www.mongodb.com/docs/manual/reference/built-in-roles/ */
const ROLES: Readonly<Record<DatabaseSetupRole['template'], readonly string[]>> = {
  'read-only': ['read'],
  'read-write': ['readWrite'],
  'migration': ['readWrite', 'dbAdmin'],
};

/**
 * Returns a role's statements. Revocation needs none: the plugin drops the user, and MongoDB then removes all
 * privileges from its open sessions (Vault 1.14.0, MongoDB 8.0).
 */
function statementsOf({ template }: DatabaseSetupRole, { database }: DatabaseSetupConnection): RoleSqlStatements {
  const roles = ROLES[template].map((role) => ({ role, db: database }));
  return { creation_statements: [JSON.stringify({ db: 'admin', roles })], revocation_statements: [] };
}

/**
 * Returns the plugin's settings. The URL's path is the account's database, where the plugin changes its password (Vault
 * 1.14.0).
 */
function connectionData(
  connection: DatabaseSetupConnection,
  ca: string | undefined,
): Readonly<Record<string, unknown>> {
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
    connection_url: `mongodb://{{username}}:{{password}}@${formatHostAndPort(connection, DEFAULT_DATABASE_PORTS.mongodb)}/admin${query}`,
    ...omitUndefined({ tls_ca: ca }),
  };
}

/**
 * Returns the commands that create the account. `grantRole` is limited to the application's database: on `admin`, it
 * would let the account grant itself any role.
 */
function accountSql({ connection }: DatabaseSetup): string {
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

async function checkAccount(session: DatabaseSession, { connection }: DatabaseSetup): Promise<readonly string[]> {
  const { admin, database } = connection;
  const { may } = await readMongodbPrivileges(session);
  if (!may('createUser', 'admin'))
    throw unsuitableDatabaseAccountError(admin, 'may not create users (createUser on admin)');
  if (!may('dropUser', 'admin'))
    throw unsuitableDatabaseAccountError(admin, 'may not remove users (dropUser on admin)');
  if (!may('grantRole', database))
    throw unsuitableDatabaseAccountError(admin, `may not grant roles on ${database} (grantRole)`);
  if (!may('grantRole', 'admin')) return [];
  if (may('viewUser', 'admin') && (await listMongodbSuperusers(session)).every((name) => name === admin))
    throw unsuitableDatabaseAccountError(admin, SOLE_SUPERUSER_MESSAGE);
  return [superuserWarning(admin)];
}
