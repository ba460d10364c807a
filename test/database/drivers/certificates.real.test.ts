// Servers: none
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { DatabaseAddress } from '../../../src/database/drivers/driver-interface.ts';
import { databaseConnector } from '../../../src/database/drivers/connector.ts';
import { generateClusterCertificates } from '../../../src/local-cluster/certificates.ts';
import { Secret } from '../../../src/core/secret.ts';
import { silentPort } from '../../support/database-proxy.ts';
import { codeOf } from '../../support/errors.ts';
import { sharedPostgres } from '../../support/postgres.ts';
import { LIMIT, waitUntil } from '../../support/wait.ts';

const server = sharedPostgres();
const target = (more: Partial<DatabaseAddress> = {}): DatabaseAddress => {
  const { host, port, database, caFile } = server();
  return { engine: 'postgresql', host, port, database, tls: 'verify-full', caFile, ...more };
};

it('tells without a login whether an authority vouches for the database', async () => {
  const foreign = join(server().socketFolder, 'foreign.pem');
  const { ca, peers } = await generateClusterCertificates(['other']);
  for (const { key } of peers) key.wipe();
  await writeFile(foreign, ca);
  expect(await databaseConnector.isTrusted(target())).toBe(true);
  expect(await databaseConnector.isTrusted(target({ caFile: foreign }))).toBe(false);
  expect(await databaseConnector.isTrusted(target({ port: await silentPort() }))).toBeUndefined();
});

it('shows a client certificate where the database demands one', async () => {
  const folder = server().socketFolder;
  const rules = join(folder, 'data', 'pg_hba.conf');
  const entry = 'hostssl all carded 127.0.0.1/32 scram-sha-256 clientcert=verify-ca\n';
  await writeFile(rules, entry + (await readFile(rules, 'utf8')));
  await server().sql("CREATE ROLE carded LOGIN PASSWORD 'c'");
  await server().sql(`ALTER SYSTEM SET ssl_ca_file = '${server().caFile}'`);
  await server().sql('SELECT pg_reload_conf()');
  const open = (at: DatabaseAddress) =>
    databaseConnector.open(at, 'carded', Secret.fromText('c'), { loginTimeoutMs: LIMIT });
  // It was not the login that was refused.
  await waitUntil('the rule is in force', async () => (await codeOf(open(target()))) === 'database-unreachable');
  const own = { certificate: join(folder, 'server.pem'), key: join(folder, 'server.key') };
  const session = await open(target({ clientCertificate: own }));
  expect(await session.query('SELECT session_user AS who')).toEqual([{ who: 'carded' }]);
  await session.close();
});
