import { resolve } from 'node:path';
import { checkDatabaseRole } from '../doctor/check-role.ts';
import type { TokenLifetime } from '../doctor/ttl-checks.ts';
import { dropDatabaseUser, type DynamicDatabaseUser } from '../doctor/orphaned-users.ts';
import { type DatabaseSession, type DatabaseAddress, createIdentifierQuoter } from '../drivers/driver-interface.ts';
import type { DatabaseRoleTemplateName } from '../doctor/privileges.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { EXIT, isQuorateError, QuorateError } from '../../core/errors.ts';
import { hasErrorFinding, toFindingJson } from '../../core/diagnostic-finding.ts';
import type { Secret } from '../../core/secret.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand, type OptionValues } from '../../cli/command.ts';
import { renderFindings } from '../../cli/render-findings.ts';
import { logInToCluster } from '../../cli/log-in.ts';
import { readPassword, resolveConnectionAddress, databaseAddressOptions } from '../cli/connection-options.ts';
import {
  parseDatabaseMount,
  parseDatabaseRoleName,
  databaseMountOption,
  parseDurationSeconds,
} from '../cli/options.ts';
import { loadDatabaseDrivers } from '../drivers/load-drivers.ts';

const TEMPLATES = ['read-only', 'read-write', 'migration'] as const satisfies readonly DatabaseRoleTemplateName[];

const options = {
  ...databaseMountOption,
  'setup': {
    value: 'FILE',
    description: "the setup file that defines the role's expected privileges",
  },
  'expect': {
    value: 'TEMPLATE',
    choices: TEMPLATES,
    description: "the role's expected privileges, if there is no setup file",
  },
  'job-length': { value: 'TIME', description: "a job's typical duration, to check the role's TTLs against" },
  ...databaseAddressOptions,
  'admin': {
    value: 'NAME',
    description: 'database administrator used to drop users that have no lease (in MySQL, also to list them)',
  },
  'admin-password-file': { value: 'FILE', description: "a 0600 file with the administrator's password (default: ask)" },
  ...clusterOptions,
  ...loginOption,
} as const;
type Values = OptionValues<typeof options>;

/**
 * `quorate db doctor ROLE`: tests a credential from issuance to revocation, and looks for leftovers of earlier ones.
 * Exits with 5 on a problem.
 */
export const command = defineCommand({
  arguments: [{ name: 'ROLE', description: 'a role of the database secrets engine' }],
  options,
  examples: [
    {
      command: 'quorate db doctor app-read --setup app.yaml --job-length 20m',
      text: 'tests the login, privileges and revocation; exit 5 on a problem',
    },
    {
      command: 'quorate db doctor app-read --expect read-only --admin dba',
      text: 'offers to drop database users without a lease, one by one',
    },
  ],
  async run(context, values, [roleArgument = '']) {
    const mount = parseDatabaseMount(values.mount);
    const role = parseDatabaseRoleName(roleArgument);
    const { 'job-length': length } = values;
    const jobLengthSeconds = length === undefined ? undefined : parseDurationSeconds('job-length', length);
    const { expectation, ca, logins = [] } = await loadRoleExpectations(context, values, role);
    const { session: vault } = await logInToCluster(context, values, { unchecked: true });
    const admin = await promptForAdmin(context, values);
    try {
      const databases = await loadDatabaseDrivers();
      const { findings, droppable, target } = await context.output.progress('checking the role', () =>
        checkDatabaseRole({
          ...{ vault, mount, role, databases, expectation, jobLengthSeconds, logins, signal: context.signal },
          admin: admin?.open,
          target: (connection) => resolveConnectionAddress(context, connection, values, ca),
        }),
      );
      const hasErrors = hasErrorFinding(findings);
      const { paint } = context.output;
      context.output.result({ role, findings: findings.map(toFindingJson) }, () => [
        ...renderFindings(findings, paint),
        '',
        hasErrors ? paint.bad(`${role} has problems.`) : paint.good(`${role} passed the checks.`),
      ]);
      if (admin !== undefined && context.prompts.interactive) await offerToDrop(context, droppable, target, admin.open);
      return hasErrors ? EXIT.unverified : EXIT.done;
    } finally {
      admin?.password.wipe();
    }
  },
});

/**
 * The role's expected privileges and, from the setup file, the database's CA and the auth roles that may use the role.
 */
interface RoleExpectations {
  readonly expectation: DatabaseRoleTemplateName | undefined;
  readonly ca?: string | undefined;
  readonly logins?: readonly TokenLifetime[];
}

async function loadRoleExpectations(context: CommandContext, values: Values, role: string): Promise<RoleExpectations> {
  if (values.setup === undefined) return { expectation: TEMPLATES.find((one) => one === values.expect) };
  if (values.expect !== undefined) throw new QuorateError('usage', '--setup and --expect cannot be combined');
  const { loadDatabaseSetup } = await import('../setup/schema.ts');
  const { setup, ca } = await loadDatabaseSetup(resolve(context.cwd, values.setup));
  const setupRole = setup.roles.find(({ name }) => name === role);
  if (setupRole !== undefined) {
    const logins = setup.login
      .filter(({ roles }) => roles.includes(role))
      .map(({ name, ttl }) => ({ name, seconds: ttl }));
    return { expectation: setupRole.template, ca: ca?.file, logins };
  }
  throw new QuorateError('usage', `${values.setup} has no role ${role}`, {
    hint: `Choose from: ${setup.roles.map(({ name }) => name).join(', ')}.`,
  });
}

interface Admin {
  readonly password: Secret;
  readonly open: (target: DatabaseAddress) => Promise<DatabaseSession>;
}

async function promptForAdmin(context: CommandContext, values: Values): Promise<Admin | undefined> {
  const user = values.admin;
  if (user === undefined) return undefined;
  const question = { question: `Password for ${user}`, instead: '--admin-password-file' };
  const password = await readPassword(context, values['admin-password-file'], question);
  const databases = await loadDatabaseDrivers();
  return { password, open: (target) => databases.open(target, user, password) };
}

/** Offers to drop the users one by one. An empty answer keeps that user and all remaining ones. */
async function offerToDrop(
  context: CommandContext,
  users: readonly DynamicDatabaseUser[],
  target: DatabaseAddress,
  open: Admin['open'],
): Promise<void> {
  if (users.length === 0) return;
  const { output, prompts } = context;
  const session = await open(target);
  try {
    for (const { name } of users) {
      output.say(
        `Database user ${name} has no lease on this server. It can be dropped, unless another Vault server created it.`,
      );
      await prompts.typed("Type the user's name to drop it, or press Enter to keep it", name);
      if ((await dropDatabaseUser(session, target.engine, name)) === 'dropped') output.say(`dropped  ${name}`);
      else if (target.engine === 'mysql')
        output.warn(`${name} was kept: it is the definer of views, triggers, routines or events`);
      else
        output.warn(
          `${name} was kept because it owns objects: first run REASSIGN OWNED BY ${createIdentifierQuoter('postgresql')(name)} TO a new owner`,
        );
    }
  } catch (error) {
    if (!isQuorateError(error, 'cancelled') || context.signal.aborted) throw error;
    output.say('The remaining users were kept.');
  } finally {
    await session.close();
  }
}
