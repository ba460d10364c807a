import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { omitUndefined } from '../../../core/omit-undefined.ts';
import type { CeremonyEnvironment } from '../../engine/engine.ts';
import type { Roster } from '../../roster/schema.ts';
import type { CeremonyAdminSession, CommandContext } from '../../../cli/command-context.ts';
import { rethrowUnexpected, QuorateError } from '../../../core/errors.ts';
import { type ConnectedCluster, findClustersByPeerAddresses } from '../../../cli/connect-cluster.ts';

/** Where a ceremony works: a cluster, or a namespace of it with a seal of its own. */
export type CeremonyClusterOrNamespace = Pick<CeremonyEnvironment, 'cluster' | 'login' | 'roster' | 'otherRosters'> &
  Required<Pick<CeremonyEnvironment, 'enter'>>;

/** The cluster, or the namespace, as a ceremony sees it, with who holds which share there. Nothing is sent yet. */
export async function resolveCeremonyClusterOrNamespace(
  context: CommandContext,
  cluster: ConnectedCluster,
  namespace: string | undefined,
  logIn: CeremonyAdminSession['login'],
): Promise<CeremonyClusterOrNamespace> {
  const entered = await context.enter(cluster, logIn, namespace);
  const name = formatClusterOrNamespaceName(cluster.name, namespace);
  const files = [(await context.config())?.file, findConfiguredRosterFile(cluster, namespace)];
  return {
    cluster: {
      name,
      peers: entered.peers,
      ...omitUndefined({ namespace }),
      ...(cluster.config?.namespace === undefined ? {} : { home: cluster.config.namespace }),
      namespaces: (cluster.config?.namespaces ?? []).map(({ path }) => path),
      configFolders: files.flatMap((file) => (file === undefined ? [] : [resolve(context.cwd, dirname(file))])),
    },
    login: (peer) => entered.login(peer),
    enter: (inner) => resolveCeremonyClusterOrNamespace(context, cluster, inner, logIn),
    ...(await loadRosters(context, name, await findConfiguredClusterNameByAddress(context, cluster, namespace))),
  };
}

/** What a cluster, or a namespace in it, is called in rosters and messages. */
export function formatClusterOrNamespaceName(cluster: string, namespace: string | undefined): string {
  return namespace === undefined ? cluster : `${cluster}/${namespace}`;
}

/** Where quorate.yaml keeps the roster of the cluster, or of the namespace. */
export function findConfiguredRosterFile(
  { config }: ConnectedCluster,
  namespace: string | undefined,
): string | undefined {
  if (namespace === undefined) return config?.roster;
  return config?.namespaces.find(({ path }) => path === namespace)?.roster;
}

/**
 * A reviewed script is for what it names, whatever the environment says.
 * @throws QuorateError `usage` when options or environment name another namespace.
 */
export function assertCeremonyScriptNamespaceMatches(cluster: ConnectedCluster, namespace: string | undefined): void {
  if (cluster.namespace === undefined || cluster.namespace === namespace) return;
  const script = namespace === undefined ? 'the cluster itself' : `the namespace ${namespace}`;
  throw new QuorateError('usage', `the ceremony script is for ${script}, not for the namespace ${cluster.namespace}`, {
    hint: 'Remove --namespace and unset BAO_NAMESPACE and VAULT_NAMESPACE, or use another ceremony script.',
  });
}

/** For these there is no use in asking people first. */
const FATAL_SEAL_STATUS_CODES = new Set<string>(['server-unsupported', 'token-missing', 'denied']);

/**
 * Where no peer tells of the namespace's seal for want of a token, or because it has none.
 * @throws QuorateError `server-unsupported`, `token-missing`, `denied`.
 */
export async function assertNamespaceSealStatusReadable(
  { cluster }: CeremonyClusterOrNamespace,
  signal: AbortSignal,
): Promise<void> {
  if (cluster.namespace === undefined) return;
  let hopeless: QuorateError | undefined;
  for (const peer of cluster.peers) {
    try {
      await peer.sealStatus({ signal });
      return;
    } catch (error) {
      rethrowUnexpected(error);
      if (FATAL_SEAL_STATUS_CODES.has(error.code)) hopeless ??= error;
    }
  }
  if (hopeless !== undefined) throw hopeless;
}

/** For servers that are named by address: the name of the place in quorate.yaml that has these addresses too. */
export async function findConfiguredClusterNameByAddress(
  context: CommandContext,
  { config, peers }: ConnectedCluster,
  namespace: string | undefined,
): Promise<string | undefined> {
  if (config !== undefined) return undefined;
  const addresses = peers.map(({ address }) => address);
  const [name] = findClustersByPeerAddresses((await context.config())?.clusters ?? {}, addresses);
  return name === undefined ? undefined : formatClusterOrNamespaceName(name, namespace);
}

/**
 * A place's roster, and those of all others in quorate.yaml, whose shares are then called by their name.
 * @param alias another name of the same place: its shares are not foreign.
 */
export async function loadRosters(
  context: CommandContext,
  name: string,
  alias?: string,
): Promise<{ roster?: Roster; otherRosters: readonly Roster[] }> {
  const clusters = Object.entries((await context.config())?.clusters ?? {});
  const files = clusters.flatMap(([key, { roster, namespaces }]) => [
    [key, roster] as const,
    ...namespaces.map((one) => [formatClusterOrNamespaceName(key, one.path), one.roster] as const),
  ]);
  let own: Roster | undefined;
  const otherRosters: Roster[] = [];
  for (const [key, file] of files) {
    if (file === undefined || !existsSync(file)) continue;
    const { loadRoster } = await import('../../roster/roster.ts');
    const loaded = await loadRoster(file);
    if (key === name) own = loaded;
    else if (key !== alias) otherRosters.push(loaded);
  }
  return { otherRosters, ...omitUndefined({ roster: own }) };
}
