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

/** A password from a 0600 file, or asked for; never from the command line. The caller wipes it. */
export async function readPassword(
  context: CommandContext,
  file: string | undefined,
  { question, instead }: { readonly question: string; readonly instead: string },
): Promise<Secret> {
  if (file !== undefined) return readSecretFile(resolve(context.cwd, file));
  return context.prompts.secret(question, { instead });
}

/**
 * Where this machine reaches a connection's database, and how it verifies that: as `--target` and `--database-ca` say,
 * else as the server does.
 * @param setupCa the authority of the setup file, absolute.
 * @throws QuorateError `database-target-unknown`, and as `resolveDatabaseTlsFiles`.
 */
export async function resolveConnectionAddress(
  context: CommandContext,
  { settings, target, authority }: DatabaseConnectionConfig,
  values: OptionValues<typeof databaseAddressOptions>,
  setupCa?: string,
): Promise<DatabaseAddress> {
  if (values.target !== undefined) {
    const asked = requireSingleHost(parseDatabaseAddress(values.target));
    const given = values['database-ca'] ?? (asked.caFile === undefined ? setupCa : undefined);
    return resolveDatabaseTlsFiles(context, asked, { given });
  }
  const given = values['database-ca'] ?? setupCa;
  if (target !== undefined) {
    const adopt = (pem: string): Promise<Pick<DatabaseAddress, 'authority'>> => Promise.resolve({ authority: pem });
    return resolveDatabaseTlsFiles(context, requireSingleHost(target), { given, theirs: authority, adopt });
  }
  // It says why it cannot be taken.
  return parseConnectionSettings(settings);
}

/** What a target says of the authority, and the server's connection. */
interface KnownAuthority {
  /** `--database-ca`, or the setup's. */
  readonly given: string | undefined;
  /** In PEM: what the server itself verifies the database by, where it tells. */
  readonly theirs?: string | undefined;
  /** Takes that where this machine does not trust it by itself. Without it nothing can be done with it. */
  readonly adopt?: (pem: string) => Promise<Pick<DatabaseAddress, 'caFile' | 'authority'>>;
}

/** libpq's word, from version 16 on, for what the machine trusts. Older ones, and other drivers, want its file. */
const SYSTEM = 'system';

/**
 * The target with the file by which this machine and its programs verify the database. libpq trusts nobody by default,
 * and other drivers somebody else each.
 * @throws QuorateError `database-authority-unknown` when the database is known to be verified by none of those that this
 *   machine trusts; `file-missing`, `file-invalid`.
 */
export async function resolveDatabaseTlsFiles(
  context: CommandContext,
  target: DatabaseAddress,
  known: KnownAuthority,
): Promise<DatabaseAddress> {
  return resolveDatabaseCa(context, { ...target, ...findLibpqClientCertificate(context, target) }, known);
}

async function resolveDatabaseCa(
  context: CommandContext,
  target: DatabaseAddress,
  { given, theirs, adopt }: KnownAuthority,
): Promise<DatabaseAddress> {
  const { caFile: asked, ...place } = target;
  if (given !== undefined) return { ...place, caFile: await pemFile(resolve(context.cwd, given)) };
  const verifies = target.tls === 'verify-ca' || target.tls === 'verify-full';
  if (!verifies || target.host.startsWith('/')) return target;
  const isLibpq = target.engine === 'postgresql';
  // The file in the home may be for other databases: what the server knows of this one comes first.
  const home = isLibpq && theirs === undefined ? homeFile(context, 'root.crt') : undefined;
  const named = [asked, isLibpq ? context.env['PGSSLROOTCERT'] : undefined, home].find(
    (one) => one !== undefined && one !== '',
  );
  if (named !== undefined && named !== SYSTEM) return { ...place, caFile: named };
  const files = findCaBundleFiles(context.env);
  const [first] = files;
  if (theirs !== undefined) {
    const wanted = extractCertificates(Buffer.from(theirs)).map(stripWhitespace);
    for (const caFile of files) {
      const trusted = new Set(extractCertificates(Buffer.from(await readCertificates(caFile))).map(stripWhitespace));
      if (wanted.some((one) => trusted.has(one))) return { ...place, caFile };
    }
    if (adopt === undefined) throw untrusted(target);
    return { ...place, ...(await adopt(theirs)) };
  }
  // Node's drivers bring authorities of their own.
  if (first === undefined) return place;
  if (target.engine !== 'postgresql') return { ...place, caFile: first };
  const databases = await loadDatabaseDrivers();
  for (const caFile of files) {
    const isTrusted = await isDatabaseCertificateTrusted(databases, { ...place, caFile });
    if (isTrusted === true) return { ...place, caFile };
    // Whoever reaches it, from another machine perhaps, may have a file of their own.
    if (isTrusted === undefined) return place;
  }
  throw untrusted(target);
}

/** By the first host that answers. */
async function isDatabaseCertificateTrusted(
  databases: DatabaseConnector,
  target: DatabaseAddress,
): Promise<boolean | undefined> {
  for (const place of listDatabaseHosts(target)) {
    const isTrusted = await databases.isTrusted({ ...target, ...place });
    if (isTrusted !== undefined) return isTrusted;
  }
  return undefined;
}

const stripWhitespace = (pem: string): string => pem.replaceAll(/\s/g, '');

/** The client certificate that programs of libpq would show, for quorate's own logins. */
export function findLibpqClientCertificate(
  context: CommandContext,
  { engine }: DatabaseAddress,
): Pick<DatabaseAddress, 'clientCertificate'> {
  const { PGSSLCERT: certificate = '', PGSSLKEY: key = '' } = context.env;
  const files = {
    certificate: certificate === '' ? homeFile(context, 'postgresql.crt') : certificate,
    key: key === '' ? homeFile(context, 'postgresql.key') : key,
  };
  if (engine !== 'postgresql' || files.certificate === undefined || files.key === undefined) return {};
  return { clientCertificate: { certificate: files.certificate, key: files.key } };
}

/** Where libpq looks when it is told nothing. */
function homeFile({ env }: CommandContext, name: string): string | undefined {
  const { HOME: home = '' } = env;
  const file = join(home, '.postgresql', name);
  return home !== '' && existsSync(file) ? file : undefined;
}

/** Programs read PEM alone. */
async function pemFile(path: string): Promise<string> {
  if ((await readCertificates(path)).includes('-----BEGIN CERTIFICATE')) return path;
  throw new QuorateError('file-invalid', `${path} contains no PEM certificate`);
}

function untrusted({ host, port }: DatabaseAddress): QuorateError {
  return new QuorateError(
    'database-authority-unknown',
    `the certificate of the database at ${host}:${port} was issued by a CA that this machine does not trust`,
    {
      hint: 'Pass the CA certificate in PEM format with --database-ca FILE. For quorate db exec, you can also set ca in the setup file and run quorate db setup FILE again.',
    },
  );
}
