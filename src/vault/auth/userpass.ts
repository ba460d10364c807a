import type { AuthMethodSettings } from '../../config/auth-methods.ts';
import { QuorateError } from '../../core/errors.ts';
import { readSecretFile } from '../../core/files/files.ts';
import { writePath } from '../api/node-vault-commands.ts';
import type { AuthMethodHandler } from './auth-method.ts';
import { sendLoginRequest } from './login-request.ts';
import type { Secret } from '../../core/secret.ts';

/** Logs in with a password from an owner-only file or from a prompt. */
export const loginWithUserpass: AuthMethodHandler<'userpass'> = async (
  peer,
  auth,
  { password: promptForPassword },
  options,
) => {
  const password = await readPassword(auth, promptForPassword);
  try {
    const path = writePath('userpassLogin', { mount_point: auth.mount, username: auth.username });
    return await sendLoginRequest(peer, path, { password }, options);
  } finally {
    password.wipe();
  }
};

async function readPassword(
  auth: AuthMethodSettings<'userpass'>,
  promptForPassword: (() => Promise<Secret>) | undefined,
): Promise<Secret> {
  const file = auth['password-file'];
  if (file !== undefined) return readSecretFile(file);
  if (promptForPassword !== undefined) return promptForPassword();
  throw new QuorateError('token-missing', `no password was provided for ${auth.username}`, {
    hint: 'Set password-file to a file with mode 0600, or run the command in a terminal.',
  });
}
