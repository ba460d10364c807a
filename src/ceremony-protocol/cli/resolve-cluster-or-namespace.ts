import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { omitUndefined } from '../../core/omit-undefined.ts';
import type { Roster } from '../roster/schema.ts';
import type { CeremonyAdminSession, CommandContext } from '../../cli/command-context.ts';
import { rethrowUnexpected, QuorateError } from '../../core/errors.ts';
import { type ConnectedCluster, findClustersByPeerAddresses } from '../../cli/connect-cluster.ts';
import { type ClusterAccess, formatClusterOrNamespaceName } from '../cluster/cluster-access.ts';

/** The target of a ceremony: a cluster, or a sealable namespace in it. */
export interface CeremonyClusterOrNamespace extends Omit<ClusterAccess, 'signal'> {
  readonly roster?: Roster;
  readonly otherRosters: readonly Roster[];
  enter(namespace: string): Promise<CeremonyClusterOrNamespace>;
}

/** Resolves a ceremony's target cluster or namespace, with its rosters. Sends no request. */
export async function resolveCeremonyClusterOrNamespace(
  context: CommandContext,
  cluster: ConnectedCluster,
  namespace: string | undefined,
  logIn: CeremonyAdminSession['login'],
): Promise<CeremonyClusterOrNamespace> {
  const namespaceClient = await context.enter(cluster, logIn, namespace);
  const name = formatClusterOrNamespaceName(cluster.name, namespace);
  const files = [(await context.config())?.file, findConfiguredRosterFile(cluster, namespace)];
  return {
    cluster: {
      name,
      peers: namespaceClient.peers,
      ...omitUndefined({ namespace }),
      ...(cluster.config?.namespace === undefined ? {} : { home: cluster.config.namespace }),
      namespaces: (cluster.config?.namespaces ?? []).map(({ path }) => path),
      configFolders: files.flatMap((file) => (file === undefined ? [] : [resolve(context.cwd, dirname(file))])),
    },
    login: (peer) => namespaceClient.login(peer),
    enter: (innerNamespace) => resolveCeremonyClusterOrNamespace(context, cluster, innerNamespace, logIn),
    ...(await loadRosters(context, name, await findConfiguredClusterNameByAddress(context, cluster, namespace))),
  };
}

/** Returns the roster path that quorate.yaml sets for the cluster or namespace. */
export function findConfiguredRosterFile(
  { config }: ConnectedCluster,
  namespace: string | undefined,
): string | undefined {
  if (namespace === undefined) return config?.roster;
  return config?.namespaces.find(({ path }) => path === namespace)?.roster;
}

/**
 * Ensures that a reviewed script runs only in the namespace that it names.
 * @throws QuorateError `usage` if options or the environment name another namespace.
 */
export function assertCeremonyScriptNamespaceMatches(cluster: ConnectedCluster, namespace: string | undefined): void {
  if (cluster.namespace === undefined || cluster.namespace === namespace) return;
  const scriptTarget = namespace === undefined ? 'the cluster itself' : `the namespace ${namespace}`;
  throw new QuorateError(
    'usage',
    `the ceremony script is for ${scriptTarget}, not for the namespace ${cluster.namespace}`,
    {
      hint: 'Remove --namespace and unset BAO_NAMESPACE and VAULT_NAMESPACE, or use another ceremony script.',
    },
  );
}

/** Errors that fail the ceremony before any participant is prompted. */
const FATAL_SEAL_STATUS_CODES = new Set<string>(['server-unsupported', 'token-missing', 'denied']);

/**
 * Fails if no peer reports the namespace's seal status because a valid token is missing or the namespace has no seal.
 * @throws QuorateError `server-unsupported`, `token-missing`, `denied`.
 */
export async function assertNamespaceSealStatusReadable(
  { cluster }: CeremonyClusterOrNamespace,
  signal: AbortSignal,
): Promise<void> {
  if (cluster.namespace === undefined) return;
  let fatalError: QuorateError | undefined;
  for (const peer of cluster.peers) {
    try {
      await peer.sealStatus({ signal });
      return;
    } catch (error) {
      rethrowUnexpected(error);
      if (FATAL_SEAL_STATUS_CODES.has(error.code)) fatalError ??= error;
    }
  }
  if (fatalError !== undefined) throw fatalError;
}

/** Returns the name in quorate.yaml of a cluster selected by address, if an entry there lists all of its addresses. */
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
 * Loads the roster of a cluster or namespace, and all other rosters in quorate.yaml, so that a foreign share can be
 * identified.
 * @param alias another name of the same cluster or namespace, whose shares are not foreign.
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
  let targetRoster: Roster | undefined;
  const otherRosters: Roster[] = [];
  for (const [key, file] of files) {
    if (file === undefined || !existsSync(file)) continue;
    const { loadRoster } = await import('../roster/roster.ts');
    const loaded = await loadRoster(file);
    if (key === name) targetRoster = loaded;
    else if (key !== alias) otherRosters.push(loaded);
  }
  return { otherRosters, ...omitUndefined({ roster: targetRoster }) };
}
