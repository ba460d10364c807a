import * as v from 'valibot';
import { omitUndefined } from '../core/omit-undefined.ts';
import { type QuorateError, rethrowUnlessQuorateError } from '../core/errors.ts';
import type { AuditEntry } from '../vault/audit/entry.ts';
import type { WatchFinding } from './finding.ts';
import type { WatchBackgroundTask } from './follow/follow.ts';
import { type AlertRuleTemplate, isWriteRequest, type WatchRule } from './rule.ts';
import { formatUtcMinute } from '../core/text-layout.ts';

/** Interval between checks, and the shorter one after a failure or after a change to keys while an alert is open. */
const CHECK_INTERVAL_MS = 3_600_000;
const RECHECK_INTERVAL_MS = 60_000;
/** How long the alert stays open for a key that has expired without being replaced. */
const EXPIRED_KEY_ALERT_MS = 7 * 86_400_000;

const ADVICE: AlertRuleTemplate = {
  rule: 'expiring-key',
  severity: 'warning',
  why: 'A job or service logs in with this API key, and cannot log in after the key expires.',
  next: 'Issue a new API key with quorate access key rotate, give it to the job or service, and revoke the old key.',
  quiet: 86_400,
};
const LIST_FAILED_ADVICE: AlertRuleTemplate = {
  ...ADVICE,
  why: 'Expiring API keys are not detected until quorate watch can log in and list them again.',
  next: 'Check watch: auth in quorate.yaml. Its credentials may have expired, or its policy may lack a capability.',
};

/** Paths that issue or revoke a secret ID or a client certificate. */
const KEY_CHANGE_PATH = /^auth\/.+\/(?:custom-secret-id|secret-id|destroy|crls\/.+)$|\/sign\//;

/** A valid API key. Times are milliseconds since 1970. */
export interface WatchedApiKey {
  /** The role's path, such as `auth/approle/role/ci`. */
  readonly role: string;
  readonly accessor: string;
  /** The key's owner; undefined if another tool issued the key. */
  readonly holder: string | undefined;
  readonly expires: number;
  /** Whether the key must be rotated now. */
  readonly isDue: boolean;
}

const alertedKeySchema = v.strictObject({ role: v.string(), holder: v.optional(v.string()), expires: v.number() });
type AlertedKey = v.InferOutput<typeof alertedKeySchema>;
const saved = v.array(v.tuple([v.string(), alertedKeySchema]));

/** Alerts on API keys that are about to expire, until they are replaced or revoked. */
export class ExpiringApiKeyRule implements WatchRule {
  /** The earliest expiry of any key; undefined before the first check, or if no key expires. */
  next: number | undefined;
  readonly #listKeys: () => Promise<readonly WatchedApiKey[]>;
  /** The keys with an open alert, by accessor. */
  readonly #alerted = new Map<string, AlertedKey>();
  #nextCheckAt = 0;

  /** @param listKeys lists all keys on the server. */
  constructor(listKeys: () => Promise<readonly WatchedApiKey[]>) {
    this.#listKeys = listKeys;
  }

  /** Schedules an early check after a key change, so that the alert is resolved without an hour's delay. */
  see(entry: AuditEntry): void {
    const isChange = isWriteRequest(entry) && KEY_CHANGE_PATH.test(entry.request.path);
    if (isChange && this.#alerted.size > 0)
      this.#nextCheckAt = Math.min(this.#nextCheckAt, Date.now() + RECHECK_INTERVAL_MS);
  }

  save(): unknown {
    return [...this.#alerted];
  }

  restore(state: unknown): void {
    const parsed = v.safeParse(saved, state);
    if (parsed.success) for (const [accessor, one] of parsed.output) this.#alerted.set(accessor, one);
  }

  readonly beside: WatchBackgroundTask = async (watcher, now) => {
    if (now < this.#nextCheckAt) return;
    this.#nextCheckAt = now + CHECK_INTERVAL_MS;
    let keys: readonly WatchedApiKey[];
    try {
      keys = await this.#listKeys();
    } catch (error) {
      rethrowUnlessQuorateError(error);
      this.#nextCheckAt = now + RECHECK_INTERVAL_MS;
      if (isUnavailableError(error)) return;
      watcher.report({
        ...LIST_FAILED_ADVICE,
        subject: 'login',
        what: `cannot list the API keys: ${error.message}`,
        releasedWhat: `no API key is seen: ${error.message}`,
        at: now,
      });
      return;
    }
    watcher.resolve(LIST_FAILED_ADVICE.rule, 'login', now);
    this.next = keys.reduce<number | undefined>((next, { expires }) => Math.min(next ?? expires, expires), undefined);
    for (const { accessor, isDue, role, holder, expires } of keys) {
      if (isDue) this.#alerted.set(accessor, { role, expires, ...omitUndefined({ holder }) });
    }
    for (const [accessor, one] of this.#alerted) {
      if (isOpen(accessor, one, keys, now)) {
        watcher.report(createExpiryFinding(accessor, one, now));
      } else {
        this.#alerted.delete(accessor);
        watcher.resolve(ADVICE.rule, accessor, now);
      }
    }
  };
}

/** Other alerts cover an unreachable or sealed server. */
const isUnavailableError = ({ code }: QuorateError): boolean =>
  ['server-unreachable', 'server-timeout', 'not-ready', 'sealed', 'cancelled'].includes(code);

/**
 * Reports whether a key's alert stays open. An expired key is unlisted like a revoked one, but its owner may still need
 * it.
 */
function isOpen(
  accessor: string,
  { role, holder, expires }: AlertedKey,
  keys: readonly WatchedApiKey[],
  now: number,
): boolean {
  const key = keys.find((one) => one.accessor === accessor);
  if (key !== undefined) return key.isDue;
  const isReplaced = keys.some((one) => one.role === role && one.holder === holder);
  return now >= expires && now < expires + EXPIRED_KEY_ALERT_MS && !isReplaced;
}

function createExpiryFinding(accessor: string, { role, holder, expires }: AlertedKey, at: number): WatchFinding {
  const name = role.replace(/^.*\//, '');
  const when = formatUtcMinute(new Date(expires).toISOString());
  const what = `the key ${accessor} of the role ${name} ${at < expires ? 'expires' : 'has expired'}: ${when} UTC`;
  return { ...ADVICE, subject: accessor, what, at, ...omitUndefined({ who: holder }), labels: { role: name } };
}
