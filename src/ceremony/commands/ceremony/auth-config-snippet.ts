import type { AuthSettings } from '../../../config/auth-methods.ts';
import { renderYaml } from '../../../core/documents/yaml.ts';
import { buildYamlSnippet, type YamlSnippet } from '../../../core/documents/yaml-snippet.ts';

/** The snippet that gives `cluster` this login in an existing quorate.yaml. */
export function buildAuthConfigSnippet(file: string, text: string, cluster: string, auth: AuthSettings): YamlSnippet {
  return buildYamlSnippet(file, text, ['clusters', cluster], 'auth', auth);
}

/** A whole quorate.yaml for a server that only the environment names. The environment's CA still applies to it. */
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
