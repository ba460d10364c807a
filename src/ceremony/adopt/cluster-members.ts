import { QuorateError } from '../../core/errors.ts';
import { apiCall, type ApiCall } from '../../vault/api/commands.ts';
import { isLoopbackHost } from '../../vault/http/address.ts';
import { isRecord } from '../../vault/responses/field-reader.ts';
import type { VaultResponse, PeerSession } from '../../vault/cluster/peer.ts';
import { getResponseData } from '../../vault/responses/parse.ts';

/** One server of a cluster, as the cluster speaks of it. */
export interface ClusterMember {
  /** Its Raft id where an administrator chose one, else the name of its host. */
  readonly name: string;
  /** What it tells clients to use. Unknown while it is sealed or down. */
  readonly address?: string;
  /** `host:port`, where the other servers reach it. */
  readonly clusterAddress: string;
  readonly leads: boolean;
}

interface ClusterMembership {
  readonly nodes: readonly ClusterMember[];
  /** Whether it is known that there are no others: Raft lists its members, other storage only those that are unsealed. */
  readonly complete: boolean;
}

interface HaNode {
  readonly host: string;
  readonly api: string;
  readonly cluster: string;
  readonly active: boolean;
}

interface RaftServer {
  readonly id: string;
  readonly cluster: string;
  readonly leads: boolean;
}

/**
 * Who belongs to the cluster. What this login may not read is left out.
 * @throws QuorateError `server-unreachable` and its like.
 */
export async function fetchClusterMembers(session: PeerSession, signal: AbortSignal): Promise<ClusterMembership> {
  const root = session.inNamespace('');
  const get = async (call: ApiCall): Promise<Readonly<Record<string, unknown>>> =>
    readOptionalPayload(await root.request(...call, undefined, { signal }));
  const ha = parseHaNodes(await get(apiCall('readHaStatus')));
  let raft = parseRaftServers(await get(apiCall('readRaftConfiguration')));
  if (raft.length === 0) raft = parseAutopilotServers(await get(apiCall('readAutopilotState')));
  return mergeHaAndRaftMembers(ha, raft);
}

/** Both lists name a server by its cluster address. */
export function mergeHaAndRaftMembers(ha: readonly HaNode[], raft: readonly RaftServer[]): ClusterMembership {
  const open = ha.map(({ host, api, cluster, active }) => ({
    name: host,
    address: api,
    clusterAddress: cluster,
    leads: active,
  }));
  if (raft.length === 0) return { nodes: assignUniqueNames(open), complete: false };
  const nodes = raft.map(({ id, cluster, leads }): ClusterMember => {
    const same = open.find((one) => one.clusterAddress === cluster) ?? open.find((one) => one.leads && leads);
    const name = isGeneratedNodeId(id) ? (same?.name ?? extractAddressHost(cluster)) : id;
    return { name, clusterAddress: cluster, leads, ...(same === undefined ? {} : { address: same.address }) };
  });
  return { nodes: assignUniqueNames(nodes), complete: true };
}

/** A server whose configuration names no `node_id` gives itself a UUID, which nobody calls it by. */
const isGeneratedNodeId = (id: string): boolean => /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(id);

/** With names as quorate.yaml takes them, each once, and in their order: the servers list who joined first. */
function assignUniqueNames(nodes: readonly ClusterMember[]): readonly ClusterMember[] {
  const plain = nodes.map(({ name }) => sanitiseConfigName(name));
  const isOwn = (name: string): boolean => name !== '' && plain.filter((one) => one === name).length === 1;
  const taken = new Set(plain.filter(isOwn));
  const named = nodes.map((node, index) => {
    const own = plain[index] ?? '';
    const name = isOwn(own) ? own : derivePeerName(node.clusterAddress, taken);
    taken.add(name);
    return { ...node, name };
  });
  return named.sort((one, other) => one.name.localeCompare(other.name, 'en', { numeric: true }));
}

/**
 * Names a server that has no usable name, so that an operator can find it: by its host, with the port where the host is
 * this machine (a tunnel) or is taken.
 */
export function derivePeerName(address: string, taken: ReadonlySet<string>): string {
  const host = extractAddressHost(address);
  const names = [...(isLoopbackHost(host) ? [] : [host]), extractHostAndPort(address)].map(sanitiseConfigName);
  let name = names.find((one) => one !== '' && !taken.has(one));
  for (let number = taken.size + 1; name === undefined; number += 1) {
    if (!taken.has(`peer-${number}`)) name = `peer-${number}`;
  }
  return name;
}

/** Text as the name of a peer or cluster in quorate.yaml; empty where nothing is left. */
export function sanitiseConfigName(text: string): string {
  return text
    .replace(/[^A-Za-z0-9._-]+/g, '-')
    .replace(/^[^A-Za-z0-9]+/, '')
    .slice(0, 64);
}

/** The host of `host:port`, of `[address]:port`, or of an address with a scheme. */
export function extractAddressHost(address: string): string {
  return extractHostAndPort(address)
    .replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$/, '$1');
}

/** `host:port` of an address with or without a scheme. */
export const extractHostAndPort = (address: string): string => address.replace(/^[a-z]+:\/\//, '').replace(/\/.*$/, '');

/** Nothing for what is refused, or has no place on this storage. @throws QuorateError `sealed`. */
function readOptionalPayload(reply: VaultResponse): Readonly<Record<string, unknown>> {
  if (reply.status === 503)
    throw new QuorateError('sealed', 'the cluster was sealed while its members were being listed');
  return reply.status === 200 ? getResponseData(reply) : {};
}

function parseHaNodes({ nodes }: Readonly<Record<string, unknown>>): HaNode[] {
  return filterRecords(nodes).flatMap((one) => {
    const [api, cluster] = [one['api_address'], one['cluster_address']];
    if (typeof api !== 'string' || typeof cluster !== 'string' || api === '') return [];
    return [
      { host: String(one['hostname']), api, cluster: extractHostAndPort(cluster), active: one['active_node'] === true },
    ];
  });
}

function parseRaftServers({ config }: Readonly<Record<string, unknown>>): RaftServer[] {
  return filterRecords(isRecord(config) ? config['servers'] : undefined).map((one) => ({
    id: String(one['node_id']),
    cluster: extractHostAndPort(String(one['address'])),
    leads: one['leader'] === true,
  }));
}

function parseAutopilotServers({ servers, leader }: Readonly<Record<string, unknown>>): RaftServer[] {
  return filterRecords(isRecord(servers) ? Object.values(servers) : []).map((one) => ({
    id: String(one['id']),
    cluster: extractHostAndPort(String(one['address'])),
    leads: one['id'] === leader,
  }));
}

function filterRecords(list: unknown): Readonly<Record<string, unknown>>[] {
  return Array.isArray(list) ? list.filter(isRecord) : [];
}
