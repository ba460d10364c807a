import { access } from 'node:fs/promises';
import { findServerBinary } from '../../src/core/programs/find-server-binary.ts';
import type { ServerProduct } from '../../src/vault/cluster/server-product.ts';
import { INSTALLED, isServerName, type ServerName } from '../servers.ts';

function selectedServer(): ServerName {
  const name = process.env['QUORATE_TEST_SERVER'] ?? 'openbao';
  if (isServerName(name)) return name;
  throw new Error(`QUORATE_TEST_SERVER is ${name}; use one of ${Object.keys(INSTALLED).join(', ')}`);
}

/** The server under test. Each vitest project selects one (test/suites.ts). */
export const SERVER = selectedServer();
export const FLAVOUR: ServerProduct = SERVER === 'openbao' ? 'openbao' : 'vault';

/** Its command, as hints name it. */
export const CLI = FLAVOUR === 'vault' ? 'vault' : 'bao';

/** The paths of the key operations on the server under test. */
export const PATHS =
  FLAVOUR === 'openbao'
    ? {
        rotateRoot: 'sys/rotate/root',
        rotateRecovery: 'sys/rotate/recovery',
        generateRoot: 'sys/generate-root-token',
        rotateKeyring: 'sys/rotate/keyring',
      }
    : {
        rotateRoot: 'sys/rekey',
        rotateRecovery: 'sys/rekey-recovery-key',
        generateRoot: 'sys/generate-root',
        rotateKeyring: 'sys/rotate',
      };

/** The configuration with which Vault takes rekeys and root token generations without a token, as all do before 2.0. */
export const UNAUTHENTICATED_ACCESS =
  SERVER === 'vault' ? 'enable_unauthenticated_access = ["rekey", "generate-root"]' : '';

/** The program that the server's variable names, else the one that bin/setup installed, else the one on PATH. */
export async function binaryOf(server: ServerName): Promise<string> {
  const serverless = process.env['QUORATE_TEST_SERVERLESS'] ?? '';
  if (serverless !== '') throw new Error(`${serverless} asks for a server, and begins with "// Servers: none"`);
  const { flavour, path, variable } = INSTALLED[server];
  const installed = await access(path).then(
    () => path,
    () => undefined,
  );
  return findServerBinary(flavour, {
    PATH: process.env['PATH'],
    [INSTALLED[flavour].variable]: process.env[variable] ?? installed,
  });
}

export const baoBinary = (): Promise<string> => binaryOf('openbao');

export const serverBinary = (): Promise<string> => binaryOf(SERVER);

/** The variable that makes quorate use the program of the server under test. */
export async function serverVariable(): Promise<Readonly<Record<string, string>>> {
  return { [INSTALLED[FLAVOUR].variable]: await serverBinary() };
}
