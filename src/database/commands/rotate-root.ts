import { resolve } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import { requireConfirmation } from '../../cli/confirm-setup-changes.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand, type OptionValues } from '../../cli/command.ts';
import { logInToCluster } from '../../cli/log-in.ts';
import type { VaultSession } from '../vault-session.ts';
import {
  type DatabaseConnectionConfig,
  findRoleForDatabaseConnection,
  getEnableScramCommand,
  isRoleOfDatabaseConnection,
  readDatabaseConnection,
} from '../connection.ts';
import {
  findConnectionsSharingDatabaseAccount,
  type SameAccountConnection,
  assertDatabaseAccountNotShared,
} from '../root/find-connections-sharing-account.ts';
import { type RootRotationResult, rotateDatabaseRootPassword } from '../root/rotate-root-password.ts';
import { connectAsSecondAdmin } from '../root/second-database-admin.ts';
import { readPassword, resolveConnectionAddress, databaseAddressOptions } from '../cli/connection-options.ts';
import {
  parseDatabaseMount,
  parseDatabaseRoleName,
  databaseMountOption,
  parseDurationSeconds,
} from '../cli/options.ts';
import { loadDatabaseDrivers } from '../drivers/load-drivers.ts';

const options = {
  ...databaseMountOption,
  'second-admin': {
    value: 'NAME',
    description: "a second database administrator, who can reset Vault's database password if the rotation loses it",
  },
  'second-admin-password-file': {
    value: 'FILE',
    description: "a 0600 file with the second administrator's password (default: ask)",
  },
  'old-password-file': {
    value: 'FILE',
    description: 'a file with the current password, to verify that it stops working',
  },
  'role': {
    value: 'ROLE',
    description: 'database role used to test the new password (default: the first allowed role)',
  },
  ...databaseAddressOptions,
  'setup': {
    value: 'FILE',
    repeat: true,
    description: 'setup files to search for other connections that use the same database account',
  },
  'other-database': {
    value: 'MOUNT/NAME',
    repeat: true,
    description:
      'confirm that the connection MOUNT/NAME has the same account name but uses a different database server',
  },
  'accept-sessions': {
    description: "rotate even if other clients have sessions open with the connection's database account",
  },
  'repair': { description: "if Vault's database password no longer works, reset it without asking" },
  'yes': { description: 'rotate without asking' },
  'timeout': { value: 'TIME', description: 'how long to wait if the database becomes unreachable (default: 1m)' },
  ...clusterOptions,
  ...loginOption,
} as const;
type Values = OptionValues<typeof options>;

/** `quorate db rotate-root CONNECTION`: gives Vault's database account a new password that only Vault knows. */
export const command = defineCommand({
  arguments: [{ name: 'CONNECTION', description: "the database connection's name, as in the setup file" }],
  options,
  examples: [
    {
      command: 'quorate db rotate-root app --second-admin dba --old-password-file old.txt',
      text: "asks for dba's password; verifies that the old password no longer works",
    },
    {
      command: 'quorate db rotate-root app --second-admin dba --repair',
      text: "resets Vault's database password if an interrupted rotation lost it",
    },
  ],
  async run(context, values, [connectionArgument = '']) {
    const mount = parseDatabaseMount(values.mount);
    const name = parseDatabaseRoleName(connectionArgument);
    const timeoutSeconds = parseDurationSeconds('timeout', values.timeout ?? '1m');
    const user = values['second-admin'];
    if (user === undefined) {
      throw new QuorateError('usage', 'the rotation needs a second database administrator', {
        hint: 'Name one with --second-admin. If Vault fails to store the new password, only another database administrator can reset it.',
      });
    }
    const { session } = await logInToCluster(context, values, { unchecked: true });
    const secrets: Secret[] = [];
    const wipeOnExit = (secret: Secret): Secret => {
      secrets.push(secret);
      return secret;
    };
    try {
      const connection = await readDatabaseConnection(session, mount, name, { signal: context.signal });
      assertPasswordSurvivesRestart(connection);
      assertUsesPassword(connection);
      const { described, ca } = await readSetups(context, values.setup ?? [], connection);
      await assertNoOtherConnectionUsesAccount(context, session, values, { connection, described });
      const scramCommand = getEnableScramCommand(connection);
      if (scramCommand !== undefined) {
        context.output.warn(
          `the database receives the new password in plaintext and may log it. To prevent that, first run: ${scramCommand}`,
        );
      }
      const role = await selectTestRole(context, session, values, connection);
      const target = await resolveConnectionAddress(context, connection, values, ca);
      const databases = await loadDatabaseDrivers();
      const oldFile = values['old-password-file'];
      const old =
        oldFile === undefined
          ? undefined
          : { databases, target, password: wipeOnExit(await readPassword(context, oldFile, OLD_PASSWORD_PROMPT)) };
      const file = values['second-admin-password-file'];
      const question = { question: `Password for ${user}`, instead: '--second-admin-password-file' };
      const password = wipeOnExit(await readPassword(context, file, question));
      const second = await connectAsSecondAdmin(databases, { target, user, password, account: connection.username });
      try {
        const result = await rotateDatabaseRootPassword({
          ...{ session, connection, role, second, old, timeoutMs: timeoutSeconds * 1000, signal: context.signal },
          acceptSessions: values['accept-sessions'] === true,
          agree: () => requireConfirmation(context, values.yes === true, passwordQuestion(connection)),
          agreeRepair: () => confirmRepair(context, values, connection),
          say: context.output.say,
        });
        context.output.result(result, () => formatRotationResult(context, result));
        return undefined;
      } finally {
        await second.close();
      }
    } finally {
      for (const secret of secrets) secret.wipe();
    }
  },
});

/**
 * Rejects an account that logs in through a cloud identity service, and so has no password.
 * @throws QuorateError `database-account-unfit`.
 */
function assertUsesPassword({ name, username, settings }: DatabaseConnectionConfig): void {
  const details = (settings['connection_details'] ?? {}) as Readonly<Record<string, unknown>>;
  const { auth_type: type } = details;
  if (typeof type !== 'string' || type === '' || type === 'password') return;
  throw new QuorateError(
    'database-account-unfit',
    `${username} has no password to rotate: the connection ${name} logs in with ${type}`,
    { hint: "No action is needed: the cloud identity service rotates this account's credentials." },
  );
}

/**
 * Checks that no other connection uses the account, and warns about connections and paths that it cannot check.
 * @throws QuorateError `database-account-unfit`.
 */
async function assertNoOtherConnectionUsesAccount(
  context: CommandContext,
  session: VaultSession,
  values: Values,
  {
    connection,
    described,
  }: { readonly connection: DatabaseConnectionConfig; readonly described: readonly SameAccountConnection[] },
): Promise<void> {
  const { found, unseen, namespaces } = await findConnectionsSharingDatabaseAccount(session, connection, {
    signal: context.signal,
  });
  const knownSeparate = values['other-database'] ?? [];
  const onOtherPorts = await assertDatabaseAccountNotShared(connection, [...found, ...described], knownSeparate);
  for (const other of onOtherPorts) {
    context.output.warn(
      `the connection ${other} also uses an account named ${connection.username}, on another port: if that port leads to the same database server, as a pooler's does, the connection would be locked out`,
    );
  }
  if (namespaces.length > 0) {
    context.output.warn(
      `child namespaces are not searched (${namespaces.join(', ')}): any database connection there that also uses ${connection.username} would be locked out`,
    );
  }
  if (unseen.length === 0) return;
  context.output.warn(
    `this token may not read ${unseen.join(', ')}: any database connection there that also uses ${connection.username} would be locked out`,
  );
}

interface SetupFileFacts {
  /** Connections in the setup files that use the same account. */
  readonly described: readonly SameAccountConnection[];
  /** The CA file named in this connection's setup file. */
  readonly ca: string | undefined;
}

async function readSetups(
  context: CommandContext,
  files: readonly string[],
  connection: DatabaseConnectionConfig,
): Promise<SetupFileFacts> {
  if (files.length === 0) return { described: [], ca: undefined };
  const [{ loadDatabaseSetup }, { buildDatabaseAddressFromSetup }] = await Promise.all([
    import('../setup/schema.ts'),
    import('../setup/select-engine.ts'),
  ]);
  const described: SameAccountConnection[] = [];
  let caFile: string | undefined;
  for (const file of files) {
    const { setup, ca } = await loadDatabaseSetup(resolve(context.cwd, file));
    if (setup.mount === connection.mount && setup.connection.name === connection.name) caFile = ca?.file;
    else if (setup.connection.admin === connection.username)
      described.push({ name: file, target: buildDatabaseAddressFromSetup(setup, undefined) });
  }
  return { described, ca: caFile };
}

const OLD_PASSWORD_PROMPT = { question: 'Current password', instead: '--old-password-file' };

async function selectTestRole(
  context: CommandContext,
  session: VaultSession,
  { role }: Values,
  connection: DatabaseConnectionConfig,
): Promise<string> {
  if (role !== undefined) {
    const name = parseDatabaseRoleName(role);
    const isOwnRole = await isRoleOfDatabaseConnection(session, connection, name, context.signal);
    if (isOwnRole === false) {
      throw new QuorateError('usage', `${name} is not a role of the connection ${connection.name}`, {
        hint: "Name one of the connection's roles with --role: other roles do not test its password.",
      });
    }
    if (isOwnRole === undefined) {
      context.output.warn(
        `cannot read ${connection.mount}/roles/${name} to check that the role belongs to the connection ${connection.name}. A role of another connection does not test the new password.`,
      );
    }
    return name;
  }
  const defaultRole = await findRoleForDatabaseConnection(session, connection, context.signal);
  if (defaultRole !== undefined) return defaultRole;
  throw new QuorateError(
    'usage',
    `the connection ${connection.name} has no role from which to issue a test credential`,
    {
      hint: 'Name a role with --role.',
    },
  );
}

const passwordQuestion = ({ username, name }: DatabaseConnectionConfig): string =>
  `Set a new password for ${username}, which only the server will know (connection ${name})?`;

async function confirmRepair(
  context: CommandContext,
  values: Values,
  { username, name }: DatabaseConnectionConfig,
): Promise<void> {
  if (values.repair === true) return;
  if (!context.prompts.interactive) {
    throw new QuorateError('database-password-lost', `the password of ${username} is lost`, {
      hint: `The server can no longer create, renew or revoke credentials of the connection ${name}. Run the same command with --repair: the second administrator then sets a new password, which only the server gets.`,
    });
  }
  context.output.say(`Vault has no working password for ${username}.`);
  context.output.say('The --second-admin account can set a new password, which only Vault will know.');
  await context.prompts.typed(`To continue, type the connection's name (${name})`, name, { instead: '--repair' });
}

function formatRotationResult(
  { output: { paint } }: CommandContext,
  { account, outcome, proof }: RootRotationResult,
): readonly string[] {
  const oldPasswordText = {
    'refused': `the old password is rejected`,
    'refused-before': 'the old password you gave was already invalid',
    'not-given': 'the old password was not tested, because it was not provided',
  }[proof.oldPassword];
  return [
    paint.good(
      outcome === 'rotated'
        ? `${account} has a password that only the server knows.`
        : `${account} has a new password that only the server knows.`,
    ),
    `Verified: Vault can log in with this password, and issued and revoked a credential; ${oldPasswordText}.`,
  ];
}

/**
 * Rejects Redis and Valkey, which revert to the old password on restart unless their ACL users are saved. Saving also
 * persists dynamic users, and a restart would restore them after their revocation.
 * @throws QuorateError `database-account-unfit`.
 */
function assertPasswordSurvivesRestart({
  name,
  username,
  target,
}: Pick<DatabaseConnectionConfig, 'name' | 'username' | 'target'>): void {
  if (target?.engine !== 'redis') return;
  throw new QuorateError(
    'database-account-unfit',
    `cannot rotate ${username}: Redis and Valkey revert to the old password on restart, which would lock out the server`,
    {
      hint: `Change the password in the database's own user configuration and in admin-password-file. Then run quorate db setup FILE --new-password to update the connection ${name}.`,
    },
  );
}
