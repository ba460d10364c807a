import { mkdtempSync, writeFileSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { assertNoConflictingMyCnf } from '../../../src/database/output/conflicting-client-settings.ts';
import {
  type CredentialFields,
  DATABASE_ENV_PRESETS,
  buildCredentialVariables,
} from '../../../src/database/output/credential-fields.ts';
import { codeOf } from '../../support/errors.ts';
import { jobEnvironment } from '../../support/job-environment.ts';

const place = { host: 'db', port: 1, database: 'app', tls: 'require' } as const;
const fields = (engine: 'postgresql' | 'mysql'): CredentialFields => ({
  username: 'u',
  password: 'p',
  target: { engine, ...place },
});

const callers = {
  PATH: '/bin',
  PGSERVICE: 'theirs',
  PGSERVICEFILE: '/theirs',
  PGHOSTADDR: '192.0.2.1',
  PGPASSFILE: '/theirs',
  PGPASSWORD: 'theirs',
  PGUSER: 'theirs',
  PGDATABASE: 'theirs',
  PGSSLROOTCERT: '/ca.pem',
  PGOPTIONS: '-c statement_timeout=5s',
  MYSQL_HOST: 'theirs',
  MYSQL_PWD: 'theirs',
  MYSQL_TCP_PORT: '2',
  MYSQL_UNIX_PORT: '/theirs',
  MARIADB_UNIX_PORT: '/theirs',
  VALKEYCLI_AUTH: 'theirs',
};
const names = (variables: object): readonly string[] => Object.keys(variables).sort();
const without = (pattern: RegExp): readonly string[] => names(callers).filter((name) => !pattern.test(name));

describe("a job's environment", () => {
  it("has nothing of the caller's that would win over PostgreSQL's variables", () => {
    const own = buildCredentialVariables(fields('postgresql'), DATABASE_ENV_PRESETS.pg);
    const env = jobEnvironment(callers, own);
    expect(env).toMatchObject({ PATH: '/bin', PGUSER: 'u', PGPASSWORD: 'p', PGHOST: 'db', PGSSLROOTCERT: '/ca.pem' });
    expect(names(env)).toEqual(
      [...new Set([...without(/^PG(?:SERVICE|SERVICEFILE|HOSTADDR|PASSFILE)$/), ...own.keys()])].sort(),
    );
  });

  it('has none where a file says who and where', () => {
    const service = jobEnvironment(
      callers,
      new Map([
        ['PGSERVICE', 'quorate'],
        ['PGSERVICEFILE', '/ours'],
      ]),
    );
    expect(service).toMatchObject({ PGSERVICE: 'quorate', PGSERVICEFILE: '/ours' });
    expect(names(service)).toEqual(without(/^PG(?:HOSTADDR|PASSFILE|PASSWORD|USER|DATABASE)$/));
    const options = jobEnvironment(callers, new Map([['MYSQL_HOME', '/ours']]));
    expect(names(options)).toEqual([...without(/^(?:MYSQL|MARIADB)_/), 'MYSQL_HOME'].sort());
  });

  it("has nothing that would lead MySQL's clients elsewhere", () => {
    const env = jobEnvironment(callers, buildCredentialVariables(fields('mysql'), DATABASE_ENV_PRESETS.mysql));
    expect(env).toMatchObject({ MYSQL_HOST: 'db', MYSQL_PWD: 'p', MYSQL_TCP_PORT: '1', PGSERVICE: 'theirs' });
    expect(names(env)).not.toContain('MYSQL_UNIX_PORT');
    expect(names(env)).not.toContain('MARIADB_UNIX_PORT');
  });

  it("has no password that valkey-cli would take before Redis's", () => {
    const redis = { engine: 'redis', ...place, database: '' } as const;
    const env = jobEnvironment(
      callers,
      buildCredentialVariables({ username: 'u', password: 'p', target: redis }, DATABASE_ENV_PRESETS.redis),
    );
    expect(env).toMatchObject({ REDISCLI_AUTH: 'p', REDIS_URL: 'rediss://u:p@db:1/', PGSERVICE: 'theirs' });
    expect(names(env)).not.toContain('VALKEYCLI_AUTH');
  });

  it('has no address or service of theirs beside a URL, which libpq would follow', () => {
    const env = jobEnvironment(callers, buildCredentialVariables(fields('postgresql'), { DB: 'url' }));
    expect(names(env)).toEqual([...without(/^PG(?:HOSTADDR|SERVICE|SERVICEFILE)$/), 'DB'].sort());
  });

  it('keeps what has to do with another database, or was left to the caller', () => {
    expect(jobEnvironment(callers, buildCredentialVariables(fields('mysql'), DATABASE_ENV_PRESETS.url))).toMatchObject(
      callers,
    );
    const login = jobEnvironment(
      callers,
      new Map([
        ['PGUSER', 'u'],
        ['PGPASSWORD', 'p'],
      ]),
    );
    expect(login).toMatchObject({ PGUSER: 'u', PGPASSWORD: 'p', PGHOSTADDR: '192.0.2.1', PGDATABASE: 'theirs' });
    expect(names(login)).not.toContain('PGSERVICE');
  });
});

describe('~/.my.cnf', () => {
  const home = mkdtempSync(join(tmpdir(), 'quorate-home-'));
  afterAll(() => rm(home, { recursive: true }));
  const check = (text: string): Promise<string> => {
    writeFileSync(join(home, '.my.cnf'), text);
    return codeOf(assertNoConflictingMyCnf({ HOME: home }, '/'));
  };

  it('may be missing, or say something else', async () => {
    expect(await codeOf(assertNoConflictingMyCnf({ HOME: home }, '/'))).toBe('nothing was thrown');
    expect(await codeOf(assertNoConflictingMyCnf({ HOME: join(home, 'nowhere') }, '/'))).toBe('nothing was thrown');
    expect(await codeOf(assertNoConflictingMyCnf({}, '/'))).toBe('nothing was thrown');
    const text = '# user=x\n[mysql]\nprompt=user=\\u>\npager\n; host\nssl-ca=/ca.pem\nskip-auto-rehash\ndatabase=app\n';
    expect(await check(text)).toBe('nothing was thrown');
  });

  it.each([
    'user=x',
    ' password = x',
    'pass=x',
    'loose_socket=/x',
    'skip-ssl',
    'host=x',
    '!include /x',
    'skip_ssl_verify_server_cert',
  ])('is refused when it says who, where or how: %s', async (line) => {
    expect(await check(`[client]\n${line}\n`)).toBe('environment-hostile');
  });

  it('is refused when it cannot be read', async () => {
    await mkdir(join(home, 'folder/.my.cnf'), { recursive: true });
    expect(await codeOf(assertNoConflictingMyCnf({ HOME: 'folder' }, home))).toBe('environment-hostile');
  });
});
