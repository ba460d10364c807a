import { expect, it } from 'vitest';
import { buildDatabasePolicies } from '../../../src/database/setup/policies.ts';
import { databaseSetupSchema } from '../../../src/database/setup/schema.ts';
import { parseYamlDocument, renderYaml } from '../../../src/core/documents/yaml.ts';
import { codeOf } from '../../support/errors.ts';

const policies = (...roles: readonly string[]): readonly string[] => {
  const connection = { name: 'app', engine: 'postgresql', host: 'db', database: 'app', admin: 'a' };
  const setup = {
    connection: { ...connection, 'admin-password-file': 'f' },
    roles: roles.map((name) => ({ name, template: 'read-only' })),
  };
  return Object.keys(
    buildDatabasePolicies(parseYamlDocument(renderYaml(setup), databaseSetupSchema, { file: 'app.yaml' })),
  );
};

it('no two roles of a setup share a policy', async () => {
  expect(policies('app', 'app-read')).toEqual([
    ...['quorate-db-app', 'quorate-db-app-login', 'quorate-db-app-read', 'quorate-db-app-read-login'],
    ...['quorate-db-database-operator', 'quorate-db-database-app-admin'],
  ]);
  for (const other of ['app-login', 'database-operator', 'database-app-admin']) {
    expect(await codeOf(() => policies('app', other)), other).toBe('document-invalid');
    expect(() => policies('app', other), other).toThrow(`policy quorate-db-${other}`);
  }
});
