import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import { errorFinding, type Finding, okFinding, createCheckIdForObject } from '../../core/diagnostic-finding.ts';
import { parseServerAddress } from '../../vault/http/address.ts';
import type { Peer, VaultResponse } from '../../vault/cluster/peer.ts';
import { type EdgeProxyTopology, formatHostPort } from '../proxy-topology.ts';
import { describeHaproxyResponse, type HaproxyFrontendClient, type RespondingPeer } from './haproxy-http-client.ts';
import type { EdgeProxyCheckContext, ReachableHaproxyFrontend } from './proxy-check-context.ts';
import { HAPROXY_CONFIG_DRIFT_HINT, type EdgeProxyCheckReport } from './report.ts';

const LEADER_FRONTEND_CHECK = { code: 'leader-frontend', subject: 'leader frontend' };

/** Enough samples that, if a backend also has standbys in rotation, at least one request reaches a standby. */
const MAX_ACTIVE_SAMPLES = 3;

export interface HaproxyRoutingReport extends EdgeProxyCheckReport {
  readonly routes: readonly ReachableHaproxyFrontend[];
}

/** Checks that each peer's frontend reaches that peer, and forwards ceremony requests. */
export async function checkPeerHaproxyFrontends(
  context: EdgeProxyCheckContext,
): Promise<HaproxyRoutingReport & { readonly active: Peer }> {
  const { peers, session, connect } = context;
  const findings: Finding[] = [];
  const reached: (RespondingPeer & { readonly expected: Peer; readonly client: HaproxyFrontendClient })[] = [];
  for (const peer of peers) {
    const checkId = createCheckIdForObject('frontend', peer.name);
    const client = connect({ ...peer.settings, name: `the frontend of ${peer.name}` });
    const responder = await client.identify();
    if (typeof responder === 'string') {
      findings.push(errorFinding(checkId, `does not reach an unsealed peer: ${responder}`, UNREACHABLE_PEER_HINT));
      continue;
    }
    reached.push({ ...responder, expected: peer, client });
    // Reconnect: a backend with a second server routes the next connection to that server.
    client.close();
    const reply = await client.send(peer.unsealPath, { method: 'POST', body: '{}' });
    const wrongPeer = [responder.peer, reply instanceof QuorateError ? undefined : reply.peer].find(
      (name) => name !== undefined && name !== peer.name,
    );
    if (wrongPeer !== undefined) {
      findings.push(
        errorFinding(
          checkId,
          `reaches ${wrongPeer}: unseal key shares would go to the wrong peer`,
          HAPROXY_CONFIG_DRIFT_HINT,
        ),
      );
      continue;
    }
    const role = responder.isActive ? 'the active node' : 'a standby';
    findings.push(
      isServerRefusal(reply)
        ? okFinding(
            checkId,
            `reaches ${responder.peer === undefined ? role : `${peer.name} (${role})`}; unseal requests pass`,
          )
        : errorFinding(
            checkId,
            `an unseal request does not reach the server: ${describeHaproxyResponse(reply)}`,
            HAPROXY_CONFIG_DRIFT_HINT,
          ),
    );
  }
  const actives = reached.filter(({ isActive }) => isActive);
  const unnamed = reached.filter(({ peer }) => peer === undefined).map(({ expected }) => expected.name);
  return {
    findings: [
      // Scripts match these findings by their released codes.
      ...findings.map((finding) => ({ ...finding, code: 'door' })),
      ...checkOneActive(actives.map(({ expected }) => expected.name)).map((finding) => ({ ...finding, code: 'doors' })),
      await checkDrill(context),
    ],
    untested:
      unnamed.length === 0
        ? []
        : [
            {
              code: 'peer-identity',
              text: `which peer the HAProxy frontend of ${unnamed.join(', ')} reaches: the server's listener does not send the X-Quorate-Peer header`,
              hint: 'Install the listener stanzas that quorate deploy haproxy generates.',
            },
          ],
    routes: reached.map(({ client, isActive }) => ({ client, reachesActive: isActive, terminatesTls: false })),
    active: peers.find(({ name }) => name === actives[0]?.peer) ?? actives[0]?.expected ?? session.peer,
  };
}

const UNREACHABLE_PEER_HINT = `Run quorate status. ${HAPROXY_CONFIG_DRIFT_HINT}`;

/**
 * Reports whether a server, not the proxy, rejected the request. A server rejects a request without a share in any
 * state, and changes nothing. A proxy's response has no error lines.
 */
const isServerRefusal = (reply: VaultResponse | QuorateError): boolean =>
  !(reply instanceof QuorateError) && reply.status >= 400 && reply.status !== 429 && reply.errors.length > 0;

function checkOneActive(names: readonly string[]): readonly Finding[] {
  if (names.length === 1) return [];
  if (names.length === 0)
    return [errorFinding('frontends', "no peer's HAProxy frontend reaches the active node", UNREACHABLE_PEER_HINT)];
  const text = `the HAProxy frontends of ${names.join(' and ')} all reach the active node instead of one peer each: shares would go to the wrong peer`;
  return [errorFinding('frontends', text, HAPROXY_CONFIG_DRIFT_HINT)];
}

async function checkDrill({ session, send }: EdgeProxyCheckContext): Promise<Finding> {
  try {
    const reply = await send('POST', `${await session.peer.endpoint('rotate-root-key')}/update`, {});
    if (isServerRefusal(reply))
      return okFinding('drill', 'the requests that submit shares in a drill reach the server');
    return errorFinding(
      'drill',
      `the request that submits a share in a drill does not reach the server: ${describeHaproxyResponse(reply)}`,
      HAPROXY_CONFIG_DRIFT_HINT,
    );
  } catch (error) {
    rethrowUnexpected(error);
    return errorFinding('drill', error.message, error.hint ?? HAPROXY_CONFIG_DRIFT_HINT);
  }
}

/**
 * Checks that new connections to the leader frontend reach the active node. TLS terminates at that node, with its
 * certificate.
 */
export async function checkActiveNodeHaproxyFrontend(
  context: EdgeProxyCheckContext,
  active: Peer,
): Promise<HaproxyRoutingReport> {
  const { edge, connect } = context;
  if (edge.leaderPort === undefined) return { findings: [], routes: [] };
  const client = connect({
    ...active.settings,
    name: 'the leader frontend',
    address: `https://${formatHostPort(findProxyHost(edge, active), edge.leaderPort)}`,
    serverName: active.settings.serverName ?? parseServerAddress(active.address).host,
  });
  const problem = await findRoutingProblem(context, () => {
    client.close();
    return client.identify();
  });
  if (problem !== undefined)
    return { findings: [errorFinding(LEADER_FRONTEND_CHECK, problem, HAPROXY_CONFIG_DRIFT_HINT)], routes: [] };
  return {
    findings: [okFinding(LEADER_FRONTEND_CHECK, `reaches the active node, on port ${edge.leaderPort}`)],
    routes: [{ client, reachesActive: true, terminatesTls: false }],
  };
}

/** Samples a frontend that must reach the active node only. @returns the problem, if there is one. */
export async function findRoutingProblem(
  { peers }: EdgeProxyCheckContext,
  identify: () => Promise<RespondingPeer | string>,
): Promise<string | undefined> {
  for (let sample = 0; sample < Math.min(peers.length, MAX_ACTIVE_SAMPLES); sample += 1) {
    const responder = await identify();
    if (typeof responder === 'string') return `does not reach the active node: ${responder}`;
    if (!responder.isActive) return `reaches ${responder.peer ?? 'a peer'}, which is a standby`;
  }
  return undefined;
}

/** Returns the host of the shared frontends (leader and clients). */
export function findProxyHost({ listen, frontends }: EdgeProxyTopology, peer: Peer): string {
  const { host, port } = parseServerAddress(peer.address);
  // Where each peer's frontend has a separate address, the other frontends are not bound to it.
  const isShared =
    listen === '' || frontends.every(({ bind }) => !bind.endsWith(`:${port}`) || bind === formatHostPort(listen, port));
  return isShared ? host : listen;
}
