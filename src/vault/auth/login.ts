import type { AuthMethod, AuthSettings } from '../../config/auth-methods.ts';
import type { Peer } from '../cluster/peer.ts';
import type { AuthMethodHandler, LoginEnvironment } from './auth-method.ts';
import type { LoginResult } from './login-request.ts';
import { loginWithExistingToken, loginWithTokenFile } from './token.ts';

/** The handler for each auth method, loaded on demand. */
const METHODS: { readonly [M in AuthMethod]: () => AuthMethodHandler<M> | Promise<AuthMethodHandler<M>> } = {
  'token': () => loginWithExistingToken,
  'token-file': () => loginWithTokenFile,
  'approle': async () => (await import('./approle.ts')).loginWithAppRole,
  'userpass': async () => (await import('./userpass.ts')).loginWithUserpass,
  'jwt': async () => (await import('./jwt.ts')).loginWithJwt,
  'cert': async () => (await import('./cert.ts')).loginWithCertificate,
  'kubernetes': async () => (await import('./jwt.ts')).loginWithServiceAccount,
};

/**
 * Logs in to one server. The caller closes the session.
 * @throws QuorateError `token-missing` (no token, password or CI token); `denied`; `login-audience`, `login-claims`,
 * `login-expired`, `login-clock`, `login-untrusted`, `login-role`, depending on the auth method; `login-wrap-opened`;
 * `server-unsupported` (the server requires MFA); `not-ready` (a standby without an active node); the file errors of
 * `readSecretFile`; `program-failed` (the token helper); and the errors of the peer's requests.
 */
export async function loginToPeer(peer: Peer, auth: AuthSettings, loginEnv: LoginEnvironment): Promise<LoginResult> {
  const { signal } = loginEnv;
  const handler = (await METHODS[auth.method]()) as AuthMethodHandler<AuthMethod>;
  return handler(peer, auth, loginEnv, { signal });
}
