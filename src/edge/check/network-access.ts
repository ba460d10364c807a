import { fault, type Finding, ok, warning, namedCheck } from '../../core/finding.ts';
import { parseAddress } from '../../vault/address.ts';
import { endpoint } from '../edge.ts';
import { greets, reach } from '../reach.ts';
import { TRIAL_ADDRESS } from '../refused.ts';
import { type CheckInput, isOnProxy } from './input.ts';
import { REGENERATE_HINT, type Report } from './report.ts';
import { findProxyHost } from './tcp-frontends.ts';

const LISTED_ADDRESS_CHECK = { code: 'listed-address', subject: 'listed address' };

/** Checks that this machine cannot connect to the servers directly. */
export async function checkFirewall(input: CheckInput): Promise<Report> {
  const { edge } = input;
  if (isOnProxy(input)) {
    const hint = 'Run the check also from a machine that is not a proxy.';
    return {
      findings: [
        warning('servers', 'not tested: this machine is a proxy, which is allowed to reach the servers', hint),
      ],
      untested: [{ code: 'servers', text: "the servers' firewall: this machine is a proxy", hint }],
    };
  }
  const findings: Finding[] = [];
  for (const { peer, host, port, ownPort, clientsPort } of edge.frontends) {
    const about = namedCheck('server', peer);
    const proxyPorts = edge.clients === undefined ? [port] : [port, clientsPort];
    const open: string[] = [];
    for (const one of [...proxyPorts, ownPort]) if ((await reach(host, one)).taken) open.push(endpoint(host, one));
    findings.push(
      open.length === 0
        ? ok(about, 'is not directly reachable from this machine')
        : fault(
            about,
            `is directly reachable, bypassing the proxies, at ${open.join(' and ')}`,
            `In the server's firewall, allow port ${proxyPorts.join(' and ')} for the proxies only, and port ${ownPort} for the other peers.`,
          ),
    );
  }
  return { findings };
}

/** Checks that an address on the blocklist is refused. Only a proxy has the address that is always listed. */
export async function checkBlocklist(input: CheckInput): Promise<Report> {
  const { edge, ownAddress, session } = input;
  if (!edge.refuses) return { findings: [] };
  const about = LISTED_ADDRESS_CHECK;
  if (!isOnProxy(input) && !ownAddress.startsWith('127.')) {
    const hint = 'Run the check also on a proxy.';
    return {
      findings: [warning(about, 'the blocklist can be tested only on a proxy', hint)],
      untested: [{ code: 'listed-address', text: 'the blocklist: this machine is not a proxy', hint }],
    };
  }
  // The TCP frontends share one set of rules, and the clients frontend has another.
  const targets = [
    parseAddress(session.peer.address),
    ...(edge.clients === undefined ? [] : [{ host: findProxyHost(edge, session.peer), port: edge.clients.port }]),
  ];
  const findings: Finding[] = [];
  for (const { host, port } of targets) {
    const [own, listed] = [await greets(host, port), await greets(host, port, { from: TRIAL_ADDRESS })];
    if (listed === 'greets') {
      const text = `${TRIAL_ADDRESS} is on the blocklist, but port ${port} accepts it`;
      findings.push(fault(about, text, `Run quorate edge refresh on the proxy. ${REGENERATE_HINT}`));
    } else if (own !== 'greets' || listed !== 'closes') {
      findings.push(fault(about, `cannot test the blocklist: port ${port} is not responding`, REGENERATE_HINT));
    }
  }
  return { findings: findings.length === 0 ? [ok(about, 'is refused by the blocklist')] : findings };
}
