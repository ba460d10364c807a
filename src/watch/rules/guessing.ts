import * as v from 'valibot';
import { type AuditEntry, isLogin, isRefused } from '../../vault/audit/entry.ts';
import { Bounded } from '../bounded.ts';
import { type Advice, findingOf, loginPath, type Rule } from '../rule.ts';

const ADVICE: Advice = {
  rule: 'guessing',
  severity: 'warning',
  why: 'This many failed logins indicate a brute-force attack on passwords or secret IDs, or a job with outdated credentials.',
  next: 'Identify the client at this address. Block it, or give the job a new secret ID.',
  quiet: 3600,
};

/** So many refused logins in ten minutes. */
const LIMIT = 20;
const WINDOW = 600_000;
const MOST = 5000;

/** How many there were since a time. */
const tally = v.object({ since: v.number(), count: v.number() });

/** Somebody tries to log in again and again: from one address, or under one name from several. */
export function guessing(): Rule {
  const known = new Bounded(MOST, tally);
  return {
    see(entry, at, report) {
      if (!isLogin(entry) || !isRefused(entry)) return;
      for (const key of keysOf(entry)) {
        const { since, count } = known.get(key, () => ({ since: at, count: 0 }));
        const now = at - since > WINDOW ? { since: at, count: 1 } : { since, count: count + 1 };
        known.set(key, now);
        if (now.count < LIMIT) continue;
        const what = `${now.count} refused logins within ten minutes at ${loginPath(entry.request.path)}`;
        report(findingOf(ADVICE, entry, at, { subject: key, what }));
      }
    },
    ...known.memory,
    save: () => known.entries.filter(([, { count }]) => count > 1),
  };
}

function keysOf(entry: AuditEntry): readonly string[] {
  const { remote_address: from = '', path } = entry.request;
  return path === loginPath(path) ? [`from ${from}`] : [`from ${from}`, `at ${path}`];
}
