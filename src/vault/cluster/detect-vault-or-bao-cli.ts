import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { ServerProduct } from './server-product.ts';
import type { Environment } from '../../core/programs/run.ts';

/*
 * Hints name the user's own command-line client: `vault` or `bao`. Hints are written deep inside calls that never ask which
 * server they talk to, so this module remembers the evidence that a command comes across.
 */

let environment: Environment = {};
let identified: ServerProduct | undefined;
let usedVaultToken = false;

/** Called at the start of a command. */
export function resetVaultOrBaoDetection(env: Environment): void {
  [environment, identified, usedVaultToken] = [env, undefined, false];
}

export function rememberServerProduct(flavour: ServerProduct): void {
  identified = flavour;
}

/** Only Vault issues tokens with the prefixes `hvs.` and `hvb.`. */
export function detectProductFromToken(token: string): void {
  usedVaultToken ||= token.startsWith('hv');
}

function guessServerProduct(): ServerProduct {
  if (identified !== undefined) return identified;
  if (usedVaultToken) return 'vault';
  const folders = (environment['PATH'] ?? '').split(delimiter);
  const [hasBao, hasVault] = ['bao', 'vault'].map((name) => folders.some((one) => existsSync(join(one, name))));
  if (hasBao !== hasVault) return hasVault === true ? 'vault' : 'openbao';
  return environment['VAULT_ADDR'] !== undefined && environment['BAO_ADDR'] === undefined ? 'vault' : 'openbao';
}

/** The name of the command-line client, for a hint. */
export const getVaultCliName = (flavour = guessServerProduct()): 'bao' | 'vault' =>
  flavour === 'vault' ? 'vault' : 'bao';

/** The name of one of that client's variables, such as `VAULT_CACERT`; quorate reads both spellings. */
export const getVaultEnvVariableName = (suffix: string): string => `${getVaultCliName().toUpperCase()}_${suffix}`;
