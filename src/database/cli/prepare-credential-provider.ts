import type { CommandContext } from '../../cli/command-context.ts';
import type { ExecCommandProviderContext } from '../../credentials/cli/run-program.ts';
import { QuorateError } from '../../core/errors.ts';
import type { CredentialProvider } from '../../credentials/credential.ts';
import type { DatabaseAddress } from '../drivers/driver-interface.ts';
import { assertNoConflictingMyCnf } from '../output/conflicting-client-settings.ts';
import type { CredentialFileKind } from '../output/credential-files.ts';
import { createDatabaseCredentialProvider, type DatabaseCredentialSpec } from '../credential-provider.ts';
import { type DatabaseAddressOptionValues, resolveDatabaseAddressForExec } from './resolve-database-address.ts';
import { getDefaultEnvVariableMapping, parseEnvVariableMapping } from './options.ts';
import { loadDatabaseDrivers } from '../drivers/load-drivers.ts';

/** The options of `db exec`, or the settings of one `exec --db`. */
export interface DatabaseCredentialOptions extends DatabaseAddressOptionValues {
  readonly file?: string;
  readonly fd?: string;
  readonly prefix?: string;
}

/**
 * Validates the database options before the login.
 * @returns a function that creates the provider.
 * @throws QuorateError `usage`, `environment-hostile`, `file-missing`.
 */
export async function prepareDatabaseCredentialProvider(
  context: CommandContext,
  { mount, role, onReceipt }: Pick<DatabaseCredentialSpec, 'mount' | 'role' | 'onReceipt'>,
  options: DatabaseCredentialOptions,
): Promise<(run: ExecCommandProviderContext) => CredentialProvider> {
  const { file, prefix = '', prove = false } = options;
  const descriptor = parseDescriptor(options);
  const mapping = await parseEnvVariableMapping(options);
  if (file !== undefined && mapping !== undefined) {
    context.output.warn(
      `--preset and --env have no effect with --file: the credential for ${role} is passed only in the file`,
    );
  }
  if (file === 'my.cnf') await assertNoConflictingMyCnf(context.env, context.cwd);
  const proveAt = await parseProofTarget(context, options);

  return (run) => {
    const resolver = resolveDatabaseAddressForExec(context, options, {
      session: run.login.session,
      mount,
      role,
      mapping,
      signal: run.signal,
    });
    run.atEnd(resolver.close);
    const spec: DatabaseCredentialSpec = {
      mount,
      role,
      prefix,
      descriptor,
      prove,
      onReceipt,
      target: resolver.target,
      mapping: async (target) =>
        mapping ?? (descriptor === undefined ? await getDefaultEnvVariableMapping(target) : {}),
      file: file === undefined ? undefined : { kind: file as CredentialFileKind, folder: resolver.folder },
      async resolveLoginTarget() {
        const target = proveAt ?? (await resolver.target);
        return target === undefined ? undefined : { target, databases: loadDatabaseDrivers };
      },
    };
    return createDatabaseCredentialProvider(spec, run);
  };
}

function parseDescriptor({ fd, file }: DatabaseCredentialOptions): number | undefined {
  if (fd === undefined) return undefined;
  const descriptor = Number(fd);
  if (!Number.isInteger(descriptor) || descriptor < 3 || descriptor > 9)
    throw new QuorateError('usage', '--fd must be a number from 3 to 9');
  if (file !== undefined) throw new QuorateError('usage', '--fd and --file cannot be combined');
  return descriptor;
}

/** @throws QuorateError `usage`, `database-target-unknown`, and as `resolveDatabaseTlsFiles`. */
async function parseProofTarget(
  context: CommandContext,
  options: DatabaseCredentialOptions,
): Promise<DatabaseAddress | undefined> {
  const url = options['prove-at'];
  if (url === undefined) return undefined;
  if (options.prove !== true) throw new QuorateError('usage', '--prove-at requires --prove');
  const [{ requireSingleHost, parseDatabaseAddress }, { resolveDatabaseTlsFiles }] = await Promise.all([
    import('../database-address.ts'),
    import('./connection-options.ts'),
  ]);
  return resolveDatabaseTlsFiles(context, requireSingleHost(parseDatabaseAddress(url)), {
    explicitCaFile: options['database-ca'],
  });
}
