import { resolve } from 'node:path';
import {
  assertDatabasePluginInstalled,
  getDatabaseSetupEngine,
  buildDatabaseAddressFromSetup,
} from '../setup/select-engine.ts';
import { type LoadedDatabaseSetup, loadDatabaseSetup } from '../setup/schema.ts';
import { findObsoleteDatabaseResources } from '../setup/find-obsolete-roles.ts';
import { acceptEarlierAdminPolicy, assertNoPolicyNameConflict } from '../setup/policies.ts';
import { buildDatabaseResources } from '../setup/build-vault-resources.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { readSecretFile } from '../../core/files/files.ts';
import type { Secret } from '../../core/secret.ts';
import { diffResources } from '../../vault/setup/diff.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand } from '../../cli/command.ts';
import { logInToCluster } from '../../cli/log-in.ts';
import {
  findStaleResourcesOrWarn,
  applyVaultSetupFile,
  type ServerSetupPlan,
} from '../../cli/apply-vault-setup-file.ts';
import { recordPlannedVaultChanges } from '../../cli/record-planned-vault-changes.ts';
import { loadDatabaseDrivers } from '../drivers/load-drivers.ts';

/** `quorate db setup FILE`: configures the database secrets engine from a reviewed file, or reports the differences. */
export const command = defineCommand({
  arguments: [{ name: 'FILE', description: 'the setup file: connection, database roles and auth roles' }],
  options: {
    'check': { description: 'only compare; exit 5 if the server differs from the file' },
    'yes': { description: 'apply the changes without asking' },
    'account-sql': { description: 'only print the SQL that creates the database account that Vault connects with' },
    'new-password': {
      description: "send the database account's password to Vault again, even if the connection exists",
    },
    'skip-account-check': {
      description: "skip the check of Vault's database account, if this machine cannot reach the database",
    },
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    {
      command: 'quorate db setup app.yaml --account-sql',
      text: 'prints the SQL that a database administrator must run first',
    },
    {
      command: 'quorate db setup app.yaml',
      text: 'shows the planned changes, asks for confirmation, and applies them',
    },
    {
      command: 'quorate db setup app.yaml --check',
      text: 'for a nightly job: exit 5 if the server has drifted from the file',
    },
  ],
  async run(context, values, [file = '']) {
    const loaded = await loadDatabaseSetup(resolve(context.cwd, file));
    const { setup } = loaded;
    if (values['account-sql'] === true) {
      const sql = getDatabaseSetupEngine(setup.connection).accountSql(setup);
      context.output.result({ sql }, () => sql.trimEnd().split('\n'));
      return undefined;
    }
    const { session } = await logInToCluster(context, values, { unchecked: true });
    const differences = await diffResources(session, buildDatabaseResources(loaded), context.signal);
    const changes = await acceptEarlierAdminPolicy(session, setup, differences, context.signal);
    await assertNoPolicyNameConflict(session, setup, changes, context.signal);
    const isNewConnection = changes.some(({ resource, state }) => resource.kind === 'connection' && state === 'new');
    if (isNewConnection) await assertDatabasePluginInstalled(session, setup, context.signal);
    const stale = await findStaleResourcesOrWarn(context, 'auth roles and database roles', () =>
      findObsoleteDatabaseResources(session, setup, context.signal),
    );
    // Read the password before listing the changes, which can fill several screens.
    const writesPassword = values.check !== true && (isNewConnection || values['new-password'] === true);
    const password = writesPassword ? await readSecretFile(loaded.passwordFile) : undefined;
    try {
      const target: ServerSetupPlan = {
        session,
        changes,
        leftovers: stale.found,
        announce: (paths) => recordPlannedVaultChanges(context, session, 'quorate db setup', paths),
        also: ({ kind }) => {
          if (kind !== 'connection') return undefined;
          const again = password !== undefined;
          return { data: { verify_connection: true, ...(again ? { password } : {}) }, again };
        },
      };
      return await applyVaultSetupFile(context, {
        targets: [target],
        uncheckedKinds: stale.uncheckedKinds,
        check: values.check === true,
        yes: values.yes === true,
        again: values['new-password'] === true ? 'Write the password again?' : undefined,
        prepare: async () => {
          if (password !== undefined && values['skip-account-check'] !== true)
            await checkAdminAccount(context, loaded, password);
        },
      });
    } finally {
      password?.wipe();
    }
  },
});

async function checkAdminAccount(
  context: CommandContext,
  { setup, ca }: LoadedDatabaseSetup,
  password: Secret,
): Promise<void> {
  const databases = await loadDatabaseDrivers();
  const session = await databases
    .open(buildDatabaseAddressFromSetup(setup, ca?.file), setup.connection.admin, password)
    .catch((error: unknown) => {
      if (isQuorateError(error, 'database-denied')) {
        throw new QuorateError('database-denied', `the account ${setup.connection.admin}: ${error.message}`, {
          hint: `Create the account with the SQL that --account-sql prints. If it exists, check the password in ${setup.connection['admin-password-file']}.`,
        });
      }
      if (!isQuorateError(error, 'database-unreachable')) throw error;
      throw new QuorateError(
        'database-unreachable',
        `cannot check the account ${setup.connection.admin}: ${error.message}`,
        {
          hint: `${error.hint ?? ''} If this machine cannot reach the database, make sure that the account is not the only superuser, then use --skip-account-check.`.trim(),
        },
      );
    });
  try {
    for (const warning of await getDatabaseSetupEngine(setup.connection).checkAccount(session, setup))
      context.output.warn(warning);
  } finally {
    await session.close();
  }
}
