import type { WalletConfig } from '../../config/config.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { mapConcurrent } from '../../core/map-concurrent.ts';
import type { PeerSession } from '../../vault/cluster/peer.ts';
import { toResponseError } from '../../vault/responses/errors.ts';
import { getResponseData, type ResponseFields } from '../../vault/responses/parse.ts';
import { MAX_CONCURRENT_READS } from '../../vault/setup/stale-resources.ts';
import { waitUntilChangeVisible } from '../../vault/setup/wait-until-visible.ts';
import { sha256OfText } from '../shares/envelope.ts';
import { getManagedMpcNodeAuthRole } from './mpc-node-vault-resources.ts';

/** A secret id that can still log in as a node. */
export interface NodeSecretId {
  readonly accessor: string;
  /** ISO timestamps. A secret id without `expires` never expires. */
  readonly created: string;
  readonly expires?: string;
  /** Whether it was issued before the node's signing key was replaced; undefined if that cannot be determined. */
  readonly isForReplacedMachine: boolean | undefined;
}

const SIGNING_KEY_METADATA = 'signing-key';

/** Returns the metadata of a new secret id, which ties it to the machine that has this signing key. */
export function buildSecretIdMetadata(signingKey: string): Readonly<Record<string, string>> {
  return { [SIGNING_KEY_METADATA]: sha256OfText(signingKey).slice(0, 16) };
}

/**
 * Lists the secret ids of a node's AppRole, oldest first.
 * @param session a session in the node's namespace.
 * @returns undefined if the node does not use AppRole.
 * @throws QuorateError `denied`, `server-error`, and as a request does.
 */
export async function listNodeSecretIds(
  session: PeerSession,
  { wallet, config }: { readonly wallet: { readonly name: string }; readonly config: WalletConfig },
  node: string,
  signal?: AbortSignal,
): Promise<NodeSecretId[] | undefined> {
  const nodeConfig = config.nodes[node];
  const role = nodeConfig && getManagedMpcNodeAuthRole(wallet.name, node, nodeConfig);
  if (nodeConfig === undefined || role?.role.method !== 'approle') return undefined;
  const accessors = await session.list(`${role.path}/secret-id`, { signal }).catch(async (error: unknown) => {
    // A role that does not exist yet has no secret ids.
    if (isQuorateError(error, 'server-error') && (await session.read(role.path, { signal })) === null) return [];
    throw error;
  });
  const lookups = await mapConcurrent(accessors, MAX_CONCURRENT_READS, (one) =>
    lookUp(session, role.path, one, signal),
  );
  const entries = lookups.filter((one) => one !== undefined).sort((a, b) => a.createdMs - b.createdMs);
  const currentTag = buildSecretIdMetadata(nodeConfig['signing-key'])[SIGNING_KEY_METADATA];
  const isForReplacedMachine = ({ tag, expiresMs }: Lookup, newer: readonly Lookup[]): boolean | undefined => {
    if (nodeConfig['former-signing-keys'].length === 0) return false;
    if (tag !== undefined) return tag !== currentTag;
    // Other tools and earlier versions set no metadata. A deployment tool may keep several short-lived secret ids.
    return newer.some((one) => one.tag === currentTag || !(expiresMs > 0)) || undefined;
  };
  return entries.map((one, index) => ({
    accessor: one.accessor,
    created: new Date(one.createdMs).toISOString(),
    // Go's zero time stands for never.
    ...(one.expiresMs > 0 && { expires: new Date(one.expiresMs).toISOString() }),
    isForReplacedMachine: isForReplacedMachine(one, entries.slice(index + 1)),
  }));
}

interface Lookup {
  readonly accessor: string;
  readonly createdMs: number;
  readonly expiresMs: number;
  readonly tag: unknown;
}

/** Returns undefined if the secret id was used up, has expired or was destroyed. */
async function lookUp(
  session: PeerSession,
  rolePath: string,
  accessor: string,
  signal: AbortSignal | undefined,
): Promise<Lookup | undefined> {
  const path = `${rolePath}/secret-id-accessor/lookup`;
  const reply = await session.request('POST', path, { secret_id_accessor: accessor }, { repeatable: true, signal });
  const data = getResponseData(reply);
  if (reply.status === 404 && String(data['error']).includes('failed to find accessor')) return undefined;
  if (reply.status !== 200) throw toResponseError(session.peer.name, `POST ${path}`, reply);
  const createdMs = Date.parse(String(data['creation_time']));
  if (Number.isNaN(createdMs))
    throw new QuorateError('server-response', `the response to POST ${path} has no creation time`);
  const tag = (data['metadata'] as ResponseFields | null | undefined)?.[SIGNING_KEY_METADATA];
  return { accessor, createdMs, expiresMs: Date.parse(String(data['expiration_time'])), tag };
}

export const getDestroySecretIdPath = (rolePath: string): string => `${rolePath}/secret-id-accessor/destroy`;

/**
 * Destroys a secret id, and verifies that it no longer exists.
 * @throws QuorateError `denied`, `server-error`; `outcome-unknown` if it still exists afterwards.
 */
export async function destroyNodeSecretId(
  session: PeerSession,
  rolePath: string,
  accessor: string,
  signal: AbortSignal,
): Promise<void> {
  const read = (): Promise<Lookup | undefined> => lookUp(session, rolePath, accessor, signal);
  if ((await read()) === undefined) return;
  await session.write(getDestroySecretIdPath(rolePath), { secret_id_accessor: accessor }, { signal });
  await waitUntilChangeVisible(`the secret id ${accessor}`, read, (one) => one !== undefined, {
    signal,
    what: 'deleted',
  });
}
