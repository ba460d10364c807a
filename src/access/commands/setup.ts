import { resolve } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import { clusterOptions, loginOption } from '../../cli/cluster-options.ts';
import { renderChange } from '../../cli/confirm-setup-changes.ts';
import { defineCommand } from '../../cli/command.ts';
import { logInToCluster } from '../../cli/log-in.ts';
import {
  findStaleResourcesOrWarn,
  applyVaultSetupFile,
  type ServerSetupPlan,
} from '../../cli/apply-vault-setup-file.ts';
import { readPath } from '../../vault/api/node-vault-commands.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { diffResources } from '../../vault/setup/diff.ts';
import { recordPlannedVaultChanges } from '../../cli/record-planned-vault-changes.ts';
import { planCertAuthRoles } from '../cert-auth-roles.ts';
import { planSecretsEngineChanges } from '../engines/plan-engine-changes.ts';
import { buildMountSettings } from '../engines/unmanaged-and-obsolete-engines.ts';
import { findInvalidKvPolicyPaths } from '../invalid-kv-policy-paths.ts';
import { findObsoleteAuthRolesAndPolicies, assertNoUnmanagedRoleChanges } from '../unmanaged-and-obsolete-roles.ts';
import { type SupportedVaultFeatures, buildAuthRoleAndPolicyResources } from '../build-auth-roles-and-policies.ts';
import { type AccessSetupFile, loadAccessSetupFile } from '../setup-file-schema.ts';
import { isVersionOlderThan } from '../../vault/cluster/server-product.ts';
import type { SealStatus } from '../../vault/cluster/peer.ts';
import { QuorateError } from '../../core/errors.ts';

/** `quorate access setup FILE`: creates the roles and CAs of a reviewed file, or reports drift. */
export const command = defineCommand({
  arguments: [{ name: 'FILE', description: 'the setup file: roles, their capabilities and networks, and CAs' }],
  options: {
    'check': { description: 'only compare; exit 5 if the server differs from the file' },
    'yes': { description: 'apply the changes without asking' },
    'take-over': { description: 'also modify existing roles that were not created from this file' },
    ...clusterOptions,
    ...loginOption,
  },
  examples: [
    {
      command: 'quorate access setup build.yaml',
      text: 'shows the planned changes, asks for confirmation, and applies them',
    },
    {
      command: 'quorate access setup build.yaml --check',
      text: 'for a nightly job: exit 5 if the server has drifted from the file',
    },
  ],
  async run(context, values, [file = '']) {
    const loaded = await loadAccessSetupFile(resolve(context.cwd, file));
    const { setup } = loaded;
    const { session } = await logInToCluster(context, values, { unchecked: true });
    const { signal } = context;
    const server = await session.peer.sealStatus({ signal });
    const { flavour } = server;
    const resources = buildAuthRoleAndPolicyResources(
      loaded,
      await detectServerFeatures(context, session, setup, server),
    );
    const engines = await planSecretsEngineChanges(session, loaded, {
      flavour,
      tell: (mount, publicKey) => {
        context.output.say(`SSH CA public key of ${mount}, for TrustedUserCAKeys on your servers:\n${publicKey}`);
      },
      signal,
    });
    const ready = engines.waiting.length === 0;
    const certificates = await planCertAuthRoles(session, setup, { flavour, ready, signal });
    const changes = [...(await diffResources(session, resources, signal)), ...engines.changes, ...certificates.changes];
    if (values['take-over'] !== true) {
      try {
        await assertNoUnmanagedRoleChanges(session, setup, changes, signal);
      } catch (error) {
        const changed = changes.filter(({ state }) => state === 'changed');
        for (const line of changed.flatMap((one) => renderChange(context, one))) context.output.say(line);
        throw error;
      }
    }
    for (const { role, text } of await findInvalidKvPolicyPaths(session, setup, setup.roles, signal)) {
      context.output.warn(`role ${role} grants access to ${text}`);
    }
    const stale = await findStaleResourcesOrWarn(context, 'roles', () =>
      findObsoleteAuthRolesAndPolicies(session, setup, signal),
    );
    const target: ServerSetupPlan = {
      session,
      changes,
      leftovers: stale.found,
      announce: (paths) => recordPlannedVaultChanges(context, session, 'quorate access setup', paths),
      also: (resource) => {
        const data = buildMountSettings(setup, resource);
        return data === undefined ? undefined : { data, again: false };
      },
    };
    return await applyVaultSetupFile(context, {
      targets: [target],
      uncheckedKinds: stale.uncheckedKinds,
      waiting: [...engines.waiting, ...certificates.waiting],
      check: values.check === true,
      yes: values.yes === true,
    });
  },
});

/** The oldest Vault on which rate limits for a role of the cert and jwt methods were seen to hold; on 1.14.0 neither does. */
const ROLE_QUOTAS_SINCE = '1.21';

/** Detects the server's features, and reports settings in the file that the server does not support. */
async function detectServerFeatures(
  context: CommandContext,
  session: PeerSession,
  setup: AccessSetupFile,
  server: SealStatus,
): Promise<SupportedVaultFeatures> {
  const { signal, output } = context;
  const defaultPolicy = (await session.read(readPath('readAclPolicy', { name: 'default' }), { signal })) as
    | object
    | null;
  const checksPolicies = defaultPolicy !== null && 'cas_required' in defaultPolicy;
  if (!checksPolicies && setup['check-and-set'].policies) {
    output.warn(
      'this server does not support check-and-set for policies: any token with write access can overwrite them',
    );
  }
  const { flavour, version } = server;
  const listRateLimitedRoles = (method: string): string =>
    setup.roles
      .flatMap((one) => (one.method === method && one['logins-per-minute'] !== undefined ? [one.name] : []))
      .join(', ');
  const isCurrentVault = flavour === 'vault' && !isVersionOlderThan(version, ROLE_QUOTAS_SINCE);
  if (listRateLimitedRoles('jwt') !== '' && !isCurrentVault) {
    throw new QuorateError(
      'document-invalid',
      `this server supports logins-per-minute only for approle and cert roles, not for ${listRateLimitedRoles('jwt')}`,
      {
        hint: `Remove the setting: a rate limit on a jwt role crashes the request. It works on Vault ${ROLE_QUOTAS_SINCE} or later.`,
      },
    );
  }
  const limitsCertificates = flavour === 'openbao' || isCurrentVault;
  if (listRateLimitedRoles('cert') !== '' && !limitsCertificates) {
    output.warn(
      `no rate limit set for ${listRateLimitedRoles('cert')}: Vault before ${ROLE_QUOTAS_SINCE} is not known to enforce one for cert roles`,
    );
  } else if (listRateLimitedRoles('cert') !== '' && flavour === 'vault' && version === '') {
    output.warn(
      `the server hides its version: the rate limit for ${listRateLimitedRoles('cert')} is known to work only on Vault ${ROLE_QUOTAS_SINCE} or later`,
    );
  }
  return { checksPolicies, limitsCertificates, limitsLifetimes: flavour === 'openbao' };
}
