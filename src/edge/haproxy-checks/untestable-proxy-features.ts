import type { EdgeProxyCheckInput } from './proxy-check-context.ts';
import type { UntestedProxyFeature } from './report.ts';

/** Lists the aspects that a client cannot observe, or could test only by disturbing the cluster. */
export function listUntestableProxyFeatures({
  edge,
  peers,
  auditLogs,
}: EdgeProxyCheckInput): readonly UntestedProxyFeature[] {
  const hasClients = edge.clients !== undefined;
  const aspects: readonly (readonly [applies: boolean, aspect: UntestedProxyFeature])[] = [
    [
      auditLogs.length === 0,
      { code: 'audit-log', text: 'the client address in the audit log', hint: 'Pass the audit log to --audit-log.' },
    ],
    [
      edge.proxies.length > 1,
      {
        code: 'other-proxies',
        text: `each of the ${edge.proxies.length} proxies: the check reaches the proxy that DNS or a load balancer selects`,
      },
    ],
    [peers.length > 1, { code: 'failover', text: 'routing after a failover: the check does not force an election' }],
    [true, { code: 'connection-limit', text: "HAProxy's connection limits: a test would lock out this address" }],
    [
      hasClients,
      {
        code: 'request-limit',
        text: "the request limits of HAProxy's mTLS frontend: a test would lock out this client",
      },
    ],
    [
      hasClients,
      { code: 'certificate-login', text: "logins with the cert auth method through HAProxy's mTLS frontend" },
    ],
    [hasClients, { code: 'backend-tls', text: "whether HAProxy verifies the servers' certificates" }],
    [true, { code: 'listener-access', text: "whether the servers' listeners trust only the proxies" }],
    [
      edge.refuses,
      {
        code: 'blocklist-content',
        text: "the blocklists' entries, and whether your own networks are exempt from them",
      },
    ],
    [
      true,
      {
        code: 'proxy-settings',
        text: "HAProxy's timeouts, logging, privileges, admin socket and TLS versions, whether TLS passes through, and rules added by hand",
      },
    ],
  ];
  return aspects.flatMap(([applies, aspect]) => (applies ? [aspect] : []));
}
