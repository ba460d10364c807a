import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Summary } from './main.ts';
import type { Options } from './outcome.ts';

/** Plays the histories with the seeds from `first` on. A failure names its seed, with which main.ts plays it again. */
export async function playHistories(first: number, count: number, { kind, ...switches }: Options): Promise<Summary> {
  const flags = [kind ?? [], Object.entries(switches).flatMap(([name, isOn]) => (isOn ? [name] : []))].flat();
  const args = [join(import.meta.dirname, 'main.ts'), String(first), String(count), ...flags];
  const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: 1 << 28 });
  return JSON.parse(stdout) as Summary;
}
