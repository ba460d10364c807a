import { type AuthMethodSettings, parseLoginOption } from '../../config/auth-methods.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { QuorateError } from '../../core/errors.ts';
import { loginWithJwt } from '../../vault/auth/jwt.ts';
import { LoginPermissionDeniedError } from '../../vault/auth/login-request.ts';
import type { AccessSetupFile } from '../setup-file-schema.ts';
import { type TestLoginMethod, createCertLoginAttempt } from './login.ts';
import type { Environment } from '../../core/programs/run.ts';

const HINT =
  'For example --try cert,role=billing,certificate=billing.pem,key=billing.key, or jwt,role=ci,variable=ID_TOKEN.';

/**
 * Parses `--try` into logins by role name, for roles whose keys quorate does not issue.
 * @throws QuorateError `usage`.
 */
export function parseTestLoginOptions(
  lines: readonly string[],
  { network, roles }: Pick<AccessSetupFile, 'network' | 'roles'>,
  { cwd, env }: { readonly cwd: string; readonly env: Environment },
): ReadonlyMap<string, TestLoginMethod> {
  const logins = new Map<string, TestLoginMethod>();
  for (const line of lines) {
    const auth = parseLoginOption(line, cwd, '--try');
    if (auth.method !== 'cert' && auth.method !== 'jwt') {
      throw new QuorateError('usage', '--try takes a client certificate or a JWT', { hint: HINT });
    }
    const role = roles.find(
      ({ name, method, mount }) => name === auth.role && method === auth.method && mount === auth.mount,
    );
    if (role === undefined || logins.has(role.name)) {
      throw new QuorateError(
        'usage',
        'each --try must match the name, auth method and mount of a different role in the setup file',
        {
          hint: HINT,
        },
      );
    }
    const networks = role.network ?? network;
    const loginMethod =
      auth.method === 'jwt'
        ? { what: 'the token', attempt: createJwtLoginAttempt(auth, env, networks.length > 0) }
        : { what: 'the certificate', attempt: createCertFileLoginAttempt(auth, role.name) };
    logins.set(role.name, { ...loginMethod, networks });
  }
  return logins;
}

// Never retry the login: a token whose response was lost looks like those of jobs with the same certificate or JWT.
const NO_RETRY = { repeatable: false };

const createCertFileLoginAttempt =
  ({ mount, certificate, key }: AuthMethodSettings<'cert'>, role: string): TestLoginMethod['attempt'] =>
  (peer, options) =>
    createCertLoginAttempt({ mount, role }, omitUndefined({ clientCertificate: certificate, clientKey: key }))(peer, {
      ...options,
      ...NO_RETRY,
    });

const createJwtLoginAttempt =
  (auth: AuthMethodSettings<'jwt'>, env: Environment, isBound: boolean): TestLoginMethod['attempt'] =>
  async (peer, options) => {
    // The clock check after a rejected JWT creates no token, so it must not count as a login request.
    const loginPeer = { ...peer, health: () => peer.health() };
    try {
      return await loginWithJwt(loginPeer, auth, { env, home: '' }, { ...options, ...NO_RETRY });
    } catch (error) {
      if (isBound && error instanceof LoginPermissionDeniedError) return 'denied';
      throw error;
    }
  };
