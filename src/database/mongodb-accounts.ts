import type { DatabaseSession } from './drivers/driver-interface.ts';

interface Privilege {
  readonly resource: {
    readonly db?: string;
    readonly collection?: string;
    readonly cluster?: boolean;
    readonly anyResource?: boolean;
  };
  readonly actions: readonly string[];
}

/** A MongoDB user's effective privileges, as the database reports them. */
interface MongodbPrivileges {
  /** Reports whether the user may perform the action in a database, or in any of its collections. */
  readonly may: (action: string, database: string) => boolean;
  /** The databases in which the user has any privilege; `*` means all. */
  readonly databases: readonly string[];
  /** Whether the user has any cluster-wide privilege. */
  readonly hasCluster: boolean;
}

/**
 * Reads the privileges of the session's user, which needs no privilege.
 * @throws as `DatabaseSession.query`.
 */
export async function readMongodbPrivileges(session: DatabaseSession): Promise<MongodbPrivileges> {
  const [row] = await session.query(JSON.stringify({ connectionStatus: 1, showPrivileges: true }));
  const { authenticatedUserPrivileges: privileges = [] } = (row?.['authInfo'] ?? {}) as {
    readonly authenticatedUserPrivileges?: readonly Privilege[];
  };
  // An empty name means all. Ignore the system collections, which `read` also covers but which hold no user data.
  const dataPrivileges = privileges.filter(({ resource }) => resource.collection?.startsWith('system.') !== true);
  const covers = ({ resource }: Privilege, database: string): boolean =>
    resource.anyResource === true || resource.db === '' || resource.db === database;
  return {
    may: (action, database) => dataPrivileges.some((one) => covers(one, database) && one.actions.includes(action)),
    databases: [
      ...new Set(
        dataPrivileges.flatMap(({ resource: { db, anyResource } }) =>
          anyResource === true || db === '' ? ['*'] : db === undefined ? [] : [db],
        ),
      ),
    ],
    hasCluster: privileges.some(({ resource, actions }) => resource.cluster === true && actions.length > 0),
  };
}

/** One session on the server, as `$currentOp` shows it. */
interface Operation {
  readonly connectionId?: unknown;
  readonly client?: unknown;
  readonly effectiveUsers?: readonly { readonly user: string; readonly db: string }[];
}

const CURRENT_OP_COMMAND = JSON.stringify({
  aggregate: 1,
  pipeline: [{ $currentOp: { allUsers: true, idleConnections: true } }],
  cursor: { batchSize: 100_000 },
});

/**
 * Lists the sessions of users in the `admin` database, with their client addresses.
 * @throws as `DatabaseSession.query`.
 */
export async function listMongodbSessions(
  session: DatabaseSession,
): Promise<readonly { readonly id: string; readonly user: string; readonly from: string }[]> {
  const [row = {}] = await session.query(CURRENT_OP_COMMAND);
  const { firstBatch: operations } = row['cursor'] as { readonly firstBatch: readonly Operation[] };
  return operations.flatMap(({ connectionId, client, effectiveUsers = [] }) => {
    const user = effectiveUsers.find(({ db }) => db === 'admin')?.user;
    // Internal operations also have a user, but no client.
    if (user === undefined || typeof client !== 'string') return [];
    return [{ id: String(connectionId), user, from: client.replace(/:\d+$/, '') }];
  });
}

/**
 * Lists the users who can grant any privilege to any user, including themselves.
 * @throws as `DatabaseSession.query`.
 */
export async function listMongodbSuperusers(session: DatabaseSession): Promise<readonly string[]> {
  const [row] = await session.query(JSON.stringify({ usersInfo: 1 }));
  const users = (row?.['users'] ?? []) as readonly {
    readonly user: string;
    readonly roles: readonly { readonly role: string; readonly db: string }[];
  }[];
  const superuserRoles = new Set(['root', 'userAdminAnyDatabase', 'userAdmin', 'dbOwner', '__system']);
  return users
    .filter(({ roles }) => roles.some(({ role, db }) => db === 'admin' && superuserRoles.has(role)))
    .map(({ user }) => user);
}
