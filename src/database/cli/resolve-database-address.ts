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

/** The options that say where a database is, and what a program is to know of it. */
export interface DatabaseAddressOptionValues {
  readonly 'preset'?: readonly string[];
  readonly 'env'?: readonly string[];
  readonly 'target'?: string;
  readonly 'database-ca'?: string;
  readonly 'prove'?: boolean;
  readonly 'prove-at'?: string;
}

interface TargetSearch {
  readonly caller: VaultSession;
  readonly mount: string;
  readonly role: string;
  /** Undefined where the database's own kind decides. */
  readonly mapping: EnvVariableToFieldMap | undefined;
  readonly signal: AbortSignal;
}

interface CredentialDeliveryOptions {
  /** What the program reads, as the option and its value: `--file pgpass`. */
  readonly kind?: string;
  /** All that is known, in a file or a URL. */
  readonly isWhole: boolean;
  /** Whether the reader decides for itself how the database is verified, as that of JSON. */
  readonly isData: boolean;
  /** Has the program verify the database by what the server knows. */
  readonly adopt?: (pem: string) => Promise<Pick<DatabaseAddress, 'caFile'>>;
}

/** What says nothing of how the database is verified. */
const PLAIN: readonly CredentialFieldName[] = [
  ...(['username', 'password', 'host', 'port', 'database', 'target_session_attrs', 'lease'] as const),
];

/**
 * Where a program finds the database of a role, with the authority that it is verified by where the program is told that,
 * or quorate logs in. A program may know the authority by itself: where quorate has no need of it, that is a warning.
 * @throws QuorateError as `discoverDatabaseAddress`, `parseDatabaseAddress`, `assertOutputOptionsMatchDatabase` and `resolveDatabaseTlsFiles`; `usage`.
 */
export async function resolveDatabaseAddress(
  context: CommandContext,
  values: DatabaseAddressOptionValues,
  { caller, mount, role, mapping, signal }: TargetSearch,
  { kind, isWhole, isData, adopt }: CredentialDeliveryOptions,
): Promise<DatabaseAddress> {
  const { preset = [], 'database-ca': given, prove = false } = values;
  const found: DiscoveredDatabaseAddress =
    values.target === undefined
      ? await discoverDatabaseAddress(caller, mount, role, signal)
      : { target: parseDatabaseAddress(values.target), authority: undefined };
  const { target, authority: theirs } = found;
  assertOutputOptionsMatchDatabase(target.engine, {
    presets: preset,
    hasNames: values.env !== undefined,
    ...omitUndefined({ kind }),
  });
  if (prove && found.demandsCertificate === true) {
    throw new QuorateError('usage', `database users of ${role} need a client certificate, and quorate has none`, {
      hint: 'Omit --prove, which logs in to the database to check the revocation. quorate still verifies with the server that the lease is revoked.',
    });
  }
  const logsIn = prove && values['prove-at'] === undefined;
  if (logsIn) requireSingleHost(target);
  const names = isData ? {} : (mapping ?? (await getDefaultEnvVariableMapping(target)));
  const isTold = Object.values(names).some((one) => !PLAIN.includes(one));
  // Clients of Redis have no common word for an authority: only quorate itself has a use for it.
  const isOfUse = logsIn || ((isWhole || isTold) && (target.engine !== 'redis' || adopt !== undefined));
  if (!isOfUse && given === undefined) return target;
  try {
    return await resolveDatabaseTlsFiles(context, target, { given, theirs, ...omitUndefined({ adopt }) });
  } catch (error) {
    if (logsIn || !isQuorateError(error, 'database-authority-unknown')) throw error;
    context.output.warn(`${error.message}. If the program does not trust that CA either, pass --database-ca FILE.`);
    return { ...target, ...findLibpqClientCertificate(context, target) };
  }
}

/** What a program that is about to run needs to find its database. */
interface ProgramDatabaseTarget {
  /** Undefined where nobody needs to know. Fails as `resolveDatabaseAddress`. */
  readonly target: Promise<DatabaseAddress | undefined>;
  /** For files that the program reads; made when it is first asked for. */
  readonly folder: () => Promise<CredentialFolder>;
  readonly close: () => Promise<void>;
}

/** Looks for it while a credential is prepared: a program that could not verify its database needs none. */
export function resolveDatabaseAddressForExec(
  context: CommandContext,
  values: DatabaseAddressOptionValues & { readonly file?: string; readonly fd?: string },
  search: TargetSearch,
): ProgramDatabaseTarget {
  const { file, fd } = values;
  const { mapping } = search;
  let made: Promise<CredentialFolder> | undefined;
  const folder = (): Promise<CredentialFolder> =>
    (made ??= import('../output/credential-files.ts').then(({ createCredentialFolder }) =>
      createCredentialFolder(context.env, context.output.warn),
    ));
  const look = async (): Promise<DatabaseAddress | undefined> => {
    const isOnlyLogin = mapping !== undefined && !envVariablesNeedDatabaseAddress(mapping) && file === undefined;
    const isData = fd !== undefined && mapping === undefined;
    if ((isOnlyLogin || isData) && values.prove !== true && values.target === undefined) return undefined;
    return resolveDatabaseAddress(context, values, search, {
      ...omitUndefined({ kind: file === undefined ? undefined : `--file ${file}` }),
      ...{ isWhole: file !== undefined, isData },
      adopt: async (pem) => ({ caFile: await (await folder()).writeAuthority(pem) }),
    });
  };
  const target = look();
  target.catch(() => undefined);
  return {
    ...{ target, folder },
    async close() {
      // It may be about to make the folder.
      await target.catch(() => undefined);
      await (await made?.catch(() => undefined))?.remove();
    },
  };
}
