import type { DatabaseEngine } from '../../src/database/drivers/driver-interface.ts';

/** Those whose drivers want different words for the same. */
export type SqlEngine = Extract<DatabaseEngine, 'postgresql' | 'mysql'>;

/** A program or driver, how `quorate db exec` starts it, and what connects in it. */
export interface Program {
  /** As the manual names it. */
  readonly name: string;
  /** Options of `quorate db exec`: one way, or several that do the same. */
  readonly options: readonly string[];
  /** What a user writes, as the manual shows it; undefined where the program finds everything by itself. */
  readonly code?: string;
  readonly runs: 'sh' | 'python' | 'node' | 'java';
  /** Connects by the code, and prints what the statement in the variable ASK returns; in Node, it is a function's body that returns it. */
  readonly script: (code: string) => string;
  /** Another program that connects by the same driver, with the same address: what that one has shown is true of this one. */
  readonly as?: string;
  /** A file of `.setup/drivers` that is not there on every machine. */
  readonly needs?: string;
}

const ASK = 'os.environ["ASK"]';

/** Drivers of Python's DB API. */
const cursor =
  (driver: string) =>
  (code: string): string =>
    `import os, ${driver}\nc = ${code}.cursor()\nc.execute(${ASK})\nprint(*c.fetchone())`;

const sqlalchemy = (code: string): string => `import os
from sqlalchemy import create_engine
with ${code}.connect() as c: print(*c.exec_driver_sql(${ASK}).fetchone())`;

const django = (code: string): string => `import os, django
from django.conf import settings
settings.configure(DATABASES={"default": ${code}})
django.setup()
from django.db import connection
with connection.cursor() as c:
    c.execute(${ASK})
    print(*c.fetchone())`;

const alembic = (code: string): string => `import os
from alembic import command
from alembic.config import Config
settings = Config()
settings.set_main_option("script_location", os.environ["ALEMBIC"])
settings.set_main_option(*"${code}".split(" = "))
command.current(settings)`;

/**
 * With a module of Node: `names` are what is imported of it, `db` is made by the code and what comes `after`, `rows` is the
 * answer, an array of objects or arrays.
 */
const node =
  ([module, names]: readonly [string, string], rows: string, close: string, after = '') =>
  (code: string): string =>
    `const { ${names} } = await import('${module}'); const { ASK } = process.env; const db = ${code}; ${after};
     const rows = ${rows}; await db.${close}(); return Object.values(rows[0])[0];`;

const knex = (rows: string): Program['script'] =>
  node(['knex', 'default: knex'], `(await db.raw(ASK))${rows}`, 'destroy');

const typeorm = node(['typeorm', 'DataSource'], 'await db.query(ASK)', 'destroy', 'await db.initialize()');
const sequelize = node(['sequelize', 'Sequelize'], '(await db.query(ASK))[0]', 'close');

const prisma =
  (adapter: string, factory: string): Program['script'] =>
  (code) =>
    node(
      [`@prisma/${adapter}`, factory],
      '(await db.queryRaw({ sql: ASK, args: [], argTypes: [] })).rows',
      'dispose',
    )(`await (${code}).connect()`);

const POSTGRESQL: readonly Program[] = [
  {
    name: 'psql',
    options: ['', '--file pgpass', '--file pg-service'],
    runs: 'sh',
    script: () => 'psql -XAtw -c "$ASK"',
  },
  {
    name: 'pg_dump',
    options: ['', '--file pgpass', '--file pg-service'],
    runs: 'sh',
    script: () => 'pg_dump -w -t asked --inserts --enable-row-security',
  },
  { name: 'psycopg 3', options: [''], code: 'psycopg.connect()', runs: 'python', script: cursor('psycopg') },
  { name: 'psycopg2', options: [''], code: 'psycopg2.connect("")', runs: 'python', script: cursor('psycopg2') },
  {
    name: 'asyncpg',
    options: [''],
    code: 'await asyncpg.connect()',
    runs: 'python',
    script: (code) =>
      `import os, asyncio, asyncpg\nasync def main(): print(await (${code}).fetchval(${ASK}))\nasyncio.run(main())`,
  },
  {
    name: 'SQLAlchemy',
    options: [''],
    code: 'create_engine("postgresql+psycopg://")',
    runs: 'python',
    script: sqlalchemy,
  },
  {
    name: 'SQLAlchemy, asyncpg',
    options: [''],
    code: 'create_async_engine("postgresql+asyncpg://")',
    runs: 'python',
    script: (code) => `import os, asyncio
from sqlalchemy.ext.asyncio import create_async_engine
async def main():
    async with ${code}.connect() as c: print(*(await c.exec_driver_sql(${ASK})).fetchone())
asyncio.run(main())`,
  },
  {
    name: 'Alembic',
    options: [''],
    code: 'sqlalchemy.url = postgresql+psycopg://',
    runs: 'python',
    script: alembic,
  },
  {
    name: 'Django',
    options: [''],
    code: '{"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}',
    runs: 'python',
    script: django,
  },
  {
    name: 'node-postgres',
    options: ['--preset url'],
    code: 'new pg.Client(process.env.DATABASE_URL)',
    runs: 'node',
    script: node(['pg', 'default: pg'], '(await db.query(ASK)).rows', 'end', 'await db.connect()'),
  },
  {
    name: 'Knex',
    options: ['--preset url'],
    code: 'knex({ client: "pg", connection: process.env.DATABASE_URL })',
    runs: 'node',
    script: knex('.rows'),
  },
  {
    name: 'TypeORM',
    options: ['--preset url'],
    code: 'new DataSource({ type: "postgres", url: process.env.DATABASE_URL })',
    runs: 'node',
    script: typeorm,
  },
  {
    name: 'Prisma',
    options: ['--preset prisma'],
    code: 'new PrismaPg(process.env.DATABASE_URL)',
    runs: 'node',
    script: prisma('adapter-pg', 'PrismaPg'),
  },
  {
    name: 'Sequelize',
    options: ['--preset url'],
    code: 'new Sequelize(process.env.DATABASE_URL)',
    runs: 'node',
    script: sequelize,
    needs: 'node_modules/sequelize',
  },
  { name: 'Spring Boot', options: ['--preset spring'], runs: 'java', script: () => 'spring', needs: 'jars' },
  {
    name: 'Flyway',
    options: ['--preset flyway'],
    runs: 'java',
    script: () => 'flyway',
    needs: 'jars',
    as: 'Spring Boot',
  },
];

const MYSQL: readonly Program[] = [
  {
    name: 'mariadb',
    options: ['--file my.cnf'],
    code: 'mariadb "$MYSQL_DATABASE"',
    runs: 'sh',
    script: (code) => `${code} -N -e "$ASK"`,
  },
  {
    name: 'mariadb-dump',
    options: ['--file my.cnf'],
    runs: 'sh',
    code: 'mariadb-dump "$MYSQL_DATABASE"',
    script: (code) => `${code} asked --where="state = ($ASK)"`,
  },
  {
    name: 'mysqlclient',
    options: ['--file my.cnf'],
    code: 'MySQLdb.connect(read_default_group="client", database=os.environ["MYSQL_DATABASE"])',
    runs: 'python',
    script: cursor('MySQLdb'),
    needs: 'python/MySQLdb',
  },
  {
    name: 'Django',
    options: ['--file my.cnf'],
    code: '{"ENGINE": "django.db.backends.mysql", "NAME": os.environ["MYSQL_DATABASE"], "OPTIONS": {"read_default_group": "client"}}',
    runs: 'python',
    script: django,
    needs: 'python/MySQLdb',
  },
  {
    name: 'PyMySQL',
    options: ['--file my.cnf'],
    code: 'pymysql.connect(read_default_file=os.environ["MYSQL_HOME"] + "/my.cnf", database=os.environ["MYSQL_DATABASE"])',
    runs: 'python',
    script: cursor('pymysql'),
  },
  {
    name: 'SQLAlchemy, PyMySQL',
    options: ['--file my.cnf'],
    code: 'create_engine("mysql+pymysql:///{MYSQL_DATABASE}?read_default_file={MYSQL_HOME}/my.cnf".format(**os.environ))',
    runs: 'python',
    script: sqlalchemy,
  },
  {
    name: 'mysql2',
    options: ['--preset url'],
    code: 'mysql.createConnection(process.env.DATABASE_URL)',
    runs: 'node',
    script: (code) => node(['mysql2/promise', 'default: mysql'], '(await db.query(ASK))[0]', 'end')(`await ${code}`),
  },
  {
    name: 'Knex',
    options: ['--preset url'],
    code: 'knex({ client: "mysql2", connection: process.env.DATABASE_URL })',
    runs: 'node',
    script: knex('[0]'),
  },
  {
    name: 'TypeORM',
    options: ['--preset url'],
    code: 'new DataSource({ type: "mysql", extra: { uri: process.env.DATABASE_URL } })',
    runs: 'node',
    script: typeorm,
  },
  {
    name: 'MariaDB for Node',
    options: ['--preset prisma'],
    code: 'mariadb.createConnection(process.env.DATABASE_URL.replace("mysql:", "mariadb:"))',
    runs: 'node',
    script: (code) => node(['mariadb', 'default: mariadb'], 'await db.query(ASK)', 'end')(`await ${code}`),
  },
  {
    name: 'Prisma',
    options: ['--preset prisma'],
    code: 'new PrismaMariaDb(process.env.DATABASE_URL)',
    runs: 'node',
    script: prisma('adapter-mariadb', 'PrismaMariaDb'),
  },
  {
    name: 'Sequelize',
    options: ['--preset url'],
    code: 'new Sequelize(process.env.DATABASE_URL.split("?")[0], { dialectOptions: { ssl: JSON.parse(new URL(process.env.DATABASE_URL).searchParams.get("ssl")) } })',
    runs: 'node',
    script: sequelize,
    needs: 'node_modules/sequelize',
  },
  { name: 'Spring Boot', options: ['--preset spring'], runs: 'java', script: () => 'spring', needs: 'jars' },
];

export const PROGRAMS: Readonly<Record<SqlEngine, readonly Program[]>> = { postgresql: POSTGRESQL, mysql: MYSQL };
