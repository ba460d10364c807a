import { isIP } from 'node:net';
import type { ClusterConfig, Config } from '../config/config.ts';
import type { EdgeProxyConfig } from '../config/haproxy-edge-proxy.ts';
import { resolveMpcNodeAuth } from '../config/wallets.ts';
import { QuorateError } from '../core/errors.ts';
import { parseServerAddress } from '../vault/http/address.ts';

/** A peer behind the proxies, and the frontend that leads to it alone. */
export interface PeerHaproxyFrontend {
  readonly peer: string;
  /** What the proxies listen on: `:8201`, `10.0.0.9:8201`. */
  readonly bind: string;
  /** Where the server is, and its listeners: for the proxies, and its own. */
  readonly host: string;
  readonly port: number;
  readonly ownPort: number;
  readonly clientsPort: number;
  /** In its certificate, where that is known. */
  readonly serverName: string | undefined;
}

interface Network {
  readonly network: string;
  /** Behind one address of it. */
  readonly nodes: number;
}

/** Requests that are counted together. */
interface PathClass {
  readonly name: 'logins' | 'credentials';
  /** What one node may ask for in a minute. */
  readonly perNode: number;
  readonly paths: readonly string[];
}

/** The proxies in front of one cluster, as `quorate.yaml` describes them, with everything that it leaves open. */
export interface EdgeProxyTopology {
  readonly cluster: string;
  readonly proxies: readonly string[];
  /** On which address they listen; empty for all. */
  readonly listen: string;
  /** The port of the active node's frontend; undefined if a peer's frontend has that port. */
  readonly leaderPort: number | undefined;
  /** Whether the peers' addresses in `quorate.yaml` are those of their frontends, rather than of the servers. */
  readonly isAddressed: boolean;
  readonly frontends: readonly PeerHaproxyFrontend[];
  /** Those inside of others come after them. */
  readonly networks: readonly Network[];
  /** Behind an address that is in none of the networks. */
  readonly otherNodes: number;
  /** Whether lists say who is refused. */
  readonly refuses: boolean;
  /** New connections of a node in ten seconds, and its open ones. */
  readonly connections: number;
  readonly classes: readonly PathClass[];
  /** The namespaces in which `quorate.yaml` logs in to this cluster. */
  readonly namespaces: readonly string[];
  /** The API paths at which this cluster stores the encrypted shares of wallets. */
  readonly walletPaths: readonly string[];
  readonly certificate: string;
  readonly key: string;
  /** The frontend at which TLS ends. */
  readonly clients: EdgeProxyConfig['clients'];
  /** Where the servers run in Kubernetes. */
  readonly pods: EdgeProxyConfig['pods'];
}

const FIRST_PORT = 8200;
const SERVER_PORT = 8210;
const CLIENTS_PORT = 8220;
/** Where nothing is known of the networks, one address may be that of a whole data centre. */
const DEFAULT_NODES_PER_ADDRESS = 100;
/** Where OpenBao's own packages put them. */
const DEFAULT_TLS_PATH_PREFIX = '/opt/openbao/tls/tls';

const DEFAULT_EDGE_CONFIG: EdgeProxyConfig = {
  proxies: [],
  limits: { connections: 10, logins: { 'per-node': 20 }, credentials: { 'per-node': 20 } },
};

/**
 * @throws QuorateError `usage` where a peer has no address that TLS can go through to, or `servers` does not name all
 *   peers and no other.
 */
export function resolveEdgeProxyTopology(config: Config, cluster: string, described: ClusterConfig): EdgeProxyTopology {
  const given = config.edge[cluster] ?? DEFAULT_EDGE_CONFIG;
  const { limits, networks, listen = '' } = given;
  const frontends = describeFrontends(described, given);
  const leaderPort = given['leader-port'] ?? FIRST_PORT;
  const isFree = frontends.every(({ bind }) => !bind.endsWith(`:${leaderPort}`));
  if (!isFree && given['leader-port'] !== undefined) {
    throw new QuorateError('usage', `leader-port of ${cluster} conflicts with the port of a peer's HAProxy frontend`);
  }
  const { logins, credentials } = limits;
  const nodes = Object.entries(config.wallets).flatMap(([wallet, { nodes: all }]) =>
    Object.values(all).flatMap((node) => (node.cluster === cluster ? [{ ...node, wallet }] : [])),
  );
  return {
    cluster,
    proxies: given.proxies,
    listen,
    leaderPort: isFree ? leaderPort : undefined,
    isAddressed: given.servers !== undefined,
    frontends,
    networks: (networks ?? []).toSorted((a, b) => parsePrefixLength(a.network) - parsePrefixLength(b.network)),
    otherNodes: networks === undefined ? DEFAULT_NODES_PER_ADDRESS : 1,
    refuses: given.refuse !== undefined,
    connections: limits.connections,
    classes: [
      { name: 'logins', perNode: logins['per-node'], paths: logins.paths ?? loginPaths(config, cluster, described) },
      { name: 'credentials', perNode: credentials['per-node'], paths: credentials.paths ?? [] },
    ],
    namespaces: [...new Set([described, ...nodes].flatMap(({ namespace }) => namespace ?? []).map(trimSlashes))],
    walletPaths: nodes.flatMap(({ wallet, mount }) => [
      `${mount}/data/${wallet}/*`,
      `${mount}/metadata/${wallet}/parts/*`,
    ]),
    certificate: given['tls-certificate'] ?? `${DEFAULT_TLS_PATH_PREFIX}.crt`,
    key: given['tls-key'] ?? `${DEFAULT_TLS_PATH_PREFIX}.key`,
    clients: given.clients,
    pods: given.pods,
  };
}

/** The most nodes that stand behind one address. */
export const getMaxMpcNodesPerIpAddress = ({ networks, otherNodes }: EdgeProxyTopology): number =>
  Math.max(otherNodes, ...networks.map(({ nodes }) => nodes));

/** As HAProxy and servers write an address with a port. */
export const formatHostPort = (host: string, port: number): string =>
  `${isIP(host) === 6 ? `[${host}]` : host}:${port}`;

function describeFrontends(
  { peers }: ClusterConfig,
  { servers, listen = '', clients }: EdgeProxyConfig,
): readonly PeerHaproxyFrontend[] {
  const addresses = peers.map(({ name, address, 'server-name': given }) => {
    const { kind, host, port } = parseServerAddress(address);
    const serverName = given ?? (servers === undefined && isIP(host) === 0 ? host : undefined);
    if (kind === 'https') return { peer: name, host, port, serverName };
    throw new QuorateError('usage', `the address of ${name} is not https: its requests would travel in plaintext`);
  });
  if (servers === undefined) {
    return addresses.map(({ peer, host, port, serverName }, index) => {
      const bind = formatHostPort(listen, FIRST_PORT + 1 + index);
      return { peer, bind, host, port: SERVER_PORT, ownPort: port, clientsPort: CLIENTS_PORT, serverName };
    });
  }
  const names = peers.map(({ name }) => name);
  const strange = Object.keys(servers).find((name) => !names.includes(name));
  if (strange !== undefined) throw new QuorateError('usage', `edge: servers lists the unknown peer ${strange}`);
  // Frontends on one port differ in their addresses.
  const isByPort = new Set(addresses.map(({ port }) => port)).size === addresses.length;
  const frontends = addresses.map(({ peer, host, port, serverName }) => {
    const server = servers[peer];
    if (server === undefined) {
      throw new QuorateError('usage', `edge: servers has no backend address for peer ${peer}`);
    }
    const bind = formatHostPort(isByPort ? listen : host, port);
    const { address, 'port': listener, 'own-port': ownPort, 'clients-port': clientsPort } = server;
    return { peer, bind, host: address, port: listener, ownPort, clientsPort, serverName };
  });
  checkPorts(frontends, clients !== undefined);
  return frontends;
}

/**
 * A listener for the proxies takes the next port too (`renderListenerStanza`). A server whose port is taken by another one's
 * next port starts, is unsealed, and never reaches the other peers.
 */
function checkPorts(frontends: readonly PeerHaproxyFrontend[], hasClients: boolean): void {
  const taken = frontends.flatMap(({ peer, host, port, ownPort, clientsPort }) => {
    const by = (name: string, ...ports: readonly number[]) =>
      ports.map((one) => ({ user: `${name} of ${peer}`, host, port: one }));
    const clients = hasClients ? by('clients-port', clientsPort, clientsPort + 1) : [];
    return [...by('own-port', ownPort), ...by('port', port, port + 1), ...clients];
  });
  for (const [index, { user, host, port }] of taken.entries()) {
    const other = taken.slice(0, index).find((one) => one.host === host && one.port === port);
    if (other === undefined) continue;
    throw new QuorateError('usage', `edge: ${user} and ${other.user} both use port ${port} of ${host}`, {
      hint: '`port` and `clients-port` also use the next port, for cluster traffic: leave a gap after each.',
    });
  }
}

/** What keeps HAProxy from taking every server for the leader until its first check, up to a second after each reload. */
export const HAPROXY_INIT_STATE_DOWN_LINES: readonly string[] = [
  '  .if version_atleast(3.1)',
  '  default-server init-state down',
  '  .endif',
];

const trimSlashes = (path: string): string => path.replace(/^\/+|\/+$/g, '');

const parsePrefixLength = (network: string): number => Number(network.split('/')[1]);

/** Where people and the nodes of wallets log in on this cluster, as far as `quorate.yaml` says. */
function loginPaths({ wallets }: Config, cluster: string, { auth, namespace }: ClusterConfig): readonly string[] {
  const paths = new Set<string>();
  const add = (mount: string, inside: string | undefined): void => {
    paths.add(`${inside === undefined ? '' : `${trimSlashes(inside)}/`}auth/${mount}`);
  };
  if ('mount' in auth) add(auth.mount, namespace);
  for (const [wallet, { nodes }] of Object.entries(wallets)) {
    for (const [name, node] of Object.entries(nodes)) {
      const login = node.cluster === cluster ? resolveMpcNodeAuth(wallet, name, node) : undefined;
      if (login !== undefined) add(login.mount, node.namespace ?? namespace);
    }
  }
  return [...paths].sort();
}
