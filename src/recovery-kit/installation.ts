import { dirname, join } from 'node:path';
import type { Roster } from '../ceremony-protocol/roster/schema.ts';
import type { ClusterConfig, Config } from '../config/config.ts';
import { type QuorateError, rethrowUnexpected } from '../core/errors.ts';
import { findNewestManifest, type FoundManifest, MANIFESTS_FOLDER } from './newest-manifest.ts';
import { createPortableConfig, type PortableConfig, type SourceFile } from './portable-config.ts';
import { findPgpPublicKeys, type PublicFile, readPublicFile } from './public-files.ts';

export interface InstalledCluster {
  readonly name: string;
  readonly config: ClusterConfig;
  /** The newest manifest of each snapshot folder that has one, newest first. */
  readonly manifests: readonly (FoundManifest & { readonly folder: string })[];
}

/** Everything on this machine that a kit is written from, and compared with. */
export interface Installation {
  readonly config: Config;
  readonly portable: PortableConfig;
  readonly clusters: readonly InstalledCluster[];
  readonly files: readonly (SourceFile & PublicFile)[];
  readonly unreadable: readonly (SourceFile & { readonly error: QuorateError })[];
  /** By cluster or namespace. */
  readonly rosters: ReadonlyMap<string, Roster>;
  /** The armoured OpenPGP keys of the rosters' holders that were found, by fingerprint. */
  readonly keys: ReadonlyMap<string, string>;
}

/**
 * Reads quorate.yaml's files. Contacts no server.
 * @param previousKit supplies the custodians' keys and the manifests that are no longer on this machine.
 */
export async function readInstallation(config: Config, previousKit?: string): Promise<Installation> {
  const portable = createPortableConfig(config);
  const files: (SourceFile & PublicFile)[] = [];
  const unreadable: (SourceFile & { readonly error: QuorateError })[] = [];
  for (const file of portable.files) {
    try {
      files.push({ ...file, ...(await readPublicFile(file)) });
    } catch (error) {
      rethrowUnexpected(error);
      unreadable.push({ ...file, error });
    }
  }
  const rosters = new Map(files.flatMap(({ target = '', roster }) => (roster ? [[target, roster] as const] : [])));
  const fingerprints = new Set([...rosters.values()].flatMap(({ shares }) => shares.flatMap(({ pgp }) => pgp ?? [])));
  const rosterFolders = files.flatMap(({ kind, source }) => (kind === 'roster' ? [dirname(source)] : []));
  const keyFolders = [config.folder, ...rosterFolders, ...(previousKit === undefined ? [] : [previousKit])];
  const found = fingerprints.size === 0 ? [] : await findPgpPublicKeys(keyFolders.map((one) => join(one, 'keys')));
  const keys = new Map([...found].filter(([fingerprint]) => fingerprints.has(fingerprint)));
  const clusters = await Promise.all(
    Object.entries(config.clusters).map(([name, cluster]) =>
      readCluster(name, cluster, rosters.get(name), previousKit),
    ),
  );
  return { config, portable, clusters, files, unreadable, rosters, keys };
}

async function readCluster(
  name: string,
  config: ClusterConfig,
  roster: Roster | undefined,
  previousKit: string | undefined,
): Promise<InstalledCluster> {
  const manifests: InstalledCluster['manifests'][number][] = [];
  const search = async (folder: string): Promise<void> => {
    const found = await findNewestManifest(folder, name, config['cluster-id'] ?? roster?.['cluster-id']);
    if (found !== undefined) manifests.push({ ...found, folder });
  };
  const folders = (config.snapshots ?? []).map(({ folder }) => folder);
  for (const folder of folders) await search(folder);
  if (folders.length > 0 && manifests.length === 0 && previousKit !== undefined)
    await search(join(previousKit, MANIFESTS_FOLDER));
  manifests.sort((one, other) => Date.parse(other.manifest.taken) - Date.parse(one.manifest.taken));
  return { name, config, manifests };
}
