import { showDuration } from '../../core/duration.ts';
import { type AuditEntry, isRefused } from '../../vault/audit/entry.ts';
import { type Advice, alike, describeRequest, findingOf, isWrite, type Rule } from '../rule.ts';
import type { Privilege } from './api-table.ts';
import { createChangeSubjects } from './change-subjects.ts';
import { classify } from './classify.ts';

const ADVICE: Advice = {
  rule: 'privileged-path',
  severity: 'critical',
  why: "These requests bypass policies or revocation: they read or copy the storage, revoke other clients' credentials, or create a token that outlives its creator's.",
  next: 'Ask who made the request. For a backup, add an exception. Otherwise revoke the token, and treat the secrets that it reached as compromised.',
  quiet: 3600,
};

/** Exceptions in users' files match these texts by `about`. */
const DESCRIPTIONS: Readonly<Record<string, string>> = {
  'raw': 'raw storage',
  'snapshot': 'a snapshot of everything',
  'memory': "the server's memory",
  'remove-peer': 'a peer removed',
  'mass-revoke': 'credentials of many revoked at once',
  'orphan': 'a token that outlives its maker',
  'step-down': 'the leader stepped down',
} satisfies Record<Privilege, string>;

const LONG_LIVED_SECONDS = 24 * 3600;

/** Reports requests that bypass policies, and refused attempts. */
export function privileged(): Rule {
  const subjectFor = createChangeSubjects();
  return {
    see(entry, at, report) {
      const description = DESCRIPTIONS[classify(entry)] ?? describeLongLivedOrphan(entry);
      if (description === undefined) return;
      // A dump of the raw storage is thousands of reads, and one alert.
      const subject = isWrite(entry) ? subjectFor(entry) : alike(entry, description);
      report(findingOf(ADVICE, entry, at, { subject, what: `${description}: ${describeRequest(entry)}` }));
    },
  };
}

/**
 * Only an administrator may set `no_parent`. The log does not say what a policy grants, so every policy but `default`
 * counts. A response that is wrapped or missing hides the policies and the TTL, and counts too.
 */
function describeLongLivedOrphan(entry: AuditEntry): string | undefined {
  const { path, data } = entry.request;
  if (path !== 'auth/token/create' || !isSet(data?.['no_parent']) || isRefused(entry)) return undefined;
  const token = entry.response?.auth;
  if (token == null) return 'an orphan token';
  const policies = token.policies?.filter((policy) => policy !== 'default') ?? [];
  const ttl = typeof token.token_ttl === 'number' ? token.token_ttl : Infinity;
  // The servers' CLIs send "0s" for both if neither is given, and the two HMACs are then equal.
  const isPeriodic = isSet(data?.['period']) && data?.['period'] !== data?.['explicit_max_ttl'];
  if (policies.length === 0 || (ttl <= LONG_LIVED_SECONDS && !isPeriodic)) return undefined;
  const lifetime = ttl <= LONG_LIVED_SECONDS || ttl === Infinity ? 'without an end' : `for ${showDuration(ttl)}`;
  return `an orphan token ${lifetime}, with the policies ${policies.join(', ')}`;
}

/** Text is logged as an HMAC, so any text may mean true. */
const isSet = (value: unknown): boolean => value != null && value !== false && value !== 0 && value !== '';
