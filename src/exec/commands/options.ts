import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import type { OptionValues } from '../../cli/command.ts';
import { childProgramOptions } from '../../cli/exec-options.ts';
import { databaseExecOptions, databaseEnvVariableOptions } from '../../database/cli/options.ts';

export const execOptions = {
  'db': {
    value: 'ROLE,...',
    repeat: true,
    description:
      'issue a database credential from this role; to add a second: --db reports,prefix=REPORTS_. To set --target, --preset, --env, --file, --database-ca or --prove-at for one role, append it like prefix, without the leading dashes',
  },
  'kv': {
    value: 'PATH#FIELD=NAME',
    repeat: true,
    description:
      'set the variable NAME to a field of a KV secret; PATH alone passes every field; optional settings, after a comma: version=N, prefix=APP_, names=keep, decode=base64',
  },
  'kv-file': {
    value: 'PATH#FIELD=NAME',
    repeat: true,
    description: 'like --kv, but writes the value to a private file and puts its path in NAME',
  },
  'env-file': {
    value: 'FILE',
    repeat: true,
    description: 'a .env file, whose values may refer to secrets: kv://secret/app/password',
  },
  'cert': {
    value: 'ROLE,...',
    repeat: true,
    description:
      'issue a TLS certificate and key as private files, e.g. web,common-name=app.internal; other settings: alt-name, ip, uri, ttl',
  },
  'ssh': {
    value: 'ROLE,...',
    repeat: true,
    description:
      'load a signed SSH key into a private ssh-agent, e.g. admin,principal=root; other settings: ttl, extension, key-type=ed25519',
  },
  'transit': {
    value: 'KEY,...',
    repeat: true,
    description:
      'pass a Vault token limited to this transit key, in BAO_TOKEN and VAULT_TOKEN; token=NAME selects another variable',
  },
  'kubernetes': {
    value: 'ROLE,...',
    repeat: true,
    description:
      'issue a Kubernetes service account token and set KUBECONFIG, e.g. deploy,namespace=apps; other settings: ttl, server, ca, cluster-role-binding, config=NAME',
  },
  'read': {
    value: 'PATH#FIELD=NAME',
    repeat: true,
    description:
      'read any Vault path and pass its fields as with --kv (as=file: in files); renews and revokes any lease',
  },
  'write': {
    value: 'PATH#FIELD=NAME',
    repeat: true,
    description: 'like --read, but writes to the path, with parameters: aws/sts/deploy?ttl=15m',
  },
  'watch': {
    description: 'restart the program when a --kv or --read secret changes; with --reload, signal it instead',
  },
  'reload': {
    value: 'SIGNAL',
    description: 'replace credential files while the program runs, then send the program this signal, such as SIGHUP',
  },
  'on-expiry': {
    value: 'WHAT',
    choices: ['term', 'ignore', 'restart', 'replace'],
    description:
      'when a credential can no longer be renewed: terminate the program (default), let it continue, restart it with a new one (default with --watch), or replace its files (default with --reload)',
  },
  'idempotency-key': {
    value: 'KEY',
    description: 'return the same credentials to a job that is retried with the same idempotency key',
  },
  ...childProgramOptions,
  'pristine': { description: 'pass no inherited variables to the program except PATH' },
  'preset': {
    ...databaseEnvVariableOptions.preset,
    description: 'with --db: use a predefined set of variable names, as in quorate db exec',
  },
  'env': {
    ...databaseEnvVariableOptions.env,
    description: 'with --db: set a custom variable, such as DB_USER=username',
  },
  'target': {
    ...databaseEnvVariableOptions.target,
    description: "with --db: the database's address, without credentials",
  },
  'database-ca': {
    ...databaseEnvVariableOptions['database-ca'],
    description: "with --db: the database's CA certificate",
  },
  'file': { ...databaseExecOptions.file, description: `with --db: ${databaseExecOptions.file.description}` },
  'prove': { description: `with --db: ${databaseExecOptions.prove.description}` },
  'prove-at': databaseExecOptions['prove-at'],
  ...clusterOptions,
  ...loginOption,
} as const;

export type ExecOptionValues = OptionValues<typeof execOptions>;
