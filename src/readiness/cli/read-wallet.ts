import { readdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { CommandContext } from '../../cli/command-context.ts';
import type { Config, WalletConfig } from '../../config/config.ts';
import type { Departure } from '../../config/readiness.ts';
import { parseDuration } from '../../core/duration.ts';
import { QuorateError } from '../../core/errors.ts';
import { readBackupManifest } from '../../wallet/backup/manifest.ts';
import {
  assertNodeClusterId,
  type ConfiguredWallet,
  getShareLocation,
  loadConfiguredWallet,
  type WalletWithConfig,
} from '../../wallet/cli/load-wallet.ts';
import { connectToNodeKvStores, type OperatorVaultSession } from '../../wallet/cli/operator-vault-sessions.ts';
import { listMpcNodeLocations } from '../../wallet/shares/node-locations.ts';
import { computeWalletState } from '../../wallet/shares/share-version-state.ts';
import { computeWalletStatus, markRolledBackSharesAsLost } from '../../wallet/shares/status.ts';
import {
  collectShareStatusStatements,
  findKvStoreAnomalies,
} from '../../wallet/shares/sync-share-status-statements.ts';
import { attemptRead } from '../facts/attempt.ts';
import { type Expiry, isUnreadable, type WalletFacts } from '../facts/facts.ts';
import type { ClusterReading } from './read-live-cluster.ts';
import { listNodeSecretIds } from '../../wallet/setup/old-secret-ids.ts';

interface WalletSources {
  readonly context: CommandContext;
  readonly config: Config;
  readonly clusters: ReadonlyMap<string, Promise<ClusterReading>>;
  /** The departures for which holdings are listed. */
  readonly departures: readonly Pick<Departure, 'kind' | 'name'>[];
  readonly unchecked: string[];
}

/** Reads a wallet's signed statements from its nodes' KV stores, as `quorate shares status` does. */
export async function readWallet(
  sources: WalletSources,
  name: string,
  walletConfig: WalletConfig,
): Promise<{ readonly facts: WalletFacts; readonly expiries: readonly Expiry[] }> {
  const { context, departures, unchecked } = sources;
  const load = (): Promise<ConfiguredWallet> => loadConfiguredWallet(context, name);
  const state = await attemptRead(async () => readState(sources, await load()));
  const secretIds = new Map<string, NonNullable<ReturnType<WalletFacts['secretIds']['get']>>>();
  const expiries: Expiry[] = [];
  for (const [node, { role }] of Object.entries(walletConfig.nodes)) {
    // A single-use SecretID is issued for one boot, so its expiry is no news.
    const expires =
      role?.method === 'approle' && role['secret-id-uses'] === 0 && parseDuration(role['secret-id-ttl']) !== 0;
    if (!expires && !departures.some((one) => one.kind === 'node' && one.name === node)) continue;
    const listed = await attemptRead(async () => {
      const wallet = await load();
      return (await listNodeSecretIds((await getSession(sources, wallet, node)).session, wallet, node)) ?? [];
    });
    secretIds.set(node, listed);
    const subject = `SecretID of ${name}/${node}`;
    if (isUnreadable(listed)) unchecked.push(`The expiry of the ${subject} is unknown: ${listed.problem}.`);
    else
      expiries.push(
        ...listed.flatMap(({ expires: time }) =>
          time === undefined ? [] : [{ kind: 'credential', name: subject, time } as const],
        ),
      );
  }
  const backups = departures.some(({ kind }) => kind !== 'node')
    ? await listBackups(sources.config, name, walletConfig)
    : [];
  return { facts: { name, state, secretIds, backups }, expiries };
}

async function getSession(
  { clusters }: WalletSources,
  wallet: WalletWithConfig,
  node: string,
): Promise<OperatorVaultSession> {
  const { choice, namespace, clusterId: pinnedId } = getShareLocation(wallet, node);
  const reading = await clusters.get(choice.cluster ?? '');
  if (reading === undefined)
    throw new QuorateError('cluster-unknown', `quorate.yaml does not define the cluster of ${node}`);
  const { live, session } = reading;
  if (isUnreadable(session)) throw new QuorateError('not-ready', session.problem);
  const clusterId = isUnreadable(live) ? undefined : live.seal.clusterId;
  assertNodeClusterId(node, pinnedId, clusterId);
  return { session: namespace === undefined ? session : session.inNamespace(namespace), clusterId };
}

async function readState(sources: WalletSources, loaded: ConfiguredWallet): Promise<WalletFacts['state']> {
  const { wallet } = loaded;
  const { reached, shared } = await connectToNodeKvStores(sources.context, loaded, (one, node) =>
    getSession(sources, one, node),
  );
  const collected = await collectShareStatusStatements(wallet, reached);
  // An unread store may hold a later epoch, or the report that withdraws a backup.
  for (const [node, { message }] of collected.storeErrors)
    return { problem: `the KV store of ${node} cannot be read: ${message}` };
  const state = computeWalletState(wallet, collected.statements);
  const anomalies = findKvStoreAnomalies(wallet, collected);
  const current = markRolledBackSharesAsLost(state, anomalies).epochs.get(state.committed);
  if (current === undefined) return { problem: `no epoch of ${wallet.name} is committed`, isEmpty: true };
  const { publicKey, kept } = computeWalletStatus(wallet, state, anomalies);
  const locations = listMpcNodeLocations(sources.config, wallet.name, shared);
  return { wallet, current, locations, publicKey, oldestKeptEpoch: kept?.first ?? current.epoch };
}

async function listBackups(config: Config, wallet: string, { nodes }: WalletConfig): Promise<WalletFacts['backups']> {
  const backups: WalletFacts['backups'][number][] = [];
  for (const [node, { backup }] of Object.entries(nodes)) {
    for (const parent of (backup?.copies ?? []).map(({ folder }) => resolve(config.folder, folder))) {
      // The folders are usually mounted on the node alone. The list of holdings says so.
      const names = await readdir(parent).catch(() => []);
      for (const folder of names
        .filter((one) => one.startsWith(`${wallet}-${node}-epoch-`))
        .map((one) => join(parent, one))) {
        const signed = await attemptRead(() => readBackupManifest(folder));
        if (!isUnreadable(signed)) backups.push({ node, folder, custodians: signed.manifest.custodians });
      }
    }
  }
  return backups;
}
