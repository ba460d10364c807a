import type { AuditEntry } from '../../vault/audit/entry.ts';
import type { RecordedScript } from '../verify-script.ts';

/** A request of a ceremony's root token, or of a token made from it, that the reviewed plan does not explain. */
export interface UnplannedRequest {
  readonly time: string;
  readonly operation: string;
  /** Relative to `namespace`. */
  readonly path: string;
  /** Empty for the root namespace. */
  readonly namespace: string;
  readonly token: 'root' | 'derived';
}

interface TokenRequest extends Omit<UnplannedRequest, 'token'> {
  /** The accessor as logged: an HMAC that differs between audit devices. */
  readonly accessor: string;
  readonly issuedAt: number;
  readonly created: string | undefined;
}

/** The requests with which quorate itself identifies, audits, counts and revokes root tokens, and holds the lock. */
const HOUSEKEEPING_PATH =
  /^(?:auth\/token\/(?:lookup-self|revoke-self|accessors\/?|lookup-accessor|revoke-accessor)|sys\/audit-hash\/.+|sys\/capabilities-self|quorate\/data\/ceremony-lock)$/;
/** Reads that return no secret, with which quorate reads its writes back. */
const HOUSEKEEPING_READ = /^sys\/(?:audit|auth|mounts|generate-root(?:-token)?\/attempt)$/;

/**
 * Collects the requests of a ceremony's root token from audit logs. The token is recognised by its policy and issue
 * time, not by the accessor in the record, which the administrator wrote.
 */
export class RootTokenRequests {
  /** By request ID and accessor: each device logs the same request with other HMACs. */
  readonly #requests = new Map<string, TokenRequest>();
  readonly #derived = new Set<string>();

  add({ auth, request, response, time }: AuditEntry): void {
    const accessor = auth?.accessor ?? '';
    if (auth?.policies?.includes('root') !== true && !this.#derived.has(accessor)) return;
    const key = `${request.id ?? time} ${accessor}`;
    this.#requests.set(key, {
      time,
      operation: request.operation,
      path: request.path,
      namespace: request.namespace?.path ?? '',
      accessor,
      issuedAt: Date.parse(String(auth?.token_issue_time)),
      created: response?.auth?.accessor ?? this.#requests.get(key)?.created,
    });
  }

  /**
   * Starts to follow the tokens that the collected requests created.
   * @returns whether there are new ones, whose requests need another pass over the logs.
   */
  followCreatedTokens(window: IssueWindow): boolean {
    const before = this.#derived.size;
    for (const [, { created }] of this.#select(window)) if (created !== undefined) this.#derived.add(created);
    return this.#derived.size > before;
  }

  hasRequests(window: IssueWindow): boolean {
    return this.#select(window).length > 0;
  }

  /** @param home the ceremony's namespace with a final slash, or empty. The plan's paths are relative to it. */
  listUnplanned(window: IssueWindow, plan: RecordedScript['plan'], home: string): readonly UnplannedRequest[] {
    const byId = new Map(this.#select(window).map(([key, request]) => [key.split(' ')[0], request]));
    // The logs hide the values that were written, so a repeated write may have replaced the reviewed ones.
    const pending = plan.filter(({ action }) => action !== 'read');
    const replacements = plan.flatMap(({ action, path }) =>
      action === 'replace-secret-id' ? [createSecretIdReplacementMatcher(`${home}${path}/role`)] : [],
    );
    return [...byId.values()]
      .sort((a, b) => Date.parse(a.time) - Date.parse(b.time))
      .flatMap(({ time, operation, path, namespace, accessor }): UnplannedRequest[] => {
        const request = { time, operation, path, namespace };
        if (this.#derived.has(accessor)) return [{ ...request, token: 'derived' }];
        const isAt = (planPath: string): boolean => `${namespace}${path}` === `${home}${planPath}`;
        const isRead = operation === 'read';
        if (HOUSEKEEPING_PATH.test(path)) return [];
        if (replacements.some((matches) => matches(operation, `${namespace}${path}`))) return [];
        if (isRead && (HOUSEKEEPING_READ.test(path) || plan.some((one) => isAt(one.path) || isAt(`${one.path}/tune`))))
          return [];
        const action = operation === 'create' || operation === 'update' ? 'write' : operation;
        const index = pending.findIndex((one) => one.action === action && isAt(one.path));
        if (index === -1) return [{ ...request, token: 'root' }];
        pending.splice(index, 1);
        return [];
      });
  }

  #select({ from, to }: IssueWindow): readonly (readonly [string, TokenRequest])[] {
    // Issue times are in whole seconds, so the request's own time excludes a token from earlier in the same second.
    const firstSecond = Math.floor(from / 1000) * 1000;
    return [...this.#requests].filter(
      ([, { accessor, issuedAt, time }]) =>
        this.#derived.has(accessor) || (issuedAt >= firstSecond && issuedAt <= to && Date.parse(time) >= from),
    );
  }
}

/**
 * Returns a test for the requests of one `replace-secret-id` action, in their order: the search for the role, one new
 * SecretID, and the destruction of that role's other SecretIDs.
 */
function createSecretIdReplacementMatcher(roles: string): (operation: string, path: string) => boolean {
  let replacedRole: string | undefined;
  return (operation, path) => {
    if (!`${path}/`.startsWith(`${roles}/`)) return false;
    const [role = '', ...segments] = path.slice(roles.length + 1).split('/');
    const endpoint = segments.join('/');
    if (operation === 'list') return true;
    if (operation === 'read') return endpoint === '' || endpoint === 'role-id';
    if (endpoint === 'secret-id-accessor/destroy') return role === replacedRole;
    if (endpoint !== 'secret-id' || replacedRole !== undefined) return false;
    replacedRole = role;
    return true;
  };
}

/** The time in which the ceremony could have generated its root token, in Unix milliseconds. */
interface IssueWindow {
  readonly from: number;
  readonly to: number;
}
