import { homedir } from 'node:os';
import { isAbsolute, join, resolve } from 'node:path';
import type { Environment } from '../../core/programs/run.ts';

/** Returns the folder with a custodian's identity and shares. The first write creates it with mode 0700. */
export function resolveCustodianHome(env: Environment): string {
  const { QUORATE_CUSTODIAN_HOME: named = '', XDG_DATA_HOME: data = '', HOME: home = '' } = env;
  if (named !== '') return resolve(named);
  // The XDG specification says to ignore a relative path.
  const base = isAbsolute(data) ? data : join(home === '' ? homedir() : home, '.local', 'share');
  return join(base, 'quorate', 'custodian');
}
