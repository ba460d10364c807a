import * as v from 'valibot';
import { formatDuration } from '../../core/duration.ts';
import { type AuditEntry, isRefusedRequest } from '../../vault/audit/entry.ts';
import { LruMap } from '../lru-map.ts';

const LONG_LIVED_SECONDS = 24 * 3600;
const MAX_ROLES = 2000;
const TOKEN_PATH = /^auth\/token\/(create|roles)(?:\/([^/]+))?$/;

/** Recognises long-lived orphan tokens for administrators, which outlive the revocation of their creator. */
export class OrphanTokenDetector {
  /** The token roles that the log has shown to issue orphans, each with whether its tokens are periodic. */
  readonly #roles = new LruMap(MAX_ROLES, v.boolean());
  readonly memory = this.#roles.memory;

  /** Describes the token that a request created, if it is such an orphan token. */
  describe(entry: AuditEntry): string | undefined {
    const { path, namespace, data } = entry.request;
    const [, endpoint, name] = TOKEN_PATH.exec(path) ?? [];
    if (endpoint === undefined || isRefusedRequest(entry)) return undefined;
    const role = `${namespace?.path ?? ''}${name ?? ''}`;
    if (endpoint === 'roles') {
      this.#learnRole(role, entry);
      return undefined;
    }
    // If neither `period` nor `explicit_max_ttl` is given, the servers' CLIs send "0s" for both, so their HMACs are
    // equal.
    const hasPeriod = isSet(data?.['period']) && data?.['period'] !== data?.['explicit_max_ttl'];
    const token = entry.response?.auth;
    const policies = token?.policies?.filter((policy) => policy !== 'default') ?? [];
    if (name === undefined) {
      // Only an administrator may set `no_parent`. A response that is wrapped or missing hides the policies and the TTL.
      if (!isSet(data?.['no_parent'])) return undefined;
      return token == null ? 'an orphan token' : describeIfLongLived(policies, token.token_ttl, hasPeriod);
    }
    // Schedulers routinely create orphan tokens for jobs through a role, but not with their own policies.
    const isPeriodic = this.#roles.peek(role);
    if (isPeriodic === undefined || !policies.some((policy) => entry.auth?.policies?.includes(policy)))
      return undefined;
    return describeIfLongLived(policies, token?.token_ttl, isPeriodic || hasPeriod);
  }

  #learnRole(role: string, { request, response }: AuditEntry): void {
    const settings = (request.operation === 'read' ? response?.data : request.data) ?? {};
    const { orphan, period, token_period: tokenPeriod } = settings;
    if (request.operation === 'delete' || orphan === false) this.#roles.delete(role);
    else if (isSet(orphan)) this.#roles.set(role, isSet(period) || isSet(tokenPeriod));
  }
}

/** The log does not say what a policy grants, so every policy but `default` counts. */
function describeIfLongLived(policies: readonly string[], ttl: unknown, isPeriodic: boolean): string | undefined {
  const neverExpires = isPeriodic || typeof ttl !== 'number';
  if (policies.length === 0 || (!neverExpires && ttl <= LONG_LIVED_SECONDS)) return undefined;
  const lifetime = neverExpires ? 'without an end' : `for ${formatDuration(ttl)}`;
  return `an orphan token ${lifetime}, with the policies ${policies.join(', ')}`;
}

/** Strings are logged as HMACs, so any non-empty string may mean true. */
const isSet = (value: unknown): boolean => value != null && value !== false && value !== 0 && value !== '';
