import { Secret } from '../../src/core/secret.ts';
import { connectPeer } from '../../src/vault/cluster/connect-peer.ts';
import type { PeerSession } from '../../src/vault/cluster/peer.ts';
import { atThisEnd } from './at-end.ts';
import type { LiveCluster } from './cluster.ts';

/** A session of quorate's own at the first peer, by default as root. It ends with the test file. */
export function sessionAt({ cluster, rootToken }: LiveCluster, token = rootToken): PeerSession {
  const peer = connectPeer({ name: 'peer', address: cluster.peers[0]?.address ?? '', ca: cluster.caFile });
  const secret = Secret.fromText(token);
  const session = peer.session(secret);
  secret.wipe();
  atThisEnd(() => {
    session.close();
    peer.close();
  });
  return session;
}
