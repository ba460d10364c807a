import * as v from 'valibot';
import { omitUndefined } from '../core/omit-undefined.ts';
import { type QuorateError, rethrowUnlessQuorateError } from '../core/errors.ts';
import type { AuditEntry } from '../vault/audit/entry.ts';
import type { WatchFinding } from './finding.ts';
import type { WatchBackgroundTask } from './follow/follow.ts';
import { type AlertRuleTemplate, isWriteRequest, type WatchRule } from './rule.ts';
import { formatUtcMinute } from '../core/text-layout.ts';

/** Between two looks, in milliseconds; after one that failed, and while people wait for an alert to end. */
const CHECK_INTERVAL_MS = 3_600_000;
const RECHECK_INTERVAL_MS = 60_000;
/** So long people are told of a key that has expired, and that nobody has replaced. */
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

/** What makes or ends a secret id, or a certificate that is a key. */
const CHANGE = /^auth\/.+\/(?:custom-secret-id|secret-id|destroy|crls\/.+)$|\/sign\//;

/** An API key that is valid. Times are milliseconds since 1970. */
export interface WatchedApiKey {
  /** `auth/approle/role/ci` */
  readonly role: string;
  readonly accessor: string;
  /** Undefined where something else than quorate made it. */
  readonly holder: string | undefined;
  readonly expires: number;
  /** Somebody has to replace it now. */
  readonly isDue: boolean;
}

const told = v.strictObject({ role: v.string(), holder: v.optional(v.string()), expires: v.number() });
type AlertedKey = v.InferOutput<typeof told>;
const saved = v.array(v.tuple([v.string(), told]));

/** Tells of API keys that are about to expire, until they are replaced or revoked. */
export class ExpiringApiKeyRule implements WatchRule {
  /** Of all keys, when the next one expires; undefined until somebody has looked, and where none does. */
  next: number | undefined;
  readonly #look: () => Promise<readonly WatchedApiKey[]>;
  /** By accessor, those that people were told of. */
  readonly #told = new Map<string, AlertedKey>();
  #due = 0;

  /** @param look asks the server for all keys. */
  constructor(look: () => Promise<readonly WatchedApiKey[]>) {
    this.#look = look;
  }

  /** Who has just replaced or revoked a key does not wait an hour for the end of the alert. */
  see(entry: AuditEntry): void {
    const isChange = isWriteRequest(entry) && CHANGE.test(entry.request.path);
    if (isChange && this.#told.size > 0) this.#due = Math.min(this.#due, Date.now() + RECHECK_INTERVAL_MS);
  }

  save(): unknown {
    return [...this.#told];
  }

  restore(from: unknown): void {
    const read = v.safeParse(saved, from);
    if (read.success) for (const [accessor, one] of read.output) this.#told.set(accessor, one);
  }

  readonly beside: WatchBackgroundTask = async (watcher, now) => {
    if (now < this.#due) return;
    this.#due = now + CHECK_INTERVAL_MS;
    let keys: readonly WatchedApiKey[];
    try {
      keys = await this.#look();
    } catch (error) {
      rethrowUnlessQuorateError(error);
      this.#due = now + RECHECK_INTERVAL_MS;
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
      if (isDue) this.#told.set(accessor, { role, expires, ...omitUndefined({ holder }) });
    }
    for (const [accessor, one] of this.#told) {
      if (isOpen(accessor, one, keys, now)) {
        watcher.report(createExpiryFinding(accessor, one, now));
      } else {
        this.#told.delete(accessor);
        watcher.resolve(ADVICE.rule, accessor, now);
      }
    }
  };
}

/** A server that nobody reaches, or that is sealed, has alerts of its own. */
const isUnavailableError = ({ code }: QuorateError): boolean =>
  ['server-unreachable', 'server-timeout', 'not-ready', 'sealed', 'cancelled'].includes(code);

/** One that has expired is as gone as a revoked one, but its holder may still need it. */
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
