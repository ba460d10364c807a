import { describe, expect, it } from 'vitest';
import {
  requireSingleHost,
  parseConnectionSettings,
  parseConnectionUrl,
  parseDatabaseAddress,
  withMongodbAuthSource,
  formatDatabasePorts,
} from '../../src/database/database-address.ts';
import type { DatabaseAddress } from '../../src/database/drivers/driver-interface.ts';
import { codeOf } from '../support/errors.ts';

describe('an address of a database', () => {
  it('is taken apart as it was encoded', () => {
    expect(
      parseDatabaseAddress('postgresql://db.example/100%25?sslmode=verify-full&sslrootcert=/etc/a%23.pem'),
    ).toEqual({
      engine: 'postgresql',
      host: 'db.example',
      port: 5432,
      database: '100%',
      tls: 'verify-full',
      caFile: '/etc/a#.pem',
    });
    expect(parseDatabaseAddress('postgresql://%2Frun%2Fpg/app')).toMatchObject({ host: '/run/pg', database: 'app' });
    expect(parseDatabaseAddress('rediss://cache.example/2')).toEqual({
      ...{ engine: 'redis', host: 'cache.example', port: 6379, database: '2', tls: 'verify-full' },
    });
    expect(
      parseDatabaseAddress('mongodb://db/app?tls=true&tlsCAFile=%2Fca.pem&authSource=other&replicaSet=rs0'),
    ).toEqual({
      ...{ engine: 'mongodb', host: 'db', port: 27017, database: 'app', tls: 'verify-full', caFile: '/ca.pem' },
      ...{ userDatabase: 'other', replicaSet: 'rs0' },
    });
    expect(parseDatabaseAddress('mysql://[::1]:3307/app?ssl-mode=verify_ca')).toMatchObject({
      host: '::1',
      tls: 'verify-ca',
    });
  });

  it.each([
    'db.example',
    'http://db.example/app',
    'postgresql:///app',
    'postgresql://user:secret@db.example/app',
    'postgresql://db.example/app?sslmode=perhaps',
    'postgresql://db/100%',
    'postgresql://db/%ff',
    'postgresql://d%b/app',
    'mysql://db/%zz',
    'redis://db/app',
    'rediss://db?sslmode=disable',
    'redis://db?sslmode=prefer',
    'redis://%2Frun%2Fredis.sock',
    'mongodb://db1,db2/app?replicaSet=rs0',
    'mongodb+srv://db/app',
    'mongodb://db/app?authMechanism=MONGODB-X509',
  ])('is refused when it is none: %s', async (text) => {
    expect(await codeOf(() => parseDatabaseAddress(text))).toBe('database-target-unknown');
  });

  it.each([
    ['postgresql://db/app?ssl=true', 'require'],
    ['postgresql://db/app?ssl=true&sslmode=verify-full', 'verify-full'],
    ['postgresql://db/app?ssl=false', 'prefer'],
    ['mysql://db/app?ssl-mode=REQUIRED', 'require'],
    ['mysql://db/app?ssl-mode=VERIFY_IDENTITY', 'verify-full'],
    ['redis://db', 'disable'],
    ['mongodb://db', 'disable'],
    ['mongodb://db?ssl=true', 'verify-full'],
    ['mongodb://db?tls=true&tlsInsecure=true', 'require'],
    ['mongodb://db?tls=true&tlsAllowInvalidHostnames=true', 'verify-ca'],
    ['redis://db?ssl=true', 'require'],
    ['valkeys://db', 'verify-full'],
    ['rediss://db?sslmode=require', 'require'],
    ['postgresql://db/app?channel_binding=prefer&application_name=x', 'prefer'],
  ])('keeps the encryption that it asks for: %s', (text, tls) => {
    expect(parseDatabaseAddress(text)).toMatchObject({ tls });
  });

  it.each(['channel_binding=require', 'sslcert=job.pem', 'gssencmode=require'])(
    'is refused when it asks for protection that is not passed on: %s',
    async (asked) => {
      expect(await codeOf(() => parseDatabaseAddress(`postgresql://db/app?${asked}`))).toBe('database-target-unknown');
    },
  );

  it.each([
    [{ plugin_name: 'redis-database-plugin' }, { tls: 'true' }, 'verify-full'],
    [{ plugin_name: 'valkey-database-plugin' }, { tls: true, insecure_tls: true }, 'require'],
    [{ plugin_name: 'redis-database-plugin' }, {}, 'disable'],
  ])('is in parts where it is the connection of %o', (settings, details, tls) => {
    const place = { host: 'cache', port: 6380 };
    const target = { engine: 'redis', ...place, database: '', tls };
    expect(parseConnectionSettings({ ...settings, connection_details: { ...place, ...details } })).toEqual(target);
  });

  it.each([
    [{ plugin_name: 'influxdb-database-plugin', connection_details: { host: 'db', port: 8086 } }],
    [{ connection_details: { connection_url: 'sqlserver://{{username}}:{{password}}@db:1433' } }],
    [{}],
  ])('is not known where the connection is to another kind of database: %o', async (settings) => {
    expect(await codeOf(() => parseConnectionSettings(settings))).toBe('database-target-unknown');
  });

  it.each([
    ['db1.example,db2.example/app', '5432'],
    ['db1.example:5432,db2.example:5432/app?sslmode=require', '5432'],
    ['db1.example:6000,db2.example:6001/app', '6000,6001'],
    ['db1.example,db2.example:6000/app', '5432,6000'],
    ['db1.example%2Cdb2.example:6000/app', '6000'],
    ['nowhere/app?host=db1.example,db2.example&port=6000', '6000'],
  ])('has several hosts as libpq has them: %s', async (text, port) => {
    for (const target of [
      parseDatabaseAddress(`postgresql://${text}`),
      parseConnectionUrl(`postgresql://{{username}}:{{password}}@${text}`),
    ]) {
      expect([target.host, formatDatabasePorts(target), target.database]).toEqual([
        'db1.example,db2.example',
        port,
        'app',
      ]);
      expect(await codeOf(() => requireSingleHost(target))).toBe('database-target-unknown');
    }
  });

  it('says which of several hosts a program wants', () => {
    const [one, two] = ['postgresql://db1,[::1]:1/app?target_session_attrs=read-write', 'postgresql://db1/app'];
    expect(parseDatabaseAddress(one)).toMatchObject({ host: 'db1,::1', ports: [5432, 1], sessions: 'read-write' });
    expect(requireSingleHost(parseDatabaseAddress(two))).not.toHaveProperty('sessions');
  });

  it.each([
    'jdbc:postgresql://db1.example:5432,db2.example:5432/app',
    'mysql://db1.example:3306,db2.example:3306/app',
    'mysql://[db1.example:3306,db2.example]/app',
    'mysql://address=(host=db1.example)(port=3306)/app',
    'jdbc:mysql:replication://db1.example,db2.example/app',
    'jdbc:mariadb:sequential://db1.example/app',
  ])('with several hosts that only other programs know is refused by name: %s', async (text) => {
    for (const parse of [parseDatabaseAddress, parseConnectionUrl]) {
      expect(await codeOf(() => parse(text))).toBe('database-target-unknown');
      expect(() => parse(text)).toThrow('several hosts');
    }
  });

  it('that chooses among the hosts of one name is refused by that', async () => {
    const parse = () => parseDatabaseAddress('postgresql://db/app?targetServerType=primary');
    expect(await codeOf(parse)).toBe('database-target-unknown');
    expect(parse).toThrow('targetServerType');
    expect(parseDatabaseAddress('postgresql://db/app?targetServerType=any')).toMatchObject({ host: 'db' });
  });

  it('is refused in the same way when it is the connection of the server', async () => {
    expect(await codeOf(() => parseConnectionUrl('postgresql://{{username}}:{{password}}@db/100%'))).toBe(
      'database-target-unknown',
    );
    expect(parseConnectionUrl('{{username}}:{{password}}@tcp(db:3306)/app?tls=skip-verify')).toMatchObject({
      host: 'db',
      tls: 'require',
    });
  });

  it("of Go's MySQL driver has names as that reads them", () => {
    const database = (name: string): string => parseConnectionUrl(`u:p@tcp(db:3306)/${name}?tls=true`).database;
    expect(database('Shop.EU%2050%25%C3%9C')).toBe('Shop.EU 50%Ü');
    expect(database('50%')).toBe('50%');
  });

  it.each([
    [{}, 'prefer'],
    [{ tls_ca: 'PEM' }, 'verify-full'],
    [{ tls_ca: 'PEM', tls_skip_verify: true }, 'require'],
  ])("of Go's MySQL driver is encrypted as the server's plugin has it: %j", (settings, tls) => {
    const url = '{{username}}:{{password}}@tcp(db.example:3306)/';
    expect(parseConnectionSettings({ connection_details: { connection_url: url, ...settings } })).toMatchObject({
      host: 'db.example',
      tls,
    });
    expect(
      parseConnectionSettings({ connection_details: { connection_url: `${url}?tls=true`, ...settings } }).tls,
    ).toBe('verify-full');
  });
});

const target = { engine: 'mongodb', host: 'db', port: 27017, database: 'admin', tls: 'disable' } as const;

it.each<[string, string, string]>([
  ['{"db":"admin","roles":[{"role":"read","db":"shop"}]}', 'admin', 'shop'],
  ['{"db":"admin","roles":["readAnyDatabase"]}', 'admin', 'admin'],
  ['{"roles":["readWrite",{"role":"read","db":"foo"}]}', 'admin', 'foo'],
  ['{"db":"shop","roles":["readWrite"]}', 'shop', 'shop'],
  ['not JSON', 'admin', 'admin'],
])('%s makes users in %s for %s', (statement, userDatabase, database) => {
  expect(withMongodbAuthSource(target, [statement])).toEqual({ ...target, userDatabase, database });
});

it('goes by what somebody said, and is for MongoDB alone', () => {
  const said = { ...target, database: 'other', userDatabase: 'own' };
  expect(withMongodbAuthSource(said, ['{"db":"admin","roles":[{"role":"read","db":"shop"}]}'])).toEqual(said);
  const pg: DatabaseAddress = { ...target, engine: 'postgresql' };
  expect(withMongodbAuthSource(pg, ['CREATE ROLE x'])).toBe(pg);
});
