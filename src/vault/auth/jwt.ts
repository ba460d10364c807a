import type { AuthMethodSettings } from '../../config/auth-methods.ts';
import { QuorateError } from '../../core/errors.ts';
import { readFileWithLimit, readSecretFile } from '../../core/files/files.ts';
import { Secret } from '../../core/secret.ts';
import { writePath } from '../api/node-vault-commands.ts';
import type { VaultRequestOptions, Peer } from '../cluster/peer.ts';
import type { AuthMethodHandler, LoginEnvironment } from './auth-method.ts';
import { type LoginResult, sendLoginRequest } from './login-request.ts';
import { explainJwtLoginFailure } from './jwt-errors.ts';

/**
 * Logs in with a JWT that identifies the job, requested from GitHub or read from a variable or file.
 * @throws QuorateError as `sendLoginRequest`, `explainJwtLoginFailure` and `fetchGithubOidcToken`; `token-missing`.
 */
export const loginWithJwt: AuthMethodHandler<'jwt'> = async (peer, auth, loginEnv, options) =>
  submitJwt(peer, auth, await readJwt(auth, loginEnv), options);

/**
 * Logs in with a pod's service account token. The file is read each time, because the kubelet replaces it. Its mode is
 * not checked, because the kubelet chooses it (0644 unless the pod has an fsGroup).
 * @throws QuorateError as `sendLoginRequest` and `explainJwtLoginFailure`; `file-missing`, `file-invalid`.
 */
export const loginWithServiceAccount: AuthMethodHandler<'kubernetes'> = async (peer, auth, _loginEnv, options) =>
  submitJwt(peer, auth, await readToken(auth.file), options);

/** Sends the login request and wipes the JWT. */
async function submitJwt(
  peer: Peer,
  { method, mount, role }: AuthMethodSettings<'jwt' | 'kubernetes'>,
  jwt: Secret,
  options: VaultRequestOptions,
): Promise<LoginResult> {
  try {
    const explainFailure = explainJwtLoginFailure({
      peer,
      mount,
      role,
      token: jwt,
      options,
      reviewed: method === 'kubernetes',
    });
    return await sendLoginRequest(
      peer,
      writePath('jwtLogin', { mount_point: mount }),
      { role, jwt },
      options,
      explainFailure,
    );
  } finally {
    jwt.wipe();
  }
}

async function readJwt(auth: AuthMethodSettings<'jwt'>, { env, signal }: LoginEnvironment): Promise<Secret> {
  const { 'github-audience': audience, variable = '', file } = auth;
  if (audience !== undefined) return (await import('./github-oidc.ts')).fetchGithubOidcToken(env, audience, signal);
  if (file !== undefined) return readSecretFile(file, { form: 'word' });
  const value = env[variable]?.trim() ?? '';
  if (value !== '') return Secret.fromText(value);
  throw new QuorateError('token-missing', `the variable ${variable} is empty or not set: it must contain a JWT`, {
    hint: 'In GitLab, define the variable under id_tokens, with aud. Jobs started from a fork do not get an ID token.',
  });
}

async function readToken(file: string): Promise<Secret> {
  const bytes = await readFileWithLimit(file, 64 << 10);
  try {
    let end = bytes.length;
    while (end > 0 && (bytes[end - 1] ?? 0) <= 0x20) end -= 1;
    return new Secret(bytes.subarray(0, end));
  } finally {
    bytes.fill(0);
  }
}
