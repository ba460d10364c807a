import type { AuthSettings } from '../../../config/auth-methods.ts';
import type { CeremonyAppRole } from '../../adopt-existing-cluster/ceremony-prerequisites.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { isQuorateError } from '../../../core/errors.ts';
import { getResponseData } from '../../../vault/responses/parse.ts';
import type { AdministratorSession } from './select-cluster.ts';

/** The ceremony AppRole credentials in quorate.yaml, which the cluster rejects and adopt can recreate. */
export interface AppRoleWithRejectedCredentials {
  /** The role ID to reuse, so that no copy of quorate.yaml has to change. */
  readonly roleId: string;
  readonly secretIdFile: string;
}

/**
 * Detects that the ceremony AppRole was deleted or its secret ID is gone. Other credentials are left for their owner to
 * fix.
 * @throws QuorateError if the servers do not respond.
 */
export async function findAppRoleWithRejectedCredentials(
  context: CommandContext,
  { session, limited }: AdministratorSession,
  auth: AuthSettings | undefined,
  { mount, path }: CeremonyAppRole,
): Promise<AppRoleWithRejectedCredentials | undefined> {
  if (limited || auth?.method !== 'approle' || auth.mount !== mount) return undefined;
  const { 'role-id': roleId, 'secret-id-file': secretIdFile } = auth;
  // A wrapped secret ID can be unwrapped only once, so testing it would consume it.
  if (secretIdFile === undefined) return undefined;
  try {
    await context.login(session.peer, auth);
    return undefined;
  } catch (error) {
    if (!isQuorateError(error) || !['denied', 'file-missing'].includes(error.code)) throw error;
  }
  const { signal, output } = context;
  const response = await session.inNamespace('').request('GET', `${path}/role-id`, undefined, { signal });
  const { role_id: actualRoleId } = getResponseData(response);
  if (response.status === 200 && actualRoleId !== roleId) {
    output.warn('the cluster rejects the role-id in quorate.yaml. The ceremony role has this role ID:');
    output.say(`  ${String(actualRoleId)}`);
    output.say('Put that role ID in quorate.yaml and run the command again, unless you use a custom role.');
    return undefined;
  }
  output.warn('the cluster rejects the ceremony AppRole credentials in quorate.yaml; they must be replaced');
  return { roleId, secretIdFile };
}
