import { isRecord } from './fields.ts';

/** Who made a call, as the server knows them. A login has it in the response's entry only. */
interface AuditAuth {
  readonly accessor?: string;
  /** `userpass-alice`; `approle` for every role of that method, which `metadata` tells apart. */
  readonly display_name?: string;
  readonly policies?: readonly string[] | null;
  readonly metadata?: Readonly<Record<string, unknown>> | null;
  readonly entity_id?: string;
}

interface AuditRequest {
  /** One for both entries of a call. Vault gives none to requests for help (1.14). */
  readonly id?: string;
  /** `read`, `list`, `create`, `update`, `patch`, `delete`, `help`, ... */
  readonly operation: string;
  readonly path: string;
  readonly remote_address?: string;
  readonly mount_type?: string;
  readonly mount_point?: string;
  readonly namespace?: { readonly path?: string } | null;
  /** Text in it is an HMAC, but where the mount says otherwise; numbers and booleans are as they were sent. */
  readonly data?: Readonly<Record<string, unknown>> | null;
}

/**
 * What quorate reads of an entry in the log of an audit device, under the names that the servers give it (OpenBao 2.7,
 * Vault 1.14). Every call has two, a `request` and then a `response`; some have the first only: a seal, and what a quota
 * refuses. Text in it is what clients sent; whoever shows it escapes control characters.
 */
export interface AuditEntry {
  readonly type: 'request' | 'response';
  /** In UTC, to the nanosecond. */
  readonly time: string;
  readonly auth?: AuditAuth | null;
  readonly request: AuditRequest;
  readonly response?: { readonly data?: Readonly<Record<string, unknown>> | null } | null;
  readonly error?: string;
  /** Not from the server: added by `quorate watch` to a share in a Vault 2 log (`OperationTracker`). */
  readonly operationStart?: readonly string[];
}

/** One line of a log, with or without its line feed; undefined where it is no entry of an audit device. */
export function parseEntry(line: Buffer): AuditEntry | undefined {
  let entry: unknown;
  try {
    entry = JSON.parse(line.toString());
  } catch {
    return undefined;
  }
  return isEntry(entry) ? entry : undefined;
}

/** By hand, as a schema takes half as long again as the parser does, and logs have many million lines. */
function isEntry(entry: unknown): entry is AuditEntry {
  if (!isRecord(entry) || (entry['type'] !== 'request' && entry['type'] !== 'response')) return false;
  const { time, auth, request, response, error, operationStart } = entry;
  return (
    typeof time === 'string' &&
    isRecord(request) &&
    typeof request['operation'] === 'string' &&
    typeof request['path'] === 'string' &&
    areTexts(request, ['id', 'remote_address', 'mount_type', 'mount_point']) &&
    isOptional(request['data']) &&
    isOptional(request['namespace']) &&
    (request['namespace'] == null || areTexts(request['namespace'], ['path'])) &&
    isOptional(response) &&
    (response == null || isOptional(response['data'])) &&
    isOptional(auth) &&
    (auth == null ||
      (areTexts(auth, ['accessor', 'display_name', 'entity_id']) &&
        isOptional(auth['metadata']) &&
        (auth['policies'] == null || isListOfTexts(auth['policies'])))) &&
    (error === undefined || typeof error === 'string') &&
    (operationStart === undefined || isListOfTexts(operationStart))
  );
}

type Fields = Readonly<Record<string, unknown>>;

const isOptional = (value: unknown): value is Fields | null | undefined => value == null || isRecord(value);

const areTexts = (fields: Fields, names: readonly string[]): boolean =>
  names.every((name) => fields[name] === undefined || typeof fields[name] === 'string');

const isListOfTexts = (value: unknown): boolean =>
  Array.isArray(value) && value.every((one) => typeof one === 'string');

/**
 * Whether a standby logged a write as failed that it handed on to the leader, whose own log says how it went (observed on
 * OpenBao 2.7). What clients sent is in quotes, if at all.
 */
export function isHandedOn({ error }: AuditEntry): boolean {
  return (
    error !== undefined &&
    /^[^"]*(?:readonly storage|forward to the active node|failed to revoke (?:token|entry))/.test(error)
  );
}

/** Whether the server refused the call. A wrong secret id of AppRole has no `error`, but an error in the response. */
export function isRefused({ error, response }: AuditEntry): boolean {
  return (error !== undefined && error !== '') || response?.data?.['error'] !== undefined;
}

/** Whether somebody logged in, or tried to. */
export function isLogin({ request }: AuditEntry): boolean {
  return /^auth\/.+\/login(?:\/|$)/.test(request.path) && request.operation !== 'read' && request.operation !== 'help';
}

/** What somebody is known by across logins; undefined where nobody was logged in. */
export function identityOf({ auth }: AuditEntry): string | undefined {
  if (auth == null) return undefined;
  const id = auth.entity_id ?? '';
  if (id !== '') return id;
  return auth.display_name === undefined || auth.display_name === '' ? undefined : auth.display_name;
}

/** The role that a method logged somebody in as: AppRole, JWT, Kubernetes and certificates name it differently. */
export function roleOf({ auth }: AuditEntry): string | undefined {
  const metadata = auth?.metadata;
  const role = metadata?.['role_name'] ?? metadata?.['role'] ?? metadata?.['cert_name'];
  return typeof role === 'string' && role !== '' ? role : undefined;
}

/** For people: `userpass-alice`, `approle (node-1)`; undefined where nobody was logged in. */
export function whoIs(entry: AuditEntry): string | undefined {
  const name = entry.auth?.display_name ?? '';
  if (name === '') return undefined;
  const role = roleOf(entry);
  return role === undefined ? name : `${name} (${role})`;
}
