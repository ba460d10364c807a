import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isServerName, type ServerName } from './servers.ts';

const ROOT = join(import.meta.dirname, '..');

export const REAL_FILES = globSync('test/**/*.real.test.ts', { cwd: ROOT }).toSorted();

/**
 * The servers that a file runs on: OpenBao and Vault 2, unless its first line says otherwise, with the reason in
 * parentheses where it leaves one of them out:
 *
 *     // Servers: openbao, vault, vault-1.21
 *     // Servers: openbao (only OpenBao has KMS plugins)
 *     // Servers: none
 */
export function serversOf(file: string): readonly ServerName[] {
  const [, list = 'openbao, vault'] = /^\/\/ Servers: ([^(\n]+)/.exec(readFileSync(join(ROOT, file), 'utf8')) ?? [];
  if (list.trim() === 'none') return [];
  return list.split(',').map((word) => {
    const name = word.trim();
    if (isServerName(name)) return name;
    throw new Error(`${file} names the unknown server "${name}"`);
  });
}

/** Files that need no server run once, together with those for OpenBao. */
export function filesFor(server: ServerName): string[] {
  return REAL_FILES.filter((file) => {
    const servers = serversOf(file);
    return servers.includes(server) || (server === 'openbao' && servers.length === 0);
  });
}

export const listRealFiles = (...names: readonly string[]): string[] =>
  names.map((name) => `test/${name}.real.test.ts`);

/** The real tests of `npm test`: the main path of each job, on OpenBao, SoftHSM2 and PostgreSQL. */
export const MAIN = listRealFiles(
  'rehearsal/commands/rehearse',
  'rehearsal/commands/wallet',
  'ceremony/kinds/init',
  'ceremony/commands/unseal',
  'ceremony/commands/ceremony/remote',
  'ceremony/kinds/rotate-keyring',
  'ceremony/kinds/rotate-recovery-key',
  'ceremony/kinds/rotate-root-key',
  'ceremony/kinds/recover',
  'ceremony/kinds/migrate-seal/transit',
  'ceremony/root-generation/root-token-inventory',
  'ceremony/cluster/ceremony-lock',
  'record/sign',
  'record/audit/servers',
  'hsm/keys',
  'hsm/commands/rotate',
  'access/commands/setup',
  'exec/commands/exec',
  'secrets/commands/rotate',
  'database/commands/exec',
  'wallet/commands/node/boot',
  'separation/commands/separation',
  'watch/commands/scan-logs-once',
  'watch/commands/ceremonies',
  'vault/auth/login',
);

export const isMain = (file: string): boolean => MAIN.includes(file);

/**
 * The tests of client commands that also run through the generated edges (test/support/through-edge.ts), by file and by
 * the start of their titles.
 */
export const THROUGH_EDGE: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    'exec/commands/exec': ['gives everything at once', 'gives a database login', 'needs no more than to read'],
    'exec/commands/idempotency': ['gives a repeated job what the killed one had'],
    'exec/commands/transit': ['gives a program a login for the key'],
    'database/commands/exec': ['runs a program with a login of its own', 'gives the same again', 'renews up to the'],
    'secrets/commands/rotate': ['stores what the program makes', 'starts no program whose value'],
    'secrets/commands/due': ['judges by options'],
    'wallet/commands/node/boot': ['takes what it needs from options', 'waits until one is unsealed'],
    'access/commands/api-key/key': ['is written to a file', 'is rotated while the old one works'],
  }).map(([name, titles]) => [`test/${name}.real.test.ts`, titles]),
);

/** With QUORATE_TEST_EDGE_ALL=1, all tests of any real test file can run through an edge. */
export const RUNS_ALL_THROUGH_EDGE = process.env['QUORATE_TEST_EDGE_ALL'] === '1';

export const edgeFilesFor = (server: ServerName): string[] =>
  filesFor(server).filter((file) => RUNS_ALL_THROUGH_EDGE || THROUGH_EDGE.has(file));
