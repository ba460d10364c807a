import { QuorateError } from '../../core/errors.ts';
import { ignoreMissingFile, readSecretFile } from '../../core/files/files.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { getResponseData, type ResponseFields } from '../../vault/responses/parse.ts';
import { waitUntilChangeVisible } from '../../vault/setup/wait-until-visible.ts';

/** A backup role, and the file for one of its SecretIDs. */
interface SecretIdTarget {
  readonly session: PeerSession;
  readonly rolePath: string;
  readonly file: string;
}

export interface BackupCredentials {
  readonly roleId: string;
  /** The accessors of the role's SecretIDs, except the one in the file. */
  readonly others: readonly string[];
}

/**
 * Returns the accessor of the SecretID in the file, or undefined if the file does not exist.
 * @throws QuorateError `file-exists` if the role does not have that SecretID; `denied`.
 */
export async function findSecretIdAccessor(
  { session, rolePath, file }: SecretIdTarget,
  signal: AbortSignal,
): Promise<string | undefined> {
  const secretId = await ignoreMissingFile(readSecretFile(file));
  if (secretId === undefined) return undefined;
  try {
    // The server reports a missing role or an empty SecretID as an internal error.
    if (secretId.length > 0 && (await session.read(rolePath, { signal })) !== null) {
      const path = `${rolePath}/secret-id/lookup`;
      const response = await session.request('POST', path, { secret_id: secretId }, { signal, repeatable: true });
      if (response.status === 200) return String(getResponseData(response)['secret_id_accessor']);
      if (response.status !== 204) throw toResponseError(session.peer.name, `POST ${path}`, response);
    }
  } finally {
    secretId.wipe();
  }
  throw new QuorateError('file-exists', `${file} exists, but does not hold a valid SecretID of ${rolePath}`, {
    hint: 'Move the file away, or name a new file.',
  });
}

/** @throws QuorateError `server-response`; as `findSecretIdAccessor`. */
export async function fetchBackupCredentials(target: SecretIdTarget, signal: AbortSignal): Promise<BackupCredentials> {
  const data = (await target.session.read(`${target.rolePath}/role-id`, { signal })) as ResponseFields | null;
  const roleId = data?.['role_id'];
  if (typeof roleId !== 'string') {
    throw new QuorateError('server-response', `the server returned no role ID for ${target.rolePath}`);
  }
  return { roleId, others: await listOtherAccessors(target, signal) };
}

/**
 * Revokes the role's SecretIDs except the one in the file, and verifies that they are gone.
 * @returns their accessors.
 * @throws QuorateError `outcome-unknown` if one is still listed; as `findSecretIdAccessor`.
 */
export async function revokeOtherSecretIds(target: SecretIdTarget, signal: AbortSignal): Promise<readonly string[]> {
  const { session, rolePath } = target;
  const accessors = await listOtherAccessors(target, signal);
  for (const accessor of accessors) {
    await session.write(`${rolePath}/secret-id-accessor/destroy`, { secret_id_accessor: accessor }, { signal });
  }
  await waitUntilChangeVisible(
    `${rolePath}/secret-id`,
    () => listOtherAccessors(target, signal),
    (remaining) => remaining.some((one) => accessors.includes(one)),
    { signal, what: 'deleted' },
  );
  return accessors;
}

async function listOtherAccessors(target: SecretIdTarget, signal: AbortSignal): Promise<readonly string[]> {
  const own = await findSecretIdAccessor(target, signal);
  if (own === undefined) {
    throw new QuorateError('file-missing', `${target.file} was removed while this command ran`, {
      hint: 'Run the command again.',
    });
  }
  return (await target.session.list(`${target.rolePath}/secret-id`, { signal })).filter((one) => one !== own);
}
