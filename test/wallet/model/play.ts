import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Options } from './history.ts';
import type { Summary } from './main.ts';

/** Plays the histories with the seeds from `first` on. A failure names its seed, with which main.ts plays it again. */
export async function playHistories(first: number, count: number, { backups, losses }: Options): Promise<Summary> {
  const flags = [...(backups ? ['backups'] : []), ...(losses ? ['losses'] : [])];
  const args = [join(import.meta.dirname, 'main.ts'), String(first), String(count), ...flags];
  const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: 1 << 28 });
  return JSON.parse(stdout) as Summary;
}
