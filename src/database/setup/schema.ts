import { dirname, resolve } from 'node:path';
import * as v from 'valibot';
import { cidrSchema } from '../../core/cidr.ts';
import { parseYamlDocument } from '../../core/documents/yaml.ts';
import { readCertificates } from '../../core/certificates.ts';
import { readTextFile } from '../../core/files/files.ts';
import {
  doRolesAgreeOnAuthMountConfig,
  createAuthRoleSchema,
  resourceNameSchema,
  durationSecondsSchema,
  hasUniqueNames,
} from '../../vault/setup/auth-role-schema.ts';
import { readAuthPemFiles, type PemFileContents } from '../../vault/setup/auth-roles.ts';

const login = createAuthRoleSchema(
  {
    name: resourceNameSchema,
    roles: v.pipe(v.array(resourceNameSchema), v.minLength(1)),
    ttl: v.optional(durationSecondsSchema, '1h'),
  },
  '24h',
);
export type DatabaseAuthRole = v.InferOutput<typeof login>;

export const databaseAuthRolesSchema = v.pipe(
  v.array(login),
  v.check(
    (logins) => hasUniqueNames(logins.map((one) => `${one.mount}/${one.name}`)),
    'two auth roles have the same name',
  ),
  v.check(
    (logins) => doRolesAgreeOnAuthMountConfig(logins),
    'two auth roles on the same mount have different methods or issuers',
  ),
  v.check(
    (logins) => logins.every((one) => one.method !== 'cert' || one.certificate !== undefined),
    'an auth role with method cert needs certificate, a PEM file',
  ),
);

/** The name of an account, which is also typed at a prompt. */
const account = v.pipe(v.string(), v.regex(/^[A-Za-z_][A-Za-z0-9_$-]{0,62}$/, 'letters, digits, _, $ and -'));
/**
 * The name of a database or a group, which stands in quotes in SQL. The server's plugins split SQL at semicolons, and
 * replace what is in braces.
 */
const quotedName = v.pipe(
  v.string(),
  v.regex(/^\P{C}*$/u, 'a name without control characters'),
  v.regex(
    /^(?!.*(?:[;\\]|\{\{|\}\}|\$quorate\$))/,
    "the server's database plugins cannot handle names with ; \\ {{ or }}",
  ),
);
/** What a database allows in the name of one: https://www.mongodb.com/docs/manual/reference/limits/#naming-restrictions */
const MONGODB_NAME = /^[^\s/."$]*$/;
const isShort = (text: string): boolean => Buffer.byteLength(text) <= 63;
const path = v.pipe(v.string(), v.minLength(1));
const host = v.pipe(v.string(), v.regex(/^[A-Za-z0-9._-]{1,253}$|^[0-9A-Fa-f:]{2,39}$/, 'a host name or IP address'));
const ENGINES = ['postgresql', 'mariadb', 'mysql', 'redis', 'valkey', 'mongodb'] as const;

/** Redis and Valkey, which have no tables, and databases without names. */
const hasKeys = ({ engine }: { readonly engine: (typeof ENGINES)[number] }): boolean =>
  engine === 'redis' || engine === 'valkey';

const connection = v.pipe(
  v.strictObject({
    'name': resourceNameSchema,
    'engine': v.picklist(
      ENGINES,
      `${ENGINES.slice(0, -1).join(', ')} or ${ENGINES.at(-1) ?? ''}; for other databases, create the roles yourself and use --preset plain`,
    ),
    host,
    'port': v.optional(v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_535))),
    'database': v.optional(quotedName, ''),
    'tls': v.optional(
      v.picklist(['verify-full', 'verify-ca', 'require', 'disable'], 'verify-full, verify-ca, require or disable'),
      'verify-full',
    ),
    'ca': v.optional(path),
    'ca-on-server': v.optional(
      v.pipe(v.string(), v.regex(/^\/[A-Za-z0-9._/-]+$/, 'an absolute path on the Vault server')),
    ),
    'replica-set': v.optional(v.pipe(v.string(), v.regex(/^[A-Za-z0-9_.-]+$/, 'the name of a replica set'))),
    'admin': account,
    'admin-password-file': path,
  }),
  v.check(
    (one) => one.engine === 'postgresql' || (one.tls !== 'verify-ca' && one['ca-on-server'] === undefined),
    'verify-ca and ca-on-server are for PostgreSQL only',
  ),
  v.check((one) => one.engine === 'mongodb' || one['replica-set'] === undefined, 'replica-set is for MongoDB only'),
  v.forward(
    v.check(
      (one) => hasKeys(one) === (one.database === ''),
      'a database name is required, except for redis and valkey, where it must be omitted',
    ),
    ['database'],
  ),
  v.forward(
    v.check(
      ({ engine, database }) => engine !== 'mongodb' || MONGODB_NAME.test(database),
      'a MongoDB database name cannot contain spaces or any of / . " $',
    ),
    ['database'],
  ),
  v.forward(
    v.check(
      ({ engine, database }) =>
        engine === 'mariadb' || engine === 'mysql' ? database.length <= 64 : isShort(database),
      'too long for a database name',
    ),
    ['database'],
  ),
  v.check(
    (one) => !hasKeys(one) || one.tls === 'disable' || one.ca !== undefined,
    "with TLS, set ca to the CA certificate: the server's redis and valkey plugins need it even for a public CA",
  ),
);

/** Of keys or channels. What is not in it would end a rule. */
const patterns = v.optional(
  v.pipe(v.array(v.pipe(v.string(), v.regex(/^[^\s\0]+$/, 'a pattern without spaces, such as app:*'))), v.minLength(1)),
);

const role = v.pipe(
  v.strictObject({
    'name': resourceNameSchema,
    'template': v.picklist(['read-only', 'read-write', 'migration'], 'read-only, read-write or migration'),
    'group': v.optional(v.pipe(quotedName, v.minLength(1), v.check(isShort, 'PostgreSQL allows at most 63 bytes'))),
    'keys': patterns,
    'channels': patterns,
    'ttl': v.optional(durationSecondsSchema, '15m'),
    'max-ttl': v.optional(durationSecondsSchema, '1h'),
  }),
  v.check((one) => one.ttl <= one['max-ttl'], 'ttl is longer than max-ttl'),
);

/** What `quorate db setup` makes true on the server. */
export const databaseSetupSchema = v.pipe(
  v.strictObject({
    mount: v.optional(resourceNameSchema, 'database'),
    connection,
    network: v.optional(v.array(cidrSchema), []),
    roles: v.pipe(
      v.array(role),
      v.minLength(1),
      v.check((roles) => hasUniqueNames(roles.map((one) => one.name)), 'two roles have the same name'),
    ),
    login: v.optional(databaseAuthRolesSchema, []),
    idempotency: v.optional(v.boolean(), true),
  }),
  v.check(
    ({ roles, login: logins }) =>
      logins.every((one) => one.roles.every((wanted) => roles.some(({ name: there }) => there === wanted))),
    'an auth role under login names a database role that is not in this file',
  ),
  v.check(
    ({ connection: { engine }, roles }) => engine === 'postgresql' || roles.every(({ group }) => group === undefined),
    'the group setting is for PostgreSQL only',
  ),
  v.check(
    ({ connection: one, roles }) =>
      hasKeys(one) || roles.every(({ keys, channels }) => keys === undefined && channels === undefined),
    'the keys and channels settings are for redis and valkey only',
  ),
  v.check(
    ({ connection: one, roles }) => !hasKeys(one) || roles.every(({ keys }) => keys !== undefined),
    "each role for redis and valkey needs key patterns in keys, such as ['app:*'], or ['*'] for all",
  ),
  v.check(
    ({ connection: one, roles }) => !hasKeys(one) || roles.every(({ template }) => template !== 'migration'),
    'redis and valkey have no tables to migrate: use read-write',
  ),
);

export type DatabaseSetup = v.InferOutput<typeof databaseSetupSchema>;
export type DatabaseSetupConnection = DatabaseSetup['connection'];
export type DatabaseSetupRole = DatabaseSetup['roles'][number];

/** A reviewed setup, with its files found and read. */
export interface LoadedDatabaseSetup {
  readonly setup: DatabaseSetup;
  /** Absolute; read only when the connection is written. */
  readonly passwordFile: string;
  /** Absolute, and its text. */
  readonly ca: { readonly file: string; readonly text: string } | undefined;
  /** What its logins name. */
  readonly files: PemFileContents;
}

/**
 * Relative paths in it start from its own folder.
 * @throws QuorateError `file-missing`, `file-invalid`, `document-invalid`.
 */
export async function loadDatabaseSetup(file: string): Promise<LoadedDatabaseSetup> {
  const setup = parseYamlDocument(await readTextFile(file), databaseSetupSchema, { file });
  const folder = dirname(resolve(file));
  const { ca } = setup.connection;
  const caFile = ca === undefined ? undefined : resolve(folder, ca);
  return {
    setup,
    files: await readAuthPemFiles(file, setup.login),
    passwordFile: resolve(folder, setup.connection['admin-password-file']),
    ca: caFile === undefined ? undefined : { file: caFile, text: await readCertificates(caFile) },
  };
}
