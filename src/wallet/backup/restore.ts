import { verifyCommitment } from '../shares/commitment.ts';
import { assertSaltedShare, sealSalted, SHARE, withoutSalt } from '../shares/envelope.ts';
import { type EpochView, viewOf, type Wallet } from '../shares/epochs.ts';
import { committedEpoch, conflict, rememberCommitted, stateOf } from '../shares/node-state.ts';
import { committedHeader, findLoss, publishAcknowledged, readOwnHeader, reportReadable } from '../shares/own-share.ts';
import type { Node } from '../shares/ports.ts';
import { earlierShare, stage } from '../shares/stage.ts';
import { signStatement } from '../shares/statement.ts';
import { invalidBackup, type Manifest, type SignedManifest, verifyManifest } from './manifest.ts';

/** How a backup relates to the node that is to get it. */
export interface RestoreState {
  /** The last epoch that the node's state or its store knows to be committed. */
  readonly committed: number;
  /** Whether the node's store has the backup's commit record. */
  readonly isInStore: boolean;
  /** Whether the node can read the backup's share now, as the committed epoch or staged as the next one. */
  readonly isPresent: boolean;
}

/** Changes nothing. @throws QuorateError `backup-invalid`, `state-missing`, and as the store does. */
export async function inspectRestore(wallet: Wallet, node: Node, signed: SignedManifest): Promise<RestoreState> {
  const { header } = signed.manifest;
  if (header.node !== node.name) {
    throw invalidBackup(
      `this backup belongs to the node ${header.node}`,
      'Restore a share only on the node that it belongs to.',
    );
  }
  const { commit } = verifyManifest(wallet, signed);
  const view = viewOf(wallet, await node.store.statements());
  const stored = view.epochs.get(header.epoch);
  if (stored?.commit !== undefined && stored.commit !== commit) {
    throw invalidBackup(
      `the backup does not match the shares that the nodes committed as epoch ${header.epoch}`,
      'Use the backup of this wallet.',
    );
  }
  const committed = Math.max(view.committed, (await stateOf(node)).committed);
  const isInStore = stored?.commit !== undefined;
  if (committed <= header.epoch) {
    return {
      committed,
      isInStore,
      isPresent: stored !== undefined && isInStore && (await canRead(wallet, node, stored)),
    };
  }
  const source = header.from ?? header.epoch;
  const again = [...view.epochs.values()].find(
    (one) => one.epoch >= committed && one.abandoned.size === 0 && one.staged.get(node.name)?.header.from === source,
  );
  return { committed, isInStore, isPresent: again !== undefined && (await canRead(wallet, node, again)) };
}

async function canRead(wallet: Wallet, node: Node, epoch: EpochView): Promise<boolean> {
  return (await findLoss(wallet, node, epoch)) === undefined;
}

/**
 * Stores the share of a backup of the committed epoch again, encrypted to this node, and reads it back. The other nodes
 * have nothing to do. Repeating it changes nothing.
 * @param manifest has passed `inspectRestore`.
 * @throws QuorateError `epoch-conflict` when another epoch is committed; `share-invalid`, `commitment-mismatch`.
 */
export function restoreShare(wallet: Wallet, node: Node, manifest: Manifest, salted: Uint8Array): Promise<void> {
  return node.state.exclusively(async () => {
    const { header, statements } = manifest;
    assertSaltedShare(salted, header);
    await verifyCommitment(header, withoutSalt(salted));
    await node.store.publish(statements);
    const { current } = await committedEpoch(wallet, node);
    if (committedHeader(wallet, current, node.name)?.hash !== header.hash) {
      throw conflict(wallet, header.epoch, `the backup is not from the committed epoch (${current.epoch})`);
    }
    if (!(await canRead(wallet, node, current))) {
      const text = await sealSalted(salted, header, await node.keys.make(header.epoch));
      await node.store.replaceEnvelope(
        header.epoch,
        await signStatement(SHARE.format, text, node.name, node.keys.signer),
      );
      await readOwnHeader(wallet, node, current);
    }
    await rememberCommitted(wallet, node, current);
    await reportReadable(wallet, node, current, true);
    await publishAcknowledged(wallet, node, current);
  });
}

/**
 * Stages the share of a backup of an earlier epoch as the next epoch. Every other node has to go back to that epoch too.
 * @returns the new epoch. @throws QuorateError as `stage`.
 */
export async function stageBackup(
  wallet: Wallet,
  node: Node,
  { header }: Manifest,
  salted: Uint8Array,
): Promise<number> {
  assertSaltedShare(salted, header);
  return (await stage(wallet, node, earlierShare({ header, share: withoutSalt(salted) }))).epoch;
}
