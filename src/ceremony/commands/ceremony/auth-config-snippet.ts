import type { AuthSettings } from '../../../config/auth-methods.ts';
import { renderYaml } from '../../../core/documents/yaml.ts';
import { buildYamlSnippet, type YamlSnippet } from '../../../core/documents/yaml-snippet.ts';

/** Builds the snippet that sets `auth` for `cluster` in an existing quorate.yaml. */
export function buildAuthConfigSnippet(file: string, text: string, cluster: string, auth: AuthSettings): YamlSnippet {
  return buildYamlSnippet(file, text, ['clusters', cluster], 'auth', auth);
}

/** Builds a complete quorate.yaml for a server named only by the environment. The environment's CA still applies. */
export function buildNewQuorateYamlSnippet(
  file: string,
  cluster: string,
  addresses: readonly string[],
  auth: AuthSettings,
): YamlSnippet {
  const peers = addresses.map((address, index) => ({ name: `peer-${index + 1}`, address }));
  const lines = renderYaml({ clusters: { [cluster]: { peers, auth } } })
    .trimEnd()
    .split('\n');
  return { instruction: `save this as ${file}`, lines };
}
