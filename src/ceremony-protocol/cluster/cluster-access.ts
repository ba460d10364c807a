import type { Peer, PeerSession } from '../../vault/cluster/peer.ts';

export interface CeremonyCluster {
  /** The cluster's name in quorate.yaml, followed by the namespace if there is one: `prod-eu/team/a`. */
  readonly name: string;
  /** The servers, scoped to the namespace if there is one. */
  readonly peers: readonly Peer[];
  /** The sealable namespace in which the ceremony runs. */
  readonly namespace?: string;
  /** Full path of the login namespace in quorate.yaml; absent for the root namespace. */
  readonly home?: string;
  /** The sealable namespaces listed in quorate.yaml. */
  readonly namespaces?: readonly string[];
  /** The folders of quorate.yaml and of the roster. The custodians' public keys may be in `keys/` there. */
  readonly configFolders?: readonly string[];
}

/** The means to reach a cluster's servers, on the administrator's machine or on a custodian's. */
export interface ClusterAccess {
  readonly cluster: CeremonyCluster;
  readonly signal: AbortSignal;
  /**
   * Logs in to a peer. The caller closes the session.
   * @throws QuorateError `token-missing`, `denied`.
   */
  login(peer: Peer): Promise<PeerSession>;
}

/** Returns the name of a cluster or namespace as rosters and messages show it. */
export function formatClusterOrNamespaceName(cluster: string, namespace: string | undefined): string {
  return namespace === undefined ? cluster : `${cluster}/${namespace}`;
}
