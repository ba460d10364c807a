import type { AuthOf } from '../../config/logins.ts';
import { QuorateError } from '../../core/errors.ts';
import { readSecretFile } from '../../core/files/files.ts';
import { writePath } from '../api/commands.ts';
import type { LoginMethod } from './method.ts';
import { loginAt } from './outcome.ts';
import type { Secret } from '../../core/secret.ts';

/** With a password from a file that is its owner's alone, or from a person. */
export const withUserpass: LoginMethod<'userpass'> = async (peer, auth, { password: ask }, options) => {
  const password = await passwordFor(auth, ask);
  try {
    const path = writePath('userpassLogin', { mount_point: auth.mount, username: auth.username });
    return await loginAt(peer, path, { password }, options);
  } finally {
    password.wipe();
  }
};

async function passwordFor(auth: AuthOf<'userpass'>, ask: (() => Promise<Secret>) | undefined): Promise<Secret> {
  const file = auth['password-file'];
  if (file !== undefined) return readSecretFile(file);
  if (ask !== undefined) return ask();
  throw new QuorateError('token-missing', `no password was provided for ${auth.username}`, {
    hint: 'Set password-file to a file with mode 0600, or run the command in a terminal.',
  });
}
