import { QuorateError } from '../../../core/errors.ts';
import { ignoreMissingFile, readSecretFile, replaceFile, writeNewFile } from '../../../core/files/files.ts';
import type { Secret } from '../../../core/secret.ts';
import type { VaultRequestOptions, PeerSession } from '../../../vault/cluster/peer.ts';

/** Minutes are enough to start and cancel two operations. */
export const CEREMONY_TOKEN_TTL = '15m';

/** What an AppRole role of ceremonies is like. */
export function buildAppRoleSettings(policies: readonly string[]): Readonly<Record<string, unknown>> {
  return { token_policies: policies, token_ttl: CEREMONY_TOKEN_TTL, token_max_ttl: '1h' };
}

interface SecretIdOptions extends Pick<VaultRequestOptions, 'signal'> {
  /** Nobody else can have a secret id of the role: those on the server are left from an interruption, and go. */
  readonly onlyOne: boolean;
  /** What is in the file is known to be this role's: where the cluster refuses it, a new one takes its place. */
  readonly renew?: boolean;
}

/**
 * Has a secret id of `role` (`auth/MOUNT/role/NAME`) in `file`, which only its owner can read. One that is there stays.
 * @returns the role's id, which is no secret.
 * @throws QuorateError `file-exists` when the cluster does not know what is in the file; `server-response`.
 */
export async function ensureSecretIdFile(
  session: PeerSession,
  role: string,
  file: string,
  { signal, onlyOne, renew = false }: SecretIdOptions,
): Promise<string> {
  const call = { signal };
  const there = await ignoreMissingFile(readSecretFile(file));
  // A kill between its creation and its write leaves the file empty.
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

/** A file from another cluster, or one that an interruption cut short, would be a login that fails when it is needed. */
function staleSecretIdError(file: string): QuorateError {
  return new QuorateError(
    'file-exists',
    `${file} already exists, and the cluster does not recognise the secret ID in it`,
    {
      hint: 'The file is from another cluster, or is truncated. Move it away and try again.',
    },
  );
}
