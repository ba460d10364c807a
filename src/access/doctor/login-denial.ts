import { connect } from 'node:net';
import { isInNetwork } from '../../core/cidr.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from '../../core/diagnostic-finding.ts';
import type { PeerSettings } from '../../vault/cluster/peer-settings.ts';
import { parseServerAddress } from '../../vault/http/address.ts';

const CONNECT_TIMEOUT_MS = 3000;

export const createExpectedDenialFinding = (networks: readonly string[]): Finding =>
  okFinding('login', `login from this machine denied, as expected: the role is restricted to ${networks.join(', ')}`);

/** Evaluates a denial that gives no reason. It is expected only if this machine is outside the role's networks. */
export async function evaluateLoginDenial(settings: PeerSettings, networks: readonly string[]): Promise<Finding> {
  const hint = "Check the reason for the denial, and the client's address, in the server's audit log.";
  if (networks.length === 0) return errorFinding('login', 'login denied, although the role allows all networks', hint);
  const address = await findSourceAddress(settings);
  if (address === undefined) {
    const text = "not tested: login denied, and it is unknown whether this machine is in the role's networks";
    return warningFinding('login', text, hint);
  }
  return networks.some((network) => isInNetwork(address, network))
    ? errorFinding('login', `login denied, although this machine's address ${address} is in the role's networks`, hint)
    : createExpectedDenialFinding(networks);
}

/** Returns the address from which this machine connects to a peer, or undefined without a direct TCP connection. */
async function findSourceAddress({ address, pod, proxy }: PeerSettings): Promise<string | undefined> {
  const { kind, host, port } = parseServerAddress(address);
  if (kind === 'unix' || pod !== undefined || proxy !== undefined) return undefined;
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: CONNECT_TIMEOUT_MS });
    const finish = (source?: string): void => {
      socket.destroy();
      resolve(source);
    };
    socket.once('connect', () => {
      finish(socket.localAddress);
    });
    for (const event of ['error', 'timeout']) {
      socket.once(event, () => {
        finish();
      });
    }
  });
}
