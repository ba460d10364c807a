import { QuorateError } from '../../core/errors.ts';
import type { Secret } from '../../core/secret.ts';
import type { Peer, PeerSession } from '../../vault/cluster/peer.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { INIT_TIMEOUT_MS } from '../kinds/init/initialise.ts';
import { requireActivePeer } from '../../ceremony-protocol/cluster/active-node.ts';
import type { ThresholdAndShareCount } from './inspect.ts';

/**
 * Returns the number of temporary shares, which is also their threshold. It differs from the snapshot's, because the
 * share count is the only way to tell the two seals apart on a sealed peer.
 */
export const chooseTemporaryShareCount = (snapshot: ThresholdAndShareCount | undefined): number =>
  snapshot?.shares === 1 ? 2 : 1;

/** A root session, the unseal shares (none with auto-unseal) and the cluster id. */
export interface TemporaryInitKeys {
  readonly session: PeerSession;
  readonly shares: readonly Secret[];
  readonly clusterId: string;
}

/**
 * Initialises a short-lived cluster, because only an unsealed server can restore a snapshot. Its keys exist only in
 * memory, and are invalid once the snapshot is applied.
 */
export class TemporaryCluster {
  held: TemporaryInitKeys | undefined;

  /** Initialises and unseals an empty server, and waits until it is active. @throws QuorateError as `Peer.initialise`. */
  async initialise(
    { signal }: Pick<CeremonyContext, 'signal'>,
    peer: Peer,
    { size, opensItself }: { readonly size: number; readonly opensItself: boolean },
  ): Promise<TemporaryInitKeys> {
    const request = { shares: size, threshold: size, recovery: opensItself };
    const response = await peer.initialise(request, { timeout: INIT_TIMEOUT_MS });
    try {
      if (response.shares.length !== size || response.rootToken.length === 0) {
        throw new QuorateError('server-response', `${peer.name} sent an unexpected response to the init request`, {
          hint: 'Nothing is lost. Resume the ceremony, and start the peer with an empty data folder again.',
        });
      }
      const shares = opensItself ? [] : response.shares;
      for (const share of shares) await peer.unseal(share);
      await requireActivePeer({ cluster: { name: peer.name, peers: [peer] }, signal });
      const { clusterId = '' } = await peer.sealStatus({ signal });
      this.close();
      this.held = {
        session: peer.session(response.rootToken),
        shares: shares.map((share) => share.clone()),
        clusterId,
      };
      return this.held;
    } finally {
      for (const secret of [response.raw, response.rootToken, ...response.shares]) secret.wipe();
    }
  }

  close(): void {
    this.held?.session.close();
    for (const share of this.held?.shares ?? []) share.wipe();
    this.held = undefined;
  }
}
