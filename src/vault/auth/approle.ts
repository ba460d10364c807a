import { createHash } from 'node:crypto';
import type { AuthMethodSettings } from '../../config/auth-methods.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { readSecretFile } from '../../core/files/files.ts';
import { writePath } from '../api/node-vault-commands.ts';
import type { VaultRequestOptions, Peer } from '../cluster/peer.ts';
import type { Secret } from '../../core/secret.ts';
import type { AuthMethodHandler, LoginEnvironment } from './auth-method.ts';
import { sendLoginRequest, type LoginFailureExplainer } from './login-request.ts';

/**
 * How long a rejected secret ID is not sent again. After five failed logins less than 15 minutes apart, both servers
 * lock the role for all its clients (user lockout). A new secret ID in the file is sent immediately.
 */
const REFUSAL_PAUSE_MS = 16 * 60_000;

/**
 * Logs in with the configured role ID and a secret ID, plain or wrapped, from an owner-only file.
 * @throws QuorateError as `sendLoginRequest`; `login-wrap-opened`, `outcome-unknown`, as `unwrapSecretId`.
 */
export const loginWithAppRole: AuthMethodHandler<'approle'> = async (peer, auth, loginEnv, options) => {
  const secretId = await readSecretId(peer, auth, loginEnv, options);
  const { refusals } = loginEnv;
  const digest =
    refusals === undefined ? '' : secretId.expose((bytes) => createHash('sha256').update(bytes).digest('hex'));
  const refusal = refusals?.get(digest);
  if (refusal !== undefined && Date.now() - refusal.at < REFUSAL_PAUSE_MS) {
    secretId.wipe();
    throw refusal.error;
  }
  try {
    const body = { role_id: auth['role-id'], secret_id: secretId };
    const path = writePath('approleLogin', { mount_point: auth.mount });
    return await sendLoginRequest(peer, path, body, options, explainAppRoleFailure(peer, auth.mount));
  } catch (error) {
    if (isQuorateError(error, 'denied')) {
      forgetUnwrappedSecretId(auth, loginEnv);
      refusals?.set(digest, { at: Date.now(), error });
    }
    throw error;
  } finally {
    secretId.wipe();
  }
};

/** Servers do not say whether the role ID or the secret ID is wrong, except Vault 1.14, which names the role ID. */
const explainAppRoleFailure =
  ({ name }: Peer, mount: string): LoginFailureExplainer =>
  ({ status, errors }) => {
    if (status !== 400 || !errors.some((line) => /invalid (?:role|secret)/i.test(line))) return undefined;
    return new QuorateError('denied', `${name} rejected the role ID or the secret ID at auth/${mount}`, {
      hint: 'The secret ID may have expired or run out of uses: issue a new one. The role ID does not change.',
    });
  };

/** Reads the secret ID, unwrapping it if necessary. The caller wipes it. */
async function readSecretId(
  peer: Peer,
  auth: AuthMethodSettings<'approle'>,
  { unwrapped }: LoginEnvironment,
  options: VaultRequestOptions,
): Promise<Secret> {
  const file = auth['wrapped-secret-id-file'];
  if (file === undefined) return readSecretFile(auth['secret-id-file'] ?? '', { form: 'word' });
  const cached = unwrapped?.get(file);
  if (cached !== undefined) return cached.clone();
  const wrappingToken = await readSecretFile(file, { form: 'word' });
  try {
    const { unwrapSecretId } = await import('./wrapped-secret-id.ts');
    const secretId = await unwrapSecretId(peer, wrappingToken, auth.mount, options);
    // Cache the secret ID: a later login by the same command cannot unwrap it again.
    unwrapped?.set(file, secretId.clone());
    return secretId;
  } finally {
    wrappingToken.wipe();
  }
}

function forgetUnwrappedSecretId(auth: AuthMethodSettings<'approle'>, { unwrapped }: LoginEnvironment): void {
  const file = auth['wrapped-secret-id-file'] ?? '';
  unwrapped?.get(file)?.wipe();
  unwrapped?.delete(file);
}
