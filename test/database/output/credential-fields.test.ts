import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import {
  type CredentialOutputOptions,
  assertOutputOptionsMatchDatabase,
  DATABASE_ENV_PRESET_NAMES,
  buildDatabaseUrl,
  buildCredentialVariables,
} from '../../../src/database/output/credential-fields.ts';
import type { DatabaseAddress, DatabaseEngine } from '../../../src/database/drivers/driver-interface.ts';
import { generateClusterCertificates } from '../../../src/local-cluster/certificates.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { codeOf } from '../../support/errors.ts';

const login = { username: 'u', password: 'p' };
const place = (more: Partial<DatabaseAddress>): DatabaseAddress => ({
  engine: 'postgresql',
  host: 'db.example',
  port: 5432,
  database: 'app',
  tls: 'verify-full',
  ...more,
});
const jdbc = (more: Partial<DatabaseAddress>): string | undefined =>
  buildCredentialVariables({ ...login, target: place(more) }, { SPRING_DATASOURCE_URL: 'jdbc-url' }).get(
    'SPRING_DATASOURCE_URL',
  );
const maria = (more: Partial<DatabaseAddress>): string | undefined => jdbc({ engine: 'mysql', port: 3306, ...more });

describe('a JDBC URL', () => {
  it("says how PostgreSQL's driver has to check the server", () => {
    expect(jdbc({})).toBe('jdbc:postgresql://db.example:5432/app?sslmode=verify-full');
    expect(jdbc({ host: '::1', database: 'a b', tls: 'verify-ca', caFile: '/etc/c a&.pem' })).toBe(
      'jdbc:postgresql://[::1]:5432/a%20b?sslmode=verify-ca&sslrootcert=%2Fetc%2Fc%20a%26.pem',
    );
    expect(jdbc({ tls: 'prefer' })).toBe('jdbc:postgresql://db.example:5432/app?sslmode=prefer');
  });

  it("says it in the words of MariaDB's, which decodes nothing", () => {
    expect(maria({})).toBe('jdbc:mariadb://db.example:3306/app?sslMode=verify-full');
    expect(maria({ database: 'a b', tls: 'verify-ca', caFile: '/etc/c a#.pem' })).toBe(
      'jdbc:mariadb://db.example:3306/a b?sslMode=verify-ca&serverSslCert=/etc/c a#.pem',
    );
    expect(maria({ tls: 'require' })).toBe('jdbc:mariadb://db.example:3306/app?sslMode=trust');
    expect(maria({ tls: 'disable' })).toBe('jdbc:mariadb://db.example:3306/app?sslMode=disable');
  });

  it('is refused where the driver has no word for it', async () => {
    expect(await codeOf(() => maria({ tls: 'prefer' }))).toBe('usage');
    expect(await codeOf(() => maria({ caFile: '/etc/a&b.pem' }))).toBe('usage');
    expect(await codeOf(() => maria({ database: 'app?sslMode=disable' }))).toBe('usage');
    expect(await codeOf(() => maria({ host: '/run/mysqld/mysqld.sock' }))).toBe('usage');
    expect(await codeOf(() => jdbc({ host: '/run/postgresql' }))).toBe('usage');
  });
});

it('a URL for Redis says that there is TLS, and nothing that clients could stumble over', async () => {
  const cache = place({ engine: 'redis', port: 6379, database: '', caFile: '/etc/ca.pem' });
  expect(buildDatabaseUrl({ username: 'U:1', password: 'p@', target: undefined }, cache)).toBe(
    'rediss://U%3A1:p%40@db.example:6379/',
  );
  expect(
    buildDatabaseUrl({ ...login, target: undefined }, { ...cache, tls: 'disable', host: '::1', database: '2' }),
  ).toBe('redis://u:p@[::1]:6379/2');
  expect(await codeOf(() => jdbc({ engine: 'redis' }))).toBe('usage');
});

const url = (more: Partial<DatabaseAddress>): string => buildDatabaseUrl({ ...login, target: undefined }, place(more));

it('a URL names the authority, too', () => {
  const caFile = '/etc/c a#.pem';
  expect(url({ caFile })).toBe(
    'postgresql://u:p@db.example:5432/app?sslmode=verify-full&sslrootcert=%2Fetc%2Fc%20a%23.pem',
  );
  expect(url({ engine: 'mysql', port: 3306, caFile })).toMatch(
    /^mysql:\/\/u:p@db\.example:3306\/app\?ssl-mode=VERIFY_IDENTITY&ssl-ca=%2Fetc%2Fc%20a%23\.pem&/,
  );
});

describe("a URL for MySQL has Node's words for TLS", () => {
  const ssl = (more: Partial<DatabaseAddress>): unknown =>
    JSON.parse(new URL(url({ engine: 'mysql', ...more })).searchParams.get('ssl') ?? 'null');

  it.each([
    ['verify-full', { verifyIdentity: true }],
    ['verify-ca', { verifyIdentity: false }],
    ['require', { rejectUnauthorized: false }],
    ['prefer', null],
    ['disable', null],
  ] as const)('%s', (tls, words) => {
    expect(ssl({ tls })).toEqual(words);
  });

  it('with the certificates of the authority, and nothing else of its file', async () => {
    const caFile = join(await temporaryFolder(), 'ca.pem');
    const { ca } = await generateClusterCertificates([]);
    await writeFile(caFile, `a note\n${ca}-----BEGIN PRIVATE KEY-----\nx\n-----END PRIVATE KEY-----\n`);
    expect(ssl({ caFile })).toEqual({ verifyIdentity: true, ca: ca.trimEnd() });
    // Longer than a variable can be: the driver goes by the authorities that it knows.
    await writeFile(caFile, ca.repeat(200));
    expect(ssl({ caFile })).toEqual({ verifyIdentity: true });
    expect(ssl({ caFile: '/nowhere/ca.pem' })).toEqual({ verifyIdentity: true });
  });
});

it.each<[Partial<DatabaseAddress>, string]>([
  [{}, 'app?authSource=admin&tls=true'],
  [
    { caFile: '/etc/c a.pem', replicaSet: 'rs0' },
    'app?authSource=admin&replicaSet=rs0&tls=true&tlsCAFile=%2Fetc%2Fc%20a.pem',
  ],
  [{ tls: 'require', caFile: '/ca.pem', userDatabase: 'app' }, 'app?authSource=app&tls=true&tlsInsecure=true'],
  [{ tls: 'verify-ca' }, 'app?authSource=admin&tls=true&tlsAllowInvalidHostnames=true'],
  [{ tls: 'disable' }, 'app?authSource=admin'],
])('the address of MongoDB has the words of its drivers: %j', (more, end) => {
  const target = { engine: 'mongodb', host: 'db', port: 27017, database: 'app', tls: 'verify-full', ...more } as const;
  expect(buildDatabaseUrl({ username: 'u', password: 'p/@', target }, target)).toBe(
    `mongodb://u:p%2F%40@db:27017/${end}`,
  );
});

const isRefused = (engine: DatabaseEngine, more: Partial<CredentialOutputOptions>): boolean => {
  try {
    assertOutputOptionsMatchDatabase(engine, { presets: [], hasNames: false, ...more });
    return false;
  } catch {
    return true;
  }
};
const none = { presets: [], hasNames: false };

describe.each([
  ['postgresql', 'mysql redis mongodb', '--file my.cnf --format my.cnf'],
  ['mysql', 'pg redis mongodb', '--file pgpass --file pg-service --format pgpass'],
  [
    'redis',
    'pg mysql mongodb prisma spring flyway',
    '--file pgpass --file pg-service --file my.cnf --format pgpass --format my.cnf',
  ],
  [
    'mongodb',
    'pg mysql redis prisma spring flyway',
    '--file pgpass --file pg-service --file my.cnf --format pgpass --format my.cnf',
  ],
] as const)('what is written for %s', (engine: DatabaseEngine, presets, kinds) => {
  it('is what its programs read', () => {
    const unfit = DATABASE_ENV_PRESET_NAMES.filter((one) => isRefused(engine, { presets: [one] }));
    expect(unfit.join(' ')).toBe(presets);
    const files = ['pgpass', 'pg-service', 'my.cnf', 'json'].map((one) => `--file ${one}`);
    const formats = ['pgpass', 'my.cnf', 'url', 'env', 'github', 'yaml'].map((one) => `--format ${one}`);
    expect([...files, ...formats].filter((kind) => isRefused(engine, { kind })).join(' ')).toBe(kinds);
  });

  it('may be for several databases, or have names of its own', () => {
    assertOutputOptionsMatchDatabase(engine, { ...none, presets: ['pg', 'mysql', 'redis', 'mongodb'] });
    assertOutputOptionsMatchDatabase(engine, { presets: ['pg'], hasNames: true });
  });
});

it('names what would do', () => {
  expect(() => {
    assertOutputOptionsMatchDatabase('redis', { ...none, kind: '--file my.cnf' });
  }).toThrow(expect.objectContaining({ code: 'usage', hint: 'Omit the option, or use one of --file json.' }));
});

it.each([
  ['prisma-url', 'p', { engine: 'redis' }],
  ['prisma-url', 'p', { host: 'db1,db2' }],
  ['jdbc-url', 'p', { host: '/run/postgresql' }],
  ['password', 'a\0b', {}],
] as const)('a failure to build %s does not claim a revocation: %j, %j', (field, password, more) => {
  expect(() => buildCredentialVariables({ ...login, password, target: place(more) }, { VALUE: field })).toThrow(
    expect.objectContaining({ code: 'usage', hint: expect.not.stringContaining('revoked') as string }),
  );
});
