import { isChecked } from './commitment.ts';
import { hashOf } from './envelope.ts';
import {
  type BackupReport,
  CONFIRMED,
  type EpochView,
  type Evidence,
  isHopeless,
  isLost,
  type Wallet,
  type WalletView,
} from './epochs.ts';
import { publish } from './node-state.ts';
import type { Node } from './ports.ts';
import { statementText } from './statement.ts';

/** The conditions for retiring the epochs before a committed one, as far as the statements show them. */

/** The message of an epoch's test signature, in hexadecimal. As a hash of a fixed text, it cannot be a transaction. */
export function challengeOf({ commit = '' }: EpochView): string {
  return hashOf(`quorate-challenge/1\n${commit}`);
}

/** The reports of a node's backups that were made for its present custodians. */
export function currentBackups(wallet: Wallet, epoch: EpochView, node: string): readonly BackupReport[] {
  const custodians = wallet.backups?.get(node);
  return (epoch.backups.get(node) ?? []).filter((one) => custodians === undefined || one.custodians === custodians);
}

/** The nodes that must have a backup of the epoch, and have reported none. */
export function missingBackups(wallet: Wallet, epoch: EpochView): string[] {
  return [...(wallet.backups?.keys() ?? [])].filter((node) => currentBackups(wallet, epoch, node).length === 0).sort();
}

export function lostNodes(wallet: Wallet, epoch: EpochView): string[] {
  return [...wallet.nodes.keys()].filter((node) => isLost(epoch, node)).sort();
}

/** The nodes that still keep the epoch before `current`. */
export function keepingNodes(wallet: Wallet, view: WalletView, current: EpochView): string[] {
  const { previous } = current;
  const retired = view.epochs.get(previous)?.retired;
  return previous === 0 ? [] : [...wallet.nodes.keys()].filter((node) => retired?.has(node) !== true).sort();
}

/** The nodes whose confirmation is missing. A node that has retired the previous epoch is past confirming. */
export function unconfirmedNodes(wallet: Wallet, view: WalletView, current: EpochView): string[] {
  return keepingNodes(wallet, view, current).filter((node) => !current.confirmed.has(node));
}

/** Whether a node has staged an earlier epoch's share again. The other nodes need theirs to follow. */
export function isGoingBack({ epochs, committed }: WalletView): boolean {
  return [...epochs.values()].some(
    (one) =>
      one.epoch > committed &&
      !isHopeless(one) &&
      [...one.staged.values()].some(({ header }) => header.from !== undefined && header.previous === committed),
  );
}

/** Whether the nodes can confirm the epoch without a person. */
export function hasAutomaticEvidence(wallet: Wallet, epoch: EpochView): boolean {
  const [first] = epoch.staged.values();
  return isChecked(first?.header.scheme ?? '') || wallet.verifier?.readsShare === true;
}

/** The caller has read the node's share after it had the evidence, and after all backups were reported. */
export async function publishConfirmed(wallet: Wallet, node: Node, view: EpochView, evidence: Evidence): Promise<void> {
  const { epoch, commit = '' } = view;
  await publish(
    node,
    'confirmed',
    statementText(CONFIRMED, { wallet: wallet.name, epoch, commit: hashOf(commit), evidence }),
  );
}
