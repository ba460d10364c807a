import { isIPv4 } from 'node:net';
import * as v from 'valibot';
import { getClientIdentity, isLoginRequest, isRefusedRequest } from '../../vault/audit/entry.ts';
import { LruMap } from '../lru-map.ts';
import { type AlertRuleTemplate, createFindingFromEntry, type WatchRule } from '../rule.ts';

const ADVICE: AlertRuleTemplate = {
  rule: 'new-network',
  severity: 'warning',
  why: 'A login from a new network can mean a stolen password or secret ID, or a client that has moved.',
  next: "Confirm the login with the identity's owner. If it was not theirs, revoke the tokens and issue new credentials.",
  quiet: 3600,
};

const MAX_IDENTITIES = 20_000;
/** An identity with this many known networks triggers no further alerts. */
const MAX_NETWORKS_PER_IDENTITY = 16;

/** Auth methods with which jobs log in from wherever they run, using a JWT issued to the job. */
const ROAMING_AUTH_METHODS = new Set(['jwt', 'kubernetes']);

/**
 * Detects a login from a network that the identity has not used before. Its first network is learnt without an alert.
 */
export function createNewNetworkRule(): WatchRule {
  const networksByIdentity = new LruMap(MAX_IDENTITIES, v.array(v.string()));
  return {
    see(entry, at, report) {
      const { remote_address: address, mount_type: method = '' } = entry.request;
      const identity = getClientIdentity(entry);
      if (
        identity === undefined ||
        address === undefined ||
        !isLoginRequest(entry) ||
        isRefusedRequest(entry) ||
        ROAMING_AUTH_METHODS.has(method)
      )
        return;
      const networks = networksByIdentity.get(identity, () => []);
      const network = toNetworkPrefix(address);
      if (networks.includes(network) || networks.length === MAX_NETWORKS_PER_IDENTITY) return;
      networks.push(network);
      if (networks.length === 1) return;
      const what = `first login of this identity from the network ${network}`;
      const releasedWhat = `a login from ${network}, where it never came from`;
      report(createFindingFromEntry(ADVICE, entry, at, { subject: `${identity} ${network}`, what, releasedWhat }));
    },
    ...networksByIdentity.memory,
  };
}

/** Returns the prefix that usually covers one site: /24 for IPv4, /48 for IPv6. */
function toNetworkPrefix(address: string): string {
  const plain = address.replace(/^::ffff:(?=\d+\.)/, '');
  if (isIPv4(plain)) return plain.replace(/\d+$/, '0/24');
  const [head = ''] = address.split('::');
  const groups = head.split(':').filter((group) => group !== '');
  return `${[...groups, '0', '0', '0'].slice(0, 3).join(':')}::/48`;
}
