import { abandonRefreshOrLostShare } from '../../../src/wallet/shares/abandon-refresh.ts';
import { SHARE_ENVELOPE_FORMAT } from '../../../src/wallet/shares/envelope.ts';
import { getLatestNodeSet, getNodeSet } from '../../../src/wallet/shares/node-sets.ts';
import { republishShareCommitRecord } from '../../../src/wallet/shares/node-state.ts';
import { computeWalletState, hasRefreshFailed } from '../../../src/wallet/shares/share-version-state.ts';
import { parseSignedNodeStatement } from '../../../src/wallet/shares/sign-and-parse-status-statement.ts';
import { lastFormerEpoch, prepareShareRevert } from '../../../src/wallet/shares/stage-new-share.ts';
import { findShareLossError } from '../../../src/wallet/shares/stored-share.ts';
import type { Recovery } from './outcome.ts';
import { attempt, type Platform } from './platform.ts';
import { reshare, undoResharing } from './resharing.ts';

/*
 * The recovery that the manual and the hints prescribe. It uses only what an operator can see and do: the statements,
 * the commands' errors, the backups' names, and whether a signature comes out.
 */

export async function recover(platform: Platform): Promise<Recovery[]> {
  const used = new Set(await repairStores(platform));
  await platform.settle();
  for (const recovery of await repairStores(platform)) used.add(recovery);
  await abandonOpen(platform);
  if (await restoreLost(platform)) used.add('restore');
  for (let epoch = platform.view().committed - 1; !(await platform.canSign()); epoch -= 1) {
    if (epoch < 1) return ['lost'];
    for (const recovery of await goBack(platform, epoch)) used.add(recovery);
  }
  const { nodes, threshold } = getLatestNodeSet(platform.wallet);
  if (platform.listMembers().length < nodes.length) {
    await changeNodes(platform, [...platform.listMembers(), 'spare'], threshold);
    used.add('reshare');
  }
  return used.size === 0 ? ['none needed'] : [...used];
}

/** Distributes quorate.yaml, and brings every store up to the epoch that a node has used. */
export async function repairStores(platform: Platform): Promise<Recovery[]> {
  const used: Recovery[] = [];
  const listAhead = (): string[] => {
    platform.distribute();
    platform.relay();
    return platform.nodes.filter((name) => (platform.disk(name).state?.committed ?? 0) > platform.view().committed);
  };
  for (let ahead = listAhead(); ahead.length > 0; ahead = listAhead()) {
    for (const name of ahead) await attempt(() => republishShareCommitRecord(platform.wallet, platform.node(name)));
    if (listAhead().length === 0) return [...used, 'republish'];
    // The nodes refreshed with their old quorate.yaml, under a number that the new one gives to other nodes.
    if (!undoResharing(platform)) throw new Error(`${ahead.join()} cannot republish the commit record`);
    used.push('undo the edit');
  }
  return used;
}

/** `shares refresh --abandon` for each epoch that `status` shows in progress, on a node that has not signed it. */
async function abandonOpen(platform: Platform): Promise<void> {
  const { epochs, committed } = platform.view();
  const open = [...epochs.values()].filter((one) => one.epoch > committed && !hasRefreshFailed(one));
  for (const { epoch } of open.toSorted((a, b) => a.epoch - b.epoch)) {
    for (const name of platform.nodes)
      await attempt(() => abandonRefreshOrLostShare(platform.wallet, platform.node(name), epoch));
    await platform.settle();
  }
}

async function restoreLost(platform: Platform): Promise<boolean> {
  const { committed, epochs } = platform.view();
  let isRestored = false;
  for (const name of platform.listMembers(committed)) {
    const backup = platform.findBackup(name, committed);
    const loss = await findShareLossError(platform.wallet, platform.node(name), epochs.get(committed) ?? committed);
    if (backup === undefined || loss === undefined) continue;
    await platform.restore(backup);
    isRestored = true;
  }
  await platform.settle();
  return isRestored;
}

/** Returns to an earlier epoch and its nodes, if they all have its share or a backup. */
async function goBack(platform: Platform, epoch: number): Promise<Recovery[]> {
  const nodes = platform.listMembers(epoch);
  const { threshold } = getNodeSet(platform.wallet, epoch);
  const kept = await Promise.all(
    nodes.map(async (name) => (await findShareLossError(platform.wallet, platform.node(name), epoch)) === undefined),
  );
  const isPossible = nodes.every((name, at) => kept[at] === true || platform.findBackup(name, epoch) !== undefined);
  if (!isPossible || nodes.length < threshold) return [];
  await changeNodes(platform, nodes, threshold);
  const used: Recovery[] = [];
  for (const [at, name] of nodes.entries()) {
    const backup = kept[at] === true ? undefined : platform.findBackup(name, epoch);
    platform.relay([name]);
    await (backup
      ? platform.restore(backup, { goBack: true })
      : prepareShareRevert(platform.wallet, platform.node(name), epoch));
    used.push(backup ? 'go back' : 'revert');
  }
  await platform.settle();
  return used;
}

async function changeNodes(platform: Platform, nodes: readonly string[], threshold: number): Promise<void> {
  const refusal = await reshare(platform, { nodes, threshold });
  if (refusal !== undefined) throw new Error(`the resharing to ${nodes.join()} was refused: ${refusal}`);
  platform.distribute();
  platform.relay();
}

/** A refresh without a mishap. @returns whether the nodes end with only the new epoch, and they can sign. */
export async function refreshAll(platform: Platform): Promise<boolean> {
  const run = platform.newRun();
  const before = platform.view().committed;
  // Without run ids, the nodes cannot find the number of a run by themselves, and people give it.
  const epoch = platform.setup.hasRunIds ? undefined : nextFreeEpoch(platform);
  const members = platform.listMembers();
  for (const name of members) {
    platform.relay([name]);
    await platform.put(name, run, { epoch });
  }
  await platform.settle();
  if (!platform.setup.hasVerifier && before > 0) {
    await platform.testSign();
    await platform.settle();
  }
  platform.noteShares();
  const isClean = platform.nodes.every((name) => {
    const { keys, state } = platform.disk(name);
    return keys.size === (members.includes(name) ? 1 : 0) && (state?.committed ?? 0) > before;
  });
  return isClean && platform.canSign();
}

function nextFreeEpoch({ disks, wallet }: Platform): number {
  const used = [...disks.values()].flatMap(({ state, keys, envelopes, statements }) => [
    state?.decided?.epoch ?? 0,
    ...keys.keys(),
    ...envelopes.map((one) => parseSignedNodeStatement(SHARE_ENVELOPE_FORMAT, one).header.epoch),
    ...computeWalletState(wallet, statements).epochs.keys(),
  ]);
  return Math.max(...used, lastFormerEpoch(wallet)) + 1;
}
