import { parseDurationOption } from '../../core/duration.ts';
import { QuorateError } from '../../core/errors.ts';
import { isTokenLike } from '../../core/secret-detection.ts';
import type { DatabaseAddress } from '../drivers/driver-interface.ts';
import type { EnvVariableToFieldMap, DatabaseEnvPresetName, CredentialFieldName } from '../output/credential-fields.ts';

export const databaseCaOption = {
  'database-ca': {
    value: 'FILE',
    description: "a PEM file with the database's CA certificate (default: the CAs that this machine trusts)",
  },
} as const;

export const databaseMountOption = {
  mount: { value: 'PATH', description: 'mount path of the database engine (default: database)' },
} as const;

/** Options that map credential fields to variables, and give the database's address. */
export const databaseEnvVariableOptions = {
  preset: {
    value: 'NAME',
    repeat: true,
    choices: ['pg', 'mysql', 'redis', 'mongodb', 'url', 'prisma', 'spring', 'flyway', 'plain'],
    description:
      'use a predefined set of variable names: PGUSER..., MYSQL_USER..., REDIS_URL..., MONGODB_URI..., DATABASE_URL, SPRING_DATASOURCE_..., FLYWAY_..., DB_USERNAME...',
  },
  env: {
    value: 'NAME=FIELD',
    repeat: true,
    description:
      'set a custom variable; FIELD is username, password, host, port, database, url, jdbc-url, sslmode or lease',
  },
  target: {
    value: 'URL',
    description: 'database address as seen from this machine, without credentials',
  },
  ...databaseCaOption,
} as const;

/** Options for passing a database credential to a program and verifying its revocation. */
export const databaseExecOptions = {
  'file': {
    value: 'KIND',
    choices: ['pgpass', 'pg-service', 'my.cnf', 'json'],
    description: 'pass the credential in a 0600 file instead of variables; it is deleted when the program exits',
  },
  'prove': { description: 'after revocation, verify that the database rejects the user and no session is left' },
  'prove-at': {
    value: 'URL',
    description:
      'database address at which --prove verifies the revocation, if --target is a connection pooler or a tunnel',
  },
} as const;

/**
 * Parses a duration option into seconds.
 * @throws QuorateError `usage`.
 */
export function parseDurationSeconds(option: string, text: string, minSeconds = 0): number {
  return parseDurationOption(option, text, '30s or 2m', minSeconds);
}

/**
 * Validates a role name. It must be one path segment, so that it cannot address another path, and must not look like a
 * token, because messages include it.
 * @throws QuorateError `usage`.
 */
export function parseDatabaseRoleName(role: string): string {
  if (/^[A-Za-z0-9_][A-Za-z0-9_.-]*$/.test(role) && !isTokenLike(role)) return role;
  throw new QuorateError('usage', 'a role name may contain only letters, digits, dots, - and _');
}

/**
 * Validates a lease ID. Messages include it, so any other value, which might be a secret, is rejected.
 * @throws QuorateError `usage`.
 */
export function parseLeaseId(id: string): string {
  const [, mount] = /^(.+)\/creds\/[A-Za-z0-9_.-]+\/[A-Za-z0-9_.-]+$/.exec(id) ?? [];
  if (mount !== undefined && isMount(mount)) return id;
  throw new QuorateError('usage', 'invalid lease ID; expected one such as database/creds/app-read/Q0ur8tE');
}

/**
 * Reports whether `path` is a valid mount path. Servers accept nearly anything, including spaces and non-ASCII letters.
 */
function isMount(path: string): boolean {
  return path
    .split('/')
    .every((part) => /^[^\p{C}\p{Z}](?:[^\p{C}]*[^\p{C}\p{Z}])?$/u.test(part) && !/^\.\.?$/.test(part));
}

/** @throws QuorateError `usage`. */
export function parseDatabaseMount(mount = 'database'): string {
  if (isMount(mount)) return mount;
  throw new QuorateError('usage', '--mount must be a path such as database or team/database');
}

/**
 * Parses `--preset` and `--env`. Returns undefined if neither was given, so that the database type's default applies.
 * @throws QuorateError `usage`.
 */
export async function parseEnvVariableMapping(values: {
  readonly preset?: readonly string[];
  readonly env?: readonly string[];
}): Promise<EnvVariableToFieldMap | undefined> {
  const { preset = [], env = [] } = values;
  if (preset.length === 0 && env.length === 0) return undefined;
  const { DATABASE_ENV_PRESETS, CREDENTIAL_FIELD_NAMES } = await import('../output/credential-fields.ts');
  const mapping: Record<string, CredentialFieldName> = {};
  for (const name of preset) Object.assign(mapping, DATABASE_ENV_PRESETS[name as DatabaseEnvPresetName]);
  for (const assignment of env) {
    const [, name, field] = /^([A-Za-z_][A-Za-z0-9_]*)=([a-z-]+)$/.exec(assignment) ?? [];
    const source = CREDENTIAL_FIELD_NAMES.find((known) => known === field);
    if (name === undefined || source === undefined) {
      throw new QuorateError('usage', '--env takes NAME=FIELD, such as PGUSER=username', {
        hint: `Use one of these fields: ${CREDENTIAL_FIELD_NAMES.join(', ')}.`,
      });
    }
    mapping[name] = source;
  }
  return mapping;
}

/** Returns the variables that clients of the database type read, or none if the database is unknown. */
export async function getDefaultEnvVariableMapping(
  target: DatabaseAddress | undefined,
): Promise<EnvVariableToFieldMap> {
  if (target === undefined) return {};
  const { DATABASE_ENV_PRESETS } = await import('../output/credential-fields.ts');
  const { pg: postgresql, mysql, redis, mongodb } = DATABASE_ENV_PRESETS;
  return { postgresql, mysql, redis, mongodb }[target.engine];
}
