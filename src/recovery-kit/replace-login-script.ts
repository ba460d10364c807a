import type { Config } from '../config/config.ts';
import { renderYaml } from '../core/documents/yaml.ts';

/**
 * Renders the root-token script that replaces the SecretID of a cluster's ceremony login.
 * @param secretIdFile the path for the new SecretID. Default: the absolute path from quorate.yaml.
 * @returns undefined unless the cluster's auth method is AppRole with a `secret-id-file`.
 */
export function renderReplaceCeremonyLoginScript(
  config: Config,
  clusterName: string,
  secretIdFile?: string,
): string | undefined {
  const auth = config.clusters[clusterName]?.auth;
  if (auth?.method !== 'approle' || auth['secret-id-file'] === undefined) return undefined;
  const action = {
    'action': 'replace-secret-id',
    'path': `auth/${auth.mount}`,
    'role-id': auth['role-id'],
    'secret-id-file': secretIdFile ?? auth['secret-id-file'],
  };
  const comment = [
    'Gives the ceremony login a new SecretID, destroys all its other SecretIDs,',
    'and revokes their tokens. To sign the record, add yourself first:',
    '  administrator: { name: Your Name }',
  ].join('\n');
  const title = `Replacement of the ceremony login of ${clusterName}`;
  return renderYaml({ ceremony: 'root-token', title, cluster: clusterName, plan: [action] }, { comment });
}

export const getKitScriptPath = (cluster: string): string => `scripts/replace-login-${cluster}.yaml`;
