import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { MANIFEST_SUFFIX, readSnapshotManifest, type SnapshotManifest } from '../ceremony/snapshot/manifest.ts';
import { rethrowUnexpected } from '../core/errors.ts';

/** The manifests' folder in a kit. */
export const MANIFESTS_FOLDER = 'manifests';

export interface FoundManifest {
  /** The snapshot's file name. */
  readonly name: string;
  readonly manifest: SnapshotManifest;
}

/** Returns the newest readable manifest that `quorate snapshot save` wrote to `folder` for this cluster. */
export async function findNewestManifest(
  folder: string,
  cluster: string,
  clusterId: string | undefined,
): Promise<FoundManifest | undefined> {
  const stems = (await readdir(folder).catch(() => []))
    .flatMap((name) => /^(.+)\.snap\.manifest\.yaml$/.exec(name)?.[1] ?? [])
    .filter((stem) => stem.startsWith(cluster) && /^-\d{8}T\d{6}Z(?:-\d+)?$/.test(stem.slice(cluster.length)))
    .sort((one, other) => other.localeCompare(one, 'en', { numeric: true }));
  for (const name of stems.map((stem) => `${stem}.snap`)) {
    const manifest = await readSnapshotManifest(join(folder, name)).catch(rethrowUnexpected);
    if (manifest?.cluster !== cluster) continue;
    if (clusterId === undefined || (manifest['cluster-id'] ?? clusterId) === clusterId) return { name, manifest };
  }
  return undefined;
}

export const getKitManifestPath = ({ name }: FoundManifest): string => `${MANIFESTS_FOLDER}/${name}${MANIFEST_SUFFIX}`;
