import { basename } from 'node:path';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { inspectSnapshot, readChunks, type SnapshotFacts } from './inspect.ts';
import { type Manifest, MANIFEST_SUFFIX, readManifest } from './manifest.ts';

/** A snapshot file whose checksums were verified. */
export interface SnapshotFile extends SnapshotFacts {
  readonly path: string;
  /** Undefined for a snapshot that another tool saved. */
  readonly manifest: Manifest | undefined;
}

/**
 * Reads a snapshot to its end, and compares it with its manifest, where it has one.
 * @throws QuorateError `snapshot-invalid`, `file-missing`, `file-invalid`.
 */
export async function loadSnapshot(path: string): Promise<SnapshotFile> {
  if (path.endsWith(MANIFEST_SUFFIX)) {
    throw new QuorateError('file-invalid', `${path} is a manifest, not a snapshot`, {
      hint: `Pass the snapshot file instead: ${basename(path, MANIFEST_SUFFIX)}`,
    });
  }
  const without = `To use the snapshot without its manifest, move ${basename(path)}${MANIFEST_SUFFIX} away.`;
  const manifest = await readManifest(path).catch((error: unknown) => {
    if (!isQuorateError(error, 'document-invalid')) throw error;
    throw new QuorateError('snapshot-invalid', `the manifest of ${path} is corrupt`, {
      faults: error.faults,
      hint: without,
    });
  });
  const facts = await inspectSnapshot(readChunks(path), path);
  if (manifest === undefined) return { ...facts, path, manifest };
  if (manifest.digest !== facts.digest) {
    throw new QuorateError('snapshot-invalid', `${path} is not the snapshot that its manifest describes`, {
      hint: `Its SHA-256 differs. Find out which file was replaced. ${without}`,
    });
  }
  return { ...facts, path, manifest, flavour: manifest.server, version: manifest.version || facts.version };
}
