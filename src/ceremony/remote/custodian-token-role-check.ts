import { fieldMatchesReadBack } from '../../core/documents/diff.ts';
import { endpointPath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import type { PolicyRule } from '../../vault/setup/resource.ts';
import { fetchMissingCapabilities } from '../../vault/auth/capabilities.ts';
import {
  REMOTE_CEREMONY_POLICY,
  CUSTODIAN_TOKEN_ROLE,
  buildCustodianTokenRoleAndPolicyRequests,
} from '../../ceremony-protocol/tickets/custodian-token-role.ts';
import { CEREMONY_LOCK_LOCATION } from '../../ceremony-protocol/cluster/ceremony-lock-location.ts';

export const CUSTODIAN_TOKEN_SETUP_HINT =
  'To set up tickets (Vault tokens for custodians), run `quorate adopt --remote-custodians yes` as an administrator. To use a root token ceremony instead, create its script with ' +
  '`quorate ceremony new remote-custodians`.';

export interface CustodianTokenSetupProblem {
  readonly problem: string;
  readonly fix: string;
}

/**
 * Checks that the ticket role and its policy match quorate's definition, and that the session's token may use them.
 * @returns undefined if tickets can be issued.
 * @throws QuorateError `denied`, `server-error`, or any request error.
 */
export async function findCustodianTokenRoleProblem(
  loginSession: PeerSession,
  signal: AbortSignal,
): Promise<CustodianTokenSetupProblem | undefined> {
  const session = loginSession.inNamespace('');
  const { mount } = CEREMONY_LOCK_LOCATION;
  const rules: readonly PolicyRule[] = [
    [endpointPath('tokenCreateRole', { role_name: CUSTODIAN_TOKEN_ROLE }), 'update'],
    [endpointPath('getTokenRole', { role_name: CUSTODIAN_TOKEN_ROLE }), 'read'],
    [`${mount}/data/remote/ceremony/invitation`, 'create', 'read', 'update'],
    [`${mount}/metadata/remote/ceremony/receipts/`, 'list', 'read', 'delete'],
  ];
  const isAllowed = (await fetchMissingCapabilities(session, rules, { reading: false, signal })).length === 0;
  // The token's capabilities are checked instead of its policy, which may have any name.
  for (const { path, data } of buildCustodianTokenRoleAndPolicyRequests(mount).filter((one) =>
    one.path.endsWith(`/${CUSTODIAN_TOKEN_ROLE}`),
  )) {
    const response = await session.request('GET', path, undefined, { signal });
    if (response.status === 404) return { problem: `the cluster has no ${path}`, fix: CUSTODIAN_TOKEN_SETUP_HINT };
    if (response.status === 403 && !isAllowed) break;
    if (response.status !== 200) throw toResponseError(session.peer.name, `GET ${path}`, response);
    const differingFields = listDifferences(data, getResponseData(response)).join(', ');
    if (differingFields !== '')
      return {
        problem: `${path} differs from the expected definition in ${differingFields}`,
        fix: CUSTODIAN_TOKEN_SETUP_HINT,
      };
  }
  return isAllowed
    ? undefined
    : { problem: `the ceremony's token lacks the policy ${REMOTE_CEREMONY_POLICY}`, fix: CUSTODIAN_TOKEN_SETUP_HINT };
}

function listDifferences(expected: object, actual: Readonly<Record<string, unknown>>): readonly string[] {
  return Object.entries(expected).flatMap(([key, value]) => {
    // An empty list is read back as null.
    const isSame = fieldMatchesReadBack(key, value, { ...actual, [key]: actual[key] ?? [] });
    return isSame ? [] : [key];
  });
}
