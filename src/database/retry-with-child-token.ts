import { isQuorateError } from '../core/errors.ts';
import { createChildToken, MAX_TOKEN_TTL_MS } from '../credentials/child-token.ts';
import type { VaultRequestOptions } from '../vault/cluster/peer.ts';
import { lookUpOwnToken } from '../vault/auth/token-lifecycle.ts';
import type { VaultSession } from './vault-session.ts';
import { type DatabaseCredential, issueDatabaseCredential } from './lease.ts';
import { databaseTokenRoleName } from './token-role.ts';

/** The characters that every database accepts in a user name, whatever quotes the role's statements use. */
const PLAIN_NAME = /^[A-Za-z0-9_.@-]*$/;

/**
 * Retries a failed `issueDatabaseCredential` with a child token. Vault puts the token's display name into user names,
 * and the name from an identity provider may contain spaces or quotes, which the database rejects.
 * @throws `error` if the display name is not its cause; as `issueDatabaseCredential`.
 */
export async function retryCredentialRequestWithChildToken(
  session: VaultSession,
  mount: string,
  role: string,
  options: VaultRequestOptions,
  error: unknown,
): Promise<DatabaseCredential> {
  if (!isQuorateError(error, 'server-error') || (await hasPlainName(session, options))) throw error;
  const request = { tokenRole: databaseTokenRoleName(role), ttlMs: MAX_TOKEN_TTL_MS };
  const child = await createChildToken(session, request, options).catch(() => {
    throw error;
  });
  try {
    return await issueDatabaseCredential(child.session, mount, role, options);
  } catch (retryError) {
    await child.revoke?.();
    throw retryError;
  } finally {
    await child.close();
  }
}

async function hasPlainName(session: VaultSession, options: VaultRequestOptions): Promise<boolean> {
  try {
    return PLAIN_NAME.test(String((await lookUpOwnToken(session, options))['display_name']));
  } catch {
    return true;
  }
}
