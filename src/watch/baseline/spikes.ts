import { omitUndefined } from '../../core/omit-undefined.ts';
import {
  type AuditEntry,
  getClientIdentity,
  isLoginRequest,
  isRefusedRequest,
  formatClientName,
} from '../../vault/audit/entry.ts';
import type { WatchFinding } from '../finding.ts';
import type { FindingReporter, WatchRule } from '../rule.ts';
import { UsageBaseline } from './baseline.ts';
import type { RequestKind } from './request-kinds.ts';
import type { RequestSpike } from './cross-identity-baseline.ts';

const RULE = 'spike';
/** A spike that continues within this time belongs to the same alert. */
const QUIET_SECONDS = 3600;

const CONTACT_OWNER_ADVICE =
  'Contact the owner of this identity. If the activity is unexplained, revoke its tokens, and rotate its credentials';
const TEXTS: Readonly<
  Record<RequestKind, Pick<WatchFinding, 'severity' | 'why' | 'next'> & { readonly counted: string }>
> = {
  secrets: {
    severity: 'critical',
    counted: 'secrets read for the first time',
    why: 'An attacker with a stolen token typically reads every accessible secret quickly.',
    next: `${CONTACT_OWNER_ADVICE} and every secret that it read: the audit log has their paths.`,
  },
  credentials: {
    severity: 'critical',
    counted: 'credentials issued',
    why: 'Issued credentials may be in use elsewhere, and stay valid until their leases expire or are revoked.',
    next: `${CONTACT_OWNER_ADVICE}. Revoke its leases too.`,
  },
  logins: {
    severity: 'warning',
    counted: 'logins',
    why: 'Unusually frequent logins can mean stolen credentials, or a job in a crash loop.',
    next: `${CONTACT_OWNER_ADVICE}.`,
  },
  refusals: {
    severity: 'warning',
    counted: 'refused requests',
    why: 'A client is probing paths that it has no access to, or a policy that it needs was changed.',
    next: 'Check the audit log for the refused paths. If the client does not need them, revoke its tokens and credentials.',
  },
};

/** Detects identities whose ten-minute request count is far above their baseline: see `UsageBaseline`. */
export class SpikeRule implements WatchRule {
  #baseline: UsageBaseline;
  readonly #falseAlarmsPerMonth: number | undefined;
  #isCorrupt = false;

  constructor(falseAlarmsPerMonth?: number) {
    this.#falseAlarmsPerMonth = falseAlarmsPerMonth;
    this.#baseline = new UsageBaseline(falseAlarmsPerMonth);
  }

  get baseline(): UsageBaseline {
    return this.#baseline;
  }

  see(entry: AuditEntry, at: number, report: FindingReporter): void {
    if (this.#isCorrupt) {
      this.#isCorrupt = false;
      report(createCorruptBaselineFinding(at));
    }
    const kind = getRequestKind(entry);
    if (kind === undefined) return;
    const { request } = entry;
    // A rejected login is identified only by its address.
    const id = getClientIdentity(entry) ?? request.remote_address ?? '';
    const item = (kind === 'secrets' ? getSecretPath(entry) : request.id) ?? '';
    const spike = this.#baseline.see(kind, id, formatClientName(entry) ?? id, item, at);
    if (spike !== undefined) report(createSpikeFinding(spike, entry, at));
  }

  save(): unknown {
    return this.#baseline.save();
  }

  restore(saved: unknown): void {
    this.#baseline = new UsageBaseline(this.#falseAlarmsPerMonth);
    this.#isCorrupt = !this.#baseline.restore(saved);
  }
}

/** Returns the kind under which a request is counted, or undefined if it is not counted. */
export function getRequestKind(entry: AuditEntry): RequestKind | undefined {
  if (isRefusedRequest(entry)) return 'refusals';
  if (isLoginRequest(entry)) return 'logins';
  const { mount_type: type = '', operation, path } = entry.request;
  if (type === 'kv' || type === 'generic') return operation === 'read' && !isMetadata(entry) ? 'secrets' : undefined;
  return operation !== 'list' && operation !== 'delete' && makesCredential(type, path) ? 'credentials' : undefined;
}

/** Reports whether a request reads only a secret's metadata, which `quorate secrets due` does for all secrets. */
const isMetadata = ({ request: { mount_point: mount = '', path }, response }: AuditEntry): boolean =>
  path.startsWith(`${mount}metadata/`) && typeof response?.data?.['current_version'] === 'number';

/** Reports whether a path issues a credential, for the secrets engines of OpenBao 2.7 and Vault 1.14. */
function makesCredential(type: string, path: string): boolean {
  if (type === 'token') return /^auth\/[^/]+\/create(?:\/|-orphan$|$)/.test(path);
  if (['', 'system', 'identity', 'cubbyhole', 'transit', 'transform', 'kmip'].includes(type)) return false;
  return /\/(?:creds|static-creds?|sts|issue|sign|sign-verbatim)\/|^gcp.*\/(?:token|key)$/.test(path);
}

/** Returns a secret's canonical path: KV version 2 serves the same secret under several paths. */
function getSecretPath({ request }: AuditEntry): string {
  const { mount_point: mount = '', namespace, path } = request;
  return `${namespace?.path ?? ''}${mount}${path.slice(mount.length).replace(/^(?:data|metadata|subkeys)\//, '')}`;
}

function createSpikeFinding(spike: RequestSpike, { request }: AuditEntry, at: number): WatchFinding {
  const { kind, id, name, count, limit, usual, among } = spike;
  const { counted, ...texts } = TEXTS[kind];
  const history = usual === undefined ? 'This identity is new' : `Its typical daily peak is ${usual}`;
  const others = among === undefined ? '' : `, with spikes by ${among.size - 1} others at the same time`;
  return {
    rule: RULE,
    ...texts,
    subject: `${kind} ${among?.first ?? id}`,
    who: name,
    ...omitUndefined({ from: request.remote_address }),
    what: `${count} ${counted} within ten minutes${others}: the alert threshold is ${limit}. ${history}`,
    releasedWhat: formatReleasedText(spike),
    at,
    quiet: QUIET_SECONDS,
    labels: { kind },
  };
}

const RELEASED_NOUNS: Readonly<Record<RequestKind, string>> = {
  secrets: 'secrets read for the first time',
  credentials: 'credentials made',
  logins: 'logins',
  refusals: 'refused calls',
};

/** Formats a spike's `releasedWhat`, which must never change. */
function formatReleasedText({ kind, count, limit, usual, among }: RequestSpike): string {
  const history = usual === undefined ? 'It is new here' : `On most days it comes to ${usual}`;
  const others = among === undefined ? '' : `, as ${among.size - 1} others do at the same time`;
  return `${count} ${RELEASED_NOUNS[kind]} within ten minutes${others}: up to ${limit} are normal. ${history}`;
}

const createCorruptBaselineFinding = (at: number): WatchFinding => ({
  rule: RULE,
  severity: 'warning',
  subject: 'state',
  what: 'the saved baseline is corrupt and will be rebuilt',
  releasedWhat: 'what was learnt of normal use is damaged, and is learnt anew',
  at,
  why: 'Until the usage baseline is rebuilt, in about two weeks, only very large spikes are detected.',
  next: 'Restore the state file from a backup if there is one. If the file was not edited, check the disk.',
  quiet: QUIET_SECONDS,
});
