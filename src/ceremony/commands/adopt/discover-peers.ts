import { omitUndefined } from '../../../core/omit-undefined.ts';
import { type PeerProbeResult, probePeerAddress } from '../../adopt/probe-peer.ts';
import {
  createPeerAddressGuesser,
  type LocatedPeer,
  locatePeers,
  type UnreachablePeer,
  type PeerEndpoint,
} from '../../adopt/locate-peers.ts';
import {
  extractAddressHost,
  derivePeerName,
  sanitiseConfigName,
  fetchClusterMembers,
} from '../../adopt/cluster-members.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { QuorateError } from '../../../core/errors.ts';
import { checkPodsIncludeAllClusterMembers } from './kubernetes.ts';
import type { AdministratorSession, ClusterToAdopt } from './select-cluster.ts';

interface FoundPeers {
  /** Peers that quorate.yaml lacks. */
  readonly added: readonly LocatedPeer[];
  /** Peers with no known working address. */
  readonly lost: readonly UnreachablePeer[];
}

interface FindOptions {
  /** True if the addresses came from `--address`. One from the environment may be a load balancer's. */
  readonly explicit: boolean;
  readonly check: boolean;
}

/**
 * Finds all peers of the cluster, and probes each at the address that this machine will use. Prompts for the addresses
 * of unreachable peers.
 * @throws QuorateError `server-unreachable` if a peer is unreachable and there is no terminal.
 */
export async function discoverPeers(
  context: CommandContext,
  { existing, described, unwritten }: ClusterToAdopt,
  { session, peers, seal }: AdministratorSession,
  { explicit, check }: FindOptions,
): Promise<FoundPeers> {
  if (described.kubernetes !== undefined) {
    await checkPodsIncludeAllClusterMembers(context, peers, session, seal.clusterId);
    return { added: [], lost: [] };
  }
  const { signal, output, prompts } = context;
  const { nodes, complete } = await fetchClusterMembers(session, signal);
  const names = described.peers.map((peer) => peer['server-name'] ?? extractAddressHost(peer.address));
  const secure = described.peers.every(({ address }) => !address.startsWith('http://'));

  const askAt = async (place: PeerEndpoint): Promise<PeerProbeResult> => {
    const peer = { ...place, name: sanitiseConfigName(extractAddressHost(place.address)) || 'peer' };
    const cluster = await unwritten.cluster('new', {
      ...described,
      peers: [peer],
    });
    const [only] = cluster.peers;
    if (only === undefined) throw new QuorateError('bug', 'the cluster has no peers');
    return probePeerAddress(only, session, seal.clusterId, signal);
  };
  const ask = async (place: PeerEndpoint): Promise<PeerProbeResult & { readonly place: PeerEndpoint }> => {
    if (secure && place.address.startsWith('http://')) {
      return {
        usable: false,
        wrongName: false,
        why: 'the address is not HTTPS, so the token would be sent in plaintext',
        place,
      };
    }
    const answer = await askAt(place);
    if (answer.usable || !answer.wrongName) return { ...answer, place };
    // Peers often share one certificate, issued for the name under which the cluster was found.
    for (const name of new Set(names)) {
      const named = { ...place, 'server-name': name };
      const again = await askAt(named);
      if (again.usable) return { ...again, place: named };
    }
    return { ...answer, place };
  };

  const places = described.peers.map(({ name: _, ...place }): PeerEndpoint => place);
  const sure = existing !== undefined || (explicit && places.length > 1);
  const { found, lost, refused } = await output.progress('Contacting every peer', () =>
    locatePeers(nodes, { given: sure ? places : [], seed: sure ? [] : places }, ask),
  );
  for (const { address, why } of refused) output.warn(`${address}: ${why}`);
  if (found.length === 0 && nodes.length === 0) {
    throw new QuorateError('server-unreachable', "cannot discover the addresses of the cluster's peers", {
      hint: 'Give each peer’s own address (not a load balancer’s) with --address, or log in with a policy that can read sys/ha-status and sys/storage/raft/configuration.',
    });
  }
  const listed = new Set(existing?.peers.map(({ address }) => address));
  const added = found.filter(({ address }) => !listed.has(address));
  // `lost` includes unresponsive peers that quorate.yaml already lists.
  const silent = refused.filter(({ address }) => listed.has(address)).length;
  if (lost.length > silent) {
    if (check) return { added, lost };
    const more = await promptForUnreachablePeers(context, lost, createPeerAddressGuesser(nodes), ask);
    return {
      added: [...added, ...more],
      lost: lost.filter(({ node }) => !more.some(({ name }) => name === node.name)),
    };
  }
  // Storage without HA serves a single server, which is then the whole cluster.
  if (complete || existing !== undefined || !(await session.peer.leader({ signal })).haEnabled) {
    return { added, lost: [] };
  }
  if (seal.storageType !== 'raft' && prompts.interactive && !check) {
    return { added: [...added, ...(await promptForMorePeers(context, added, ask))], lost: [] };
  }
  output.warn(
    nodes.length === 0
      ? 'this token may not list the peers: only the addresses that you gave are added to quorate.yaml'
      : 'peers that are sealed or down are not listed: add them with --address',
  );
  return { added, lost: [] };
}

type EndpointProbe = (place: PeerEndpoint) => Promise<PeerProbeResult & { readonly place: PeerEndpoint }>;

async function promptForUnreachablePeers(
  { prompts, output }: CommandContext,
  lost: readonly UnreachablePeer[],
  likely: (one: UnreachablePeer['node']) => string | undefined,
  ask: EndpointProbe,
): Promise<LocatedPeer[]> {
  if (!prompts.interactive) {
    const hints = lost.map(({ node }) => likely(node) ?? `https://${extractAddressHost(node.clusterAddress)}:8200`);
    throw new QuorateError(
      'server-unreachable',
      `peers unreachable from this machine: ${lost.map(({ node, why }) => `${node.name} (${why})`).join('; ')}`,
      { hint: `Give the addresses of all peers as this machine reaches them, such as --address ${hints[0] ?? ''}.` },
    );
  }
  const found: LocatedPeer[] = [];
  for (const { node, why } of lost) {
    output.say(`${node.name} is unreachable: ${why}. Its cluster address is ${node.clusterAddress}.`);
    const address = await promptForUsableAddress(
      prompts,
      ask,
      output,
      `Address of ${node.name} from this machine (- to leave it out)`,
      likely(node),
    );
    if (address !== undefined) found.push({ name: node.name, ...address });
  }
  return found;
}

/** Prompts for further peers, because storage other than Raft lists only unsealed ones. */
async function promptForMorePeers(
  { prompts, output }: CommandContext,
  known: readonly LocatedPeer[],
  ask: EndpointProbe,
): Promise<LocatedPeer[]> {
  output.say(`Found: ${known.map(({ name }) => name).join(', ')}. This storage backend does not list sealed peers.`);
  const found: LocatedPeer[] = [];
  for (;;) {
    const place = await promptForUsableAddress(prompts, ask, output, 'Address of another peer (- for no more)', '-');
    if (place === undefined) return found;
    const taken = new Set([...known, ...found].map(({ name }) => name));
    found.push({ name: derivePeerName(place.address, taken), ...place });
  }
}

async function promptForUsableAddress(
  prompts: CommandContext['prompts'],
  ask: EndpointProbe,
  output: CommandContext['output'],
  question: string,
  initial: string | undefined,
): Promise<PeerEndpoint | undefined> {
  for (;;) {
    const text = await prompts.text(question, { ...omitUndefined({ initial }), check: checkAddressInput });
    if (text === '-') return undefined;
    const answer = await ask({ address: text.replace(/\/+$/, '') });
    if (answer.usable) return answer.place;
    output.say(`Cannot use that address: ${answer.why}.`);
  }
}

const checkAddressInput = (text: string): true | string =>
  text === '-' ||
  /^(https?:\/\/|unix:\/\/\/)[^\s?#@]+$/.test(text) ||
  'Enter an address such as https://vault-2.example:8200, or -';
