import { QuorateError } from '../../core/errors.ts';
import { apiCall } from '../api/commands.ts';
import type { PolicyRule } from '../setup/resource.ts';
import type { PeerSession } from '../cluster/peer.ts';
import { getResponseData } from '../responses/parse.ts';

/**
 * The rules that the session's token lacks, as the server itself says: each path with what is missing there.
 * @param reading only what it takes to look.
 * @throws QuorateError `denied` when the server does not tell.
 */
export async function fetchMissingCapabilities(
  session: PeerSession,
  rules: readonly PolicyRule[],
  { reading, signal }: { readonly reading: boolean; readonly signal: AbortSignal },
): Promise<readonly PolicyRule[]> {
  const body = { paths: rules.map(([path]) => path) };
  const reply = await session.request(...apiCall('capabilitiesSelf'), body, { signal });
  if (reply.status !== 200) {
    throw new QuorateError('denied', `cannot read the token's capabilities from ${session.peer.name}`, {
      hint: 'If the token has expired, log in again. Its policies must allow update on sys/capabilities-self, as the default policy does.',
    });
  }
  const looks = (needs: readonly string[]): readonly string[] =>
    needs.includes('read') ? needs.filter((one) => one === 'read' || one === 'sudo') : [];
  const wanted = reading ? rules.map(([path, ...needs]): PolicyRule => [path, ...looks(needs)]) : rules;
  return computeMissingCapabilities(getResponseData(reply), wanted);
}

/** The rules that a token lacks, each path with what is missing there, by the answer of `sys/capabilities-self`. */
export function computeMissingCapabilities(
  granted: Readonly<Record<string, unknown>>,
  rules: readonly PolicyRule[],
): readonly PolicyRule[] {
  return rules.flatMap(([path, ...needs]): PolicyRule[] => {
    const list = granted[path];
    const has = Array.isArray(list) ? list.map(String) : [];
    const lacks = has.includes('root') ? [] : needs.filter((need) => !has.includes(need));
    return lacks.length === 0 ? [] : [[path, ...lacks]];
  });
}
