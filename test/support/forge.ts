import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const INSTALLED = fileURLToPath(new URL('../../.setup/forge/', import.meta.url));

/**
 * A program that `bin/setup --extended` installed from conda-forge, by the file of test/forge that lists it; undefined where
 * there was no micromamba: for `describe.skipIf`.
 */
export function forged(list: string, program: string): string | undefined {
  const path = `${INSTALLED}${list}/bin/${program}`;
  return existsSync(path) ? path : undefined;
}
