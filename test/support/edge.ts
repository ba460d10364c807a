import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { loadConfig } from '../../src/config/config.ts';
import { omitUndefined } from '../../src/core/omit-undefined.ts';
import { renderYaml } from '../../src/core/documents/yaml.ts';
import {
  resolveEdgeProxyTopology,
  type EdgeProxyTopology,
  type PeerHaproxyFrontend,
} from '../../src/edge/proxy-topology.ts';
import { renderHaproxyConfig } from '../../src/edge/haproxy-config.ts';
import { renderListenerStanza } from '../../src/edge/listener-stanzas.ts';
import { generateClusterCertificates } from '../../src/local-cluster/certificates.ts';
import { reserveFreePorts } from '../../src/local-cluster/ports.ts';
import { type LiveCluster, temporaryFolder, unsealAll, waitForVoters } from './cluster.ts';
import { startHaproxy, type TestHaproxy } from './haproxy.ts';

/** The address from which the proxy reaches the servers. */
const PROXY = '127.0.0.9';

export interface LiveEdge {
  /** Where `quorate.yaml` is, which knows the peers by their frontends. */
  readonly folder: string;
  readonly edge: EdgeProxyTopology;
  /** What its proxy runs with. */
  readonly config: string;
  readonly haproxy: TestHaproxy;
  /** By peer, and that of the leader. */
  readonly frontends: readonly string[];
  readonly leader: string;
}

interface EdgeOptions {
  /** The `wallets` of `quorate.yaml`. The cluster's name is `prod`. */
  readonly wallets?: object;
  readonly renderListeners?: (frontend: PeerHaproxyFrontend, edge: EdgeProxyTopology) => string | Promise<string>;
}

/**
 * Puts an edge in front of a cluster as its users do: each server gets the printed listener and is restarted, and a proxy
 * runs with the printed configuration.
 */
export async function putEdgeBefore(
  live: LiveCluster,
  given: Readonly<Record<string, unknown>> = {},
  { wallets, renderListeners = renderListenerStanza }: EdgeOptions = {},
): Promise<LiveEdge> {
  const { peers, caFile } = live.cluster;
  const folder = await temporaryFolder();
  const ports = await reserveFreePorts(1 + 3 * peers.length);
  const [leaderPort = 0, ...others] = ports;
  const frontends = others.slice(0, peers.length).map((port) => `https://127.0.0.1:${port}`);
  const listeners = others.slice(peers.length, 2 * peers.length);
  const clientsPorts = others.slice(2 * peers.length);
  const config = {
    clusters: {
      prod: {
        peers: peers.map(({ name }, index) => ({ name, 'address': frontends[index], 'server-name': 'localhost' })),
        ca: caFile,
      },
    },
    ...omitUndefined({ wallets }),
    edge: {
      prod: {
        'proxies': [PROXY],
        'listen': '127.0.0.1',
        'leader-port': leaderPort,
        'tls-certificate': 'tls.crt',
        'tls-key': 'tls.key',
        'servers': Object.fromEntries(
          peers.map(({ name, port }, index) => [
            name,
            { 'address': '127.0.0.1', 'port': listeners[index], 'own-port': port, 'clients-port': clientsPorts[index] },
          ]),
        ),
        ...given,
      },
    },
  };
  await writeFile(join(folder, 'quorate.yaml'), renderYaml(config));
  const read = await loadConfig(join(folder, 'quorate.yaml'));
  const cluster = read.clusters['prod'];
  if (cluster === undefined) throw new Error('the cluster is gone');
  const edge = resolveEdgeProxyTopology(read, 'prod', cluster);
  // A peer that becomes a voter while all restart can cost them their leader for a long time.
  if (peers.length > 1) await waitForVoters(live);
  for (const [index, frontend] of edge.frontends.entries()) {
    await appendFile(join(peers[index]?.folder ?? '', 'server.hcl'), await renderListeners(frontend, edge));
    await live.cluster.restart(index);
  }
  await unsealAll(live);
  if (peers.length > 1) await waitForVoters(live);
  const text = renderHaproxyConfig(edge);
  const haproxy = await startHaproxy(text);
  return { folder, edge, config: text, haproxy, frontends, leader: `https://127.0.0.1:${leaderPort}` };
}

interface ClientsFrontend {
  /** The `clients` of an edge in `quorate.yaml`, without `paths`. */
  readonly settings: Readonly<Record<string, unknown>>;
  readonly address: string;
  /** The variables with a client certificate that the frontend accepts. */
  readonly env: Readonly<Record<'BAO_CLIENT_CERT' | 'BAO_CLIENT_KEY', string>>;
}

/** Creates the files of a `clients` frontend. Its own certificate is the first peer's, which the cluster's CA issued. */
export async function prepareClientsFrontend({ cluster }: LiveCluster): Promise<ClientsFrontend> {
  const folder = await temporaryFolder();
  const write = async (name: string, ...parts: readonly (string | undefined)[]): Promise<string> => {
    await writeFile(join(folder, name), parts.join(''), { mode: 0o600 });
    return join(folder, name);
  };
  const [clients, proxies] = [
    await generateClusterCertificates(['client']),
    await generateClusterCertificates(['proxy']),
  ];
  const [[client], [proxy], [peer]] = [clients.peers, proxies.peers, cluster.peers];
  const own = await Promise.all([peer?.certificateFile, peer?.keyFile].map((file = '') => readFile(file, 'utf8')));
  const [port = 0] = await reserveFreePorts(1);
  return {
    address: `https://127.0.0.1:${port}`,
    settings: {
      port,
      'certificate': await write('edge.pem', ...own),
      'authority': await write('clients-ca.pem', clients.ca),
      'servers-authority': cluster.caFile,
      'proxy-certificate': await write('proxy.pem', proxy?.certificate, proxy?.key.exposeText()),
      'proxies-authority': await write('proxies-ca.pem', proxies.ca),
    },
    env: {
      BAO_CLIENT_CERT: await write('client.pem', client?.certificate),
      BAO_CLIENT_KEY: await write('client.key', client?.key.exposeText()),
    },
  };
}

/** Imitates the servers' firewall: `quorate.yaml` gets ports for them on which nothing listens. */
export async function hideServers({ folder, edge }: LiveEdge): Promise<void> {
  const file = join(folder, 'quorate.yaml');
  const ports = [...(await reserveFreePorts(3 * edge.frontends.length))];
  const text = await readFile(file, 'utf8');
  await writeFile(
    file,
    text.replaceAll(/^( {8}(?:own-|clients-)?port: )\d+$/gm, (_, key: string) => `${key}${String(ports.pop())}`),
  );
}
