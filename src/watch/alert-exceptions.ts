import type { AlertSuppressionRule } from '../config/audit-watch.ts';
import { isInNetwork } from '../core/cidr.ts';
import type { WatchFinding } from './finding.ts';
import { compilePathPatterns } from './path-pattern.ts';

/** Returns a test for findings that an exception in `quorate.yaml` covers. */
export function createAlertExceptionMatcher(
  exceptions: readonly AlertSuppressionRule[],
): (finding: WatchFinding) => boolean {
  const matchers = exceptions.map(({ rules, about, path, operation, refused, who, from, since, until }) => {
    const paths = path === undefined ? undefined : compilePathPatterns(path);
    const start = since === undefined ? -Infinity : Date.parse(since);
    const end = Date.parse(until);
    return ({ request, ...finding }: WatchFinding): boolean =>
      rules.includes(finding.rule) &&
      finding.at >= start &&
      finding.at < end &&
      (about === undefined || [finding.what, finding.releasedWhat].some((text) => text?.includes(about) === true)) &&
      (paths === undefined || (request !== undefined && paths.test(request.path))) &&
      (operation === undefined || operation.some((one) => one === request?.operation)) &&
      (refused === undefined || refused === request?.refused) &&
      (who === undefined || finding.who === who) &&
      (from === undefined || isInNetwork(finding.from ?? '', from));
  });
  return (finding) => matchers.some((covers) => covers(finding));
}
