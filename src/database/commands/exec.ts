import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand, type OptionValues } from '../../cli/command.ts';
import { childProgramOptions } from '../../cli/exec-options.ts';
import { parseReloadSignal } from '../../cli/reload-signal.ts';
import { runProgram } from '../../credentials/cli/run-program.ts';
import { QuorateError } from '../../core/errors.ts';
import type { CredentialReplacementPolicy } from '../../credentials/replace-expiring-credential.ts';
import { addReplacedLeasesToReport, type DatabaseLeaseReport } from '../lease-report.ts';
import {
  parseDatabaseMount,
  parseDatabaseRoleName,
  databaseExecOptions,
  databaseMountOption,
  databaseEnvVariableOptions,
} from '../cli/options.ts';
import { prepareDatabaseCredentialProvider } from '../cli/prepare-credential-provider.ts';

const options = {
  ...databaseMountOption,
  ...databaseEnvVariableOptions,
  ...databaseExecOptions,
  'fd': { value: 'N', description: 'pass the credential as JSON on this file descriptor instead of variables' },
  'on-expiry': {
    value: 'WHAT',
    choices: ['term', 'ignore', 'restart', 'replace'],
    description:
      'when the credential can no longer be renewed: terminate the program (default), let it continue, restart it with a new credential, or replace the credential in its --file',
  },
  'reload': {
    value: 'SIGNAL',
    description:
      'with --file: replace the credential before it expires, and send the program this signal, such as SIGHUP',
  },
  ...childProgramOptions,
  ...clusterOptions,
  ...loginOption,
} as const;
type Values = OptionValues<typeof options>;

/** `quorate db exec ROLE -- CMD...`: runs a program with a credential that is revoked when the program exits. */
export const command = defineCommand({
  arguments: [
    { name: 'ROLE', description: 'a role of the database secrets engine' },
    { name: 'CMD', variadic: true, description: 'the program and its arguments, after --' },
  ],
  options,
  examples: [
    {
      command: 'quorate db exec app-migrate -- ./migrate.sh',
      text: 'runs ./migrate.sh with PGUSER, PGPASSWORD... (or MYSQL_...) set',
    },
    {
      command: 'quorate db exec app-read --preset url --prove -- npm test',
      text: 'sets DATABASE_URL; afterwards verifies that the user can no longer log in',
    },
    {
      command: 'quorate db exec app-read --file pgpass -- psql',
      text: 'passes the password in a pgpass file, not in the environment',
    },
    {
      command: 'quorate db exec app-read --login jwt,role=ci,variable=ID_TOKEN -- npm test',
      text: "in a CI job: logs in with the CI system's ID token",
    },
  ],
  async run(context, values, [role = '', ...programArguments]) {
    const policy = readPolicy(values);
    let lastReport: DatabaseLeaseReport | undefined;
    const onReceipt = (receipt: DatabaseLeaseReport): void => {
      lastReport = receipt;
    };
    const provider = await prepareDatabaseCredentialProvider(
      context,
      { mount: parseDatabaseMount(values.mount), role: parseDatabaseRoleName(role), onReceipt },
      values,
    );
    return runProgram(context, values, {
      command: programArguments,
      providers: [provider],
      ...policy,
      receipt({ reports: [report] }) {
        if (lastReport === undefined || report === undefined)
          throw new QuorateError('bug', 'the program finished, but no revocation result was recorded');
        return addReplacedLeasesToReport(lastReport, report);
      },
    });
  },
});

/** @throws QuorateError `usage`. */
function readPolicy({
  'on-expiry': onExpiryOption,
  reload,
  file,
}: Values): Pick<CredentialReplacementPolicy, 'onExpiry' | 'reloadSignal'> {
  const onExpiry =
    options['on-expiry'].choices.find((choice) => choice === onExpiryOption) ??
    (reload === undefined ? 'term' : 'replace');
  if (reload !== undefined && onExpiry !== 'replace') {
    throw new QuorateError('usage', `--reload cannot be combined with --on-expiry ${onExpiry}`);
  }
  if (onExpiry === 'replace' && file === undefined) {
    throw new QuorateError('usage', 'replacing the credential of a running program requires --file', {
      hint: 'For a program that reads environment variables, use --on-expiry restart.',
    });
  }
  return { onExpiry, reloadSignal: reload === undefined ? undefined : parseReloadSignal(reload) };
}
