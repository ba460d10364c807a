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
  const call = { signal };
  const there = await ignoreMissingFile(readSecretFile(file));
  // The file is empty if the process was killed between creating and writing it.
  if (there !== undefined && there.length > 0) {
    if (!(await isSecretIdValid(session, role, there, call))) {
      if (!renew) throw staleSecretIdError(file);
      await replaceFile(file, await generateSecretId(session, role, call));
    }
  } else {
    if (onlyOne) {
      for (const accessor of await session.list(`${role}/secret-id`, call)) {
        await session.write(`${role}/secret-id-accessor/destroy`, { secret_id_accessor: accessor }, call);
      }
    }
    await (there === undefined ? writeNewFile : replaceFile)(file, await generateSecretId(session, role, call));
  }
  const named = await session.read(`${role}/role-id`, call);
  const roleId = (named as { role_id?: unknown } | null)?.role_id;
  if (typeof roleId !== 'string')
    throw new QuorateError('server-response', 'the server returned no role ID for the AppRole role');
  return roleId;
}

async function generateSecretId(session: PeerSession, role: string, call: VaultRequestOptions): Promise<string> {
  const made = await session.write(`${role}/secret-id`, {}, call);
  const id = (made as { secret_id?: unknown } | null)?.secret_id;
  if (typeof id !== 'string')
    throw new QuorateError('server-response', 'the server returned no secret ID for the AppRole role');
  return id;
}

async function isSecretIdValid(
  session: PeerSession,
  role: string,
  there: Secret,
  call: VaultRequestOptions,
): Promise<boolean> {
  try {
    const looked = await session.request('POST', `${role}/secret-id/lookup`, { secret_id: there }, call);
    return looked.status === 200;
  } finally {
    there.wipe();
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
