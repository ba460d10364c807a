import { isIP } from 'node:net';
import type { EdgeProxyTopology } from './proxy-topology.ts';

/**
 * Builds a Kubernetes NetworkPolicy (networking.k8s.io/v1) for servers that run as pods. It allows only traffic from
 * the proxies to their listeners, and between the servers.
 */
export function buildServerNetworkPolicy(edge: EdgeProxyTopology): Readonly<Record<string, unknown>> | undefined {
  const { pods, proxies, frontends, clients } = edge;
  if (pods === undefined) return undefined;
  const servers = { podSelector: { matchLabels: pods.labels } };
  const ports = (portNumbers: readonly number[]): readonly object[] =>
    [...new Set(portNumbers)].map((port) => ({ protocol: 'TCP', port }));
  const listeners = frontends.flatMap(({ port, clientsPort }) =>
    clients === undefined ? [port] : [port, clientsPort],
  );
  const fromProxies = {
    from: proxies.map((address) => ({ ipBlock: { cidr: `${address}/${isIP(address) === 6 ? '128' : '32'}` } })),
    ports: ports(listeners),
  };
  return {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'NetworkPolicy',
    metadata: { name: 'quorate-edge', namespace: pods.namespace },
    spec: {
      ...servers,
      policyTypes: ['Ingress'],
      ingress: [
        // A rule with an empty `from` would allow all sources.
        ...(proxies.length === 0 ? [] : [fromProxies]),
        // Each listener uses the next port for cluster traffic.
        { from: [servers], ports: ports(frontends.flatMap(({ ownPort, port }) => [ownPort, ownPort + 1, port + 1])) },
      ],
    },
  };
}
