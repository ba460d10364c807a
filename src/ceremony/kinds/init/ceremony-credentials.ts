import { join, resolve } from 'node:path';
import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import { readSecretFile, readTextFile, replaceFile } from '../../../core/files/files.ts';
import type { Secret } from '../../../core/secret.ts';
import { apiCall, writePath } from '../../../vault/api/node-vault-commands.ts';
import { sendLoginRequest } from '../../../vault/auth/login-request.ts';
import { MAX_PASSWORD_ATTEMPTS } from '../../../vault/auth/auth-method.ts';
import type { PeerSession } from '../../../vault/cluster/peer.ts';
import { ensureSecretIdFile, buildAppRoleSettings, CEREMONY_TOKEN_TTL } from './approle.ts';
import { applyCeremonyScriptApiWrites } from '../../plan/apply-vault-api-writes.ts';
import type { CeremonyContext } from '../../engine/ceremony-kind.ts';
import { requireActivePeer } from '../../../ceremony-protocol/cluster/active-node.ts';
import { type CeremonyAuthConfig, ROLE_ID_FILE } from '../../../ceremony-protocol/scripts/auth-method-schema.ts';

/** Caches the userpass password of the ceremony credentials from its first entry until it is no longer needed. */
export class UserpassPasswordCache {
  #password: Secret | undefined;

  isKnown(): boolean {
    return this.#password !== undefined;
  }

  learn(password: Secret): void {
    this.forget();
    this.#password = password.clone();
  }

  /** Returns a copy of the password, prompting if necessary. The caller wipes the copy. */
  async get(run: Pick<CeremonyContext, 'people'>, username: string): Promise<Secret> {
    this.#password ??= await run.people.password(`Password of the ceremony user ${username}`);
    return this.#password.clone();
  }

  forget(): void {
    this.#password?.wipe();
    this.#password = undefined;
  }
}

/**
 * Creates the ceremony credentials: an AppRole role with a secret ID in a 0600 file, or a user with a new password. If
 * repeated after an interruption, creates no second secret ID while the file exists.
 * @throws QuorateError `no-way-back` if the server refuses, `file-exists` for another cluster's secret ID.
 */
export async function createCeremonyCredentials(
  run: CeremonyContext,
  rootSession: PeerSession,
  authConfig: CeremonyAuthConfig,
  passwordCache: UserpassPasswordCache,
): Promise<void> {
  try {
    if (authConfig.method === 'approle') await createAppRole(run, rootSession, authConfig);
    else await createUser(run, rootSession, authConfig, passwordCache);
  } catch (error) {
    if (!isQuorateError(error, 'server-error')) throw error;
    throw new QuorateError('no-way-back', `cannot create the ceremony credentials: ${error.message}`, {
      hint: `Check that the \`first-writes\` list in the ceremony script enables ${authConfig.method} at auth/${authConfig.mount}. If not, enable it with the root token, and resume.`,
    });
  }
}

/**
 * Logs in on the active node with the ceremony credentials. The caller revokes the token.
 * @throws `no-way-back` if the login fails.
 */
export async function logInWithCeremonyCredentials(
  run: CeremonyContext,
  authConfig: CeremonyAuthConfig,
  passwordCache: UserpassPasswordCache,
): Promise<PeerSession> {
  const promptsForPassword = authConfig.method === 'userpass' && !passwordCache.isKnown();
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await loginOnce(run, authConfig, passwordCache);
    } catch (error) {
      // A rejected login clears the cached password, so the next attempt prompts again.
      const isMistyped = promptsForPassword && !passwordCache.isKnown() && isQuorateError(error, 'no-way-back');
      if (!isMistyped || attempt === MAX_PASSWORD_ATTEMPTS) throw error;
      run.people.say(`  ${error.message}`);
    }
  }
}

async function loginOnce(
  run: CeremonyContext,
  authConfig: CeremonyAuthConfig,
  passwordCache: UserpassPasswordCache,
): Promise<PeerSession> {
  const peer = await requireActivePeer(run);
  const { path, body, secrets } = await buildLoginRequest(run, authConfig, passwordCache);
  try {
    const { session, policies } = await sendLoginRequest(peer, path, body, { signal: run.signal }, ({ status }) => {
      passwordCache.forget();
      return new QuorateError(
        'no-way-back',
        `the test login with the new credentials for later ceremonies failed (${status})`,
        {
          hint: 'Check that the `first-writes` list in the ceremony script enables the auth method. The root token was not revoked.',
        },
      );
    });
    const root = policies.includes('root');
    try {
      await run.record({
        event: 'login',
        method: authConfig.method,
        mount: authConfig.mount,
        policies: [...policies],
        root,
      });
      if (root)
        throw new QuorateError(
          'no-way-back',
          'the ceremony credentials have the root policy; they must have dedicated policies instead',
        );
      return session;
    } catch (error) {
      await session.request(...apiCall('tokenRevokeSelf'), {}).catch(() => undefined);
      session.close();
      throw error;
    }
  } finally {
    for (const secret of secrets) secret.wipe();
  }
}

async function createAppRole(
  run: CeremonyContext,
  rootSession: PeerSession,
  authConfig: CeremonyAuthConfig & { method: 'approle' },
): Promise<void> {
  const role = `auth/${authConfig.mount}/role/${authConfig.role}`;
  await applyCeremonyScriptApiWrites(run, rootSession, [
    { path: role, data: buildAppRoleSettings(authConfig.policies) },
  ]);
  const file = resolve(run.scriptFolder, authConfig['secret-id-file']);
  const roleId = await ensureSecretIdFile(rootSession, role, file, { signal: run.signal, onlyOne: true });
  await replaceFile(join(run.folder, ROLE_ID_FILE), `${roleId}\n`);
}

async function createUser(
  run: CeremonyContext,
  rootSession: PeerSession,
  authConfig: CeremonyAuthConfig & { method: 'userpass' },
  passwordCache: UserpassPasswordCache,
): Promise<void> {
  const path = `auth/${authConfig.mount}/users/${authConfig.username}`;
  const password = await run.people.newPassword(`New password of the ceremony user ${authConfig.username}`);
  try {
    await rootSession.write(
      path,
      { password, token_policies: authConfig.policies, token_ttl: CEREMONY_TOKEN_TTL },
      { signal: run.signal },
    );
    passwordCache.learn(password);
  } finally {
    password.wipe();
  }
  await run.record({
    event: 'write',
    peer: rootSession.peer.name,
    request: `POST ${path}`,
    fields: ['password', 'token_policies', 'token_ttl'],
    status: 200,
  });
}

interface LoginRequest {
  readonly path: string;
  readonly body: Readonly<Record<string, unknown>>;
  readonly secrets: readonly Secret[];
}

async function buildLoginRequest(
  run: CeremonyContext,
  authConfig: CeremonyAuthConfig,
  passwordCache: UserpassPasswordCache,
): Promise<LoginRequest> {
  if (authConfig.method === 'userpass') {
    const password = await passwordCache.get(run, authConfig.username);
    const path = writePath('userpassLogin', { mount_point: authConfig.mount, username: authConfig.username });
    return { path, body: { password }, secrets: [password] };
  }
  const secretId = await readSecretFile(resolve(run.scriptFolder, authConfig['secret-id-file']), { form: 'word' });
  const roleId = (await readTextFile(join(run.folder, ROLE_ID_FILE))).trim();
  const path = writePath('approleLogin', { mount_point: authConfig.mount });
  return { path, body: { role_id: roleId, secret_id: secretId }, secrets: [secretId] };
}
