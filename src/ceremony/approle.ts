import { QuorateError } from '../core/errors.ts';
import { ifThere, readSecretFile, replaceFile, writeExclusive } from '../core/files/files.ts';
import type { Secret } from '../core/secret.ts';
import type { CallOptions, Session } from '../vault/peer.ts';

/** Minutes are enough to start and cancel two operations. */
export const TOKEN_TTL = '15m';

/** What an AppRole role of ceremonies is like. */
export function roleData(policies: readonly string[]): Readonly<Record<string, unknown>> {
  return { token_policies: policies, token_ttl: TOKEN_TTL, token_max_ttl: '1h' };
}

interface SecretIdOptions extends Pick<CallOptions, 'signal'> {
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
export async function keepSecretId(
  session: Session,
  role: string,
  file: string,
  { signal, onlyOne, renew = false }: SecretIdOptions,
): Promise<string> {
  const call = { signal };
  const there = await ifThere(readSecretFile(file));
  // A kill between its creation and its write leaves the file empty.
  if (there !== undefined && there.length > 0) {
    if (!(await isKnown(session, role, there, call))) {
      if (!renew) throw staleFile(file);
      await replaceFile(file, await makeSecretId(session, role, call));
    }
  } else {
    if (onlyOne) {
      for (const accessor of await session.list(`${role}/secret-id`, call)) {
        await session.write(`${role}/secret-id-accessor/destroy`, { secret_id_accessor: accessor }, call);
      }
    }
    await (there === undefined ? writeExclusive : replaceFile)(file, await makeSecretId(session, role, call));
  }
  const named = await session.read(`${role}/role-id`, call);
  const roleId = (named as { role_id?: unknown } | null)?.role_id;
  if (typeof roleId !== 'string')
    throw new QuorateError('server-response', 'the server returned no role ID for the AppRole role');
  return roleId;
}

async function makeSecretId(session: Session, role: string, call: CallOptions): Promise<string> {
  const made = await session.write(`${role}/secret-id`, {}, call);
  const id = (made as { secret_id?: unknown } | null)?.secret_id;
  if (typeof id !== 'string')
    throw new QuorateError('server-response', 'the server returned no secret ID for the AppRole role');
  return id;
}

async function isKnown(session: Session, role: string, there: Secret, call: CallOptions): Promise<boolean> {
  try {
    const looked = await session.request('POST', `${role}/secret-id/lookup`, { secret_id: there }, call);
    return looked.status === 200;
  } finally {
    there.wipe();
  }
}

/** A file from another cluster, or one that an interruption cut short, would be a login that fails when it is needed. */
function staleFile(file: string): QuorateError {
  return new QuorateError(
    'file-exists',
    `${file} already exists, and the cluster does not recognise the secret ID in it`,
    {
      hint: 'The file is from another cluster, or is truncated. Move it away and try again.',
    },
  );
}
