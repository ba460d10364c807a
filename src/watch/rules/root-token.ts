import { type Advice, findingOf, fullPath, type Rule } from '../rule.ts';

const ADVICE: Advice = {
  rule: 'root-token',
  severity: 'critical',
  why: 'A root token has unlimited access and may never expire. It should not exist outside a ceremony.',
  next: 'Find out who is using the token. If the use is unexplained, revoke it by its accessor, and review all its requests.',
  quiet: 3600,
};

/** A token with the policy `root` is used: one alert for each token. */
export const rootToken: Rule = {
  see(entry, at, report) {
    if (entry.auth?.policies?.includes('root') !== true) return;
    const what = `a root token is in use, last for ${entry.request.operation} ${fullPath(entry)}`;
    report(findingOf(ADVICE, entry, at, { subject: entry.auth.accessor ?? '', what }));
  },
};
