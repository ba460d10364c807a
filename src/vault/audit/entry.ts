import { omitUndefined } from '../../core/omit-undefined.ts';
import { isRecord } from '../responses/field-reader.ts';

/** The authenticated client of a request. For a login, only the response entry has it. */
interface AuditAuth {
  readonly accessor?: string;
  /** Such as `userpass-alice`. All AppRole roles appear as `approle`; `metadata` distinguishes them. */
  readonly display_name?: string;
  readonly policies?: readonly string[] | null;
  readonly metadata?: Readonly<Record<string, unknown>> | null;
  readonly entity_id?: string;
  /** Seconds. */
  readonly token_ttl?: unknown;
  /** RFC 3339, in whole seconds. */
  readonly token_issue_time?: unknown;
}

interface AuditRequest {
  /** Shared by the request and response entries. Vault 1.14 omits it for help requests. */
  readonly id?: string;
  /** `read`, `list`, `create`, `update`, `patch`, `delete`, `help`, ... */
  readonly operation: string;
  readonly path: string;
  readonly remote_address?: string;
  /** Present if the token of the request exists, even if the server refused it. Batch tokens have no accessor. */
  readonly client_token_accessor?: string;
  readonly mount_type?: string;
  /** Includes the namespace, which `path` does not. */
  readonly mount_point?: string;
  readonly namespace?: { readonly path?: string } | null;
  /** Strings are HMACs unless the mount is configured otherwise; numbers and booleans are logged as sent. */
  readonly data?: Readonly<Record<string, unknown>> | null;
}

/**
 * The fields of an audit entry that quorate reads, under the servers' names (OpenBao 2.7, Vault 1.14). Each call logs a
 * `request` and then a `response`, except that seal requests and requests rejected by a quota log only the first.
 * Strings are client input: escape control characters before displaying them.
 */
export interface AuditEntry {
  readonly type: 'request' | 'response';
  /** In UTC, to the nanosecond. */
  readonly time: string;
  readonly auth?: AuditAuth | null;
  readonly request: AuditRequest;
  readonly response?: {
    readonly data?: Readonly<Record<string, unknown>> | null;
    /** The token that was issued. */
    readonly auth?: AuditAuth | null;
  } | null;
  readonly error?: string;
  /**
   * Not from the server: `quorate watch` adds it to a share submission in a Vault 2 log (`AuditedKeyOperationTracker`).
   */
  readonly operationStart?: readonly string[];
}

/** Validates an entry by hand: a schema costs half as much again as parsing, and logs have millions of lines. */
export function isAuditEntry(entry: unknown): entry is AuditEntry {
  if (!isRecord(entry) || (entry['type'] !== 'request' && entry['type'] !== 'response')) return false;
  const { time, auth, request, response, error, operationStart } = entry;
  return (
    typeof time === 'string' &&
    isRecord(request) &&
    typeof request['operation'] === 'string' &&
    typeof request['path'] === 'string' &&
    areOptionalStrings(request, ['id', 'remote_address', 'client_token_accessor', 'mount_type', 'mount_point']) &&
    isOptional(request['data']) &&
    isOptional(request['namespace']) &&
    (request['namespace'] == null || areOptionalStrings(request['namespace'], ['path'])) &&
    isOptional(response) &&
    (response == null || (isOptional(response['data']) && isAuth(response['auth']))) &&
    isAuth(auth) &&
    (error === undefined || typeof error === 'string') &&
    (operationStart === undefined || isStringArray(operationStart))
  );
}

type Fields = Readonly<Record<string, unknown>>;

const isOptional = (value: unknown): value is Fields | null | undefined => value == null || isRecord(value);

const isAuth = (auth: unknown): boolean =>
  auth == null ||
  (isRecord(auth) &&
    areOptionalStrings(auth, ['accessor', 'display_name', 'entity_id']) &&
    isOptional(auth['metadata']) &&
    (auth['policies'] == null || isStringArray(auth['policies'])));

const areOptionalStrings = (fields: Fields, names: readonly string[]): boolean =>
  names.every((name) => fields[name] === undefined || typeof fields[name] === 'string');

const isStringArray = (value: unknown): boolean =>
  Array.isArray(value) && value.every((one) => typeof one === 'string');

/**
 * Whether an OpenBao standby logged a request as failed that it then forwarded to the active node, whose log has the
 * result. A login fails there as an invalid request, after its credentials were accepted. Client input is in quotes.
 */
export function isForwardedToActiveNode(entry: AuditEntry): boolean {
  const { error } = entry;
  if (error === undefined) return false;
  if (error === 'invalid request') return isLoginRequest(entry);
  return /^[^"]*(?:readonly storage|forward to the active node|failed to revoke (?:token|entry))/.test(error);
}

/** Reports whether the server rejected the request. A wrong AppRole secret ID sets only the response's error. */
export function isRefusedRequest({ error, response }: AuditEntry): boolean {
  return (error !== undefined && error !== '') || response?.data?.['error'] !== undefined;
}

/** Returns the path of a request within its mount. Old servers log no mount point; their mounts count as one segment. */
export function getMountRelativePath({ request: { path, mount_point: mount, namespace } }: AuditEntry): string {
  const relative = mount?.slice(namespace?.path?.length ?? 0) ?? '';
  if (relative !== '' && path.startsWith(relative)) return path.slice(relative.length);
  if (mount !== undefined && path.startsWith(mount)) return path.slice(mount.length);
  return path.replace(/^(?:auth\/)?[^/]*\/?/, '');
}

/** Whether a request is a login attempt. A role or a user that is named `login` is not one. */
export function isLoginRequest(entry: AuditEntry): boolean {
  const { path, operation, mount_point: mount } = entry.request;
  if (!path.startsWith('auth/') || operation === 'read' || operation === 'help') return false;
  return mount === undefined
    ? /\/login(?:\/|$)/.test(path)
    : /^(?:cel\/)?login(?:\/|$)/.test(getMountRelativePath(entry));
}

/** Returns an identifier of the client that is stable across logins, or undefined if it is unauthenticated. */
export function getClientIdentity({ auth }: AuditEntry): string | undefined {
  if (auth == null) return undefined;
  const id = auth.entity_id ?? '';
  if (id !== '') return id;
  return auth.display_name === undefined || auth.display_name === '' ? undefined : auth.display_name;
}

/** Returns the client's auth role. AppRole, JWT, Kubernetes and cert auth use different metadata keys for it. */
export function getAuthRoleName({ auth }: AuditEntry): string | undefined {
  const metadata = auth?.metadata;
  const role = metadata?.['role_name'] ?? metadata?.['role'] ?? metadata?.['cert_name'];
  return typeof role === 'string' && role !== '' ? role : undefined;
}

/** Formats the client's name, such as `userpass-alice` or `approle (node-1)`; undefined if it is unauthenticated. */
export function formatClientName(entry: AuditEntry): string | undefined {
  const name = entry.auth?.display_name ?? '';
  if (name === '') return undefined;
  const role = getAuthRoleName(entry);
  return role === undefined ? name : `${name} (${role})`;
}

/** The fields that identify an operation, its result or a role. None of them is a credential. */
const PUBLIC_FIELDS = new Set([
  'nonce',
  'verification_nonce',
  'verification_required',
  'complete',
  'sealed',
  'accessor',
  'no_parent',
  'period',
  'error',
  'errors',
  'role',
  'role_name',
  'cert_name',
]);

/** Returns a copy of an entry that is safe to store: a device with `log_raw` writes tokens and secrets in plaintext. */
export function redactAuditEntry({
  type,
  time,
  auth,
  request,
  response,
  error,
  operationStart,
}: AuditEntry): AuditEntry {
  const redact = (data: Fields | null | undefined): Fields =>
    Object.fromEntries(
      Object.entries(data ?? {}).filter(
        ([name, value]) => PUBLIC_FIELDS.has(name) || (typeof value === 'string' && value.startsWith('hmac-')),
      ),
    );
  const { id, operation, path, remote_address, mount_type, mount_point, namespace } = request;
  const { accessor, display_name, policies, entity_id, metadata } = auth ?? {};
  return {
    type,
    time,
    auth: { ...omitUndefined({ accessor, display_name, policies, entity_id }), metadata: redact(metadata) },
    request: {
      operation,
      path,
      ...omitUndefined({ id, remote_address, mount_type, mount_point, namespace }),
      data: redact(request.data),
    },
    response: { data: redact(response?.data) },
    ...omitUndefined({ error, operationStart }),
  };
}
