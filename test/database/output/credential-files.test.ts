import { readFileSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { describe, expect, it } from 'vitest';
import { createCredentialFolder } from '../../../src/database/output/credential-files.ts';

const target = {
  engine: 'postgresql',
  host: 'db.example',
  port: 5432,
  database: 'app',
  tls: 'verify-full',
  caFile: '/etc/ca.pem',
} as const;
const fields = { username: 'u', password: 'p', target };

describe("a job's files", () => {
  it.each(['pgpass', 'pg-service'] as const)('say where the authority is: %s', async (kind) => {
    const folder = await createCredentialFolder({});
    try {
      await folder.write(kind, fields);
      const variables = Object.fromEntries(folder.variables(kind, fields));
      const file = variables['PGPASSFILE'] ?? variables['PGSERVICEFILE'] ?? '';
      const text = readFileSync(file, 'utf8');
      expect(variables['PGSSLROOTCERT'] ?? /^sslrootcert=(.*)$/m.exec(text)?.[1]).toBe('/etc/ca.pem');
      expect(statSync(file).mode & 0o777).toBe(0o600);
      expect(statSync(dirname(file)).mode & 0o777).toBe(0o700);
      expect(Object.values(variables)).not.toContain('p');
    } finally {
      await folder.remove();
    }
  });
});
