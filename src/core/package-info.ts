import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Replaced by the bundler with package.json's version; undefined when quorate runs from source. */
declare const QUORATE_VERSION: string | undefined;

/** The root of the running package or checkout: two levels above both src/core and dist/chunks. */
export const PACKAGE_FOLDER = join(import.meta.dirname, '..', '..');

/** The version of quorate, as in package.json. */
export const version: string = typeof QUORATE_VERSION === 'string' ? QUORATE_VERSION : readPackageVersion();

/**
 * Returns the identifier of the running build: the hexadecimal SHA-256 of dist/SHA256SUMS, which lists every file of
 * the bundle for `sha256sum -c`. Returns `source` when running from source or if the list is missing. Reads a file, so
 * call it only where the hash is recorded or shown.
 */
export function readBuildHash(): string {
  if (typeof QUORATE_VERSION !== 'string') return 'source';
  // Loaded lazily, because most callers need only the version.
  const { createHash } = process.getBuiltinModule('node:crypto');
  try {
    return createHash('sha256')
      .update(readFileSync(join(PACKAGE_FOLDER, 'dist', 'SHA256SUMS')))
      .digest('hex');
  } catch {
    return 'source';
  }
}

function readPackageVersion(): string {
  const text = readFileSync(join(PACKAGE_FOLDER, 'package.json'), 'utf8');
  return (JSON.parse(text) as { version: string }).version;
}
