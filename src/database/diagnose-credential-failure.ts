import { QuorateError } from '../core/errors.ts';
import { apiCall, type ApiCall } from '../vault/api/node-vault-commands.ts';
import { isInvalidTokenResponse } from '../vault/responses/errors.ts';
import type { VaultRequestOptions, VaultResponse } from '../vault/cluster/peer.ts';
import type { VaultSession } from './vault-session.ts';
import { getListKeys, getResponseData } from '../vault/responses/parse.ts';
import { getVaultCliName } from '../vault/cluster/detect-vault-or-bao-cli.ts';

/**
 * Explains a failed credential request whose error does not state the cause: the mount is another type of engine, no
 * policy of the token covers the path, or as `diagnoseMissingRole`. Servers respond alike to a missing path and a
 * forbidden one (OpenBao 2.7.2, Vault 1.14.0).
 * @returns a `server-error` or `denied` error, or undefined for any other failure.
 */
export async function diagnoseCredentialRequestFailure(
  session: VaultSession,
  roleLocation: { readonly mount: string; readonly role: string },
  response: VaultResponse,
  options: VaultRequestOptions,
): Promise<QuorateError | undefined> {
  const { mount, role } = roleLocation;
  const isDenied = response.status === 403 && !isInvalidTokenResponse(response);
  const isUnknown = response.status === 404 || response.errors.some((line) => /unknown role/i.test(line));
  if (!isDenied && !isUnknown) return undefined;
  const tryRequest = (call: ApiCall): Promise<VaultResponse | undefined> =>
    session.request(...call, undefined, options).catch(() => undefined);
  const { type } = getResponseData(await tryRequest(apiCall('readMountOfPath', { path: mount })));
  if (typeof type === 'string' && type !== 'database') {
    return new QuorateError('server-error', `the secrets engine at ${mount} is of type ${type}, not database`, {
      hint: "Pass the database secrets engine's mount path with --mount.",
    });
  }
  if (isDenied) {
    const policies = await listTokenPolicies(session, options);
    return (
      (await diagnosePoliciesForOtherRoles(policies, role)) ?? noPolicyError(mount, role, type !== undefined, policies)
    );
  }
  return diagnoseMissingRole(session, roleLocation, response, options.signal ?? new AbortController().signal);
}

/** Returns the token's policies, or none if it may not look itself up. */
async function listTokenPolicies(session: VaultSession, options: VaultRequestOptions): Promise<readonly string[]> {
  const response = await session.request(...apiCall('tokenLookupSelf'), undefined, options).catch(() => undefined);
  const data = getResponseData(response);
  return [data['policies'], data['identity_policies']]
    .flatMap((list) => (Array.isArray(list) ? list.map(String) : []))
    .filter((name) => /^[\w ./-]{1,80}$/.test(name));
}

/**
 * Returns a `denied` error if all the token's policies come from `quorate db setup` and grant only other roles. Never
 * throws.
 */
export async function diagnoseDatabaseRoleNotGranted(
  session: VaultSession,
  role: string,
  options: VaultRequestOptions,
): Promise<QuorateError | undefined> {
  return diagnosePoliciesForOtherRoles(await listTokenPolicies(session, options), role);
}

async function diagnosePoliciesForOtherRoles(
  policies: readonly string[],
  role: string,
): Promise<QuorateError | undefined> {
  const { parseRoleFromPolicyName } = await import('./setup/policies.ts');
  const roles = policies.filter((name) => name !== 'default').map(parseRoleFromPolicyName);
  if (roles.length === 0 || roles.includes(undefined) || roles.includes(role)) return undefined;
  return new QuorateError('denied', `this token grants access to ${roles.join(', ')}, but not to ${role}`, {
    hint: 'Check the role name. If it is correct, add it to the roles list of your login entry in the setup file, then run quorate db setup FILE.',
  });
}

function noPolicyError(mount: string, role: string, isMounted: boolean, names: readonly string[]): QuorateError {
  const policies = names.length === 0 ? 'of this token' : `of this token (${names.join(', ')})`;
  const rule = `path "${mount}/creds/${role}" { capabilities = ["read"] }`;
  return new QuorateError('denied', `no policy ${policies} allows reading ${mount}/creds/${role}`, {
    hint: isMounted
      ? `Add to a policy: ${rule}`
      : `Check that the database secrets engine is mounted at ${mount} (--mount). If so, add to a policy: ${rule}`,
  });
}

/**
 * Reports whether no engine is mounted at the path. That 404 has an error text, and the 404 of an empty path has none
 * (OpenBao 2.7.2, Vault 1.14.0).
 */
export function isEngineNotMounted({ status, errors }: VaultResponse): boolean {
  return status === 404 && errors.length > 0;
}

export function engineNotMountedError(mount: string): QuorateError {
  return new QuorateError('server-error', `no database secrets engine is mounted at ${mount}`, {
    hint: `Check the namespace, or pass another path with --mount. ${getVaultCliName()} secrets list shows the mounts.`,
  });
}

/** Explains why a role was not found. `response` is the response to reading it. Never throws. */
export async function diagnoseMissingRole(
  session: VaultSession,
  { mount, role }: { readonly mount: string; readonly role: string },
  response: VaultResponse,
  signal: AbortSignal,
): Promise<QuorateError> {
  if (isEngineNotMounted(response)) return engineNotMountedError(mount);
  const tryRequest = (method: 'GET' | 'LIST', path: string): Promise<VaultResponse | undefined> =>
    session.request(method, `${mount}/${path}`, undefined, { signal }).catch(() => undefined);
  if ((await tryRequest('GET', `static-roles/${role}`))?.status === 200) {
    return new QuorateError('server-error', `${role} is a static role, whose database user is permanent`, {
      hint: `Use a dynamic role. To read this static role's password: ${getVaultCliName()} read ${mount}/static-creds/${role}`,
    });
  }
  const names = getListKeys(await tryRequest('LIST', 'roles')).slice(0, 10);
  return new QuorateError('server-error', `the server has no role ${role} at ${mount}`, {
    hint:
      names.length > 0
        ? `Available roles: ${names.join(', ')}. Use --mount for another mount.`
        : 'Check that the role is in the file that quorate db setup applied. Use --mount for another mount.',
  });
}
