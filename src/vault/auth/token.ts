import { join, resolve } from 'node:path';
import { readPath } from '../api/node-vault-commands.ts';
import { readVaultPathVariable, readVaultVariable } from '../cluster/environment-variables.ts';
import { rethrowUnexpected, isQuorateError, QuorateError } from '../../core/errors.ts';
import { readSecretFile } from '../../core/files/files.ts';
import { findTokenHelper, runTokenHelper } from './token-helper.ts';
import type { AuthMethodHandler } from './auth-method.ts';
import type { LoginResult } from './login-request.ts';
import type { VaultRequestOptions, Peer } from '../cluster/peer.ts';
import { getResponseData, parseTokenLookup } from '../responses/parse.ts';
import { Secret } from '../../core/secret.ts';
import { isInvalidTokenResponse } from '../responses/errors.ts';
import { getVaultEnvVariableName, getVaultCliName } from '../cluster/detect-vault-or-bao-cli.ts';
import { requestTokenLookupSelf } from './token-lifecycle.ts';
import { retryTransientErrors } from '../http/retry-transient.ts';
import type { Environment } from '../../core/programs/run.ts';

/** Logs in with an existing token, or without one through Vault Agent or Vault Proxy. */
export const loginWithExistingToken: AuthMethodHandler<'token'> = async (peer, _auth, loginEnv, options) => {
  const { env, unchecked = false } = loginEnv;
  const token = await findExistingToken(loginEnv);
  if (token !== undefined) return loginWithToken(peer, token, options, unchecked);
  // Ceremonies talk to the peers themselves, where a request without a token would only be audited as denied.
  const mayBeAgent = unchecked || readVaultVariable(env, 'AGENT_ADDR') !== undefined;
  const login = mayBeAgent ? await loginWithAutoAuth(peer, options) : undefined;
  if (login !== undefined) return login;
  throw new QuorateError('token-missing', 'no token was found', {
    hint: `Log in with ${getVaultCliName()} login, set ${getVaultEnvVariableName('TOKEN')}, or configure an auth method under auth in quorate.yaml. Vault Agent needs use_auto_auth_token = true.`,
  });
};

/** Logs in with a token from a file. The file may be group-readable: an agent's sink has mode 0640 by default. */
export const loginWithTokenFile: AuthMethodHandler<'token-file'> = async (peer, { file }, { unchecked }, options) =>
  loginWithToken(peer, await readSecretFile(file, { form: 'word', allowsGroupRead: true }), options, unchecked);

/** Returns a session without a token, if an agent adds its auto-auth token to requests. */
async function loginWithAutoAuth(peer: Peer, options: VaultRequestOptions): Promise<LoginResult | undefined> {
  const session = peer.session();
  const response = await retryTransientErrors(() => requestTokenLookupSelf(session, options), options, 0).catch(
    rethrowUnexpected,
  );
  if (
    response === undefined ||
    (response.status !== 200 && (response.status !== 403 || isInvalidTokenResponse(response)))
  )
    return undefined;
  const policies = response.status === 200 ? parseTokenLookup(peer.name, getResponseData(response)).policies : [];
  return { session, accessor: undefined, policies, own: false };
}

/**
 * Opens a session with `token`, after looking it up unless `unchecked` is set. Wipes `token`.
 * @throws QuorateError `denied` if the server does not know the token, or the token may not look itself up.
 */
async function loginWithToken(
  peer: Peer,
  token: Secret,
  options: VaultRequestOptions,
  unchecked = false,
): Promise<LoginResult> {
  try {
    checkToken(token);
    const session = peer.session(token);
    if (unchecked) return { session, accessor: undefined, policies: [], own: false };
    try {
      const data = await session.read(readPath('tokenLookupSelf'), options);
      const { accessor, policies } = parseTokenLookup(peer.name, data);
      return { session, accessor: accessor || undefined, policies, own: false };
    } catch (error) {
      session.close();
      throw error;
    }
  } finally {
    token.wipe();
  }
}

/**
 * Searches for a token in the same order as `bao` and `vault`: BAO_TOKEN, VAULT_TOKEN, the token helper configured in
 * BAO_CONFIG_PATH (default ~/.bao, then ~/.vault), the file that BAO_TOKEN_PATH names (default ~/.vault-token).
 * @throws QuorateError `file-mode` for a token file that others can read; `program-failed`.
 */
async function findExistingToken(
  loginEnv: Readonly<{ env: Environment; home: string; signal?: AbortSignal | undefined }>,
): Promise<Secret | undefined> {
  const { env, home, signal } = loginEnv;
  const envToken = readVaultVariable(env, 'TOKEN');
  if (envToken !== undefined) return Secret.fromText(envToken);
  const helper = await findTokenHelper(env, home);
  const token =
    helper === undefined ? await readDefaultTokenFile(env, home) : await runTokenHelper(helper, env, signal);
  return token !== undefined && token.length > 0 ? token : undefined;
}

async function readDefaultTokenFile(env: Environment, home: string): Promise<Secret | undefined> {
  const configuredPath = readVaultPathVariable(env, 'TOKEN_PATH');
  const file = configuredPath === undefined ? join(home, '.vault-token') : resolve(configuredPath);
  try {
    return await readSecretFile(file, { form: 'word', allowsGroupRead: configuredPath !== undefined });
  } catch (error) {
    if (configuredPath === undefined && isQuorateError(error, 'file-missing')) return undefined;
    throw error;
  }
}

/** Allows only visible ASCII in a token, to prevent header injection. */
function checkToken(token: Secret): void {
  const isValid = token.expose((bytes) => bytes.length > 0 && bytes.every((byte) => byte > 0x20 && byte < 0x7f));
  if (!isValid) {
    throw new QuorateError('file-invalid', 'the Vault token is empty or contains invalid characters', {
      hint: `Provide the token as one line without spaces, as ${getVaultCliName()} login stores it.`,
    });
  }
}
