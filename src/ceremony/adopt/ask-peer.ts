import { defined } from '../../core/defined.ts';
import { assertFault, isQuorateError } from '../../core/errors.ts';
import { apiCall } from '../../vault/api/commands.ts';
import type { Peer, Session } from '../../vault/peer.ts';
import { payloadOf } from '../../vault/responses.ts';
import { bare } from './nodes.ts';

/** What was learnt by asking at one address. */
export type Answer =
  | {
      readonly usable: true;
      readonly sealed: boolean;
      readonly leads: boolean;
      /** Which server it is, where it says so itself: a standby of HashiCorp Vault and a sealed server do not. */
      readonly clusterAddress?: string;
      readonly certificate?: string;
    }
  | { readonly usable: false; readonly why: string; readonly wrongName: boolean };

/** So many connections show several servers behind one address. */
const TRIES = 4;

/**
 * Whether one server of the cluster answers at the peer's address, and which. The token of `session` goes there only
 * once the server has named the cluster's id.
 * @throws QuorateError `cancelled`.
 */
export async function askPeer(peer: Peer, session: Session, clusterId: string, signal: AbortSignal): Promise<Answer> {
  const no = (why: string, wrongName = false): Answer => ({ usable: false, why, wrongName });
  try {
    const seal = await peer.sealStatus({ signal });
    if (!seal.initialised) return no('the server at this address has not joined a cluster yet');
    const certificate = defined({ certificate: peer.certificate });
    if (seal.sealed) return { usable: true, sealed: true, leads: false, ...certificate };
    if (seal.clusterId !== clusterId) return no('the server at this address belongs to another cluster');
    const leads = new Set<boolean>();
    for (let index = 0; index < TRIES; index += 1) {
      peer.reconnect();
      leads.add((await peer.leader({ signal })).isSelf);
    }
    if (leads.size > 1) return no('several servers respond at this address, so it is a load balancer');
    const clusterAddress = await ownAddress(peer, session, signal);
    return {
      usable: true,
      sealed: false,
      leads: leads.has(true),
      ...certificate,
      ...defined({ clusterAddress }),
    };
  } catch (error) {
    assertFault(error);
    return no(error.message, error.code === 'server-identity');
  }
}

/** Every server answers this for itself, but HashiCorp Vault's standbys send to the leader (OpenBao 2.7.2, Vault 1.14.0). */
async function ownAddress(peer: Peer, session: Session, signal: AbortSignal): Promise<string | undefined> {
  const there = session.at(peer);
  try {
    const reply = await there.inNamespace('').request(...apiCall('readServerConfig'), undefined, { signal });
    const { cluster_addr: address } = payloadOf(reply);
    return reply.status === 200 && typeof address === 'string' && address !== '' ? bare(address) : undefined;
  } catch (error) {
    if (isQuorateError(error, 'server-redirect')) return undefined;
    throw error;
  } finally {
    there.close();
  }
}
