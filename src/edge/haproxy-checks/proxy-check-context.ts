import type { HttpMethod, Peer, VaultResponse, PeerSession } from '../../vault/cluster/peer.ts';
import type { AuditLogInput } from '../../vault/audit/read.ts';
import type { PeerSettings } from '../../vault/cluster/peer-settings.ts';
import type { EdgeProxyTopology } from '../proxy-topology.ts';
import type { HaproxyFrontendClient } from './haproxy-http-client.ts';

/** The client certificate for the `clients` frontend. */
export interface ClientCertificate extends Pick<PeerSettings, 'clientCertificate' | 'clientKey'> {
  /** Whether this is the administrator's login certificate, whose CA this frontend may rightly reject. */
  readonly isFromLogin: boolean;
}

export interface EdgeProxyCheckInput {
  readonly edge: EdgeProxyTopology;
  /** The peers, at the addresses of their frontends. */
  readonly peers: readonly Peer[];
  /** An administrator's session at the active node. Its token is never sent through the `clients` frontend. */
  readonly session: PeerSession;
  /** This machine's address, as the proxies see it. */
  readonly ownAddress: string;
  readonly certificate: ClientCertificate | undefined;
  readonly auditLogs: readonly AuditLogInput[];
  readonly signal: AbortSignal;
}

export interface EdgeProxyCheckContext extends EdgeProxyCheckInput {
  /** Sends one request with the administrator's token. */
  readonly send: (method: HttpMethod, path: string, body?: unknown) => Promise<VaultResponse>;
  /** Returns a client that is closed when the check ends. */
  readonly connect: (settings: PeerSettings) => HaproxyFrontendClient;
}

/** A frontend through which a server responded. */
export interface ReachableHaproxyFrontend {
  readonly client: HaproxyFrontendClient;
  readonly reachesActive: boolean;
  readonly terminatesTls: boolean;
}

export const isRunningOnProxy = ({ edge, ownAddress }: EdgeProxyCheckInput): boolean =>
  edge.proxies.includes(ownAddress);
