import { assertResharingComplete, planResharing } from '../../../src/wallet/reshare/plan.ts';
import { findLastMemberEpoch, listLeavingNodes, type NodeSet } from '../../../src/wallet/shares/node-sets.ts';
import { mergeShareStatusStatements } from '../../../src/wallet/shares/merge-share-status-statements.ts';
import type { Wallet } from '../../../src/wallet/shares/share-version-state.ts';
import { newKey } from './fast-crypto.ts';
import { attempt, HASH, type Platform } from './platform.ts';

/* `shares reshare`: the product's checks, and the change that the command makes to the operator's quorate.yaml. */

/** Nodes that are not in quorate.yaml yet are enrolled. @returns the error code of a refusal. */
export function reshare(
  platform: Platform,
  { nodes, threshold }: Omit<NodeSet, 'firstEpoch'>,
): Promise<string | undefined> {
  return attempt(() => {
    const { wallet, setup } = platform;
    const joining = nodes.filter((name) => !wallet.nodes.has(name));
    const edited: Wallet = {
      ...wallet,
      nodes: new Map([...wallet.nodes, ...joining.map((name) => [name, newKey()] as const)]),
      backups: new Map(setup.hasBackups ? [...wallet.nodes.keys(), ...joining].map((name) => [name, HASH]) : []),
    };
    const request = { nodes: nodes.toSorted(), threshold, lost: listLost(platform) };
    const { sets } = planResharing(edited, collect(platform, edited), request);
    if (sets.length > 0) platform.wallet = { ...edited, nodeSets: [...(wallet.nodeSets ?? []), ...sets] };
    for (const name of joining) platform.addDisk(name);
    return Promise.resolve();
  });
}

/** The machines of the nodes that have left are switched off. @returns the error code of a refusal. */
export function finishResharing(platform: Platform): Promise<string | undefined> {
  return attempt(() => {
    const { wallet } = platform;
    assertResharingComplete(wallet, collect(platform, wallet), listLost(platform));
    const leaving = listLeavingNodes(wallet);
    const removed = leaving.map((node) => ({
      node,
      key: wallet.nodes.get(node) ?? '',
      lastEpoch: findLastMemberEpoch(wallet, node, Infinity) ?? 0,
    }));
    platform.wallet = {
      ...wallet,
      nodes: new Map([...wallet.nodes].filter(([name]) => !leaving.includes(name))),
      formerKeys: [...(wallet.formerKeys ?? []), ...removed],
    };
    for (const name of leaving) if (!platform.gone.has(name)) platform.disks.delete(name);
    return Promise.resolve();
  });
}

/** Takes the last set and its joining nodes out of quorate.yaml again. @returns false if there is none. */
export function undoResharing(platform: Platform): boolean {
  const nodeSets = platform.wallet.nodeSets?.slice(0, -1) ?? [];
  if (nodeSets.length === 0) return false;
  const isKept = (name: string): boolean => nodeSets.some(({ nodes }) => nodes.includes(name));
  platform.wallet = {
    ...platform.wallet,
    nodeSets,
    nodes: new Map([...platform.wallet.nodes].filter(([name]) => isKept(name))),
  };
  for (const name of platform.nodes) if (!isKept(name)) platform.disks.delete(name);
  return true;
}

function listLost({ gone, wallet }: Platform): string[] {
  return [...gone.keys()].filter((name) => wallet.nodes.has(name));
}

function collect({ disks, gone }: Platform, wallet: Wallet): Parameters<typeof planResharing>[1] {
  const dead = [...gone].filter(([, fate]) => fate === 'dead');
  return {
    statements: mergeShareStatusStatements(wallet, ...[...disks.values()].map(({ statements }) => statements)),
    storeErrors: new Map(dead.map(([name]) => [name, new Error('unreachable')])),
  };
}
