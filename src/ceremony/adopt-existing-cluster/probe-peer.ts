import { omitUndefined } from '../../core/omit-undefined.ts';
import { rethrowUnexpected, isQuorateError } from '../../core/errors.ts';
import { apiCall } from '../../vault/api/node-vault-commands.ts';
import type { Peer, PeerSession } from '../../vault/cluster/peer.ts';
import { getResponseData } from '../../vault/responses/parse.ts';
import { extractHostAndPort } from './cluster-members.ts';

/** The result of probing one address. */
export type PeerProbeResult =
  | {
      readonly usable: true;
      readonly sealed: boolean;
      readonly leads: boolean;
      /** Identifies the server, if it reports the address. HashiCorp Vault standbys and sealed servers do not. */
      readonly clusterAddress?: string;
      readonly certificate?: string;
    }
  | { readonly usable: false; readonly why: string; readonly wrongName: boolean };

/** The number of connections opened to detect several servers behind one address. */
const LOAD_BALANCER_PROBE_COUNT = 4;

/**
 * Checks that exactly one server of the cluster responds at the peer's address, and identifies it. The token of
 * `session` is sent only after the server has reported the cluster's ID.
 * @throws QuorateError `cancelled`.
 */
export async function probePeerAddress(
  peer: Peer,
  session: PeerSession,
  clusterId: string,
  signal: AbortSignal,
): Promise<PeerProbeResult> {
  const unusable = (why: string, wrongName = false): PeerProbeResult => ({ usable: false, why, wrongName });
  try {
    const seal = await peer.sealStatus({ signal });
    if (!seal.initialised) return unusable('the server at this address has not joined a cluster yet');
    const certificate = omitUndefined({ certificate: peer.certificate });
    if (seal.sealed) return { usable: true, sealed: true, leads: false, ...certificate };
    if (seal.clusterId !== clusterId) return unusable('the server at this address belongs to another cluster');
    const leads = new Set<boolean>();
    for (let index = 0; index < LOAD_BALANCER_PROBE_COUNT; index += 1) {
      peer.reconnect();
      leads.add((await peer.leader({ signal })).isSelf);
    }
    if (leads.size > 1) return unusable('several servers respond at this address, so it is a load balancer');
    const clusterAddress = await fetchClusterAddress(peer, session, signal);
    return {
      usable: true,
      sealed: false,
      leads: leads.has(true),
      ...certificate,
      ...omitUndefined({ clusterAddress }),
    };
  } catch (error) {
    rethrowUnexpected(error);
    return unusable(error.message, error.code === 'server-identity');
  }
}

/**
 * Reads the server's cluster address. Every server answers for itself, except that HashiCorp Vault standbys redirect to
 * the active node (OpenBao 2.7.2, Vault 1.14.0).
 */
async function fetchClusterAddress(peer: Peer, session: PeerSession, signal: AbortSignal): Promise<string | undefined> {
  const peerSession = session.at(peer);
  try {
    const response = await peerSession.inNamespace('').request(...apiCall('readServerConfig'), undefined, { signal });
    const { cluster_addr: address } = getResponseData(response);
    return response.status === 200 && typeof address === 'string' && address !== ''
      ? extractHostAndPort(address)
      : undefined;
  } catch (error) {
    if (isQuorateError(error, 'server-redirect')) return undefined;
    throw error;
  } finally {
    peerSession.close();
  }
}
