import {
  errorFinding,
  type Finding,
  okFinding,
  warningFinding,
  createCheckIdForObject,
} from '../../core/diagnostic-finding.ts';
import { parseServerAddress } from '../../vault/http/address.ts';
import { formatHostPort } from '../proxy-topology.ts';
import { probeTlsHandshake, probeTcpPort } from '../connection-probes.ts';
import { BLOCKLIST_TEST_ADDRESS } from '../blocklist.ts';
import { type EdgeProxyCheckInput, isRunningOnProxy } from './proxy-check-context.ts';
import { HAPROXY_CONFIG_DRIFT_HINT, type EdgeProxyCheckReport } from './report.ts';
import { findProxyHost } from './tcp-frontends.ts';

const LISTED_ADDRESS_CHECK = { code: 'listed-address', subject: 'listed address' };

/** Checks that this machine cannot connect to the servers directly. */
export async function checkFirewall(input: EdgeProxyCheckInput): Promise<EdgeProxyCheckReport> {
  const { edge } = input;
  if (isRunningOnProxy(input)) {
    const hint = 'Run quorate edge check also from a machine that is not a proxy.';
    return {
      findings: [
        warningFinding('servers', 'not tested: this machine is a proxy, which is allowed to reach the servers', hint),
      ],
      untested: [
        {
          code: 'servers',
          text: "the servers' firewall: this machine is a proxy, which the firewall must allow",
          hint,
        },
      ],
    };
  }
  const findings: Finding[] = [];
  for (const { peer, host, port, ownPort, clientsPort } of edge.frontends) {
    const checkId = createCheckIdForObject('server', peer);
    const proxyPorts = edge.clients === undefined ? [port] : [port, clientsPort];
    const openAddresses: string[] = [];
    for (const one of [...proxyPorts, ownPort])
      if ((await probeTcpPort(host, one)).taken) openAddresses.push(formatHostPort(host, one));
    findings.push(
      openAddresses.length === 0
        ? okFinding(checkId, 'is not directly reachable from this machine')
        : errorFinding(
            checkId,
            `is directly reachable, bypassing the proxies, at ${openAddresses.join(' and ')}`,
            `In the server's firewall, allow port ${proxyPorts.join(' and ')} for the proxies only, and port ${ownPort} for the other peers.`,
          ),
    );
  }
  return { findings };
}

/**
 * Checks that a blocklisted address is rejected. Only a proxy can send from the test address, which is always listed.
 */
export async function checkBlocklist(input: EdgeProxyCheckInput): Promise<EdgeProxyCheckReport> {
  const { edge, ownAddress, session } = input;
  if (!edge.refuses) return { findings: [] };
  const checkId = LISTED_ADDRESS_CHECK;
  if (!isRunningOnProxy(input) && !ownAddress.startsWith('127.')) {
    const hint = 'Run quorate edge check also on a proxy.';
    return {
      findings: [warningFinding(checkId, 'the blocklist can be tested only from a proxy host', hint)],
      untested: [{ code: 'listed-address', text: 'the IP blocklist: it can be tested only from a proxy host', hint }],
    };
  }
  // The TCP frontends share one set of rules, and the clients frontend has another.
  const targets = [
    parseServerAddress(session.peer.address),
    ...(edge.clients === undefined ? [] : [{ host: findProxyHost(edge, session.peer), port: edge.clients.port }]),
  ];
  const findings: Finding[] = [];
  for (const { host, port } of targets) {
    const [ownResult, listedResult] = [
      await probeTlsHandshake(host, port),
      await probeTlsHandshake(host, port, { from: BLOCKLIST_TEST_ADDRESS }),
    ];
    if (listedResult === 'greets') {
      const text = `${BLOCKLIST_TEST_ADDRESS} is on the blocklist, but port ${port} accepts it`;
      findings.push(errorFinding(checkId, text, `Run quorate edge refresh on the proxy. ${HAPROXY_CONFIG_DRIFT_HINT}`));
    } else if (ownResult !== 'greets' || listedResult !== 'closes') {
      findings.push(
        errorFinding(
          checkId,
          `cannot test the IP blocklist: port ${port} is not responding`,
          HAPROXY_CONFIG_DRIFT_HINT,
        ),
      );
    }
  }
  return { findings: findings.length === 0 ? [okFinding(checkId, 'is refused by the blocklist')] : findings };
}
