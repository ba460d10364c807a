import * as v from 'valibot';
import { type AuditEntry, isLoginRequest, isRefusedRequest } from '../../vault/audit/entry.ts';
import { LruMap } from '../lru-map.ts';
import { type AlertRuleTemplate, createFindingFromEntry, stripUsernameFromLoginPath, type WatchRule } from '../rule.ts';

const ADVICE: AlertRuleTemplate = {
  rule: 'guessing',
  severity: 'warning',
  why: 'This many failed logins indicate a brute-force attack on passwords or secret IDs, or a job with outdated credentials.',
  next: 'Identify the client at this address. Block it, or give the job a new secret ID.',
  quiet: 3600,
};

/** Number of rejected logins in ten minutes that raises an alert. */
const FAILED_LOGIN_THRESHOLD = 20;
const WINDOW_MS = 600_000;
const MAX_TRACKED_SOURCES = 5000;

/** The number of rejected logins since a given time. */
const tally = v.object({ since: v.number(), count: v.number() });

/** Detects repeated failed logins from one address, or for one user name from several addresses. */
export function createBruteForceRule(): WatchRule {
  const counters = new LruMap(MAX_TRACKED_SOURCES, tally);
  return {
    see(entry, at, report) {
      if (!isLoginRequest(entry) || !isRefusedRequest(entry)) return;
      for (const key of listCounterKeys(entry)) {
        const { since, count } = counters.get(key, () => ({ since: at, count: 0 }));
        const counter = at - since > WINDOW_MS ? { since: at, count: 1 } : { since, count: count + 1 };
        counters.set(key, counter);
        if (counter.count < FAILED_LOGIN_THRESHOLD) continue;
        const what = `${counter.count} refused logins within ten minutes at ${stripUsernameFromLoginPath(entry.request.path)}`;
        report(createFindingFromEntry(ADVICE, entry, at, { subject: key, what }));
      }
    },
    ...counters.memory,
    save: () => counters.entries.filter(([, { count }]) => count > 1),
  };
}

function listCounterKeys(entry: AuditEntry): readonly string[] {
  const { remote_address: from = '', path } = entry.request;
  return path === stripUsernameFromLoginPath(path) ? [`from ${from}`] : [`from ${from}`, `at ${path}`];
}
