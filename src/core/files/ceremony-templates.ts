import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { PACKAGE_FOLDER } from '../package-info.ts';
import { QuorateError } from '../errors.ts';
import { readTextFile } from './files.ts';

/**
 * Reads the bundled script template for a ceremony kind.
 * @throws QuorateError `file-missing` if it is not installed.
 */
export async function readCeremonyTemplate(kind: string): Promise<{ readonly text: string; readonly file: string }> {
  const file = join(PACKAGE_FOLDER, 'ceremonies', `${kind}.yaml`);
  if (!existsSync(file)) {
    throw new QuorateError(
      'file-missing',
      `the template for the ${kind} ceremony script is missing from this installation`,
      {
        hint: 'Reinstall quorate.',
      },
    );
  }
  return { text: await readTextFile(file), file };
}
