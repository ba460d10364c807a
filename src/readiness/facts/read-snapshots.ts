import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import type { StorageLocation } from '../../config/storage-location.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import { loadSnapshot } from '../../ceremony/snapshot/load.ts';
import { MANIFEST_SUFFIX, readSnapshotManifest } from '../../ceremony/snapshot/manifest.ts';
import { attemptRead } from './attempt.ts';
import { isUnreadable, type ListedSnapshot, type SnapshotFolder } from './facts.ts';

/** Lists a cluster's snapshots in a folder by their manifests, and verifies the newest one's checksums. */
export async function readSnapshotFolder(cluster: string, location: StorageLocation): Promise<SnapshotFolder> {
  const saved = await attemptRead(() => listSnapshots(cluster, location.folder));
  if (isUnreadable(saved)) return { ...location, saved: [], newest: saved };
  const [first] = saved;
  const newest =
    first && (await attemptRead(async () => ({ ...first, hsmTokens: (await loadSnapshot(first.path)).hsmTokens })));
  return { ...location, saved, newest };
}

async function listSnapshots(cluster: string, folder: string): Promise<readonly ListedSnapshot[]> {
  const names = new Set(
    await readdir(folder).catch((error: unknown) => {
      throw toFileError(folder, error);
    }),
  );
  const saved: ListedSnapshot[] = [];
  for (const name of names) {
    if (!names.has(`${name}${MANIFEST_SUFFIX}`)) continue;
    const path = join(folder, name);
    const manifest = await attemptRead(() => readSnapshotManifest(path));
    if (!isUnreadable(manifest) && manifest?.cluster === cluster) saved.push({ path, manifest });
  }
  return saved.toSorted(
    ({ manifest: one }, { manifest: other }) =>
      Date.parse(other.taken) - Date.parse(one.taken) || other['raft-index'] - one['raft-index'],
  );
}
