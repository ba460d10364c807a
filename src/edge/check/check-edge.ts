import { errorFinding, type Finding } from '../../core/finding.ts';
import { checkBoundTokens } from './cidr-bound-tokens.ts';
import { checkMtlsFrontend } from './mtls-frontend.ts';
import { FrontendClient } from './frontend-client.ts';
import type { EdgeCheckContext, EdgeCheckInput } from './edge-check-inputs.ts';
import { checkBlocklist, checkFirewall } from './network-access.ts';
import { checkQuotas } from './quotas.ts';
import type { EdgeCheckReport, UntestedEdgeBehaviour } from './report.ts';
import { checkLeaderFrontend, checkPeerFrontends } from './tcp-frontends.ts';
import { listUntestableEdgeBehaviours } from './untestable-behaviours.ts';

interface CheckResult {
  readonly findings: readonly Finding[];
  readonly untested: readonly UntestedEdgeBehaviour[];
  readonly requests: number;
}

/**
 * Tests an edge from outside, as a client. A test that should have run and could not is a fault. A test that needs
 * another machine or more input, or that would disturb the cluster, is listed as untested.
 */
export async function checkEdge(input: EdgeCheckInput): Promise<CheckResult> {
  const { edge, session, signal } = input;
  const clients: FrontendClient[] = [];
  let sessionRequests = 0;
  const context: EdgeCheckContext = {
    ...input,
    send(method, path, body) {
      sessionRequests += 1;
      return session.request(method, path, body, { signal, impatient: true, repeatable: false });
    },
    connect(settings) {
      const client = new FrontendClient(settings, signal);
      clients.push(client);
      return client;
    },
  };
  try {
    const reports = [
      ...(edge.isAddressed ? await checkFrontends(context) : [UNADDRESSED]),
      await checkFirewall(context),
      await checkQuotas(context),
    ];
    return {
      findings: reports.flatMap(({ findings }) => findings),
      untested: [...reports.flatMap(({ untested = [] }) => untested), ...listUntestableEdgeBehaviours(input)],
      requests: clients.reduce((sum, { requests }) => sum + requests, sessionRequests),
    };
  } finally {
    for (const client of clients) client.close();
  }
}

async function checkFrontends(context: EdgeCheckContext): Promise<readonly EdgeCheckReport[]> {
  const peers = await checkPeerFrontends(context);
  const reports = [
    peers,
    await checkLeaderFrontend(context, peers.active),
    await checkMtlsFrontend(context, peers.active),
  ];
  const routes = reports.flatMap((report) => report.routes);
  return [...reports, await checkBoundTokens(context, routes), await checkBlocklist(context)];
}

const UNADDRESSED: EdgeCheckReport = {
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
