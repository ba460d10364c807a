import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect } from 'vitest';
import { omitUndefined } from '../../src/core/omit-undefined.ts';
import type { FindingJson } from '../../src/core/diagnostic-finding.ts';
import type { TestBroker } from './broker.ts';
import { callPeer } from './cluster.ts';

/** An administrator of the database, for `db doctor`. */
export const ADMIN = ['--admin', 'root', '--admin-password-file', 'root.password'];

interface Examination {
  readonly status: number | null;
  /** What is not as it should be, as `level code`. */
  readonly bad: readonly string[];
  readonly findings: readonly FindingJson[];
}

interface TestDoctor {
  /** A request with the root token. */
  readonly ask: (method: string, path: string, body?: object) => ReturnType<typeof callPeer>;
  readonly doctorAs: (env: Readonly<Record<string, string>>, ...args: readonly string[]) => Promise<Examination>;
  readonly doctor: (...args: readonly string[]) => Promise<Examination>;
  /** Users of jobs that are in the database. */
  readonly users: () => Promise<readonly string[]>;
  /** Makes a role by hand. */
  readonly role: (name: string, fields: object) => ReturnType<typeof callPeer>;
}

/** For tests of `db doctor` with a shared broker: call it in `describe`. The connection then takes every role. */
export function doctorFor(shared: () => TestBroker, engine: 'postgresql' | 'mariadb'): TestDoctor {
  const isPg = engine === 'postgresql';
  const ask: TestDoctor['ask'] = (method, path, body) =>
    callPeer(shared().live.cluster, 0, method, path, {
      token: shared().live.rootToken,
      ...omitUndefined({ body }),
    });
  const doctorAs: TestDoctor['doctorAs'] = async (env, ...args) => {
    const ended = await shared().runHere(['db', 'doctor', ...args, '--format', 'json'], env);
    const { findings } = JSON.parse(ended.stdout || '{}') as { findings?: FindingJson[] };
    if (findings === undefined) throw new Error(`${ended.stdout}${ended.stderr}`);
    const bad = findings.filter(({ level }) => level !== 'ok').map(({ level, code }) => `${level} ${code}`);
    return { status: ended.status, bad, findings };
  };
  beforeAll(async () => {
    const { folder, database } = shared();
    await writeFile(join(folder, 'root.password'), database.root.password, { mode: 0o600 });
    const allowed = {
      allowed_roles: ['*'],
      plugin_name: isPg ? 'postgresql-database-plugin' : 'mysql-database-plugin',
    };
    expect((await ask('POST', 'database/config/app', allowed)).status).toBe(204);
    const defaults = 'ALTER DEFAULT PRIVILEGES FOR ROLE app_owner IN SCHEMA public GRANT SELECT ON TABLES TO';
    if (isPg) await database.sql(`${defaults} app_read, app_write`);
  });
  return {
    ask,
    doctorAs,
    doctor: (...args) => doctorAs(shared().root, ...args),
    async users() {
      const sql = isPg
        ? "SELECT rolname AS name FROM pg_roles WHERE rolname LIKE 'app-%'"
        : "SELECT user AS name FROM mysql.user WHERE user LIKE 'app-%'";
      return (await shared().database.sql(sql)).map((row) => String(row['name']));
    },
    role: (name, fields) =>
      ask('POST', `database/roles/${name}`, {
        db_name: 'app',
        // MySQL's plugin would revoke what the account may not.
        ...(isPg ? {} : { revocation_statements: ["DROP USER IF EXISTS '{{name}}'@'%';"] }),
        ...fields,
      }),
  };
}
