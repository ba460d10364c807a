import { join } from 'node:path';
import * as v from 'valibot';
import { mayContainSecret } from '../../core/secret-detection.ts';
import type { AuthSettings } from '../../config/auth-methods.ts';
import { readTextFile } from '../../core/files/files.ts';

const name = v.pipe(
  v.string(),
  v.regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/, 'a name of letters, digits, dots and dashes'),
  v.check((text) => !mayContainSecret(text), 'this looks like a share or a token'),
);
const policies = v.pipe(v.array(name), v.minLength(1));

/**
 * Schema of the ceremony credentials, which remain after the root token is revoked. `first-writes` creates the auth
 * method and policies, where reviewers see them; quorate creates the role or user, because that involves a secret.
 */
export const ceremonyAuthSchema = v.variant('method', [
  v.strictObject({
    'method': v.literal('approle'),
    'mount': v.optional(name, 'approle'),
    'role': name,
    policies,
    /** File for the secret ID, relative to the script. Created exclusively with mode 0600. */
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

/** File in the ceremony folder that holds the AppRole role ID. Not secret, but required to log in. */
export const ROLE_ID_FILE = 'ceremony-login.role-id';

/**
 * Returns the `auth` settings of quorate.yaml for the ceremony credentials that an init created.
 * @param folder the ceremony folder.
 * @throws QuorateError `file-missing`, `file-invalid`.
 */
export async function buildCeremonyAuthSettings(
  authConfig: CeremonyAuthConfig,
  folder: string,
  secretIdFile: string,
): Promise<AuthSettings> {
  const { method, mount } = authConfig;
  if (method === 'userpass') return { method, mount, username: authConfig.username };
  const roleId = (await readTextFile(join(folder, ROLE_ID_FILE))).trim();
  return { method, mount, 'role-id': roleId, 'secret-id-file': secretIdFile };
}
