// Servers: none
import { execFileSync } from 'node:child_process';
import { copyFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { createCredentialFolder } from '../../../src/database/output/credential-files.ts';
import { assertNoConflictingMyCnf } from '../../../src/database/output/conflicting-client-settings.ts';
import {
  type CredentialFields,
  DATABASE_ENV_PRESETS,
  buildCredentialVariables,
} from '../../../src/database/output/credential-fields.ts';
import { renderCredentialText } from '../../../src/database/output/formats.ts';
import { temporaryFolder } from '../../support/cluster.ts';
import { silentPort } from '../../support/database-proxy.ts';
import { codeOf } from '../../support/errors.ts';
import { jobEnvironment } from '../../support/job-environment.ts';
import { sharedMariadb } from '../../support/mariadb.ts';
import { sharedPostgres } from '../../support/postgres.ts';

/** Quotes, blanks, newlines, percent signs, non-ASCII: none ends with a blank, which one format cannot hold. */
const PASSWORDS = [`plain-Ax7`, `it's "two" \\ words`, `a:b\\:c%2F@/?#&=;`, `ünïcödé 密码 😀`, `$HOME \`id\` !! {}[]`];
const ONLY_ENV = [`two\nlines\tand tab`];

const run = (program: string, args: readonly string[], env: Readonly<Record<string, string>>): string =>
  execFileSync(program, args, {
    env: { PATH: '/usr/bin:/bin', LC_ALL: 'C.UTF-8', ...env },
    encoding: 'utf8',
    stdio: 'pipe',
  }).trim();

/** What `quorate db exec --file KIND` runs `ask` with, in an environment that would lead it elsewhere. */
async function asJob(
  kind: 'pgpass' | 'pg-service' | 'my.cnf',
  fields: CredentialFields,
  rivals: Readonly<Record<string, string>>,
  ask: (env: Readonly<Record<string, string>>) => string,
): Promise<string> {
  const folder = await createCredentialFolder({});
  try {
    await folder.write(kind, fields);
    return ask(jobEnvironment(rivals, folder.variables(kind, fields)));
  } finally {
    await folder.remove();
  }
}

describe('psql', () => {
  const postgres = sharedPostgres();

  it('logs in with what is written', async () => {
    const { sql, host, port, database, socketFolder } = postgres();
    const folder = await temporaryFolder();
    const target = { engine: 'postgresql', host, port, database, tls: 'require' } as const;
    for (const [index, password] of [...PASSWORDS, ...ONLY_ENV].entries()) {
      const username = `user ${index}'ü`;
      await sql(`CREATE ROLE "${username}" LOGIN PASSWORD '${password.replaceAll("'", "''")}'`);
      const fields: CredentialFields = { username, password, target };
      const ask = ['-X', '-w', '-A', '-t', '-c', 'SELECT current_user'];
      const script = `${renderCredentialText('env', fields, DATABASE_ENV_PRESETS.pg)}psql -X -w -A -t -c "SELECT current_user"`;
      expect(run('sh', ['-c', script], {}), 'env').toBe(username);
      expect(run('psql', [...ask, renderCredentialText('url', fields, {}).trim()], {}), 'url').toBe(username);
      if (ONLY_ENV.includes(password)) continue;
      const file = join(folder, index.toString());
      writeFileSync(file, renderCredentialText('pgpass', fields, {}), { mode: 0o600 });
      const place = { PGHOST: host, PGPORT: port.toString(), PGDATABASE: database, PGUSER: username };
      expect(run('psql', ask, { PGPASSFILE: file, ...place }), 'pgpass').toBe(username);
      writeFileSync(
        `${file}.socket`,
        renderCredentialText('pgpass', { ...fields, target: { ...target, host: socketFolder } }, {}),
        {
          mode: 0o600,
        },
      );
      expect(run('psql', ask, { PGPASSFILE: `${file}.socket`, ...place, PGHOST: socketFolder }), 'socket').toBe(
        username,
      );
      writeFileSync(`${file}.service`, renderCredentialText('pg-service', fields, {}), { mode: 0o600 });
      expect(run('psql', ask, { PGSERVICEFILE: `${file}.service`, PGSERVICE: 'quorate' }), 'service').toBe(username);
    }
  });

  it("logs in as that, whatever the caller's own variables say", async () => {
    const { sql, host, port, database } = postgres();
    const target = { engine: 'postgresql', host, port, database, tls: 'require' } as const;
    const fields: CredentialFields = { username: 'one', password: 'pw of one', target };
    await sql("CREATE ROLE one LOGIN PASSWORD 'pw of one'; CREATE ROLE other LOGIN PASSWORD 'pw of other'");
    const service = join(await temporaryFolder(), 'services');
    writeFileSync(service, `[theirs]\nhost=${host}\nport=${port}\nuser=other\npassword=pw of other\n`);
    const rivals = {
      PGSERVICEFILE: service,
      PGSERVICE: 'theirs',
      PGHOSTADDR: 'no address',
      PGPASSWORD: 'x',
      PGUSER: 'x',
    };
    const ask = (env: Readonly<Record<string, string>>): string =>
      run('psql', ['-X', '-w', '-A', '-t', '-c', 'SELECT current_user'], { PGCONNECT_TIMEOUT: '5', ...env });
    expect(ask(jobEnvironment(rivals, buildCredentialVariables(fields, DATABASE_ENV_PRESETS.pg)))).toBe('one');
    expect(await asJob('pgpass', fields, rivals, ask)).toBe('one');
    expect(await asJob('pg-service', fields, rivals, ask)).toBe('one');
  });
});

describe('mariadb', () => {
  const mariadb = sharedMariadb();

  it('logs in with what is written', async () => {
    const { sql, host, port, database, caFile } = mariadb();
    const folder = await temporaryFolder();
    // In an option file # begins a comment where it is not quoted.
    const authority = join(folder, 'ca #1.pem');
    copyFileSync(caFile, authority);
    const target = { engine: 'mysql', host, port, database, tls: 'verify-full', caFile: authority } as const;
    for (const [index, password] of [...PASSWORDS, ...ONLY_ENV].entries()) {
      const username = `user ${index}ü`;
      const quoted = password.replaceAll('\\', '\\\\').replaceAll("'", "''");
      await sql(`CREATE USER '${username}'@'%' IDENTIFIED BY '${quoted}' REQUIRE SSL`);
      const file = join(folder, index.toString());
      writeFileSync(file, renderCredentialText('my.cnf', { username, password, target }, {}), { mode: 0o600 });
      const args = [`--defaults-file=${file}`, '--default-character-set=utf8mb4', '-N', '-e', 'SELECT USER()'];
      expect(run('mariadb', args, {})).toBe(`${username}@127.0.0.1`);
    }
  });

  it("logs in as that, whatever the caller's own variables say, but not against ~/.my.cnf", async () => {
    const { sql, host, port, database } = mariadb();
    const target = { engine: 'mysql', host, port, database, tls: 'require' } as const;
    await sql("CREATE USER one@'%' IDENTIFIED BY 'pw of one'");
    const home = await temporaryFolder();
    const elsewhere = { MYSQL_HOST: host, MYSQL_TCP_PORT: (await silentPort()).toString(), MYSQL_PWD: 'x' };
    const rivals = { ...elsewhere, MARIADB_HOME: home, HOME: home };
    const ask = (env: Readonly<Record<string, string>>): string => run('mariadb', ['-N', '-e', 'SELECT USER()'], env);
    const fields: CredentialFields = { username: 'one', password: 'pw of one', target };
    writeFileSync(join(home, 'my.cnf'), '[client]\nuser=nobody\n');
    await assertNoConflictingMyCnf(rivals, home);
    expect(await asJob('my.cnf', fields, rivals, ask)).toBe('one@127.0.0.1');
    writeFileSync(join(home, '.my.cnf'), '[client]\nuser=nobody\n');
    await expect(asJob('my.cnf', fields, rivals, ask)).rejects.toThrow("user 'nobody'");
    expect(await codeOf(assertNoConflictingMyCnf(rivals, home))).toBe('environment-hostile');
  });
});
