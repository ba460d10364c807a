import { omitUndefined } from '../../core/omit-undefined.ts';
import { resolve } from 'node:path';
import type { VaultSession } from '../vault-session.ts';
import { type DatabaseCredential, issueDatabaseCredential, revokeDatabaseLease } from '../lease.ts';
import type { DatabaseAddress } from '../drivers/driver-interface.ts';
import type { CommandContext } from '../../cli/command-context.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { Secret } from '../../core/secret.ts';
import type { ClusterSession } from '../../vault/cluster/peer.ts';
import type { EnvVariableToFieldMap } from '../output/credential-fields.ts';
import type { SecretSink } from '../../core/files/secret-file-writer.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { defineCommand, type OptionValues } from '../../cli/command.ts';
import { logInToCluster } from '../../cli/log-in.ts';
import type { resolveDatabaseAddress } from '../cli/resolve-database-address.ts';
import {
  parseDatabaseMount,
  parseDatabaseRoleName,
  getDefaultEnvVariableMapping,
  parseEnvVariableMapping,
  databaseMountOption,
  databaseEnvVariableOptions,
} from '../cli/options.ts';

const FORMATS = ['json', 'yaml', 'env', 'url', 'pgpass', 'my.cnf', 'github', 'gitlab', 'dotenv'] as const;
type Format = (typeof FORMATS)[number];

const options = {
  'format': { value: 'FORMAT', choices: FORMATS, description: 'output format (default: json)' },
  ...databaseMountOption,
  ...databaseEnvVariableOptions,
  'output': { value: 'FILE', short: 'o', description: 'write the credential to this new file (mode 0600)' },
  'fd': { value: 'N', description: 'write the credential to this open file descriptor' },
  'show': { description: 'print the credential even if standard output is a terminal' },
  'github-output': { description: 'with --format github: set step outputs instead of environment variables' },
  'idempotency-key': {
    value: 'KEY',
    description: 'a retried job gets the same credential, until the credential expires',
  },
  'receipt': { value: 'FILE', description: 'write the role, lease, user name and expiry as JSON to this new file' },
  ...clusterOptions,
  ...loginOption,
} as const;
type Values = OptionValues<typeof options>;

/** `quorate db creds ROLE`: issues one credential and writes it in the requested format. */
export const command = defineCommand({
  arguments: [{ name: 'ROLE', description: 'a role of the database secrets engine' }],
  options,
  examples: [
    {
      command: 'quorate db creds app-read --format pgpass --output ~/.pgpass',
      text: 'writes a new password file for psql',
    },
    { command: 'eval "$(quorate db creds app-read --format env)"', text: 'sets PGUSER, PGPASSWORD... in this shell' },
    {
      command: 'quorate db creds app-read --format github --idempotency-key "$JOB_KEY"',
      text: 'sets masked variables for later steps; a re-run gets the same credential',
    },
  ],
  async run(context, values, [role = '']) {
    const mount = parseDatabaseMount(values.mount);
    parseDatabaseRoleName(role);
    const format = resolveFormat(context, values);
    const mapping = await parseEnvVariableMapping(values);
    const sink = await openSink(context, values, format);
    let receipt: SecretSink | undefined;
    let failed = true;
    try {
      if (values.receipt !== undefined) {
        receipt = await (
          await import('../../core/files/secret-file-writer.ts')
        ).createFileSink(resolve(context.cwd, values.receipt));
      }
      const { session, own, accessor } = await logInToCluster(context, values, { unchecked: true, lasting: true });
      try {
        const { signal } = context;
        const target = await resolveTargetForFormat(context, values, format, { session, mount, role, mapping, signal });
        const key = values['idempotency-key'];
        const credential = await (key === undefined
          ? issueWithoutIdempotencyKey(context, session, mount, role)
          : (await import('../idempotency.ts')).issueDatabaseCredentialIdempotently(session, {
              mount,
              role,
              key,
              signal,
              say: context.output.say,
            }));
        try {
          const text = await renderCredential(credential, target, format, mapping);
          try {
            // Write the receipt first, so that the lease is recorded before the password can be used.
            await receipt?.write(renderReceipt(role, credential));
            if (format === 'github') await maskCredentialInGithubLog(context, credential, target);
            await sink.write(text);
          } finally {
            text.wipe();
          }
        } catch (error) {
          await revokeUndeliveredCredential(context, session, credential, key);
          throw error;
        } finally {
          credential.password.wipe();
        }
      } catch (error) {
        // No credential depends on a token that was created only for this request, so revoke it.
        if (own && values['idempotency-key'] === undefined) {
          await (await import('../../vault/auth/token-lifecycle.ts')).tryRevokeOwnToken(session, accessor);
        }
        throw error;
      }
      failed = false;
    } finally {
      await sink.end(failed);
      await receipt?.end(failed);
    }
    return undefined;
  },
});

function resolveFormat(context: CommandContext, values: Values): Format {
  // json and yaml are global output formats, so they arrive in `context.output`.
  const requestedFormat = FORMATS.find((one) => one === values.format);
  return requestedFormat ?? (context.output.format === 'yaml' ? 'yaml' : 'json');
}

async function openSink(context: CommandContext, values: Values, format: Format): Promise<SecretSink> {
  const { output, fd } = values;
  if (output !== undefined && fd !== undefined) throw new QuorateError('usage', '--output and --fd cannot be combined');
  if (output !== undefined) {
    const { createFileSink } = await import('../../core/files/secret-file-writer.ts');
    return createFileSink(resolve(context.cwd, output));
  }
  if (format === 'github' && fd === undefined) {
    const name = values['github-output'] === true ? 'GITHUB_OUTPUT' : 'GITHUB_ENV';
    const file = context.env[name];
    if (file === undefined || file === '') {
      throw new QuorateError('usage', `--format github writes to the file in ${name}, which is not set`, {
        hint: 'Run it in a step of a GitHub workflow, or name a file with --output.',
      });
    }
    return (await import('../../core/files/secret-file-writer.ts')).createAppendSink(file);
  }
  if (fd !== undefined && !/^[0-9]{1,4}$/.test(fd))
    throw new QuorateError('usage', '--fd takes the number of a file descriptor');
  const stdout = await context.secretOutput(fd === undefined ? 1 : Number(fd), { terminal: values.show === true });
  stdout.refuseTerminal();
  return { write: async (text) => stdout.write(text), end: () => Promise.resolve() };
}

/**
 * Returns the database's address if the format uses it.
 * @throws QuorateError as `resolveDatabaseAddress`.
 */
async function resolveTargetForFormat(
  context: CommandContext,
  values: Values,
  format: Format,
  search: Parameters<typeof resolveDatabaseAddress>[2],
): Promise<DatabaseAddress | undefined> {
  const isData = format === 'json' || format === 'yaml';
  if (isData && values.target === undefined) return undefined;
  const { resolveDatabaseAddress } = await import('../cli/resolve-database-address.ts');
  try {
    return await resolveDatabaseAddress(context, values, search, {
      kind: `--format ${format}`,
      isWhole: format === 'url' || format === 'my.cnf',
      // A pgpass file has no TLS settings.
      isData: isData || format === 'pgpass',
    });
  } catch (error) {
    // Custom variables and my.cnf may not need the address.
    const isOptional = values.target === undefined && (search.mapping !== undefined || format === 'my.cnf');
    if (isOptional && isQuorateError(error, 'database-target-unknown')) return undefined;
    throw error;
  }
}

/** Renders the credential. The caller must wipe the result. */
async function renderCredential(
  credential: DatabaseCredential,
  target: DatabaseAddress | undefined,
  format: Format,
  mapping: EnvVariableToFieldMap | undefined,
): Promise<Secret> {
  if (format === 'json' || format === 'yaml') {
    const { username, password, lease } = credential;
    const value = {
      username,
      password: password.exposeText(),
      lease: {
        id: lease.id,
        seconds: lease.ttl,
        expires: new Date(lease.expires).toISOString(),
        renewable: lease.renewable,
      },
      ...omitUndefined({ target }),
    };
    if (format === 'json') return Secret.fromText(`${JSON.stringify(value, null, 2)}\n`);
    return Secret.fromText((await import('../../core/documents/yaml.ts')).renderYaml(value));
  }
  const [{ renderCredentialText }, { toCredentialFields }] = await Promise.all([
    import('../output/formats.ts'),
    import('../output/credential-fields.ts'),
  ]);
  const baseMapping = mapping ?? (await getDefaultEnvVariableMapping(target));
  // A later CI step revokes the credential by its lease ID.
  const names: EnvVariableToFieldMap =
    format === 'github' || format === 'gitlab' ? { ...baseMapping, QUORATE_LEASE: 'lease' } : baseMapping;
  return Secret.fromText(renderCredentialText(format, toCredentialFields(credential, target), names));
}

/** Renders the receipt. It contains no secret, so it needs no wiping. */
function renderReceipt(role: string, { username, lease }: DatabaseCredential): Secret {
  const receipt = { role, lease: lease.id, username, expires: new Date(lease.expires).toISOString() };
  return Secret.fromText(`${JSON.stringify(receipt, null, 2)}\n`);
}

async function maskCredentialInGithubLog(
  context: CommandContext,
  credential: DatabaseCredential,
  target: DatabaseAddress | undefined,
): Promise<void> {
  const [{ createGithubSecretMasker }, { toCredentialFields, listValuesToMask }] = await Promise.all([
    import('../../credentials/cli/mask-secrets.ts'),
    import('../output/credential-fields.ts'),
  ]);
  await createGithubSecretMasker(context)(listValuesToMask(toCredentialFields(credential, target)));
}

async function issueWithoutIdempotencyKey(
  { signal }: CommandContext,
  session: ClusterSession,
  mount: string,
  role: string,
): Promise<DatabaseCredential> {
  try {
    return await issueDatabaseCredential(session, mount, role, { signal });
  } catch (error) {
    const { retryCredentialRequestWithChildToken } = await import('../retry-with-child-token.ts');
    return retryCredentialRequestWithChildToken(session, mount, role, { signal }, error);
  }
}

/**
 * Revokes a credential that could not be written. A credential with an idempotency key is kept for the next attempt.
 */
async function revokeUndeliveredCredential(
  context: CommandContext,
  session: VaultSession,
  { lease }: DatabaseCredential,
  key: string | undefined,
): Promise<void> {
  if (key !== undefined) {
    context.output.warn(`the credential stays valid for a retry. To revoke it, run: quorate db revoke ${lease.id}`);
    return;
  }
  await revokeDatabaseLease(session, lease.id, { timeoutMs: 15_000 }).catch((error: unknown) => {
    context.output.warn(error instanceof QuorateError ? error.message : 'the credential could not be revoked');
  });
}
