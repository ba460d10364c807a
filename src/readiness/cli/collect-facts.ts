import { stat } from 'node:fs/promises';
import type { CommandContext } from '../../cli/command-context.ts';
import type { ClusterConfig, Config } from '../../config/config.ts';
import { type Departure, getEvidencePolicy } from '../../config/readiness.ts';
import { QuorateError } from '../../core/errors.ts';
import { loadRoster } from '../../ceremony-protocol/roster/roster.ts';
import { findUnfinishedKeyChangeCeremony } from '../../ceremony/engine/ceremony-history.ts';
import { checkRecoveryKit } from '../../recovery-kit/check.ts';
import { attemptRead } from '../facts/attempt.ts';
import {
  type ClusterFacts,
  type Facts,
  isUnreadable,
  type KitFacts,
  type SealFacts,
  type SignerEntry,
} from '../facts/facts.ts';
import { readCertificateExpiries, readCustodianKeys } from '../facts/read-file-expiries.ts';
import { readCeremonyRecords } from '../facts/read-records.ts';
import { readSignerEntries } from '../facts/read-signers.ts';
import { readSnapshotFolder } from '../facts/read-snapshots.ts';
import { readLiveCluster } from './read-live-cluster.ts';
import { readWallet } from './read-wallet.ts';

/** @throws QuorateError `usage` without a quorate.yaml. */
export async function requireConfig(context: CommandContext): Promise<Config> {
  const config = await context.config();
  if (config !== undefined) return config;
  throw new QuorateError('usage', 'this command needs a quorate.yaml', {
    hint: 'Pass the file with --config, or create one with quorate adopt.',
  });
}

/**
 * Reads the files and servers of a whole installation, concurrently. Writes nothing.
 * @param pending a departure that quorate.yaml does not list yet.
 */
export async function collectFacts(
  context: CommandContext,
  config: Config,
  pending?: Pick<Departure, 'kind' | 'name'>,
): Promise<Facts> {
  const unchecked: string[] = [];
  const readings = new Map(
    Object.keys(config.clusters).map((name) => [name, readLiveCluster(context, name, unchecked)]),
  );
  const departures = [...config.readiness.departures, ...(pending === undefined ? [] : [pending])];
  const sources = { context, config, clusters: readings, departures, unchecked };
  const readCluster = async ([name, cluster]: readonly [string, ClusterConfig]): Promise<ClusterFacts> => {
    const [reading, seals, snapshots] = await Promise.all([
      readings.get(name),
      readSeals(config, name, cluster),
      Promise.all((cluster.snapshots ?? []).map((location) => readSnapshotFolder(name, location))),
    ]);
    return { name, live: reading?.live ?? { problem: 'not read' }, seals, snapshots };
  };
  const [clusters, wallets, records, kit, signers, certificates] = await Promise.all([
    Promise.all(Object.entries(config.clusters).map(readCluster)),
    Promise.all(Object.entries(config.wallets).map(([name, wallet]) => readWallet(sources, name, wallet))),
    attemptRead(() => readCeremonyRecords(config.records, unchecked)),
    attemptRead(() => readKit(config)),
    readSigners(config),
    readCertificateExpiries(config, unchecked),
  ]);
  if (isUnreadable(records)) unchecked.push(`The records cannot be read: ${records.problem}.`);
  const { expiries: keyExpiries, keyFiles } = await readCustodianKeys(config, clusters, unchecked);
  const liveExpiries = [...(await Promise.all(readings.values())), ...wallets].flatMap(({ expiries }) => expiries);
  return {
    config,
    policy: getEvidencePolicy(config),
    clusters,
    wallets: wallets.map(({ facts }) => facts),
    records: isUnreadable(records) ? [] : records,
    kit,
    signers,
    keyFiles,
    expiries: [...liveExpiries, ...certificates, ...keyExpiries],
    unchecked: unchecked.toSorted(),
  };
}

function readSeals(
  { records }: Config,
  cluster: string,
  { roster, namespaces }: ClusterConfig,
): Promise<readonly SealFacts[]> {
  return Promise.all(
    [{ path: undefined, roster }, ...namespaces].map(async ({ path: namespace, roster: file }) => {
      const unfinished = await attemptRead(() => findUnfinishedKeyChangeCeremony(records, { cluster, namespace }));
      return {
        name: namespace === undefined ? cluster : `${cluster}/${namespace}`,
        namespace,
        roster: file === undefined ? undefined : await attemptRead(() => loadRoster(file)),
        unfinishedCeremony: isUnreadable(unfinished) ? undefined : unfinished?.folder,
      };
    }),
  );
}

async function readKit(config: Config): Promise<KitFacts | undefined> {
  const location = config.readiness.kit;
  const check = location && (await checkRecoveryKit(config, location.folder));
  if (location === undefined || check === undefined) return undefined;
  return { ...location, ...check, isOffDisk: (await stat(location.folder)).dev !== (await stat(config.folder)).dev };
}

async function readSigners({ readiness }: Config): Promise<Facts['signers']> {
  const read = async (file: string): Promise<[string, readonly SignerEntry[] | { readonly problem: string }]> => [
    file,
    await attemptRead(() => readSignerEntries(file)),
  ];
  return new Map(await Promise.all(readiness.signers.map(read)));
}
