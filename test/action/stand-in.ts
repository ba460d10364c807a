import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { temporaryFolder } from '../support/cluster.ts';
import { MAIN } from '../support/quorate.ts';

/** Returns a new folder for the PATH, in which `quorate` is this shell script. By default it starts the real one. */
export async function createQuorateFolder(script = `exec "${process.execPath}" -- "${MAIN}" "$@"`): Promise<string> {
  const folder = await temporaryFolder();
  await writeFile(join(folder, 'quorate'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  return folder;
}
