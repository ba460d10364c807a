import { errorFinding, type Finding, okFinding, warningFinding } from '../../core/diagnostic-finding.ts';
import { formatCount } from '../../core/text-layout.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import type { AuthRoleDefinition } from '../setup-file-schema.ts';

type Rules = AuthRoleDefinition['allow'];

/** Substituted for wildcards in policy paths. */
const WILDCARD_SAMPLE = 'quorate-doctor';

/** Builds a concrete path that matches a policy pattern. */
const buildSamplePath = (pattern: string): string =>
  pattern
    .replace(/\*$/, WILDCARD_SAMPLE)
    .split('/')
    .map((segment) => (segment === '+' ? WILDCARD_SAMPLE : segment))
    .join('/');

const hasPlus = (pattern: string): boolean => pattern.split('/').includes('+');

/** Reports whether a policy pattern matches a path: `+` matches one segment, and a trailing `*` any suffix. */
function matchesPolicyPath(pattern: string, path: string): boolean {
  const segments = pattern.replace(/\*$/, '').split('/');
  const pathSegments = path.split('/');
  const last = segments.length - 1;
  return (
    (pattern.endsWith('*') ? pathSegments.length >= segments.length : pathSegments.length === segments.length) &&
    segments.every((segment, index) => {
      if (segment === '+') return true;
      const pathSegment = pathSegments[index] ?? '';
      return index === last && pattern.endsWith('*') ? pathSegment.startsWith(segment) : pathSegment === segment;
    })
  );
}

/**
 * Maps a sample path for each rule to the capabilities that the file grants there, or to undefined if the file alone
 * does not determine them.
 */
export function computeExpectedCapabilities(rules: Rules): ReadonlyMap<string, readonly string[] | undefined> {
  const patterns = Object.keys(rules);
  return new Map(
    Object.entries(rules).map(([pattern, capabilities]) => {
      const path = buildSamplePath(pattern);
      const others = patterns.filter((one) => one !== pattern && matchesPolicyPath(one, path));
      // An exact path takes precedence, then the longest pattern that ends in `*`, which is this one.
      const isUnambiguous = path === pattern || others.length === 0 || ![pattern, ...others].some(hasPlus);
      const granted = capabilities.includes('deny') ? ['deny'] : [...new Set(capabilities)].toSorted();
      return [path, isUnambiguous && !pattern.includes('{{') ? granted : undefined];
    }),
  );
}

/**
 * Compares a token's capabilities on the server with the setup file.
 * @throws QuorateError `denied`, `server-error`.
 */
export async function compareCapabilities(
  session: PeerSession,
  accessor: string,
  rules: Rules,
): Promise<readonly Finding[]> {
  const expected = computeExpectedCapabilities(rules);
  const [method, path] = apiCall('capabilitiesAccessor');
  const paths = [...expected.keys()];
  const reply = await session.request(method, path, { accessor, paths }, { repeatable: true });
  if (reply.status !== 200) throw toResponseError('the server', `POST ${path}`, reply);
  const capabilitiesByPath = getResponseData(reply);
  const findings: Finding[] = [];
  const skippedPaths: string[] = [];
  for (const [samplePath, expectedCapabilities] of expected) {
    const reported = capabilitiesByPath[samplePath];
    const actual = Array.isArray(reported) ? reported.map(String).toSorted() : [];
    if (expectedCapabilities === undefined) skippedPaths.push(samplePath);
    else if (actual.join() !== expectedCapabilities.join()) {
      const text = `the capabilities on ${samplePath} are ${actual.join(', ') || 'empty'}, but the setup file specifies ${expectedCapabilities.join(', ')}`;
      findings.push(
        errorFinding('rights', text, 'Check whether the token gets other policies from its entity or groups.'),
      );
    }
  }
  const comparedCount = expected.size - skippedPaths.length;
  if (findings.length === 0 && comparedCount > 0)
    findings.push(
      okFinding('rights', `capabilities match the setup file on ${formatCount(comparedCount, 'path', 'paths')}`),
    );
  if (skippedPaths.length > 0) {
    const text = `paths with templates or overlapping rules were not compared: ${skippedPaths.join(', ')}`;
    findings.push(warningFinding('rights', text));
  }
  return findings;
}
