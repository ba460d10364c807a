import type { CommandContext } from '../../../cli/command-context.ts';
import type { AuthSettings } from '../../../config/auth-methods.ts';
import { wrapLines } from '../../../core/text-layout.ts';
import { getResponseData } from '../../../vault/responses/parse.ts';
import type { VaultResource } from '../../../vault/setup/resource.ts';
import type { CeremonyPrerequisites } from '../../adopt-existing-cluster/ceremony-prerequisites.ts';
import {
  REMOTE_CEREMONY_POLICY,
  buildCustodianTokenRoleAndPolicyRequests,
} from '../../../ceremony-protocol/tickets/custodian-token-role.ts';
import { askWhetherCustodiansAreRemote } from '../remote-custodians-option.ts';
import type { AdministratorSession } from './select-cluster.ts';
import { CEREMONY_LOCK_LOCATION } from '../../../ceremony-protocol/cluster/ceremony-lock-location.ts';

interface RemoteOptions {
  readonly needs: CeremonyPrerequisites;
  /** The value of `--remote-custodians`. */
  readonly answer: string | undefined;
  readonly mayAsk: boolean;
  readonly makesLogin: boolean;
  /** The ceremony credentials configured in quorate.yaml. */
  readonly auth: AuthSettings | undefined;
}

interface TicketPrerequisites {
  readonly needs: CeremonyPrerequisites;
  /** Lines that list the remaining manual steps. */
  readonly advice: readonly string[];
}

/** Adds the ticket role to the prerequisites, if requested. Never removes the ticket policy from a ceremony role. */
export async function addCustodianTokenPrerequisites(
  context: CommandContext,
  { session }: AdministratorSession,
  { needs, answer, mayAsk, makesLogin, auth }: RemoteOptions,
): Promise<TicketPrerequisites> {
  if (answer !== 'yes' && !mayAsk && !makesLogin) return { needs, advice: [] };
  // A denied read is reported later, with all capabilities that the administrator lacks.
  const read = async (path: string): Promise<Readonly<Record<string, unknown>>> => {
    const response = await session.inNamespace('').request('GET', path, undefined, { signal: context.signal });
    return response.status === 200 ? getResponseData(response) : {};
  };
  const { path, mount } = needs.role;
  const currentPolicies = listPolicies(await read(path));
  const hasPolicy = currentPolicies.includes(REMOTE_CEREMONY_POLICY);
  const isRequested = (await askWhetherCustodiansAreRemote(context, answer, mayAsk && !hasPolicy)) === true;
  if (!isRequested && !hasPolicy) return { needs, advice: [] };
  const login = needs.login.map((one) => (one.path === path ? withRemotePolicy(one) : one));
  if (!isRequested) return { needs: { ...needs, login }, advice: [] };

  const isCeremonyRole =
    !makesLogin &&
    auth?.method === 'approle' &&
    auth.mount === mount &&
    (await read(`${path}/role-id`))['role_id'] === auth['role-id'];
  const common: readonly VaultResource[] = [
    ...needs.common,
    ...buildCustodianTokenRoleAndPolicyRequests(CEREMONY_LOCK_LOCATION.mount).map((one): VaultResource => ({
      kind: 'plain',
      ...one,
    })),
    ...(isCeremonyRole && currentPolicies.length > 0
      ? [withRemotePolicy({ kind: 'plain', path, data: { token_policies: currentPolicies } })]
      : []),
  ];
  const isAttached = makesLogin || (isCeremonyRole && currentPolicies.length > 0);
  const advice = [
    ...(isAttached ? [] : [`Attach the policy ${REMOTE_CEREMONY_POLICY} to the role or user that runs ceremonies.`]),
    'Remote custodians enroll with --ssh-key and --pgp-key. Keep their OpenPGP public keys in keys/ beside quorate.yaml.',
  ];
  return { needs: { ...needs, common, login }, advice: ['', ...advice.flatMap((line) => wrapLines(line, 80, ''))] };
}

function listPolicies(role: Readonly<Record<string, unknown>>): readonly string[] {
  const policies = role['token_policies'];
  return Array.isArray(policies) ? policies.map(String) : [];
}

function withRemotePolicy(role: VaultResource): VaultResource {
  const policies = [...new Set([...listPolicies(role.data), REMOTE_CEREMONY_POLICY])];
  return { ...role, data: { ...role.data, token_policies: policies } };
}
