import { resolve } from 'node:path';
import * as v from 'valibot';
import { cidrSchema } from '../core/cidr.ts';
import { parseYamlDocument } from '../core/documents/yaml.ts';
import { readTextFile } from '../core/files/files.ts';
import {
  doRolesAgreeOnAuthMountConfig,
  createAuthRoleSchema,
  resourceNameSchema,
  durationSecondsSchema,
  hasUniqueNames,
} from '../vault/setup/auth-role-schema.ts';
import { getAuthRolePath, readAuthPemFiles, type PemFileContents } from '../vault/setup/auth-roles.ts';
import { listEngineMounts, secretsEngineSchemas } from './engines/schema.ts';

/** A policy path. */
const path = v.pipe(
  v.string(),
  v.regex(/^(?!\*)[A-Za-z0-9_+{][A-Za-z0-9_.@:+*/{} -]*$/, 'a path such as kv/data/app/*, without a leading slash'),
);
const capabilities = v.pipe(
  v.array(
    v.picklist(
      ['create', 'read', 'update', 'patch', 'delete', 'list', 'sudo', 'deny'],
      'create, read, update, patch, delete, list, sudo or deny',
    ),
  ),
  v.minLength(1),
);
const network = v.array(
  v.pipe(
    cidrSchema,
    v.check(
      (one) => !one.endsWith('/0'),
      'this network matches every address: list only the networks that use the role',
    ),
  ),
);

const role = createAuthRoleSchema(
  {
    'name': resourceNameSchema,
    'allow': v.pipe(
      v.record(path, capabilities),
      v.check((paths) => Object.keys(paths).length > 0, 'list at least one path with its capabilities'),
    ),
    'ttl': v.optional(durationSecondsSchema, '15m'),
    /** Overrides the file's networks. */
    'network': v.optional(network),
    /** Counted per client address and per server. */
    'logins-per-minute': v.optional(v.pipe(v.number(), v.integer(), v.minValue(1))),
  },
  '30d',
);
export type AuthRoleDefinition = v.InferOutput<typeof role>;

/** Schema of the file that `quorate access setup` applies. */
export const accessSetupFileSchema = v.pipe(
  v.strictObject({
    'name': resourceNameSchema,
    'network': v.optional(network, []),
    'roles': v.pipe(
      v.optional(v.array(role), []),
      v.check((roles) => hasUniqueNames(roles.map((one) => one.name)), 'two roles have the same name'),
      v.check(
        (roles) => doRolesAgreeOnAuthMountConfig(roles),
        'two roles on the same mount have different auth methods or issuers',
      ),
    ),
    /** KV stores and policies whose writes must name the version that they replace. */
    'check-and-set': v.optional(
      v.strictObject({ stores: v.optional(v.array(resourceNameSchema), []), policies: v.optional(v.boolean(), false) }),
      {},
    ),
    /** Makes audit logs show the idempotency header that quorate sends with every write. */
    'audit-idempotency-key': v.optional(v.boolean(), false),
    ...secretsEngineSchemas,
  }),
  v.check(
    (setup) => setup.roles.length + listEngineMounts(setup).length > 0,
    'define at least one of roles, certificates, ssh or encryption-keys',
  ),
  v.check(
    (setup) => hasUniqueNames([...listEngineMounts(setup), ...new Set(setup['check-and-set'].stores)]),
    'two engines have the same mount',
  ),
  v.check(
    ({ roles, network: defaultNetworks }) =>
      roles.every((one) => one.method === 'jwt' || (one.network ?? defaultNetworks).length > 0),
    'set network for every approle and cert role, so that a leaked API key cannot be used elsewhere',
  ),
);
export type AccessSetupFile = v.InferOutput<typeof accessSetupFileSchema>;

export interface LoadedAccessSetupFile {
  /** The path of the file itself. */
  readonly file: string;
  readonly setup: AccessSetupFile;
  readonly files: PemFileContents;
}

/**
 * Loads a setup file. Relative paths in it are resolved against its folder.
 * @throws QuorateError `file-missing`, `file-invalid`, `document-invalid`.
 */
export async function loadAccessSetupFile(file: string): Promise<LoadedAccessSetupFile> {
  const setup = parseYamlDocument(await readTextFile(file), accessSetupFileSchema, { file });
  return { file: resolve(file), setup, files: await readAuthPemFiles(resolve(file), setup.roles) };
}

/** Returns the API paths of the file's auth roles. */
export const listAuthRolePaths = ({ roles }: AccessSetupFile): ReadonlySet<string> =>
  new Set(roles.map(getAuthRolePath));
