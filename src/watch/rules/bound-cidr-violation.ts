import { hash } from 'node:crypto';
import * as v from 'valibot';
import {
  type AuditEntry,
  isLoginRequest,
  isRefusedRequest,
  getMountRelativePath,
  getAuthRoleName,
  formatClientName,
} from '../../vault/audit/entry.ts';
import { LruMap } from '../lru-map.ts';
import {
  type AlertRuleTemplate,
  createFindingFromEntry,
  getNamespacedPath,
  getRequestMountPath,
  type WatchRule,
} from '../rule.ts';
import { getRequestMountType } from './classify-request.ts';

const ADVICE: AlertRuleTemplate = {
  rule: 'outside-network',
  severity: 'critical',
  why: 'A valid credential was refused at an address outside its bound CIDRs. It may have been stolen, or its holder has moved.',
  next: "Identify the client at this address. If it is not the credential's holder, revoke the credential.",
  quiet: 3600,
};

const MAX_CREDENTIALS = 20_000;
/** By default the servers lock a user out after 5 failures, for 15 minutes. These allow for stricter settings. */
const LOCKOUT_FAILURES = 3;
const LOCKOUT_MS = 3_600_000;
const PERMISSION_DENIED = /^(?:1 error occurred:\s+\* )?permission denied\s*$/;
/** These check the client's address after its credentials. */
const ADDRESS_CHECKED_LAST = new Set(['userpass', 'cert']);

/**
 * Reports a valid credential that is used outside its networks. The servers log no reason for such a refusal, so each kind
 * of credential is recognised by the shape of its entry, which is the same on OpenBao 2.7 and Vault 2.0.
 */
export function createBoundCidrViolationRule(): WatchRule {
  const appRoles = new KnownAppRoles();
  const wrongPasswords = new LruMap(MAX_CREDENTIALS, v.object({ count: v.number(), at: v.number() }));
  /** A locked-out user is refused in the same way. A login does not reset the counter of an OpenBao standby. */
  const mayBeLockedOut = (entry: AuditEntry, at: number): boolean => {
    const user = digest(getNamespacedPath(entry));
    const last = wrongPasswords.peek(user);
    const count = last !== undefined && at - last.at < LOCKOUT_MS ? last.count : 0;
    if (entry.error === 'invalid credentials') wrongPasswords.set(user, { count: count + 1, at });
    return count >= LOCKOUT_FAILURES;
  };
  return {
    see(entry, at, report) {
      const type = getRequestMountType(entry);
      if (entry.type !== 'response') return;
      if (type === 'approle' && !isRefusedRequest(entry)) appRoles.learn(entry);
      if (!isRefusedRequest(entry) || (type === 'userpass' && isLoginRequest(entry) && mayBeLockedOut(entry, at)))
        return;
      const [credential, what] = isLoginRequest(entry) ? describeLogin(entry, type, appRoles) : describeToken(entry);
      if (what === undefined) return;
      report(
        createFindingFromEntry(ADVICE, entry, at, {
          subject: `${credential} ${entry.request.remote_address ?? ''}`,
          what,
        }),
      );
    },
    ...appRoles.memory,
  };
}

type Refusal = readonly [credential: string, what: string] | readonly [];

/** Recognises a token that exists, since it has an accessor, but was rejected before its identity was read. */
function describeToken(entry: AuditEntry): Refusal {
  const { client_token_accessor: accessor = '', operation } = entry.request;
  if (accessor === '' || formatClientName(entry) !== undefined || !PERMISSION_DENIED.test(entry.error ?? '')) return [];
  return [
    digest(accessor),
    `a valid token was used outside its networks, or its entity is disabled: ${operation} ${getNamespacedPath(entry)}`,
  ];
}

function describeLogin(entry: AuditEntry, type: string, appRoles: KnownAppRoles): Refusal {
  const path = getNamespacedPath(entry);
  if (ADDRESS_CHECKED_LAST.has(type) && PERMISSION_DENIED.test(entry.error ?? '')) {
    const credential =
      type === 'cert'
        ? 'certificate was used outside its networks'
        : 'password was used outside its networks, or its user is locked out';
    return [path, `a valid ${credential}: ${path}`];
  }
  // A wrong secret ID has an `error`. An unknown role ID has none, like this refusal, so both IDs must be known.
  const role = type === 'approle' && entry.error === undefined ? appRoles.findRole(entry) : undefined;
  return role === undefined ? [] : [role, `a valid secret ID of ${role} was used outside its networks`];
}

/** Hashes a value before it goes into the state file, because a device with `log_raw` logs credentials in plaintext. */
const digest = (value: unknown): string =>
  typeof value === 'string' ? hash('sha256', value, 'base64').slice(0, 16) : '';

/** The role IDs and secret IDs that the log has shown to be valid, each with the path of its role. */
class KnownAppRoles {
  readonly #roles = new LruMap(MAX_CREDENTIALS, v.string());
  readonly memory = this.#roles.memory;

  learn(entry: AuditEntry): void {
    const { request, response } = entry;
    const [, pathRoleName, rest] = /^role\/([^/]+)(?:\/(.+))?$/.exec(getMountRelativePath(entry)) ?? [];
    const name = isLoginRequest(entry) ? getAuthRoleName(entry) : pathRoleName?.toLowerCase();
    if (name === undefined) return;
    const role = `${getRequestMountPath(entry)}role/${name}`;
    const isReplaced =
      rest === 'role-id' ? request.operation === 'update' : request.operation === 'delete' && rest === undefined;
    if (isReplaced) for (const [key, one] of this.#roles.entries) if (one === role) this.#roles.delete(key);
    const data = pathRoleName === undefined ? request.data : response?.data;
    for (const key of [digest(data?.['role_id']), digest(data?.['secret_id'])])
      if (key !== '') this.#roles.set(key, role);
  }

  findRole({ request: { data } }: AuditEntry): string | undefined {
    const role = this.#roles.peek(digest(data?.['role_id']));
    return role === this.#roles.peek(digest(data?.['secret_id'])) ? role : undefined;
  }
}
