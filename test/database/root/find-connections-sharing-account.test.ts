import { describe, expect, it } from 'vitest';
import type { DatabaseConnectionConfig } from '../../../src/database/connection.ts';
import {
  detectSameDatabaseServer,
  findConnectionsSharingDatabaseAccount,
  assertDatabaseAccountNotShared,
} from '../../../src/database/root/find-connections-sharing-account.ts';
import { parseConnectionUrl } from '../../../src/database/database-address.ts';
import type { VaultRequester } from '../../../src/vault/kv/check-and-set.ts';
import { codeOf } from '../../support/errors.ts';

const URL = 'postgresql://{{username}}:{{password}}@localhost:5432/app';
const connection: DatabaseConnectionConfig = {
  mount: 'database',
  name: 'app',
  username: 'quorate_admin',
  target: parseConnectionUrl(URL),
  authority: undefined,
  allowedRoles: [],
  usernameTemplate: undefined,
  settings: {},
};

/** A server that has these paths, and denies what is `false`. */
function serving(paths: Readonly<Record<string, object | false>>): VaultRequester {
  return {
    request: (method, path) => {
      const found = paths[`${method} ${path}`];
      const status = found === undefined ? 404 : found === false ? 403 : 200;
      return Promise.resolve({ status, body: { data: found }, errors: [] });
    },
  };
}

const details = (url: string, username?: string): object => ({ connection_details: { connection_url: url, username } });

it('finds whoever has the same account, in every engine that it may see', async () => {
  const caller = serving({
    'GET sys/mounts': { 'database/': { type: 'database' }, 'team/db/': { type: 'database' }, 'kv/': { type: 'kv' } },
    'LIST database/config': { keys: ['app', 'shop', 'other', 'old'] },
    'GET database/config/shop': details(URL, 'quorate_admin'),
    'GET database/config/other': details(URL, 'somebody'),
    // The login in the address, as people had it once.
    'GET database/config/old': details('postgresql://quorate_admin:xxxxx@db.example/app'),
    'LIST team/db/config': false,
    'LIST sys/namespaces': { keys: ['north/'] },
  });
  const { found, unseen, namespaces } = await findConnectionsSharingDatabaseAccount(caller, connection, {});
  expect(found.map(({ name }) => name)).toEqual(['database/shop', 'database/old']);
  expect(unseen).toEqual(['team/db/config']);
  expect(namespaces).toEqual(['north/']);
});

it('refuses what is or may be at the same server, unless somebody says that it is not', async () => {
  const at = (host: string) => ({ name: 'team/shop', target: parseConnectionUrl(`postgresql://${host}/shop`) });
  const refused = 'database-account-unfit';
  expect(await codeOf(() => assertDatabaseAccountNotShared(connection, [at('127.0.0.1')], ['team/shop']))).toBe(
    refused,
  );
  expect(await codeOf(() => assertDatabaseAccountNotShared(connection, [at('192.0.2.1')], []))).toBe(refused);
  expect(
    await codeOf(() => assertDatabaseAccountNotShared(connection, [{ name: 'team/shop', target: undefined }], [])),
  ).toBe(refused);
  await assertDatabaseAccountNotShared(connection, [at('192.0.2.1')], ['team/shop']);
  await assertDatabaseAccountNotShared(connection, [at('127.0.0.1:5433')], []);
});

it('reports a denied namespace listing, but not a server without namespaces', async () => {
  const search = (paths: Record<string, false>) =>
    findConnectionsSharingDatabaseAccount(serving(paths), connection, {});
  expect((await search({ 'LIST sys/namespaces': false })).unseen).toEqual(['sys/namespaces']);
  expect((await search({})).unseen).toEqual([]);
});

it('returns the connections on another port of the same host, which may be a pooler', async () => {
  const at = (host: string) => parseConnectionUrl(`postgresql://${host}/shop`);
  const own = { ...connection, target: at('192.0.2.1') };
  const others = [
    { name: 'team/pooled', target: at('192.0.2.1:6432') },
    { name: 'team/sidecar', target: at('127.0.0.1:6432') },
    { name: 'team/elsewhere', target: at('192.0.2.2:6432') },
  ];
  expect(await assertDatabaseAccountNotShared(own, others, [])).toEqual(['team/pooled', 'team/sidecar']);
  expect(await assertDatabaseAccountNotShared(own, others, ['team/pooled'])).toEqual(['team/sidecar']);
});

const NAMES: Readonly<Record<string, readonly string[]>> = {
  'db.example': ['192.0.2.5', '2001:db8::5'],
  'primary.example': ['192.0.2.5'],
  'other.example': ['192.0.2.6'],
};
const compare = (one: string, two: string): Promise<string> =>
  detectSameDatabaseServer(parseConnectionUrl(one), parseConnectionUrl(two), (host) =>
    Promise.resolve(NAMES[host] ?? []),
  );

describe('two addresses of a database', () => {
  it.each([
    ['postgresql://db.example/app', 'postgres://DB.example.:5432/shop'],
    ['postgresql://db.example/app', 'postgresql://primary.example/app'],
    ['postgresql://db.example/app', 'postgresql://192.0.2.5/app'],
    ['postgresql://db.example/app', 'postgresql://[2001:DB8:0::5]/app'],
    ['postgresql://localhost/app', 'postgresql://127.0.0.1/app'],
    ['postgresql://%2Frun%2Fpostgresql/app', 'postgresql://[::1]/app'],
    ['{{username}}:{{password}}@tcp(db.example)/app', 'mysql://db.example:3306/shop'],
    ['u:p@unix(/run/mysqld/mysqld.sock)/app', 'u:p@tcp(127.0.0.1:3307)/app'],
  ])('lead to the same server: %s, %s', async (one, two) => {
    expect(await compare(one, two)).toBe('same');
  });

  it.each([
    ['postgresql://db.example/app', 'postgresql://db.example:5433/app'],
    ['postgresql://db.example/app', 'postgresql://other.example/app'],
    ['postgresql://db.example:3306/app', 'mysql://db.example/app'],
  ])('lead to two servers: %s, %s', async (one, two) => {
    expect(await compare(one, two)).toBe('other');
  });

  it.each([
    ['postgresql://db.example/app', 'postgresql://nowhere.example/app'],
    ['postgresql://localhost/app', 'postgresql://db.example/app'],
  ])('cannot be compared from here: %s, %s', async (one, two) => {
    expect(await compare(one, two)).toBe('unknown');
  });
});
