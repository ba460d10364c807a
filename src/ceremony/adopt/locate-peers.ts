import { QuorateError } from '../../core/errors.ts';
import type { PeerProbeResult } from './probe-peer.ts';
import { derivePeerName, type ClusterMember } from './cluster-members.ts';

/** A peer's connection settings, as written in quorate.yaml. */
export interface PeerEndpoint {
  readonly 'address': string;
  readonly 'server-name'?: string | undefined;
  readonly 'pin'?: string | undefined;
}

export interface LocatedPeer extends PeerEndpoint {
  readonly name: string;
}

export interface UnreachablePeer {
  readonly node: ClusterMember;
  readonly why: string;
}

interface PeerDiscoveryResult {
  readonly found: readonly LocatedPeer[];
  /** Members that advertise no address, or are unreachable at the advertised one. */
  readonly lost: readonly UnreachablePeer[];
  /** Supplied addresses at which no usable peer responds. */
  readonly refused: readonly { readonly address: string; readonly why: string }[];
}

type ProbedEndpoint = PeerProbeResult & { readonly place: PeerEndpoint };
type UsableEndpoint = Extract<ProbedEndpoint, { readonly usable: true }>;

/**
 * Finds an address for every node that is reachable from this machine. Probes the supplied addresses first, then the
 * advertised ones, then the one through which the cluster was found.
 * @param given addresses from quorate.yaml or the command line; always kept if they respond.
 * @param seed addresses from the environment, often a load balancer's.
 * @throws QuorateError `preflight-failed` if an address cannot be attributed to one peer.
 */
export async function locatePeers(
  nodes: readonly ClusterMember[],
  { given, seed }: { readonly given: readonly PeerEndpoint[]; readonly seed: readonly PeerEndpoint[] },
  ask: (place: PeerEndpoint) => Promise<ProbedEndpoint>,
): Promise<PeerDiscoveryResult> {
  const settled = new Map<ClusterMember, LocatedPeer>();
  const refused: { address: string; why: string }[] = [];
  const unclear: UsableEndpoint[] = [];
  const open = (): readonly ClusterMember[] => nodes.filter((node) => !settled.has(node));
  const take = async (place: PeerEndpoint): Promise<void> => {
    const answer = await ask(place);
    if (!answer.usable) {
      refused.push({ address: place.address, why: answer.why });
      return;
    }
    const node = findProbedMember(nodes, answer);
    if (node === undefined) unclear.push(answer);
    else if (!settled.has(node)) settled.set(node, { name: node.name, ...answer.place });
  };

  for (const place of given) await take(place);
  const advertised = new Map<ClusterMember, ProbedEndpoint>();
  if (open().length !== unclear.length) {
    for (const node of open())
      if (hasUniqueAddress(nodes, node)) advertised.set(node, await ask({ address: node.address }));
    matchByCertificate(unclear, advertised, settled);
    for (const [node, answer] of advertised) {
      if (!settled.has(node) && answer.usable) settled.set(node, { name: node.name, ...answer.place });
    }
  }
  if (open().length > unclear.length || nodes.length === 0) {
    const known = new Set([...settled.values(), ...unclear.map(({ place }) => place)].map(({ address }) => address));
    for (const place of seed) if (!known.has(place.address)) await take(place);
  }
  const extra = matchByElimination(open(), unclear, settled);
  return {
    found: [...nodes.flatMap((node) => settled.get(node) ?? []), ...extra],
    lost: open().map((node) => ({ node, why: explainUnreachable(nodes, node, advertised.get(node)) })),
    refused,
  };
}

function findProbedMember(
  nodes: readonly ClusterMember[],
  { clusterAddress, leads, place }: UsableEndpoint,
): ClusterMember | undefined {
  return (
    nodes.find((node) => node.clusterAddress === clusterAddress) ??
    nodes.find((node) => node.address === place.address && hasUniqueAddress(nodes, node)) ??
    nodes.find((node) => leads && node.leads)
  );
}

/** Reports whether only this node advertises its address. In some clusters, all advertise the load balancer. */
function hasUniqueAddress(
  nodes: readonly ClusterMember[],
  node: ClusterMember,
): node is ClusterMember & { readonly address: string } {
  return node.address !== undefined && nodes.filter(({ address }) => address === node.address).length === 1;
}

/** Matches addresses to nodes by TLS certificate, which works if every server has a distinct one. */
function matchByCertificate(
  unclear: UsableEndpoint[],
  advertised: ReadonlyMap<ClusterMember, ProbedEndpoint>,
  settled: Map<ClusterMember, LocatedPeer>,
): void {
  for (const one of unclear.splice(0)) {
    const same = [...advertised].filter(
      ([node, answer]) => answer.usable && answer.certificate === one.certificate && !settled.has(node),
    );
    const [first] = same;
    if (first === undefined) {
      unclear.push(one);
    } else if (same.length === 1) {
      settled.set(first[0], { name: first[0].name, ...one.place });
    } else {
      const names = same.map(([{ name }]) => name).join(' or ');
      throw new QuorateError(
        'preflight-failed',
        `cannot identify the peer at ${one.place.address}: it may be ${names}`,
        {
          hint: 'Give the addresses of all peers, each with --address.',
        },
      );
    }
  }
}

/**
 * Pairs the remaining addresses with the remaining nodes if their counts are equal. With several, the true pairing is
 * unknown, so names are derived from the addresses.
 */
function matchByElimination(
  open: readonly ClusterMember[],
  unclear: readonly UsableEndpoint[],
  settled: Map<ClusterMember, LocatedPeer>,
): LocatedPeer[] {
  const [node] = open;
  const [only] = unclear;
  if (node !== undefined && only !== undefined && open.length === 1 && unclear.length === 1) {
    settled.set(node, { name: node.name, ...only.place });
    return [];
  }
  const names = new Set([...settled.values()].map(({ name }) => name));
  const named = unclear.map(({ place }) => {
    const name = derivePeerName(place.address, names);
    names.add(name);
    return { name, ...place };
  });
  if (open.length === unclear.length) {
    for (const [index, one] of open.entries()) {
      const found = named[index];
      if (found !== undefined) settled.set(one, found);
    }
    return [];
  }
  return named;
}

function explainUnreachable(
  nodes: readonly ClusterMember[],
  node: ClusterMember,
  asked: ProbedEndpoint | undefined,
): string {
  if (node.address === undefined) return 'the peer is sealed or down, and advertises no API address';
  if (!hasUniqueAddress(nodes, node)) return `the peer advertises ${node.address}, which other peers also advertise`;
  return asked?.usable === false ? `${node.address}: ${asked.why}` : `${node.address} was not contacted`;
}

/**
 * Returns a function that suggests an API address for a server that advertises none: the host of its cluster address,
 * with the same port offset as the other servers.
 */
export function createPeerAddressGuesser(nodes: readonly ClusterMember[]): (node: ClusterMember) => string | undefined {
  const pattern = nodes.flatMap(({ address, clusterAddress }) => {
    const [, scheme, host, port] = /^(https?:\/\/)(.+):(\d+)$/.exec(address ?? '') ?? [];
    const [, clusterHost, clusterPort] = /^(.+):(\d+)$/.exec(clusterAddress) ?? [];
    return scheme === undefined || host !== clusterHost ? [] : [{ scheme, apart: Number(clusterPort) - Number(port) }];
  })[0];
  return ({ clusterAddress }) => {
    const [, host, port] = /^(.+):(\d+)$/.exec(clusterAddress) ?? [];
    if (pattern === undefined || host === undefined) return undefined;
    return `${pattern.scheme}${host}:${Number(port) - pattern.apart}`;
  };
}
