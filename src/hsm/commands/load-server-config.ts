import { omitUndefined } from '../../core/omit-undefined.ts';
import { readdir, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import { QuorateError } from '../../core/errors.ts';
import { readTextFile } from '../../core/files/files.ts';
import type { VaultServerUnixUser } from '../file-permissions.ts';
import type { HsmConnectionContext } from '../open-seal-hsm-token.ts';
import { parseServerConfig, type ServerConfig } from '../server-config.ts';
import { createPkcs11Opener } from '../cli/open-pkcs11.ts';
import type { Environment } from '../../core/programs/run.ts';

/** A server's logins, and what changes how Node runs, are no business of a plugin or a library that is tried. */
const WITHHELD_VARIABLES = /^(?:VAULT|BAO)_(?!HSM_).*(?:TOKEN|SECRET|PASSWORD)|^NODE_/;

/**
 * Reads a server's configuration: a file, or a folder with its .hcl and .json files, as `bao server -config` takes them.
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

/** A server's environment of which nothing is known, not even the folder that its systemd credentials are in. */
export const PLACEHOLDER_SERVER_ENV_VARS: Environment = { CREDENTIALS_DIRECTORY: '/run/credentials/server' };

/**
 * A server's environment as far as it is known: that of whoever runs this, without logins.
 * @param credentials the folder with the server's systemd credentials, as the option names it.
 */
export function buildServerEnvironment({ cwd, env }: CommandContext, credentials: string | undefined): Environment {
  const folder = credentials ?? env['CREDENTIALS_DIRECTORY'] ?? '';
  return {
    ...Object.fromEntries(Object.entries(env).filter(([name]) => !WITHHELD_VARIABLES.test(name))),
    ...(folder === '' ? PLACEHOLDER_SERVER_ENV_VARS : { CREDENTIALS_DIRECTORY: resolve(cwd, folder) }),
  };
}

/**
 * Has libraries meet the environment that the plugin has.
 * @param user whom they run as, where whoever runs this is root.
 */
export const createHsmConnectionContext = (
  context: CommandContext,
  env: Environment,
  user?: VaultServerUnixUser,
): HsmConnectionContext => ({
  env,
  open: (path, options) => createPkcs11Opener(context)(path, { env, ...omitUndefined({ user }), ...options }),
});
