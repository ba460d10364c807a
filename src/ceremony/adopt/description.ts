import { defined } from '../../core/defined.ts';
import type { AuthSettings } from '../../config/logins.ts';
import type { ClusterConfig } from '../../config/config.ts';
import { renderYaml } from '../../core/documents/document.ts';
import { appendYaml, hasEntry } from '../../core/documents/append.ts';
import type { Located } from './locate.ts';
import { addSchemaComment } from '../../core/documents/schema-comment.ts';

/** A cluster as quorate.yaml is to describe it. Files are relative to quorate.yaml. */
export interface Description {
  readonly name: string;
  /** Where the file describes the cluster already: only those that it lacks. */
  readonly peers: readonly Located[];
  readonly connection: Pick<ClusterConfig, 'kubernetes' | 'ca' | 'client-certificate' | 'client-key'>;
  readonly clusterId: string;
  readonly roster: string;
  readonly auth?: AuthSettings;
}

const ABOUT = `The clusters that quorate manages. This file has no secrets: keep it with your configuration.
quorate status      shows every peer`;

/**
 * The text of quorate.yaml with this cluster in it. What is there stays as it was written: only peers and settings that
 * are missing are added.
 * @param text undefined where there is no file yet.
 */
export function describeCluster(text: string | undefined, description: Description): string {
  const { name, peers, connection, clusterId, roster, auth } = description;
  const listed = peers.map((peer) => defined(peer));
  const settings = defined({ 'cluster-id': clusterId, roster, auth });
  const located = connection.kubernetes === undefined ? { peers: listed } : {};
  const whole = { [name]: { ...located, ...defined(connection), ...settings } };
  if (text === undefined) return addSchemaComment(renderYaml({ clusters: whole }, { comment: ABOUT }), 'quorate');
  if (!hasEntry(text, ['clusters', name])) return appendYaml(text, ['clusters'], whole);
  const more = listed.length === 0 ? text : appendYaml(text, ['clusters', name, 'peers'], listed);
  const missing = Object.entries(settings).filter(([key]) => !hasEntry(text, ['clusters', name, key]));
  return missing.length === 0 ? more : appendYaml(more, ['clusters', name], Object.fromEntries(missing));
}
