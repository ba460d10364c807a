import { join, resolve } from 'node:path';
import { existsSync } from 'node:fs';
import type { CommandContext } from '../../cli/command-context.ts';
import { readSecretFile } from '../../core/files/files.ts';
import type { Secret } from '../../core/secret.ts';
import type { OptionValues } from '../../cli/command.ts';
import { findCaBundleFiles } from '../../core/trusted-cas.ts';
import { extractCertificates, readCertificates } from '../../core/certificates.ts';
import { QuorateError } from '../../core/errors.ts';
import {
  requireSingleHost,
  parseConnectionSettings,
  parseDatabaseAddress,
  listDatabaseHosts,
} from '../database-address.ts';
import type { DatabaseConnectionConfig } from '../connection.ts';
import type { DatabaseConnector, DatabaseAddress } from '../drivers/driver-interface.ts';
import { databaseCaOption } from './options.ts';
import { loadDatabaseDrivers } from '../drivers/load-drivers.ts';

export const databaseAddressOptions = {
  target: { value: 'URL', description: 'database address as seen from this machine, without credentials' },
  ...databaseCaOption,
} as const;

/** Reads a password from a 0600 file or a prompt, never from the command line. The caller must wipe it. */
export async function readPassword(
  context: CommandContext,
  file: string | undefined,
  { question, instead }: { readonly question: string; readonly instead: string },
): Promise<Secret> {
  if (file !== undefined) return readSecretFile(resolve(context.cwd, file));
  return context.prompts.secret(question, { instead });
}

/**
 * Returns the address and CA with which this machine connects to a connection's database. `--target` and
 * `--database-ca` override Vault's connection settings.
 * @param setupCa the absolute path of the CA file named in the setup file.
 * @throws QuorateError `database-target-unknown`, and as `resolveDatabaseTlsFiles`.
 */
export async function resolveConnectionAddress(
  context: CommandContext,
  { settings, target, authority }: DatabaseConnectionConfig,
  values: OptionValues<typeof databaseAddressOptions>,
  setupCa?: string,
): Promise<DatabaseAddress> {
  if (values.target !== undefined) {
    const requestedAddress = requireSingleHost(parseDatabaseAddress(values.target));
    const explicitCaFile = values['database-ca'] ?? (requestedAddress.caFile === undefined ? setupCa : undefined);
    return resolveDatabaseTlsFiles(context, requestedAddress, { explicitCaFile });
  }
  const explicitCaFile = values['database-ca'] ?? setupCa;
  if (target !== undefined) {
    const adopt = (pem: string): Promise<Pick<DatabaseAddress, 'authority'>> => Promise.resolve({ authority: pem });
    return resolveDatabaseTlsFiles(context, requireSingleHost(target), {
      explicitCaFile,
      vaultCaPem: authority,
      adopt,
    });
  }
  // Throws an error that explains why the settings give no usable address.
  return parseConnectionSettings(settings);
}

/** The sources for a database's CA certificate, besides its address. */
interface DatabaseCaSources {
  /** The CA file from `--database-ca` or the setup file. */
  readonly explicitCaFile: string | undefined;
  /** The PEM CA certificate with which Vault verifies the database, if Vault returns it. */
  readonly vaultCaPem?: string | undefined;
  /**
   * Adopts Vault's CA certificate if this machine does not already trust it. If absent, an untrusted CA is an error.
   */
  readonly adopt?: (pem: string) => Promise<Pick<DatabaseAddress, 'caFile' | 'authority'>>;
}

/** The sslrootcert value for the system's CAs in libpq 16 and later. Older versions and other drivers need a file. */
const LIBPQ_SYSTEM_CA = 'system';

/**
 * Adds the CA file and client certificate with which this machine's programs connect to the database. libpq trusts no
 * CA by default, and other drivers each trust a different set.
 * @throws QuorateError `database-authority-unknown` if the database's CA is known to be untrusted on this machine;
 * `file-missing`, `file-invalid`.
 */
export async function resolveDatabaseTlsFiles(
  context: CommandContext,
  target: DatabaseAddress,
  caSources: DatabaseCaSources,
): Promise<DatabaseAddress> {
  return resolveDatabaseCa(context, { ...target, ...findLibpqClientCertificate(context, target) }, caSources);
}

async function resolveDatabaseCa(
  context: CommandContext,
  target: DatabaseAddress,
  { explicitCaFile, vaultCaPem, adopt }: DatabaseCaSources,
): Promise<DatabaseAddress> {
  const { caFile: addressCaFile, ...address } = target;
  if (explicitCaFile !== undefined)
    return { ...address, caFile: await requirePemFile(resolve(context.cwd, explicitCaFile)) };
  const verifies = target.tls === 'verify-ca' || target.tls === 'verify-full';
  if (!verifies || target.host.startsWith('/')) return target;
  const isLibpq = target.engine === 'postgresql';
  // ~/.postgresql/root.crt may be for other databases, so Vault's CA for this database takes precedence.
  const homeCaFile = isLibpq && vaultCaPem === undefined ? findLibpqHomeFile(context, 'root.crt') : undefined;
  const configuredCaFile = [addressCaFile, isLibpq ? context.env['PGSSLROOTCERT'] : undefined, homeCaFile].find(
    (one) => one !== undefined && one !== '',
  );
  if (configuredCaFile !== undefined && configuredCaFile !== LIBPQ_SYSTEM_CA)
    return { ...address, caFile: configuredCaFile };
  const files = findCaBundleFiles(context.env);
  const [first] = files;
  if (vaultCaPem !== undefined) {
    const vaultCertificates = extractCertificates(Buffer.from(vaultCaPem)).map(stripWhitespace);
    for (const caFile of files) {
      const trusted = new Set(extractCertificates(Buffer.from(await readCertificates(caFile))).map(stripWhitespace));
      if (vaultCertificates.some((one) => trusted.has(one))) return { ...address, caFile };
    }
    if (adopt === undefined) throw untrustedCaError(target);
    return { ...address, ...(await adopt(vaultCaPem)) };
  }
  // Node's drivers have built-in CAs.
  if (first === undefined) return address;
  if (target.engine !== 'postgresql') return { ...address, caFile: first };
  const databases = await loadDatabaseDrivers();
  for (const caFile of files) {
    const isTrusted = await isDatabaseCertificateTrusted(databases, { ...address, caFile });
    if (isTrusted === true) return { ...address, caFile };
    // The database is unreachable from here. The client, perhaps on another machine, may have its own CA file.
    if (isTrusted === undefined) return address;
  }
  throw untrustedCaError(target);
}

/** Checks the certificate of the first host that responds. Returns undefined if no host does. */
async function isDatabaseCertificateTrusted(
  databases: DatabaseConnector,
  target: DatabaseAddress,
): Promise<boolean | undefined> {
  for (const endpoint of listDatabaseHosts(target)) {
    const isTrusted = await databases.isTrusted({ ...target, ...endpoint });
    if (isTrusted !== undefined) return isTrusted;
  }
  return undefined;
}

const stripWhitespace = (pem: string): string => pem.replaceAll(/\s/g, '');

/** Returns the client certificate that libpq programs would present, for use in quorate's own database connections. */
export function findLibpqClientCertificate(
  context: CommandContext,
  { engine }: DatabaseAddress,
): Pick<DatabaseAddress, 'clientCertificate'> {
  const { PGSSLCERT: certificate = '', PGSSLKEY: key = '' } = context.env;
  const files = {
    certificate: certificate === '' ? findLibpqHomeFile(context, 'postgresql.crt') : certificate,
    key: key === '' ? findLibpqHomeFile(context, 'postgresql.key') : key,
  };
  if (engine !== 'postgresql' || files.certificate === undefined || files.key === undefined) return {};
  return { clientCertificate: { certificate: files.certificate, key: files.key } };
}

/** Returns the path of a file in libpq's default folder, ~/.postgresql, if the file exists. */
function findLibpqHomeFile({ env }: CommandContext, name: string): string | undefined {
  const { HOME: home = '' } = env;
  const file = join(home, '.postgresql', name);
  return home !== '' && existsSync(file) ? file : undefined;
}

/** Returns `path` if the file contains a PEM certificate. Programs read no other format. */
async function requirePemFile(path: string): Promise<string> {
  if ((await readCertificates(path)).includes('-----BEGIN CERTIFICATE')) return path;
  throw new QuorateError('file-invalid', `${path} contains no PEM certificate`);
}

function untrustedCaError({ host, port }: DatabaseAddress): QuorateError {
  return new QuorateError(
    'database-authority-unknown',
    `the certificate of the database at ${host}:${port} was issued by a CA that this machine does not trust`,
    {
      hint: 'Pass the CA certificate in PEM format with --database-ca FILE. For quorate db exec, you can also set ca in the setup file and run quorate db setup FILE again.',
    },
  );
}
