import { join } from 'node:path';
import * as v from 'valibot';
import { mayContainSecret } from '../../../core/secret-detection.ts';
import type { AuthSettings } from '../../../config/auth-methods.ts';
import { readTextFile } from '../../../core/files/files.ts';

const name = v.pipe(
  v.string(),
  v.regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/, 'a name of letters, digits, dots and dashes'),
  v.check((text) => !mayContainSecret(text), 'this looks like a share or a token'),
);
const policies = v.pipe(v.array(name), v.minLength(1));

/**
 * The login that remains when the last root token is gone. The auth method and the policies themselves are made by
 * `first-writes`, where reviewers see them; quorate makes the login, because only that involves a secret.
 */
export const ceremonyAuthSchema = v.variant('method', [
  v.strictObject({
    'method': v.literal('approle'),
    'mount': v.optional(name, 'approle'),
    'role': name,
    policies,
    /** Created exclusively, mode 0600, with the secret id in it. Relative to the script. */
    'secret-id-file': v.pipe(v.string(), v.minLength(1)),
  }),
  v.strictObject({
    method: v.literal('userpass'),
    mount: v.optional(name, 'userpass'),
    username: name,
    policies,
  }),
]);

export type CeremonyAuthConfig = v.InferOutput<typeof ceremonyAuthSchema>;

/** Names the AppRole, in the ceremony's folder; not a secret, and needed beside the secret id to log in. */
export const ROLE_ID_FILE = 'ceremony-login.role-id';

/**
 * The login that remains after an init, as `auth` in quorate.yaml says it.
 * @param folder the ceremony's.
 * @throws QuorateError `file-missing`, `file-invalid`.
 */
export async function buildCeremonyAuthSettings(
  login: CeremonyAuthConfig,
  folder: string,
  secretIdFile: string,
): Promise<AuthSettings> {
  const { method, mount } = login;
  if (method === 'userpass') return { method, mount, username: login.username };
  const roleId = (await readTextFile(join(folder, ROLE_ID_FILE))).trim();
  return { method, mount, 'role-id': roleId, 'secret-id-file': secretIdFile };
}
