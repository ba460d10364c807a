import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { RUN_MARK } from './run-mark.ts';
import { INSTALLED } from '../servers.ts';
import { FLAVOUR, serverBinary } from './server.ts';

/**
 * A kept cluster's servers run on by themselves, and quorate passes nothing on to them: this wrapper gives them the mark of
 * the run. @returns the variable that names it.
 */
export async function markedServer(folder: string): Promise<Readonly<Record<string, string>>> {
  const path = join(folder, 'marked-server');
  const marks = Object.entries(RUN_MARK).map(([name, value]) => `${name}='${value}' `);
  await writeFile(path, `#!/bin/sh\n${marks.join('')}exec '${await serverBinary()}' "$@"\n`, { mode: 0o700 });
  return { [INSTALLED[FLAVOUR].variable]: path };
}
