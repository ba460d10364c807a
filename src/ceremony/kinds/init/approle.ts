import { QuorateError } from '../../../core/errors.ts';
import { ignoreMissingFile, readSecretFile, replaceFile, writeNewFile } from '../../../core/files/files.ts';
import type { Secret } from '../../../core/secret.ts';
import type { VaultRequestOptions, PeerSession } from '../../../vault/cluster/peer.ts';

/** Token TTL of the ceremony credentials. Starting and cancelling two operations takes only minutes. */
export const CEREMONY_TOKEN_TTL = '15m';

/** Returns the settings of an AppRole role for ceremonies. */
export function buildAppRoleSettings(policies: readonly string[]): Readonly<Record<string, unknown>> {
  return { token_policies: policies, token_ttl: CEREMONY_TOKEN_TTL, token_max_ttl: '1h' };
}

interface SecretIdOptions extends Pick<VaultRequestOptions, 'signal'> {
  /** Destroys the role's existing secret IDs before creating one: they can only be left over from an interruption. */
  readonly onlyOne: boolean;
  /** Replaces the file's secret ID if the cluster rejects it. Set only if the file is known to belong to this role. */
  readonly renew?: boolean;
}

/**
 * Ensures that `file`, readable only by its owner, holds a secret ID of `role` (`auth/MOUNT/role/NAME`). Keeps an
 * existing valid secret ID.
 * @returns the role ID, which is not secret.
 * @throws QuorateError `file-exists` if the cluster does not recognise the file's secret ID; `server-response`.
 */
export async function ensureSecretIdFile(
  session: PeerSession,
  role: string,
  file: string,
  { signal, onlyOne, renew = false }: SecretIdOptions,
): Promise<string> {
  const requestOptions = { signal };
  const existing = await ignoreMissingFile(readSecretFile(file));
  // The file is empty if the process was killed between creating and writing it.
  if (existing !== undefined && existing.length > 0) {
    if (!(await isSecretIdValid(session, role, existing, requestOptions))) {
      if (!renew) throw staleSecretIdError(file);
      await replaceFile(file, await generateSecretId(session, role, requestOptions));
    }
  } else {
    if (onlyOne) {
      for (const accessor of await session.list(`${role}/secret-id`, requestOptions)) {
        await session.write(`${role}/secret-id-accessor/destroy`, { secret_id_accessor: accessor }, requestOptions);
      }
    }
    await (existing === undefined ? writeNewFile : replaceFile)(
      file,
      await generateSecretId(session, role, requestOptions),
    );
  }
  const response = await session.read(`${role}/role-id`, requestOptions);
  const roleId = (response as { role_id?: unknown } | null)?.role_id;
  if (typeof roleId !== 'string')
    throw new QuorateError('server-response', 'the server returned no role ID for the AppRole role');
  return roleId;
}

async function generateSecretId(
  session: PeerSession,
  role: string,
  requestOptions: VaultRequestOptions,
): Promise<string> {
  const response = await session.write(`${role}/secret-id`, {}, requestOptions);
  const secretId = (response as { secret_id?: unknown } | null)?.secret_id;
  if (typeof secretId !== 'string')
    throw new QuorateError('server-response', 'the server returned no secret ID for the AppRole role');
  return secretId;
}

async function isSecretIdValid(
  session: PeerSession,
  role: string,
  secretId: Secret,
  requestOptions: VaultRequestOptions,
): Promise<boolean> {
  try {
    const response = await session.request('POST', `${role}/secret-id/lookup`, { secret_id: secretId }, requestOptions);
    return response.status === 200;
  } finally {
    secretId.wipe();
  }
}

/** Returns the error for a secret ID file that is truncated or from another cluster, and would fail at login. */
function staleSecretIdError(file: string): QuorateError {
  return new QuorateError(
    'file-exists',
    `${file} already exists, and the cluster does not recognise the secret ID in it`,
    {
      hint: 'The file is from another cluster, or is truncated. Move it away and try again.',
    },
  );
}
