import { fieldMatchesReadBack } from '../../core/documents/diff.ts';
import {
  errorFinding,
  type Finding,
  okFinding,
  warningFinding,
  type DiagnosticCheckId,
} from '../../core/diagnostic-finding.ts';
import { apiCall, endpointPath } from '../../vault/api/node-vault-commands.ts';
import { getListKeys, type ResponseFields, getResponseData } from '../../vault/responses/parse.ts';
import { sanitiseServerText } from '../../vault/responses/sanitise.ts';
import { trimTrailingWildcard } from '../allowlist.ts';
import { RATE_LIMIT_EXEMPT_PATHS, buildRateLimitQuotaRequests } from '../quotas.ts';
import { MISSING_CAPABILITIES_HINT } from './cidr-bound-tokens.ts';
import type { EdgeProxyCheckContext } from './proxy-check-context.ts';
import type { EdgeProxyCheckReport } from './report.ts';

const OTHER_QUOTAS_CHECK = { code: 'other-quotas', subject: 'other quotas' };
const RATE_LIMIT_CHECK = { code: 'rate-limit', subject: 'rate limit' };
const HEALTH_CHECKS_CHECK = { code: 'health-checks', subject: 'health checks' };

const QUOTAS_PATH = endpointPath('listRateLimitQuotas');
const PLAN_HINT = 'Apply the quotas.yaml that quorate deploy haproxy generates.';

/** Checks that the servers have the quotas of `quorate deploy haproxy`, and do not count health checks. */
export async function checkQuotas({ edge, send }: EdgeProxyCheckContext): Promise<EdgeProxyCheckReport> {
  const findings: Finding[] = [];
  const writes = buildRateLimitQuotaRequests(edge);
  const limitedPaths = edge.classes.flatMap(({ paths }) => paths.map(trimTrailingWildcard));
  for (const { path, data } of writes) {
    const reply = await send('GET', path);
    const isConfig = path === 'sys/quotas/config';
    const checkId = isConfig
      ? HEALTH_CHECKS_CHECK
      : { code: 'rate-limit', subject: `rate limit "${path.slice(path.lastIndexOf('/') + 1)}"` };
    if (reply.status === 404) findings.push(errorFinding(checkId, 'does not exist', PLAN_HINT));
    else if (reply.status !== 200) {
      findings.push(errorFinding(checkId, `cannot be read (status ${reply.status})`, MISSING_CAPABILITIES_HINT));
    } else
      findings.push(
        isConfig
          ? checkExemptions(checkId, getResponseData(reply), limitedPaths)
          : checkQuota(checkId, data, getResponseData(reply)),
      );
  }
  const list = await send(...apiCall('listRateLimitQuotas'));
  const others = getListKeys(list).filter((name) => !writes.some(({ path }) => path === `${QUOTAS_PATH}/${name}`));
  if (others.length > 0) {
    const hint = 'Compare the rates of these quotas with quotas.yaml, or delete them.';
    findings.push(
      warningFinding(
        OTHER_QUOTAS_CHECK,
        `${sanitiseServerText(others.join(', '))}: each of these quotas overrides the generated rate limit on its path`,
        hint,
      ),
    );
  }
  const isListed = list.status === 200 || list.status === 404;
  const hint = `Grant the token the list capability on ${QUOTAS_PATH}.`;
  return {
    findings,
    untested: isListed
      ? []
      : [{ code: 'other-quotas', text: 'whether other rate limit quotas override the generated rate limits', hint }],
  };
}

function checkExemptions(
  checkId: DiagnosticCheckId,
  { rate_limit_exempt_paths: exemptPaths }: ResponseFields,
  limitedPaths: readonly string[],
): Finding {
  const exempt = Array.isArray(exemptPaths) ? exemptPaths.map(String) : [];
  const counted = RATE_LIMIT_EXEMPT_PATHS.filter((path) => !exempt.includes(path));
  if (counted.length > 0) {
    return errorFinding(
      checkId,
      `rate limits apply to ${counted.join(', ')}, so a busy server would fail its health checks`,
      PLAN_HINT,
    );
  }
  const others = exempt.filter((path) => !RATE_LIMIT_EXEMPT_PATHS.includes(path));
  const unlimited = others.filter((path) =>
    limitedPaths.some(
      (one) => path.startsWith(one) || (path.endsWith('*') && one.startsWith(trimTrailingWildcard(path))),
    ),
  );
  if (unlimited.length > 0)
    return errorFinding(RATE_LIMIT_CHECK, `does not apply to these exempt paths: ${unlimited.join(', ')}`, PLAN_HINT);
  if (others.length > 0)
    return warningFinding(checkId, `the rate limit configuration also exempts ${others.join(', ')}`, PLAN_HINT);
  return okFinding(checkId, 'are exempt from rate limits');
}

function checkQuota(checkId: DiagnosticCheckId, expected: ResponseFields, actual: ResponseFields): Finding {
  const describe = ({ rate, interval }: ResponseFields): string =>
    `${String(rate)} requests in ${Number.parseInt(String(interval), 10)} s`;
  const perSecond = ({ rate, interval }: ResponseFields): number =>
    Number(rate) / Number.parseInt(String(interval), 10);
  if (!fieldMatchesReadBack('path', expected['path'], actual) || (actual['role'] ?? '') !== '') {
    return errorFinding(checkId, 'applies to a different API path or auth role than quorate.yaml specifies', PLAN_HINT);
  }
  if (['rate', 'interval'].every((key) => fieldMatchesReadBack(key, expected[key], actual))) {
    return okFinding(checkId, `allows ${describe(actual)} from each client address, regardless of its network`);
  }
  const text = `allows ${describe(actual)}, but quorate.yaml specifies ${describe(expected)}`;
  // A lower rate still protects the servers.
  return (perSecond(actual) <= perSecond(expected) ? warningFinding : errorFinding)(checkId, text, PLAN_HINT);
}
