import { chownSync, statSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { DatabaseAddress } from '../../src/database/drivers/driver-interface.ts';
import { type CertificateChain, makeChain } from '../support/certificate-chain.ts';
import { temporaryFolder } from '../support/cluster.ts';
import { startDatabaseProxy } from '../support/database-proxy.ts';
import type { TestDatabase } from '../support/database-server.ts';
import { startMariadb } from '../support/mariadb.ts';
import { startPostgres } from '../support/postgres.ts';
import type { SqlEngine } from './programs.ts';

/** As the server names and chooses them. */
export const LOGIN = { username: 'v-jwt-ci-app-read-Q0ur8tE-1766', password: 'A1a-9xQ7rTz0LmN4vB2k' };

/** How a login came to the database, as the database itself says: `LOGIN.username encrypted`. */
export const ASK: Readonly<Record<SqlEngine, string>> = {
  postgresql:
    "SELECT current_user || CASE WHEN ssl THEN ' encrypted' ELSE ' plain' END FROM pg_stat_ssl WHERE pid = pg_backend_pid()",
  mysql:
    "SELECT CONCAT(SUBSTRING_INDEX(CURRENT_USER(), '@', 1), IF(VARIABLE_VALUE = '', ' plain', ' encrypted')) " +
    "FROM information_schema.SESSION_STATUS WHERE VARIABLE_NAME = 'Ssl_cipher' AND DATABASE() = 'app'",
};

export interface Listening {
  readonly port: number;
  /** The same server at 127.0.0.2: MariaDB's library does not check a server that is called localhost. */
  readonly elsewhere: number;
}

/** Two servers with the same content: the certificate of one is for its names, that of the other for another's. */
export interface Pair {
  readonly right: Listening;
  readonly wrong: Listening;
  /** The authorities of both: only the name is wrong. */
  readonly caFile: string;
}

/** Where a program is led that is given the login by this option. */
export function placeOf(
  engine: SqlEngine,
  { port, elsewhere }: Listening,
  option: string,
): Pick<DatabaseAddress, 'engine' | 'host' | 'port' | 'database'> {
  const isFar = engine === 'mysql' && option.startsWith('--file');
  return { engine, database: 'app', ...(isFar ? { host: '127.0.0.2', port: elsewhere } : { host: 'localhost', port }) };
}

export async function startPair(engine: SqlEngine): Promise<Pair> {
  const chains = await Promise.all([
    makeChain(['localhost', '127.0.0.2'], [-1, 9]),
    makeChain('other.example', [-1, 9]),
  ]);
  const caFile = join(await temporaryFolder(), 'ca.pem');
  await writeFile(caFile, chains.map(({ root }) => root).join(''));
  const [right, wrong] = await Promise.all(chains.map((chain) => startWith(engine, chain)));
  if (right === undefined || wrong === undefined) throw new Error('two servers were started');
  return { right, wrong, caFile };
}

async function startWith(engine: SqlEngine, chain: CertificateChain): Promise<Listening> {
  const isPg = engine === 'postgresql';
  const database = await (isPg ? startPostgres() : startMariadb());
  await wear(database, chain);
  await database.sql(isPg ? 'SELECT pg_reload_conf()' : 'FLUSH SSL');
  await database.sql(isPg ? postgresContent : mariadbContent);
  const { port } = database;
  return { port, elsewhere: (await startDatabaseProxy({ port }, '127.0.0.2')).port };
}

/** Puts a certificate in place of the server's own, for the same owner. */
async function wear({ socketFolder }: TestDatabase, { server, key }: CertificateChain): Promise<void> {
  const { uid, gid } = statSync(socketFolder);
  for (const [name, text] of Object.entries({ 'server.pem': server, 'server.key': key })) {
    await writeFile(join(socketFolder, name), text, { mode: 0o600 });
    chownSync(join(socketFolder, name), uid, gid);
  }
}

const rows = `INSERT INTO asked VALUES ('${LOGIN.username} encrypted'), ('${LOGIN.username} plain')`;

/** Of `asked`, a dump shows the row that is true of its own session. */
const postgresContent = `CREATE ROLE "${LOGIN.username}" LOGIN PASSWORD '${LOGIN.password}';
  CREATE TABLE asked (state text); ${rows}; ALTER TABLE asked ENABLE ROW LEVEL SECURITY;
  CREATE POLICY own ON asked USING (state = (${ASK.postgresql})); GRANT SELECT ON asked TO PUBLIC`;

/** Here a dump takes the condition itself. */
const mariadbContent = `CREATE USER '${LOGIN.username}'@'%' IDENTIFIED BY '${LOGIN.password}';
  GRANT ALL ON app.* TO '${LOGIN.username}'@'%'; CREATE TABLE asked (state text); ${rows}`;
