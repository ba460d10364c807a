import { errorFinding, type Finding } from '../../core/diagnostic-finding.ts';
import { checkCidrBoundTokens } from './cidr-bound-tokens.ts';
import { checkMtlsFrontend } from './mtls-frontend.ts';
import { HaproxyFrontendClient } from './haproxy-http-client.ts';
import type { EdgeProxyCheckContext, EdgeProxyCheckInput } from './proxy-check-context.ts';
import { checkBlocklist, checkFirewall } from './network-access.ts';
import { checkQuotas } from './quotas.ts';
import type { EdgeProxyCheckReport, UntestedProxyFeature } from './report.ts';
import { checkActiveNodeHaproxyFrontend, checkPeerHaproxyFrontends } from './tcp-frontends.ts';
import { listUntestableProxyFeatures } from './untestable-proxy-features.ts';

interface CheckResult {
  readonly findings: readonly Finding[];
  readonly untested: readonly UntestedProxyFeature[];
  readonly requests: number;
}

/**
 * Tests an edge from outside, as a client. A test that should have run but could not is an error. A test that needs
 * another machine or more input, or that would disturb the cluster, is listed as untested.
 */
export async function checkEdgeProxy(input: EdgeProxyCheckInput): Promise<CheckResult> {
  const { edge, session, signal } = input;
  const clients: HaproxyFrontendClient[] = [];
  let sessionRequests = 0;
  const context: EdgeProxyCheckContext = {
    ...input,
    send(method, path, body) {
      sessionRequests += 1;
      return session.request(method, path, body, { signal, impatient: true, repeatable: false });
    },
    connect(settings) {
      const client = new HaproxyFrontendClient(settings, signal);
      clients.push(client);
      return client;
    },
  };
  try {
    const reports = [
      ...(edge.isAddressed ? await checkFrontends(context) : [DIRECT_ADDRESSES_REPORT]),
      await checkFirewall(context),
      await checkQuotas(context),
    ];
    return {
      findings: reports.flatMap(({ findings }) => findings),
      untested: [...reports.flatMap(({ untested = [] }) => untested), ...listUntestableProxyFeatures(input)],
      requests: clients.reduce((sum, { requests }) => sum + requests, sessionRequests),
    };
  } finally {
    for (const client of clients) client.close();
  }
}

async function checkFrontends(context: EdgeProxyCheckContext): Promise<readonly EdgeProxyCheckReport[]> {
  const peers = await checkPeerHaproxyFrontends(context);
  const reports = [
    peers,
    await checkActiveNodeHaproxyFrontend(context, peers.active),
    await checkMtlsFrontend(context, peers.active),
  ];
  const routes = reports.flatMap((report) => report.routes);
  return [...reports, await checkCidrBoundTokens(context, routes), await checkBlocklist(context)];
}

const DIRECT_ADDRESSES_REPORT: EdgeProxyCheckReport = {
  findings: [
    {
      ...errorFinding(
        'frontends',
        "cannot be tested: quorate.yaml lists the servers' direct addresses, so no request passes through a proxy",
        "Set the peers' addresses to those of their HAProxy frontends, and list the servers under edge: servers.",
      ),
      code: 'doors',
    },
  ],
};
