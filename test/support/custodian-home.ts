import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { atEnd } from './at-end.ts';

const folder = join(tmpdir(), `quorate-custodian-${process.pid}`);

atEnd(() => rm(folder, { recursive: true, force: true }));

/** Keeps a command away from the developer's own custodian key and shares, unless the test gives it another home. */
export function isolateCustodian(env: Readonly<Record<string, string>> = {}): Readonly<Record<string, string>> {
  return 'HOME' in env || 'XDG_DATA_HOME' in env ? env : { QUORATE_CUSTODIAN_HOME: folder, ...env };
}
