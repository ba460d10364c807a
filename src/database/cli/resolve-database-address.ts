import type { CommandContext } from '../../cli/command-context.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import type { VaultSession } from '../vault-session.ts';
import type { DatabaseAddress } from '../drivers/driver-interface.ts';
import type { CredentialFolder } from '../output/credential-files.ts';
import {
  assertOutputOptionsMatchDatabase,
  type EnvVariableToFieldMap,
  envVariablesNeedDatabaseAddress,
  type CredentialFieldName,
} from '../output/credential-fields.ts';
import {
  discoverDatabaseAddress,
  type DiscoveredDatabaseAddress,
  requireSingleHost,
  parseDatabaseAddress,
} from '../database-address.ts';
import { findLibpqClientCertificate, resolveDatabaseTlsFiles } from './connection-options.ts';
import { getDefaultEnvVariableMapping } from './options.ts';

/** Options that give a database's address, and select the connection details that the program receives. */
export interface DatabaseAddressOptionValues {
  readonly 'preset'?: readonly string[];
  readonly 'env'?: readonly string[];
  readonly 'target'?: string;
  readonly 'database-ca'?: string;
  readonly 'prove'?: boolean;
  readonly 'prove-at'?: string;
}

interface TargetSearch {
  readonly session: VaultSession;
  readonly mount: string;
  readonly role: string;
  /** Undefined to use the database type's default variables. */
  readonly mapping: EnvVariableToFieldMap | undefined;
  readonly signal: AbortSignal;
}

interface CredentialDeliveryOptions {
  /** The option and value that select the output, such as `--file pgpass`. */
  readonly kind?: string;
  /** Whether the output, a file or a URL, contains all connection details. */
  readonly isWhole: boolean;
  /** Whether the consumer decides for itself how to verify the database, as with JSON output. */
  readonly isData: boolean;
  /** Writes Vault's CA certificate for the database to a file that the program can use. */
  readonly adopt?: (pem: string) => Promise<Pick<DatabaseAddress, 'caFile'>>;
}

/** Fields that carry no TLS verification settings. */
const NON_TLS_FIELDS: readonly CredentialFieldName[] = [
  ...(['username', 'password', 'host', 'port', 'database', 'target_session_attrs', 'lease'] as const),
];

/**
 * Returns the address of a role's database. Resolves its CA too if the program receives TLS settings or quorate logs
 * in. An untrusted CA is only a warning unless quorate logs in, because the program may trust that CA itself.
 * @throws QuorateError as `discoverDatabaseAddress`, `parseDatabaseAddress`, `assertOutputOptionsMatchDatabase` and
 * `resolveDatabaseTlsFiles`; `usage`.
 */
export async function resolveDatabaseAddress(
  context: CommandContext,
  values: DatabaseAddressOptionValues,
  { session, mount, role, mapping, signal }: TargetSearch,
  { kind, isWhole, isData, adopt }: CredentialDeliveryOptions,
): Promise<DatabaseAddress> {
  const { preset = [], 'database-ca': explicitCaFile, prove = false } = values;
  const discovered: DiscoveredDatabaseAddress =
    values.target === undefined
      ? await discoverDatabaseAddress(session, mount, role, signal)
      : { target: parseDatabaseAddress(values.target), authority: undefined };
  const { target, authority: vaultCaPem } = discovered;
  assertOutputOptionsMatchDatabase(target.engine, {
    presets: preset,
    hasNames: values.env !== undefined,
    ...omitUndefined({ kind }),
  });
  if (prove && discovered.demandsCertificate === true) {
    throw new QuorateError('usage', `database users of ${role} need a client certificate, and quorate has none`, {
      hint: 'Omit --prove, which logs in to the database to check the revocation. quorate still verifies with the server that the lease is revoked.',
    });
  }
  const logsIn = prove && values['prove-at'] === undefined;
  if (logsIn) requireSingleHost(target);
  const names = isData ? {} : (mapping ?? (await getDefaultEnvVariableMapping(target)));
  const hasTlsField = Object.values(names).some((one) => !NON_TLS_FIELDS.includes(one));
  // Redis clients have no common setting for a CA file, so for Redis the CA is needed only if quorate logs in or can
  // write it to a file.
  const needsCa = logsIn || ((isWhole || hasTlsField) && (target.engine !== 'redis' || adopt !== undefined));
  if (!needsCa && explicitCaFile === undefined) return target;
  try {
    return await resolveDatabaseTlsFiles(context, target, { explicitCaFile, vaultCaPem, ...omitUndefined({ adopt }) });
  } catch (error) {
    if (logsIn || !isQuorateError(error, 'database-authority-unknown')) throw error;
    context.output.warn(`${error.message}. If the program does not trust that CA either, pass --database-ca FILE.`);
    return { ...target, ...findLibpqClientCertificate(context, target) };
  }
}

/** The database address and the file folder for a program that is about to run. */
interface ProgramDatabaseTarget {
  /** Undefined if the address is not needed. Rejects as `resolveDatabaseAddress`. */
  readonly target: Promise<DatabaseAddress | undefined>;
  /** Returns the folder for files that the program reads, and creates it on the first call. */
  readonly folder: () => Promise<CredentialFolder>;
  readonly close: () => Promise<void>;
}

/**
 * Starts resolving the address in the background. The provider waits for it before it requests a credential, so a
 * failure here issues none.
 */
export function resolveDatabaseAddressForExec(
  context: CommandContext,
  values: DatabaseAddressOptionValues & { readonly file?: string; readonly fd?: string },
  search: TargetSearch,
): ProgramDatabaseTarget {
  const { file, fd } = values;
  const { mapping } = search;
  let folderPromise: Promise<CredentialFolder> | undefined;
  const folder = (): Promise<CredentialFolder> =>
    (folderPromise ??= import('../output/credential-files.ts').then(({ createCredentialFolder }) =>
      createCredentialFolder(context.env, context.output.warn),
    ));
  const resolveTarget = async (): Promise<DatabaseAddress | undefined> => {
    const isCredentialOnly = mapping !== undefined && !envVariablesNeedDatabaseAddress(mapping) && file === undefined;
    const isData = fd !== undefined && mapping === undefined;
    if ((isCredentialOnly || isData) && values.prove !== true && values.target === undefined) return undefined;
    return resolveDatabaseAddress(context, values, search, {
      ...omitUndefined({ kind: file === undefined ? undefined : `--file ${file}` }),
      ...{ isWhole: file !== undefined, isData },
      adopt: async (pem) => ({ caFile: await (await folder()).writeAuthority(pem) }),
    });
  };
  const target = resolveTarget();
  target.catch(() => undefined);
  return {
    ...{ target, folder },
    async close() {
      // Wait for the lookup, which may be about to create the folder.
      await target.catch(() => undefined);
      await (await folderPromise?.catch(() => undefined))?.remove();
    },
  };
}
