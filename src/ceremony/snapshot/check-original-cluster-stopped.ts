import { connect } from 'node:net';
import { failedCheck, type PreflightFinding, passedCheck } from '../preflight/findings.ts';
import type { PeerStatus } from '../../ceremony-protocol/cluster/peer-status.ts';
import type { SnapshotFile } from './load.ts';
import type { CeremonyCluster } from '../../ceremony-protocol/cluster/cluster-access.ts';

/*
 * A restored copy has the original's cluster id, tokens and leases. While both run, each revokes the other's database
 * users, and writes to one are forwarded to the other.
 */

export const OLD_CLUSTER_CHECK_CODE = 'old-cluster';
const OLD_CLUSTER_UNKNOWN = 'old-cluster-unknown';
const CONNECT_TIMEOUT_MS = 5000;

interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/**
 * Checks that the servers that wrote the snapshot are stopped, by probing their Raft ports, which only an unsealed
 * server opens, and the API addresses in the manifest. Only a refused connection counts as stopped.
 * @param statuses the statuses of the target peers, which may reuse the old addresses.
 */
export async function checkOldClusterStopped(
  { raftAddresses, manifest }: SnapshotFile,
  { peers }: CeremonyCluster,
  statuses: readonly PeerStatus[],
): Promise<PreflightFinding> {
  const current = new Set(peers.map(({ address }) => address));
  const urls = [
    ...raftAddresses.map((address) => `tcp://${address}`),
    ...(manifest?.addresses ?? []).filter((address) => !current.has(address)),
  ];
  const replaced = statuses.filter(({ state }) => state === 'sealed' || state === 'uninitialised');
  // A pod's name proves nothing: the old pods may run under the same names in another Kubernetes cluster.
  const isReplaced = ({ host }: Endpoint): boolean =>
    replaced.some(({ peer }) => peer.settings.pod === undefined && parseEndpoint(peer.address)?.host === host);
  // A probe from this machine cannot reach servers behind a proxy or in Kubernetes, so it would prove nothing.
  const isDirect = peers.every(({ settings }) => settings.proxy === undefined && settings.pod === undefined);
  const results = await Promise.all(
    urls
      .flatMap((url) => parseEndpoint(url) ?? [])
      .map(async (endpoint) => {
        const state = isDirect ? await probe(endpoint) : 'unknown';
        return {
          name: `${endpoint.host}:${endpoint.port}`,
          state: state === 'unknown' && isReplaced(endpoint) ? 'off' : state,
        };
      }),
  );
  const namesInState = (expectedState: string): string =>
    results.flatMap(({ name, state }) => (state === expectedState ? [name] : [])).join(', ');
  if (namesInState('answers') !== '') {
    return failedCheck(
      OLD_CLUSTER_CHECK_CODE,
      `the snapshot's original cluster is still running at ${namesInState('answers')}`,
      "Stop the original cluster's servers first: a restored copy would revoke the original's leases and change its database passwords. To test a snapshot, use quorate snapshot verify --open.",
    );
  }
  if (namesInState('unknown') !== '' || results.length === 0) {
    return failedCheck(
      OLD_CLUSTER_UNKNOWN,
      `cannot determine whether the snapshot's original cluster is still running: ${namesInState('unknown') || 'no address is known'}`,
      `Make sure that those servers are off and stay off. Then add --accept ${OLD_CLUSTER_UNKNOWN} --reason TEXT.`,
    );
  }
  return passedCheck(
    OLD_CLUSTER_CHECK_CODE,
    `the old cluster is not running (stopped or sealed: ${namesInState('off')})`,
  );
}

function parseEndpoint(address: string): Endpoint | undefined {
  const url = URL.parse(address);
  if (url === null || url.hostname === '') return undefined;
  const port = url.port === '' ? (url.protocol === 'http:' ? 80 : 443) : Number(url.port);
  return { host: url.hostname.replaceAll(/^\[|\]$/g, ''), port };
}

/** Opens a TCP connection, and sends nothing. */
function probe(endpoint: Endpoint): Promise<'answers' | 'off' | 'unknown'> {
  return new Promise((resolve) => {
    const socket = connect({ ...endpoint, timeout: CONNECT_TIMEOUT_MS });
    const finish = (state: 'answers' | 'off' | 'unknown'): void => {
      socket.destroy();
      resolve(state);
    };
    socket.once('connect', () => {
      finish('answers');
    });
    socket.once('timeout', () => {
      finish('unknown');
    });
    socket.on('error', ({ code }: NodeJS.ErrnoException) => {
      finish(code === 'ECONNREFUSED' ? 'off' : 'unknown');
    });
  });
}
