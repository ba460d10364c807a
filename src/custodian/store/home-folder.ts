import { homedir } from 'node:os';
import { isAbsolute, join, resolve } from 'node:path';
import type { Environment } from '../../core/programs/run.ts';

/** Returns the folder with a custodian's identity and shares. The first write creates it with mode 0700. */
export function resolveCustodianHome(env: Environment): string {
  const { QUORATE_CUSTODIAN_HOME: customHome = '', XDG_DATA_HOME: dataHome = '', HOME: home = '' } = env;
  if (customHome !== '') return resolve(customHome);
  // The XDG specification says to ignore a relative path.
  const base = isAbsolute(dataHome) ? dataHome : join(home === '' ? homedir() : home, '.local', 'share');
  return join(base, 'quorate', 'custodian');
}
