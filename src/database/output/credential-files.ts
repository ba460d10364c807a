import { omitUndefined } from '../../core/omit-undefined.ts';
import { join } from 'node:path';
import { replaceFile, writeNewFile } from '../../core/files/files.ts';
import { Secret } from '../../core/secret.ts';
import { PrivateFolder } from '../../credentials/private-temp-folder.ts';
import { type CredentialFields, DATABASE_ENV_PRESETS, buildCredentialVariables } from './credential-fields.ts';
import { renderCredentialText } from './formats.ts';

export type CredentialFileKind = 'pgpass' | 'pg-service' | 'my.cnf' | 'json';

/** A private folder for a job's files, which is removed even if quorate is killed. */
export interface CredentialFolder {
  /** Returns the variables by which programs find the credential's file. None holds the password. */
  variables(kind: CredentialFileKind, fields: CredentialFields): ReadonlyMap<string, string>;
  /** Writes the credential's file, atomically replacing an earlier one. */
  write(kind: CredentialFileKind, fields: CredentialFields): Promise<void>;
  /** Writes PEM CA certificates to a file, and returns its path. */
  writeAuthority(pem: string): Promise<string>;
  remove(): Promise<void>;
}

export async function createCredentialFolder(
  env: Readonly<Record<string, string | undefined>>,
  warn?: (message: string) => void,
): Promise<CredentialFolder> {
  const privateFolder = await PrivateFolder.make(env, warn);
  const folder = privateFolder.path;
  // MySQL and MariaDB clients look for this exact name in the MYSQL_HOME folder.
  const pathFor = (kind: CredentialFileKind): string => join(folder, kind === 'my.cnf' ? 'my.cnf' : 'login');
  return {
    variables(kind, fields) {
      if (kind === 'json') return new Map([['DATABASE_LOGIN_FILE', pathFor(kind)]]);
      return new Map(
        Object.entries(kind === 'my.cnf' ? mysqlVariables(folder, fields) : pgVariables(kind, pathFor(kind), fields)),
      );
    },
    async write(kind, fields) {
      const text = Secret.fromText(
        kind === 'json' ? renderCredentialJson(fields) : renderCredentialText(kind, fields, {}),
      );
      try {
        await text.expose((bytes) => replaceFile(pathFor(kind), bytes));
      } finally {
        text.wipe();
      }
    },
    async writeAuthority(pem) {
      const file = join(folder, 'ca.pem');
      await writeNewFile(file, Buffer.from(pem));
      return file;
    },
    remove: () => privateFolder.remove(),
  };
}

/** Renders the credential as JSON, for programs that parse it themselves. */
export const renderCredentialJson = ({ username, password, target }: CredentialFields): string =>
  `${JSON.stringify({ username, password, ...omitUndefined({ target }) })}\n`;

/**
 * Returns the variables that point clients at the option file. MariaDB clients prefer MARIADB_HOME to MYSQL_HOME. MySQL
 * clients read `~/.mylogin.cnf` last, unless another login file is named. The database is a variable, because some
 * clients reject an option file that names one.
 */
function mysqlVariables(folder: string, { target }: CredentialFields): Readonly<Record<string, string>> {
  const database = target === undefined ? {} : { MYSQL_DATABASE: target.database };
  return { MYSQL_HOME: folder, MARIADB_HOME: folder, MYSQL_TEST_LOGIN_FILE: join(folder, 'none'), ...database };
}

function pgVariables(
  kind: 'pgpass' | 'pg-service',
  file: string,
  fields: CredentialFields,
): Readonly<Record<string, string>> {
  if (kind === 'pg-service') return { PGSERVICEFILE: file, PGSERVICE: 'quorate' };
  const { PGPASSWORD: _inFile, ...mapping } = DATABASE_ENV_PRESETS.pg;
  return { PGPASSFILE: file, ...Object.fromEntries(buildCredentialVariables(fields, mapping)) };
}
