import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { endpointPath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { ResponseFields } from '../../vault/responses/parse.ts';
import { getAuthRolePath } from '../../vault/setup/auth-roles.ts';
import { diffResource, type ResourceChange } from '../../vault/setup/diff.ts';
import { createVaultResource, type PolicyRule, renderPolicyHcl } from '../../vault/setup/resource.ts';

/** The AppRole role that saves snapshots. Its policy has the same name. */
export interface BackupRole {
  readonly mount: string;
  readonly name: string;
}

/** Marks a policy as this setup's. Existing policies are recognised by this line, so never change it. */
const POLICY_MARKER = '# Managed by quorate snapshot setup.\n';
/** Longer than a download may take. `snapshot save` revokes the token when it finishes. */
const TOKEN_TTL_SECONDS = 2 * 3600;

const POLICY_RULES: readonly PolicyRule[] = [
  [endpointPath('downloadSnapshot'), 'read'],
  [endpointPath('audits'), 'read', 'sudo'],
  [endpointPath('readPluginCatalog'), 'read'],
  [`${endpointPath('readPluginCatalog')}/*`, 'read', 'sudo'],
  [endpointPath('tokenRevokeSelf'), 'update'],
];

export const getBackupRolePath = (role: BackupRole): string => getAuthRolePath({ method: 'approle', ...role });

/**
 * Compares the role, its policy and its auth method with the server. Networks and SecretID limits are not compared, so
 * that operators can restrict the role further.
 * @throws QuorateError `preflight-failed` if one of the three names is in use for something else; as `diffResource`.
 */
export async function planBackupRole(
  session: PeerSession,
  role: BackupRole,
  signal: AbortSignal,
): Promise<readonly ResourceChange[]> {
  const mount = { kind: 'mount', path: `sys/auth/${role.mount}`, data: { type: 'approle' } } as const;
  const mountChange = await diffResource(session, mount, signal).catch((error: unknown) => {
    if (!isQuorateError(error, 'preflight-failed')) throw error;
    throw new QuorateError('preflight-failed', `the auth method at ${role.mount}/ is not AppRole`, {
      hint: 'Nothing was changed. Choose another path with --mount.',
    });
  });
  const policy = createVaultResource(endpointPath('readAclPolicy', { name: role.name }), {
    policy: `${POLICY_MARKER}${renderPolicyHcl(POLICY_RULES)}`,
  });
  const appRole = createVaultResource(getBackupRolePath(role), {
    token_policies: [role.name],
    token_no_default_policy: true,
    token_ttl: TOKEN_TTL_SECONDS,
    token_max_ttl: TOKEN_TTL_SECONDS,
    bind_secret_id: true,
  });
  const livePolicy = (await session.read(policy.path, { signal })) as ResponseFields | null;
  if (livePolicy !== null && !String(livePolicy['policy']).startsWith(POLICY_MARKER)) throw nameTakenError(policy.path);
  const [policyChange, roleChange] = [
    await diffResource(session, policy, signal),
    await diffResource(session, appRole, signal),
  ];
  // A role has no field for a marker, so a role with other settings is recognised by its marked policy.
  if (roleChange.state === 'changed') {
    const liveRole = (await session.read(appRole.path, { signal })) as ResponseFields | null;
    const hasMarkedPolicy = livePolicy !== null && [liveRole?.['token_policies']].flat().includes(role.name);
    if (!hasMarkedPolicy) throw nameTakenError(appRole.path);
  }
  return [mountChange, policyChange, roleChange];
}

function nameTakenError(path: string): QuorateError {
  return new QuorateError('preflight-failed', `${path} exists, and is not managed by quorate snapshot setup`, {
    hint: 'Nothing was changed. Choose another name with --role.',
  });
}
