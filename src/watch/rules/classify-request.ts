import { type AuditEntry, getMountRelativePath } from '../../vault/audit/entry.ts';
import { compilePathPatterns } from '../path-pattern.ts';
import { isWriteRequest } from '../rule.ts';
import {
  type VaultRequestCategory,
  AUTH_METHOD_PATH_CATEGORIES,
  CREDENTIAL_ENGINE_PATH_CATEGORIES,
  PATH_CATEGORIES_BY_MOUNT_TYPE,
} from './vault-path-categories.ts';

type Method = 'GET' | 'DELETE' | 'WRITE';
type Matchers = Readonly<
  Record<Method, readonly { readonly action: VaultRequestCategory; readonly pattern: RegExp }[]>
>;

function compile(rows: Readonly<Partial<Record<VaultRequestCategory, string>>>): Matchers {
  const matchers = (accepted: RegExp): Matchers[Method] =>
    Object.entries(rows).flatMap(([action, text]) => {
      const paths = text.split(/\s+/).flatMap((word) => accepted.exec(word)?.[1] ?? []);
      return paths.length === 0
        ? []
        : [{ action: action as VaultRequestCategory, pattern: compilePathPatterns(paths) }];
    });
  return { GET: matchers(/^GET:(.+)/), DELETE: matchers(/^(?:DELETE:)?([^:]+)$/), WRITE: matchers(/^([^:]+)$/) };
}

const BY_MOUNT_TYPE = new Map(
  Object.entries(PATH_CATEGORIES_BY_MOUNT_TYPE).map(([type, rows]) => [type, compile(rows)]),
);
const [AUTH_MATCHERS, ENGINE_MATCHERS] = [
  compile(AUTH_METHOD_PATH_CATEGORIES),
  compile(CREDENTIAL_ENGINE_PATH_CATEGORIES),
];

/** Namespaces have their own types for the built-in mounts. A request for a path without a mount has no type. */
export function getRequestMountType({ request: { mount_type: type, path } }: AuditEntry): string {
  if (path.startsWith('sys/')) return 'system';
  if (path.startsWith('identity/')) return 'identity';
  if (path.startsWith('auth/token/')) return 'token';
  return type?.replace(/^ns_/, '') ?? '';
}

/** Looks a request up in the table of API paths. Undefined if it is not listed. */
export function lookUpRequestCategory(entry: AuditEntry): VaultRequestCategory | undefined {
  const { operation, path } = entry.request;
  const type = getRequestMountType(entry);
  const isAuthMethod = type !== 'token' && path.startsWith('auth/');
  const matchers = isAuthMethod ? AUTH_MATCHERS : (BY_MOUNT_TYPE.get(type) ?? ENGINE_MATCHERS);
  const method = operation === 'delete' ? 'DELETE' : isWriteRequest(entry) ? 'WRITE' : 'GET';
  if (matchers[method].length === 0 || operation === 'help') return undefined;
  const relative = getMountRelativePath(entry);
  return matchers[method].find(({ pattern }) => pattern.test(relative))?.action;
}

/** Caches the last result, because several rules classify the same entry in turn. */
let lastClassification: { readonly entry: AuditEntry; readonly action: VaultRequestCategory } | undefined;

/** Classifies a request as ordinary use, or as a kind of administration. */
export function classifyRequest(entry: AuditEntry): VaultRequestCategory {
  if (lastClassification?.entry !== entry)
    lastClassification = {
      entry,
      action: refineCategory(entry, lookUpRequestCategory(entry) ?? classifyUnlisted(entry)),
    };
  return lastClassification.action;
}

/**
 * Classifies an unlisted request. Writes count as changes, since a later server version may have added them, except in
 * secrets plugins, whose ordinary writes are unknown.
 */
function classifyUnlisted(entry: AuditEntry): VaultRequestCategory {
  if (!isWriteRequest(entry)) return 'use';
  const type = getRequestMountType(entry);
  if (type === 'identity' || entry.request.path.startsWith('auth/')) return 'login';
  if (type === 'system') return 'server';
  return BY_MOUNT_TYPE.has(type) ? 'engine' : 'use';
}

const KV_SETTINGS = /^(?:max_versions|cas_required|metadata_cas_required|delete_version_after)$/;
/** `quorate access key revoke` names a CRL by the serial number and the expiry of its one certificate. */
const KEY_CRL = /-[\da-f]{32,40}-(\d{10})$/;

/** Refines the category of requests that the path alone does not determine. */
function refineCategory(entry: AuditEntry, action: VaultRequestCategory): VaultRequestCategory {
  const { operation, data, path } = entry.request;
  const type = getRequestMountType(entry);
  // In a KV engine of version 1, `config` is the name of a secret.
  if (action === 'engine' && type === 'kv') {
    const fields = Object.keys(data ?? {});
    return fields.length > 0 && fields.every((name) => KV_SETTINGS.test(name)) ? action : 'use';
  }
  // Writing a CRL revokes certificates. Deleting one lets them log in again, unless they have expired.
  if (action === 'login' && type === 'cert' && getMountRelativePath(entry).startsWith('crls/')) {
    const hasExpired = Number(KEY_CRL.exec(path)?.[1]) * 1000 < Date.parse(entry.time);
    return operation !== 'delete' || hasExpired ? 'use' : action;
  }
  return action;
}
