import type { Context } from '../../cli/context.ts';
import type { ProgramContext } from '../../cli/run-program.ts';
import { QuorateError } from '../../core/errors.ts';
import type { Provider } from '../../credentials/credential.ts';
import type { DatabaseTarget } from '../drivers/database.ts';
import { refuseHomeOptions } from '../output/environment.ts';
import type { FileKind } from '../output/job-files.ts';
import { databaseProvider, type DatabaseSpec } from '../provider.ts';
import { type PlaceValues, prepareProgram } from './find-place.ts';
import { defaultMapping, namedMapping } from './options.ts';
import { loadDatabaseDrivers } from '../drivers/load.ts';

/** The options of `db exec`, or the settings of one `exec --db`. */
export interface DatabaseOptions extends PlaceValues {
  readonly file?: string;
  readonly fd?: string;
  readonly prefix?: string;
}

/**
 * Checks a database's options before the login.
 * @returns a function that creates its provider. @throws QuorateError `usage`, `environment-hostile`, `file-missing`.
 */
export async function prepareDatabase(
  context: Context,
  { mount, role, onReceipt }: Pick<DatabaseSpec, 'mount' | 'role' | 'onReceipt'>,
  options: DatabaseOptions,
): Promise<(run: ProgramContext) => Provider> {
  const { file, prefix = '', prove = false } = options;
  const descriptor = parseDescriptor(options);
  const mapping = await namedMapping(options);
  if (file !== undefined && mapping !== undefined) {
    context.output.warn(
      `--preset and --env have no effect with --file: the credential for ${role} is passed only in the file`,
    );
  }
  if (file === 'my.cnf') await refuseHomeOptions(context.env, context.cwd);
  const proveAt = await parseProofTarget(context, options);

  return (run) => {
    const place = prepareProgram(context, options, {
      caller: run.login.session,
      mount,
      role,
      mapping,
      signal: run.signal,
    });
    run.atEnd(place.close);
    const spec: DatabaseSpec = {
      mount,
      role,
      prefix,
      descriptor,
      prove,
      onReceipt,
      target: place.target,
      mapping: async (target) => mapping ?? (descriptor === undefined ? await defaultMapping(target) : {}),
      file: file === undefined ? undefined : { kind: file as FileKind, folder: place.folder },
      async place() {
        const target = proveAt ?? (await place.target);
        return target === undefined ? undefined : { target, databases: loadDatabaseDrivers };
      },
    };
    return databaseProvider(spec, run);
  };
}

function parseDescriptor({ fd, file }: DatabaseOptions): number | undefined {
  if (fd === undefined) return undefined;
  const number = Number(fd);
  if (!Number.isInteger(number) || number < 3 || number > 9)
    throw new QuorateError('usage', '--fd must be a number from 3 to 9');
  if (file !== undefined) throw new QuorateError('usage', '--fd and --file cannot be combined');
  return number;
}

/** @throws QuorateError `usage`, `database-target-unknown`, and as `withAuthority`. */
async function parseProofTarget(context: Context, options: DatabaseOptions): Promise<DatabaseTarget | undefined> {
  const at = options['prove-at'];
  if (at === undefined) return undefined;
  if (options.prove !== true) throw new QuorateError('usage', '--prove-at requires --prove');
  const [{ oneHost, parseTarget }, { withAuthority }] = await Promise.all([
    import('../target.ts'),
    import('./database-target.ts'),
  ]);
  return withAuthority(context, oneHost(parseTarget(at)), { given: options['database-ca'] });
}
