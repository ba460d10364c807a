import { type EvidencePolicy, explainStaleEvidence } from '../../core/evidence.ts';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { getLatestBackup, type LatestBackup } from './backup-reports.ts';
import type { MpcNodeLocation } from './node-locations.ts';
import { type ShareEpochState, isShareLost, type Wallet } from './share-version-state.ts';
import { getLatestNodeSet } from './node-sets.ts';

/** Whether the wallet could still sign after any single loss of this kind. */
export interface WalletLossTolerance {
  readonly loss: 'disk' | 'hsm' | 'cluster' | 'region';
  readonly survives: 'yes' | 'no' | 'unknown' | 'not applicable';
  readonly reason: string;
  /** For a yes, the nodes whose backups it relies on. Otherwise the nodes whose backups are missing or unproved. */
  readonly restoredNodes: readonly string[];
  /** For a yes that relies on backups, the time of the oldest read-back. */
  readonly readBack?: string;
  /** For a no or an unknown, the command that can change the answer. */
  readonly next?: string;
}

export interface LossToleranceOptions {
  readonly policy: EvidencePolicy;
  /** Returns false if the node's custodians are not known to be able to decrypt its backup. */
  readonly canRestore?: (node: string) => boolean;
  /** The nodes whose KV store could not be read. Their shares and their latest reports are unknown. */
  readonly unreadNodes?: readonly string[];
}

type Copy = LatestBackup['copies'][number];

/** One failure: the nodes that lose their shares, and whether a backup copy survives it (undefined if unknown). */
interface LossEvent {
  readonly loss: WalletLossTolerance['loss'];
  readonly nodes: readonly string[];
  readonly outlives: (copy: Copy, node: string) => boolean | undefined;
}

/** Whether a node has its share after a failure. `readBack` is set if the node must restore its backup. */
type NodeOutcome = { readonly node: string } & (
  | { readonly survives: 'yes'; readonly readBack?: string }
  | { readonly survives: 'no' | 'unknown'; readonly reason: (nodes: string) => string; readonly next: string }
);

/**
 * Assesses which single losses the wallet survives. Counts only backups of the committed epoch that their node has
 * recently read back, and ignores cluster snapshots.
 */
export function assessLossTolerance(
  wallet: Wallet,
  current: ShareEpochState,
  locations: readonly MpcNodeLocation[],
  options: LossToleranceOptions,
): WalletLossTolerance[] {
  const events = listLossEvents(
    wallet,
    locations.filter(({ node }) => current.members.includes(node)),
  );
  return (['disk', 'hsm', 'cluster', 'region'] as const).map((loss): WalletLossTolerance => {
    const outcomes = events.filter((one) => one.loss === loss).map((one) => assessEvent(wallet, current, one, options));
    if (outcomes.length === 0)
      return { loss, survives: 'not applicable', reason: 'no node keeps its keys in an HSM', restoredNodes: [] };
    const listNodes = (some: readonly WalletLossTolerance[]): string[] =>
      [...new Set(some.flatMap(({ restoredNodes }) => restoredNodes))].sort();
    const failures = ['no', 'unknown'].flatMap((verdict) => outcomes.filter(({ survives }) => survives === verdict));
    if (failures[0] !== undefined) return { ...failures[0], restoredNodes: listNodes(failures) };
    const readBack = findOldestReadBack(outcomes);
    return { ...describeSurvival(loss, readBack), restoredNodes: listNodes(outcomes) };
  });
}

function listLossEvents(wallet: Wallet, locations: readonly MpcNodeLocation[]): LossEvent[] {
  const usesHsm = (node: string): boolean => wallet.nodes.get(node)?.startsWith('p256:') === true;
  const listNodesWhere = (predicate: (location: MpcNodeLocation) => boolean): string[] =>
    locations.filter(predicate).map(({ node }) => node);
  const listRegions = ({ region, clusterRegions }: MpcNodeLocation): string[] =>
    [region, ...clusterRegions].map((name) => name.toLowerCase());
  return [
    ...locations.map(({ node }): LossEvent => ({
      loss: 'disk',
      // The folder of a node with an HSM holds no key.
      nodes: usesHsm(node) ? [] : [node],
      outlives: ({ offDisk }, owner) => offDisk || owner !== node || undefined,
    })),
    ...listNodesWhere(({ node }) => usesHsm(node)).map((node): LossEvent => ({
      loss: 'hsm',
      nodes: [node],
      outlives: () => true,
    })),
    ...[...new Set(locations.map(({ cluster }) => cluster))].map((name): LossEvent => ({
      loss: 'cluster',
      nodes: listNodesWhere(({ cluster }) => cluster === name),
      outlives: () => true,
    })),
    ...[...new Set(locations.flatMap(listRegions))].map((name): LossEvent => ({
      loss: 'region',
      nodes: listNodesWhere((location) => listRegions(location).includes(name)),
      outlives: ({ region, offDisk }) =>
        region?.toLowerCase() === name ? false : (region !== undefined && offDisk) || undefined,
    })),
  ];
}

function assessEvent(
  wallet: Wallet,
  current: ShareEpochState,
  event: LossEvent,
  options: LossToleranceOptions,
): WalletLossTolerance {
  const { loss } = event;
  const outcomes = current.members.map((node) => assessNode(wallet, current, event, node, options));
  const survivors = outcomes.filter((one) => one.survives === 'yes');
  const restored = survivors.filter(({ readBack }) => readBack !== undefined);
  if (survivors.length - restored.length >= current.threshold)
    return { ...describeSurvival(loss, undefined), restoredNodes: [] };
  if (survivors.length >= current.threshold)
    return { ...describeSurvival(loss, findOldestReadBack(restored)), restoredNodes: restored.map(({ node }) => node) };
  const others = outcomes.filter((one) => one.survives !== 'yes');
  const unknownCount = others.filter(({ survives }) => survives === 'unknown').length;
  const survives = survivors.length + unknownCount >= current.threshold ? 'unknown' : 'no';
  const causes = others.filter((one) => one.survives === survives);
  const [cause] = causes;
  const affected = causes.filter(({ reason }) => reason('') === cause?.reason('')).map(({ node }) => node);
  return {
    loss,
    survives,
    reason: cause?.reason(affected.join(', ')) ?? 'the wallet has fewer nodes than its threshold',
    restoredNodes: others.map(({ node }) => node),
    ...omitUndefined({ next: cause?.next }),
  };
}

function assessNode(
  wallet: Wallet,
  current: ShareEpochState,
  event: LossEvent,
  node: string,
  { policy, canRestore, unreadNodes = [] }: LossToleranceOptions,
): NodeOutcome {
  const backUp = `quorate shares backup ${wallet.name} --node ${node}`;
  const backUpElsewhere = `${backUp} --to DIR${event.loss === 'region' ? ' --region NAME' : ''}`;
  const fail = (survives: 'no' | 'unknown', reason: (nodes: string) => string, next: string): NodeOutcome => ({
    node,
    survives,
    reason,
    next,
  });
  const isLostWithoutBackup = event.nodes.includes(node) && wallet.backups?.has(node) === false;
  if (unreadNodes.includes(node) && !isLostWithoutBackup)
    return fail(
      'unknown',
      (nodes) => `the KV store of ${nodes} could not be read`,
      `quorate shares verify ${wallet.name}`,
    );
  if (!event.nodes.includes(node) && !isShareLost(current, node)) return { node, survives: 'yes' };
  const backup = getLatestBackup(wallet, current, node);
  if (backup === undefined)
    return fail('no', (nodes) => `there is no backup of epoch ${current.epoch} for ${nodes}`, backUp);
  const { time, copies } = backup;
  const verdicts = copies.map((copy) => event.outlives(copy, node));
  if (verdicts.every((verdict) => verdict === false))
    return fail('no', (nodes) => `every copy of the backup of ${nodes} is in the same region`, backUpElsewhere);
  if (!verdicts.includes(true)) {
    const lack =
      event.loss === 'disk'
        ? "has no verified copy outside the file system that holds the node's keys"
        : 'has no copy that is known to be in another region';
    return fail('unknown', (nodes) => `the backup of ${nodes} ${lack}`, backUpElsewhere);
  }
  const staleness = explainStaleEvidence({ kind: 'backup', time }, policy);
  if (staleness !== undefined || time === undefined)
    return fail('unknown', (nodes) => `the backup report of ${nodes} ${staleness}`, backUp);
  if (canRestore?.(node) === false) {
    return fail(
      'unknown',
      (nodes) => `the custodians of ${nodes} have not shown that they can decrypt the backup`,
      `quorate shares restore ${wallet.name} --node ${node} --backup DIR --trial`,
    );
  }
  return { node, survives: 'yes', readBack: time };
}

function findOldestReadBack(outcomes: readonly { readonly readBack?: string }[]): string | undefined {
  return outcomes.flatMap(({ readBack }) => readBack ?? []).sort()[0];
}

function describeSurvival(
  loss: WalletLossTolerance['loss'],
  readBack: string | undefined,
): Omit<WalletLossTolerance, 'restoredNodes'> {
  return readBack === undefined
    ? { loss, survives: 'yes', reason: 'enough nodes remain to sign' }
    : { loss, survives: 'yes', reason: 'by restoring a backup', readBack };
}

/** Returns a warning if one loss can destroy the wallet: it has no spare node, and not all nodes have backups. */
export function getNoRedundancyWarning(wallet: Wallet): string | undefined {
  const { nodes, threshold } = getLatestNodeSet(wallet);
  const nodesWithoutBackup = nodes.filter((node) => wallet.backups?.has(node) !== true);
  if (nodes.length > threshold || nodesWithoutBackup.length === 0) return undefined;
  return (
    `${wallet.name} needs all its nodes to sign, and has no backup of ${nodesWithoutBackup.join(', ')}: losing one disk, HSM or cluster loses the wallet's key ` +
    'permanently. Give each node a backup in quorate.yaml, or accept the risk with "backup: none" in the wallet.'
  );
}
