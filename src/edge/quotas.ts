import { type EdgeProxyTopology, getMaxClientsPerIpAddress } from './proxy-topology.ts';

interface Write {
  readonly path: string;
  readonly data: Readonly<Record<string, unknown>>;
}

/** The limit for one node's requests of any kind. A boot needs about a dozen. */
export const REQUESTS_PER_MINUTE_PER_NODE = 600;
const INTERVAL = '60s';

/**
 * Paths exempt from rate limits, so that load balancers and ceremonies always get a response. This is the servers'
 * whole default list. Any write to `sys/quotas/config` that omits the list empties it (OpenBao 2.7.2).
 */
export const RATE_LIMIT_EXEMPT_PATHS: readonly string[] = [
  'sys/generate-recovery-token/attempt',
  'sys/generate-recovery-token/update',
  'sys/generate-root/attempt',
  'sys/generate-root/update',
  'sys/health',
  'sys/seal-status',
  'sys/unseal',
];

/**
 * Builds the writes that create the rate limit quotas. The servers count each client address separately, but a quota
 * has one rate for all addresses. That rate must suit the address with the most nodes, so every other address gets it
 * too.
 */
export function buildRateLimitQuotaRequests(edge: EdgeProxyTopology): readonly Write[] {
  const nodes = getMaxClientsPerIpAddress(edge);
  const names = new Set<string>();
  const quota = (preferredName: string, path: string, perNode: number): Write => {
    // Different paths can give the same name, such as a/b and a-b, and a plan may write each quota only once.
    let name = preferredName;
    for (let number = 2; names.has(name); number += 1) name = `${preferredName}-${number}`;
    names.add(name);
    return { path: `sys/quotas/rate-limit/${name}`, data: { path, rate: perNode * nodes, interval: INTERVAL } };
  };
  return [
    { path: 'sys/quotas/config', data: { rate_limit_exempt_paths: RATE_LIMIT_EXEMPT_PATHS } },
    quota('quorate-all', '', REQUESTS_PER_MINUTE_PER_NODE),
    ...edge.classes.flatMap(({ name, perNode, paths }) =>
      [...new Set(paths)].map((path) =>
        quota(`quorate-${name}-${path.replaceAll(/[^\w.-]+/g, '-').replace(/-$/, '')}`, path, perNode),
      ),
    ),
  ];
}
