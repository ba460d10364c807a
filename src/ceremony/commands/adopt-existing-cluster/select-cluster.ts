import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { ClusterSelection } from '../../../cli/connect-cluster.ts';
import { omitUndefined } from '../../../core/omit-undefined.ts';
import { extractAddressHost, sanitiseConfigName } from '../../adopt-existing-cluster/cluster-members.ts';
import { fetchPeerStatuses } from '../../../ceremony-protocol/cluster/peer-status.ts';
import { chooseCluster, type ClusterConfig, type Config } from '../../../config/config.ts';
import type { KubernetesConfig } from '../../../config/kubernetes.ts';
import type { ConfigDraft } from '../../../cli/connect-cluster/draft-quorate-yaml.ts';
import { type CommandContext, warnAboutMisnamedConfig } from '../../../cli/command-context.ts';
import { isQuorateError, QuorateError } from '../../../core/errors.ts';
import type { Peer, PeerSession, SealStatus } from '../../../vault/cluster/peer.ts';
import { getVaultEnvVariableName, getVaultCliName } from '../../../vault/cluster/detect-vault-or-bao-cli.ts';
import { type KubernetesOptionValues, readKubernetesOptions } from './kubernetes.ts';

interface AdoptTargetOptions extends KubernetesOptionValues {
  readonly cluster?: string;
  readonly address?: readonly string[];
  readonly ca?: string;
  readonly pin?: string;
  readonly login?: string;
}

/** The cluster to adopt, as known before any server is contacted. */
export interface ClusterToAdopt {
  readonly config: Config | undefined;
  /** The cluster's existing name in quorate.yaml, or the name chosen for a new cluster. */
  readonly name: string | undefined;
  readonly existing: ClusterConfig | undefined;
  /** The connection settings. The peers come from quorate.yaml, options or the environment. */
  readonly described: ClusterConfig;
  readonly unwritten: ConfigDraft;
}

/**
 * Selects the cluster from, in order: `--address` or the Kubernetes options, quorate.yaml, the environment, a prompt.
 * @throws QuorateError `usage`, `cluster-unknown`, `document-invalid`.
 */
export async function resolveClusterToAdopt(
  context: CommandContext,
  values: AdoptTargetOptions,
): Promise<ClusterToAdopt> {
  const { cluster: name, address } = values;
  const unwritten = await context.unwritten();
  const config = existsSync(unwritten.file) ? await context.config() : undefined;
  if (config === undefined) warnAboutMisnamedConfig(dirname(unwritten.file), context.output);
  const kubernetes = await readKubernetesOptions(context, values);
  if (config !== undefined && (address ?? kubernetes) !== undefined && name === undefined) {
    const location = kubernetes === undefined ? 'at --address' : 'in these pods';
    throw new QuorateError('usage', `quorate.yaml already exists, so the cluster ${location} must be named`, {
      hint: `Name it with --cluster: ${Object.keys(config.clusters).join(', ')}, or a new name to add another one.`,
    });
  }
  const isConfigured = config !== undefined && (name === undefined || Object.hasOwn(config.clusters, name));
  const existing = isConfigured ? chooseCluster(config, name) : undefined;
  if (existing !== undefined) warnAboutIgnoredTrustOptions(context, values, existing);
  const pods = kubernetes ?? existing?.cluster.kubernetes;
  if (pods !== undefined) {
    assertOptionsMatchPods(values, pods, existing);
    const described = existing?.cluster ?? unwritten.pods(pods, values.ca);
    return { config, name: existing?.name ?? name, existing: existing?.cluster, described, unwritten };
  }
  const selection = omitUndefined({ ca: values.ca, pin: values.pin, address });
  const selectedServers = existing === undefined || address !== undefined ? unwritten.servers(selection) : undefined;
  if (existing !== undefined) {
    const { cluster } = existing;
    const newPeers = (selectedServers?.peers ?? []).filter(
      (one) => !cluster.peers.some((peer) => peer.address === one.address),
    );
    const described = { ...cluster, peers: [...cluster.peers, ...newPeers] };
    return { config, name: existing.name, existing: cluster, described, unwritten };
  }
  return {
    config,
    name,
    existing: undefined,
    described: selectedServers ?? (await askAddress(context, selection)),
    unwritten,
  };
}

/** Warns about a `--ca` or `--pin` that quorate.yaml overrides, as other commands do. */
function warnAboutIgnoredTrustOptions(
  { cwd, output }: CommandContext,
  { ca, pin, address }: AdoptTargetOptions,
  { name, cluster }: { readonly name: string; readonly cluster: ClusterConfig },
): void {
  if (ca !== undefined && resolve(cwd, ca) !== cluster.ca)
    output.warn(`--ca is ignored: ${name} is in quorate.yaml. To trust another CA, change its ca setting there.`);
  // With --address, the pin applies to the peers that are added.
  if (pin !== undefined && address === undefined && cluster.kubernetes === undefined)
    output.warn(`--pin is ignored: ${name} is in quorate.yaml. Set pin for each of its peers there.`);
}

/** @throws QuorateError `usage` for options that would be ignored, because they contradict the pods or quorate.yaml. */
function assertOptionsMatchPods(
  values: AdoptTargetOptions,
  pods: KubernetesConfig,
  existing: { readonly name: string; readonly cluster: ClusterConfig } | undefined,
): void {
  if (values.address !== undefined || values.pin !== undefined) {
    throw new QuorateError('usage', '--address and --pin do not apply to a cluster in Kubernetes', {
      hint: 'Remove these options: kubectl finds the pods, and --ca gives their CA certificate.',
    });
  }
  if (values.ca !== undefined && pods['accept-plaintext'] === true) {
    throw new QuorateError('usage', '--ca does not apply to pods without TLS', {
      hint: 'If the pods use TLS, remove the accept-plaintext setting.',
    });
  }
  if (existing === undefined) return;
  const getPodSettings = (one: KubernetesConfig | undefined): unknown[] => [
    one?.context,
    one?.namespace,
    one?.selector,
    one?.['accept-plaintext'] === true,
  ];
  if (isDeepStrictEqual(getPodSettings(pods), getPodSettings(existing.cluster.kubernetes))) return;
  throw new QuorateError('usage', `the Kubernetes options differ from the entry of ${existing.name} in quorate.yaml`, {
    hint: 'Remove the Kubernetes options, edit the cluster in quorate.yaml, or give --cluster with a new name.',
  });
}

async function askAddress(context: CommandContext, selection: ClusterSelection): Promise<ClusterConfig> {
  if (!context.prompts.interactive) {
    throw new QuorateError('cluster-unknown', 'no cluster is specified', {
      hint: 'Set VAULT_ADDR or BAO_ADDR, or give --address https://vault-1.example:8200, or --kube-namespace NAME.',
    });
  }
  const address = await context.prompts.text(
    'Address of a server in the cluster, such as https://vault-1.example:8200',
  );
  const described = address === '' ? undefined : (await context.unwritten()).servers({ ...selection, address });
  if (described === undefined) throw new QuorateError('cancelled', 'no address was given; nothing was changed');
  return described;
}

/** The administrator's authenticated session, with the seal status of its server. */
export interface AdministratorSession {
  readonly session: PeerSession;
  /** The peers that were known before the login. In Kubernetes these are all pods. */
  readonly peers: readonly Peer[];
  readonly seal: SealStatus & { readonly clusterId: string };
  /** True if the session uses the ceremony credentials, which can read most resources but create none. */
  readonly limited: boolean;
}

/**
 * Logs in with the token that `bao` and `vault` would use, or as `--login` specifies. Falls back to the ceremony
 * credentials in quorate.yaml only if there is no token.
 * @throws QuorateError `not-initialised`, `sealed`, `token-missing`, `denied`; the connection error if no server
 * responds.
 */
export async function logInAsAdministrator(
  context: CommandContext,
  { name, existing, described, unwritten }: ClusterToAdopt,
  { login }: AdoptTargetOptions,
): Promise<AdministratorSession> {
  const cluster = await unwritten.cluster(name ?? 'new', described, login);
  const statuses = await fetchPeerStatuses(cluster.peers, { signal: context.signal });
  const unsealed =
    statuses.find(({ state }) => state === 'active') ?? statuses.find(({ state }) => state === 'standby');
  if (unsealed?.seal?.clusterId === undefined) throw createNotUnsealedError(statuses);
  const seal = { ...unsealed.seal, clusterId: unsealed.seal.clusterId };
  const adminAuth = login === undefined ? ({ method: 'token' } as const) : cluster.auth;
  const fallbackAuth = existing?.auth.method === 'token' || login !== undefined ? undefined : existing?.auth;
  try {
    const { session } = await context.login(unsealed.peer, adminAuth);
    return { session, peers: cluster.peers, seal, limited: false };
  } catch (error) {
    if (!isQuorateError(error, 'token-missing')) throw error;
    if (fallbackAuth !== undefined) {
      const { session } = await context.login(unsealed.peer, fallbackAuth).catch(rethrowWithAppRoleHint);
      return { session, peers: cluster.peers, seal, limited: true };
    }
    throw new QuorateError('token-missing', "adopting a cluster requires an administrator's token", {
      hint: `Log in with ${getVaultCliName()} login, set ${getVaultEnvVariableName('TOKEN')}, or give --login userpass,username=NAME.`,
    });
  }
}

function rethrowWithAppRoleHint(error: unknown): never {
  if (!isQuorateError(error, 'denied')) throw error;
  throw new QuorateError('denied', error.message, {
    hint: `The AppRole for ceremonies was deleted, or its secret ID has expired. Log in as an administrator (${getVaultCliName()} login), and run quorate adopt to create it again.`,
  });
}

type PeerStatuses = Awaited<ReturnType<typeof fetchPeerStatuses>>;

function createNotUnsealedError(statuses: PeerStatuses): QuorateError {
  if (statuses.some(({ state }) => state === 'sealed')) {
    return new QuorateError('sealed', 'the cluster is sealed', {
      hint: `Unseal it first, with ${getVaultCliName()} operator unseal or quorate unseal. Then run this again.`,
    });
  }
  if (statuses.some(({ state }) => state === 'uninitialised')) {
    return new QuorateError('not-initialised', 'the server is not initialised', {
      hint: 'Run `quorate ceremony new init` to create an init script, which also sets the cluster up for ceremonies.',
    });
  }
  const error = statuses.find((one) => one.fault !== undefined)?.fault;
  const { code = 'server-unreachable', message = 'no server responds', hint } = error ?? {};
  return new QuorateError(code, message, omitUndefined({ hint }));
}

/** Returns the default name for a new cluster. */
export function suggestClusterName(
  { config, described }: ClusterToAdopt,
  { clusterName, flavour }: SealStatus,
): string {
  // Servers generate a name such as vault-cluster-1a2b3c4d if their configuration has no cluster_name.
  const reportedName =
    clusterName === undefined || clusterName.startsWith('vault-cluster-') ? '' : sanitiseConfigName(clusterName);
  const [peer] = described.peers;
  const baseName = reportedName === '' ? (flavour === 'openbao' ? 'openbao' : 'vault') : reportedName;
  const isNameTaken = Object.hasOwn(config?.clusters ?? {}, baseName);
  return isNameTaken
    ? sanitiseConfigName(`${baseName}-${described.kubernetes?.namespace ?? extractAddressHost(peer?.address ?? '')}`)
    : baseName;
}
