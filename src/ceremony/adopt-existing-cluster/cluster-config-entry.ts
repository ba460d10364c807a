import { omitUndefined } from '../../core/omit-undefined.ts';
import type { AuthSettings } from '../../config/auth-methods.ts';
import { type ClusterConfig, configSchema } from '../../config/config.ts';
import { parseYamlDocument, renderYaml } from '../../core/documents/yaml.ts';
import { appendYaml, hasYamlEntry } from '../../core/documents/edit-yaml.ts';
import type { LocatedPeer } from './locate-peers.ts';
import { addSchemaComment } from '../../core/documents/editor-schema-link.ts';

/** A cluster entry to write to quorate.yaml. File paths are relative to quorate.yaml. */
export interface ClusterConfigEntry {
  readonly name: string;
  /** The peers to add. For an existing entry, only those that it lacks. */
  readonly peers: readonly LocatedPeer[];
  readonly connection: Pick<ClusterConfig, 'kubernetes' | 'ca' | 'client-certificate' | 'client-key'>;
  readonly clusterId: string;
  readonly roster: string;
  readonly auth?: AuthSettings;
}

const CONFIG_HEADER_COMMENT = `The clusters that quorate manages. This file has no secrets: keep it with your configuration.
quorate status      shows every peer`;

/**
 * Returns the text of quorate.yaml with the cluster added. Existing text is preserved: only missing peers and settings
 * are added.
 * @param text undefined if the file does not exist yet.
 * @throws QuorateError `document-invalid` if quorate could not read the new text.
 */
export function addClusterToConfig(text: string | undefined, entry: ClusterConfigEntry): string {
  const changed = appendCluster(text, entry);
  parseYamlDocument(changed, configSchema, { file: 'quorate.yaml, with the cluster added,' });
  return changed;
}

function appendCluster(text: string | undefined, entry: ClusterConfigEntry): string {
  const { name, peers, connection, clusterId, roster, auth } = entry;
  const peerEntries = peers.map((peer) => omitUndefined(peer));
  const settings = omitUndefined({ 'cluster-id': clusterId, roster, auth });
  const peerSettings = connection.kubernetes === undefined ? { peers: peerEntries } : {};
  const clusterEntry = { [name]: { ...peerSettings, ...omitUndefined(connection), ...settings } };
  if (text === undefined)
    return addSchemaComment(renderYaml({ clusters: clusterEntry }, { comment: CONFIG_HEADER_COMMENT }), 'quorate');
  if (!hasYamlEntry(text, ['clusters', name])) return appendYaml(text, ['clusters'], clusterEntry);
  const textWithPeers = peerEntries.length === 0 ? text : appendYaml(text, ['clusters', name, 'peers'], peerEntries);
  const missingSettings = Object.entries(settings).filter(([key]) => !hasYamlEntry(text, ['clusters', name, key]));
  return missingSettings.length === 0
    ? textWithPeers
    : appendYaml(textWithPeers, ['clusters', name], Object.fromEntries(missingSettings));
}
