import { type AlertRuleTemplate, createFindingFromEntry, getNamespacedPath, type WatchRule } from '../rule.ts';

const ADVICE: AlertRuleTemplate = {
  rule: 'root-token',
  severity: 'critical',
  why: 'A root token has unlimited access and may never expire. It should not exist outside a ceremony.',
  next: 'Find out who is using the token. If the use is unexplained, revoke it by its accessor, and review all its requests.',
  quiet: 3600,
};

/** Detects the use of a token with the `root` policy, with one alert per token. */
export const rootTokenRule: WatchRule = {
  see(entry, at, report) {
    if (entry.auth?.policies?.includes('root') !== true) return;
    const what = `a root token is in use, last for ${entry.request.operation} ${getNamespacedPath(entry)}`;
    report(createFindingFromEntry(ADVICE, entry, at, { subject: entry.auth.accessor ?? '', what }));
  },
};
