import { omitUndefined } from '../../core/omit-undefined.ts';
import { readdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { readTextFile } from '../../core/files/files.ts';
import type { VaultServerUnixUser } from '../file-permissions.ts';
import type { HsmConnectionContext } from '../hsm-connection.ts';
import { parseServerConfig, type ServerConfig } from '../server-config.ts';
import { createPkcs11Opener } from '../cli/open-pkcs11.ts';
import type { Environment } from '../../core/programs/run.ts';

/** Variables withheld from plugins and libraries under test: Vault credentials and Node's own settings. */
const WITHHELD_VARIABLES = /^(?:VAULT|BAO)_(?!HSM_).*(?:TOKEN|SECRET|PASSWORD)|^NODE_/;

/**
 * Reads a server's configuration file, or a folder of .hcl and .json files, as `bao server -config` does.
 * @throws QuorateError `file-missing`, `file-invalid`, `document-invalid`.
 */
export async function loadServerConfig(context: CommandContext, path: string): Promise<ServerConfig> {
  const root = resolve(context.cwd, path);
  const isFolder = await stat(root).then(
    (info) => info.isDirectory(),
    () => false,
  );
  const names = isFolder
    ? (await readdir(root))
        .filter((name) => /\.(?:hcl|json)$/.test(name))
        .sort()
        .map((name) => join(root, name))
    : [root];
  if (names.length === 0) throw new QuorateError('file-missing', `${path} contains no .hcl or .json file`);
  const files = await Promise.all(
    names.map(async (name) => ({
      name: isFolder ? name : path,
      text: await readTextFile(name, undefined, { exactly: true }),
    })),
  );
  return parseServerConfig(files);
}

/** Stands in for an unknown server environment, with a dummy folder for its systemd credentials. */
export const PLACEHOLDER_SERVER_ENV_VARS: Environment = { CREDENTIALS_DIRECTORY: '/run/credentials/server' };

/**
 * Approximates the server's environment with the caller's, minus Vault credentials.
 * @param credentials the folder with the server's systemd credentials, from --credentials.
 */
export function buildServerEnvironment({ cwd, env }: CommandContext, credentials: string | undefined): Environment {
  const folder = credentials ?? env['CREDENTIALS_DIRECTORY'] ?? '';
  return {
    ...Object.fromEntries(Object.entries(env).filter(([name]) => !WITHHELD_VARIABLES.test(name))),
    ...(folder === '' ? PLACEHOLDER_SERVER_ENV_VARS : { CREDENTIALS_DIRECTORY: resolve(cwd, folder) }),
  };
}

/**
 * Creates a context that opens libraries in the plugin's environment.
 * @param user the user to run them as, if quorate runs as root.
 */
export const createHsmConnectionContext = (
  context: CommandContext,
  env: Environment,
  user?: VaultServerUnixUser,
): HsmConnectionContext => ({
  env,
  open: (path, options) => createPkcs11Opener(context)(path, { env, ...omitUndefined({ user }), ...options }),
});
