import { QuorateError } from '../../core/errors.ts';
import { apiCall } from '../api/node-vault-commands.ts';
import type { PolicyRule } from '../setup/resource.ts';
import type { PeerSession } from '../cluster/peer.ts';
import { getResponseData } from '../responses/parse.ts';

/**
 * Asks the server which capabilities in `rules` the session's token lacks, by path.
 * @param reading checks only the capabilities needed for reading.
 * @throws QuorateError `denied` if the server does not report the capabilities.
 */
export async function fetchMissingCapabilities(
  session: PeerSession,
  rules: readonly PolicyRule[],
  { reading, signal }: { readonly reading: boolean; readonly signal: AbortSignal },
): Promise<readonly PolicyRule[]> {
  const body = { paths: rules.map(([path]) => path) };
  const response = await session.request(...apiCall('capabilitiesSelf'), body, { signal });
  if (response.status !== 200) {
    throw new QuorateError('denied', `cannot read the token's capabilities from ${session.peer.name}`, {
      hint: 'If the token has expired, log in again. Its policies must allow update on sys/capabilities-self, as the default policy does.',
    });
  }
  const pickReadCapabilities = (needs: readonly string[]): readonly string[] =>
    needs.includes('read') ? needs.filter((one) => one === 'read' || one === 'sudo') : [];
  const required = reading
    ? rules.map(([path, ...needs]): PolicyRule => [path, ...pickReadCapabilities(needs)])
    : rules;
  return computeMissingCapabilities(getResponseData(response), required);
}

/** Computes the capabilities in `rules` that a token lacks, by path, from a `sys/capabilities-self` response. */
export function computeMissingCapabilities(
  granted: Readonly<Record<string, unknown>>,
  rules: readonly PolicyRule[],
): readonly PolicyRule[] {
  return rules.flatMap(([path, ...needs]): PolicyRule[] => {
    const list = granted[path];
    const grantedCapabilities = Array.isArray(list) ? list.map(String) : [];
    const missing = grantedCapabilities.includes('root')
      ? []
      : needs.filter((need) => !grantedCapabilities.includes(need));
    return missing.length === 0 ? [] : [[path, ...missing]];
  });
}
