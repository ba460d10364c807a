import { lstat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { WalletConfig } from '../../config/config.ts';
import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import { toFileError } from '../../core/files/file-errors.ts';
import { writeNewFileWithCallback } from '../../core/files/files.ts';
import { ensurePrivateFolder } from '../../core/files/make-folder.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import type { ResponseFields } from '../../vault/responses/parse.ts';
import { getVaultCliName } from '../../vault/cluster/detect-vault-or-bao-cli.ts';
import { getManagedMpcNodeAuthRole } from './mpc-node-vault-resources.ts';
import type { NodeAdminSession } from './obsolete-resources.ts';
import { buildSecretIdMetadata, getDestroySecretIdPath } from './old-secret-ids.ts';

/** The file for a node's secret id, and the AppRole that issues it. */
export interface SecretIdFile {
  readonly node: string;
  readonly session: PeerSession;
  readonly rolePath: string;
  readonly file: string;
  readonly exists: boolean;
  /** The node's pinned signing key; absent for a role that is not a node's. */
  readonly signingKey?: string;
}

/**
 * Chooses a file in `folder` for each selected node with an AppRole role. Nodes whose files have the same name get a
 * subfolder each. All nodes of the wallet count for that, so a node's file does not depend on the selection.
 * @throws QuorateError `file-invalid` if the folder cannot be inspected.
 */
export async function planSecretIdFiles(
  wallet: string,
  { nodes }: WalletConfig,
  selected: readonly NodeAdminSession[],
  folder: string,
): Promise<SecretIdFile[]> {
  const appRoles = Object.entries(nodes).flatMap(([node, config]) => {
    const managedRole = getManagedMpcNodeAuthRole(wallet, node, config);
    if (managedRole?.role.method !== 'approle') return [];
    const configuredFile = config.auth?.method === 'approle' ? config.auth['secret-id-file'] : undefined;
    const name = basename(configuredFile ?? `${node}.secret-id`);
    return [{ node, rolePath: managedRole.path, name, signingKey: config['signing-key'] }];
  });
  const files: SecretIdFile[] = [];
  for (const { node, rolePath, name, signingKey } of appRoles) {
    const session = selected.find((one) => one.node === node)?.session;
    if (session === undefined) continue;
    // Some file systems ignore case.
    const collides = appRoles.some((other) => other.node !== node && other.name.toLowerCase() === name.toLowerCase());
    const file = collides ? join(folder, node, name) : join(folder, name);
    files.push({ node, session, rolePath, file, signingKey, exists: await hasEntry(file) });
  }
  return files;
}

/** Reports whether the path exists. A dangling link counts: the secret must not be written to its target. */
async function hasEntry(path: string): Promise<boolean> {
  try {
    await lstat(path);
    return true;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT' || code === 'ENOTDIR') return false;
    throw toFileError(path, error);
  }
}

/**
 * Issues a secret id into a new file with mode 0600. The file is created first, so most file errors occur before a secret id
 * exists; after a later error the secret id is destroyed.
 * @returns the secret id's accessor, if the server reports one.
 * @throws QuorateError as `writeNewFileWithCallback` and a request do; `lease-unrevoked` if the secret id could not be destroyed.
 */
export async function issueSecretId(target: SecretIdFile, signal: AbortSignal): Promise<string | undefined> {
  const { node, session, rolePath, file, signingKey } = target;
  if (signal.aborted) throw new QuorateError('cancelled', `cancelled before a secret id was issued for ${node}`);
  await ensurePrivateFolder(dirname(file));
  let accessor: string | undefined;
  try {
    await writeNewFileWithCallback(file, async (handle) => {
      const metadata = signingKey && JSON.stringify(buildSecretIdMetadata(signingKey));
      // Not cancellable: only the reply has the accessor that is needed to destroy the secret id.
      const data = (await session.write(`${rolePath}/secret-id`, { metadata })) as ResponseFields | null;
      const { secret_id: secretId, secret_id_accessor: issuedAccessor } = data ?? {};
      if (typeof issuedAccessor === 'string') accessor = issuedAccessor;
      if (typeof secretId !== 'string') {
        throw new QuorateError('server-response', `the response to POST ${rolePath}/secret-id contains no secret id`);
      }
      await handle.writeFile(secretId);
    });
    return accessor;
  } catch (error) {
    if (accessor !== undefined) await destroySecretId(target, accessor);
    throw error;
  }
}

async function destroySecretId({ node, session, rolePath, file }: SecretIdFile, accessor: string): Promise<void> {
  const path = getDestroySecretIdPath(rolePath);
  try {
    await session.write(path, { secret_id_accessor: accessor });
  } catch (error) {
    rethrowUnexpected(error);
    throw new QuorateError(
      'lease-unrevoked',
      `${file} could not be written, and the new secret id of ${node} could not be destroyed: ${error.message}`,
      {
        hint: `Destroy it on the cluster of ${node}: ${getVaultCliName()} write ${path} secret_id_accessor=${accessor}`,
      },
    );
  }
}
