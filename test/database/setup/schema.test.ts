import { describe, expect, it } from 'vitest';
import * as v from 'valibot';
import { omitUndefined } from '../../../src/core/omit-undefined.ts';
import { parseYamlDocument, renderYaml } from '../../../src/core/documents/yaml.ts';
import { databaseAuthRolesSchema, databaseSetupSchema } from '../../../src/database/setup/schema.ts';
import { buildDatabaseAuthRoles } from '../../../src/database/setup/build-vault-resources.ts';
import { buildAuthResources } from '../../../src/vault/setup/auth-roles.ts';
import { makeIssuer } from '../../support/issuer.ts';

const common = { 'name': 'app', 'host': 'db.example', 'admin': 'a', 'admin-password-file': 'f' };
const role = { name: 'read', template: 'read-only' };

/** What is said of a setup; nothing when it is fine. */
function faults(connection: object, ...roles: readonly object[]): string {
  try {
    const setup = { connection: { ...common, ...connection }, roles: roles.length === 0 ? [role] : roles };
    parseYamlDocument(renderYaml(setup), databaseSetupSchema, { file: 'app.yaml' });
    return '';
  } catch (error) {
    return (error as Error).message;
  }
}

const redis = { engine: 'redis', ca: 'ca.pem' };
const keys = ['app:*'];

it('a setup says for Redis and Valkey which keys a role is for, and for the others which database', () => {
  expect(faults(redis, { ...role, keys })).toBe('');
  expect(faults({ engine: 'valkey', tls: 'disable' }, { ...role, keys, channels: ['news'] })).toBe('');
  expect(faults({ engine: 'postgresql', database: 'app' })).toBe('');
  expect(faults(redis)).toContain('needs key patterns');
  expect(faults({ ...redis, database: 'app' }, { ...role, keys })).toContain('"database"');
  expect(faults({ engine: 'postgresql' })).toContain('"database"');
  expect(faults({ engine: 'postgresql', database: 'app' }, { ...role, keys })).toContain('redis and valkey only');
  expect(faults(redis, { ...role, keys: ['a +@all'] })).toContain('without spaces');
  expect(faults(redis, { ...role, keys, template: 'migration' })).toContain('use read-write');
  expect(faults({ engine: 'redis' }, { ...role, keys })).toContain('the CA certificate');
});

it('a setup for MongoDB names a database, and may name the replica set', () => {
  expect(faults({ 'engine': 'mongodb', 'database': 'app', 'replica-set': 'rs0' })).toBe('');
  expect(faults({ engine: 'mongodb' })).toContain('"database"');
  expect(faults({ engine: 'mongodb', database: 'app', tls: 'verify-ca' })).toContain('PostgreSQL only');
  expect(faults({ 'engine': 'mysql', 'database': 'app', 'replica-set': 'rs0' })).toContain('MongoDB only');
  expect(faults({ 'engine': 'mongodb', 'database': 'app', 'replica-set': 'rs0&tls=false' })).toContain('replica set');
});

it('a setup takes names as databases have them, and says why it refuses one', () => {
  const named = (engine: string, database: string, group?: string): string =>
    faults({ engine, database }, { ...role, ...omitUndefined({ group }) });
  for (const engine of ['postgresql', 'mariadb', 'mysql'])
    expect(named(engine, `Shop.EU 50% "ü" it's \`so\``)).toBe('');
  expect(named('postgresql', 'app', 'Gruppe "Lesen" 1.0')).toBe('');
  expect(named('mongodb', 'größe-1')).toBe('');
  expect(named('mongodb', 'shop.eu')).toContain('a MongoDB database name cannot contain spaces');
  for (const name of ['a;b', 'a\\b', 'a{{name}}']) {
    expect(named('mariadb', name)).toContain('plugins cannot handle');
    expect(named('postgresql', 'app', name)).toContain('plugins cannot handle');
  }
  expect(named('postgresql', 'a\nb')).toContain('control characters');
  expect(named('postgresql', 'ü'.repeat(32))).toContain('too long');
  expect(named('mariadb', 'ü'.repeat(64))).toBe('');
});

it.each(['mssql', 'cassandra'])('a setup for %s is refused, with what works instead', (engine) => {
  expect(faults({ engine, database: 'app' })).toContain('--preset plain');
});

const jwt = { name: 'ci', method: 'jwt', roles: ['read'], audience: 'https://vault.example' };
const claims = { repository: 'octo/app', ref: ['refs/heads/main'] };
const fits = (...logins: readonly object[]): boolean => v.is(databaseAuthRolesSchema, logins);

describe('a login of a setup', () => {
  it('by signed tokens names whose jobs may log in', () => {
    expect(fits({ ...jwt, claims })).toBe(true);
    expect(fits({ ...jwt, claims: { sub: 'repo:octo/app:ref:refs/heads/main' } })).toBe(true);
    expect(fits({ ...jwt, claims: { project_path: 'octo/app', ref_protected: 'true' } })).toBe(true);
    expect(fits(jwt)).toBe(false);
    expect(fits({ ...jwt, claims: {} })).toBe(false);
    expect(fits({ ...jwt, claims: { repository: [] } })).toBe(false);
    // Jobs of every project in the world have these.
    expect(fits({ ...jwt, claims: { ref: 'refs/heads/main' } })).toBe(false);
    expect(fits({ ...jwt, claims: { ref: 'refs/heads/main', environment: 'production', event_name: 'push' } })).toBe(
      false,
    );
    expect(fits({ ...jwt, claims, audience: '' })).toBe(false);
  });

  it('takes patterns only where that is said, and none for everybody', () => {
    const sub = { sub: 'repo:octo/app:ref:refs/heads/*' };
    expect(fits({ ...jwt, claims: sub })).toBe(false);
    expect(fits({ ...jwt, claims: sub, match: 'glob' })).toBe(true);
    for (const all of ['*', '*/app', ['octo/app', '*']]) {
      expect(fits({ ...jwt, claims: { repository: all, ref: 'refs/heads/main' }, match: 'glob' })).toBe(false);
    }
  });

  it('agrees with others at its mount about whom to believe', () => {
    const issuer = 'https://token.actions.githubusercontent.com';
    const one = { ...jwt, claims, issuer };
    expect(fits(one, { ...one, name: 'deploy' })).toBe(true);
    expect(fits(one, one)).toBe(false);
    expect(fits(one, { ...one, name: 'deploy', issuer: 'https://gitlab.example' })).toBe(false);
    expect(fits(one, { ...one, name: 'deploy', mount: 'gitlab', issuer: 'https://gitlab.example' })).toBe(true);
    expect(fits(one, { name: 'x', method: 'approle', mount: 'jwt', roles: ['read'] })).toBe(false);
    expect(fits({ ...one, issuer: 'http://gitlab.example' })).toBe(false);
    expect(fits({ ...jwt, claims, 'public-keys': 'k.pem' })).toBe(false);
    expect(fits({ ...one, 'public-keys': 'k.pem', 'issuer-ca': 'ca.pem' })).toBe(false);
  });

  it('says all that decides whom to believe', () => {
    const issuer = 'https://gitlab.example';
    const [one, two] = [makeIssuer().publicKey, makeIssuer().publicKey];
    const resources = (more: object, files: ReadonlyMap<string, string> = new Map()) =>
      buildAuthResources(
        buildDatabaseAuthRoles(v.parse(databaseAuthRolesSchema, [{ ...jwt, claims, ...more }]), []),
        files,
      );
    const trust = { bound_issuer: issuer, jwks_url: '' };
    expect(resources({ issuer })).toMatchObject([
      { path: 'sys/auth/jwt', kind: 'mount' },
      { path: 'auth/jwt/config', data: { ...trust, oidc_discovery_url: issuer, jwt_validation_pubkeys: [] } },
      { path: 'auth/jwt/role/ci', data: { bound_claims: claims, bound_claims_type: 'string' } },
    ]);
    const byKeys = resources({ issuer, 'public-keys': 'k' }, new Map([['k', `${one}\n# next year's\n${two}`]]));
    expect(byKeys[1]?.data).toMatchObject({
      ...trust,
      oidc_discovery_url: '',
      jwt_validation_pubkeys: [one.trim(), two.trim()],
    });
    expect(resources({})).toMatchObject([{ path: 'sys/auth/jwt', kind: 'foreign' }, { path: 'auth/jwt/role/ci' }]);
  });
});
