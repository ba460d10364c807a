import { QuorateError } from '../../core/errors.ts';
import { isChecked, verifyCommitment } from './commitment.ts';
import {
  challengeOf,
  isGoingBack,
  keepingNodes,
  lostNodes,
  missingBackups,
  publishConfirmed,
  unconfirmedNodes,
} from './confirmation.ts';
import { hashOf, type Header } from './envelope.ts';
import {
  BACKED_UP,
  type BackupReport,
  type EpochView,
  type Evidence,
  RETIRED,
  type Wallet,
  type WalletView,
} from './epochs.ts';
import { committedEpoch, conflict, publish, stateOf } from './node-state.ts';
import { destroyEpoch, heldEpochs, readOwnHeader, withOwnShare } from './own-share.ts';
import type { Node } from './ports.ts';
import { statementText } from './statement.ts';
import { isSameKey } from './wallet-key.ts';

/** Evidence that a person brings: a test signature in hexadecimal, or the decision to go on without any. */
export type OfferedEvidence = { readonly signature: string } | Extract<Evidence, { type: 'decision' }>;

/**
 * Confirms the committed epoch for this node.
 * @throws QuorateError `signature-invalid`, `commitment-mismatch` (the wallet's key is not known), `epoch-conflict`,
 * `backup-missing`, and as `withOwnShare`.
 */
export function confirm(
  wallet: Wallet,
  node: Node,
  offered: OfferedEvidence,
  epoch?: number,
): Promise<{ readonly epoch: number; readonly evidence: Evidence }> {
  return node.state.exclusively(async () => {
    const { current } = await committedEpoch(wallet, node);
    if (epoch !== undefined && epoch !== current.epoch) {
      throw conflict(wallet, epoch, `cannot confirm this epoch, because the committed epoch is ${current.epoch}`);
    }
    const evidence = 'type' in offered ? offered : await checkSignature(wallet, node, current, offered.signature);
    const missing = missingBackups(wallet, current);
    if (missing.length > 0) {
      throw new QuorateError(
        'backup-missing',
        `no backup of epoch ${current.epoch} has been reported by ${missing.join(', ')} yet`,
        {
          hint: 'Run quorate shares backup on these nodes, and quorate shares refresh as an operator. Then confirm again.',
        },
      );
    }
    await readOwnHeader(wallet, node, current);
    await publishConfirmed(wallet, node, current, evidence);
    return { epoch: current.epoch, evidence };
  });
}

/** Confirms the committed epoch if the node can find evidence by itself. @returns whether it did. */
export async function confirmUnattended(
  wallet: Wallet,
  node: Node,
  view: WalletView,
  current: EpochView,
): Promise<boolean> {
  if (!unconfirmedNodes(wallet, view, current).includes(node.name)) return false;
  if (missingBackups(wallet, current).length > 0) return false;
  const type = await checkOwnShare(wallet, node, current);
  if (type === undefined) return false;
  await readOwnHeader(wallet, node, current);
  await publishConfirmed(wallet, node, current, { type });
  return true;
}

/**
 * Decrypts the node's share, and runs every check on it that the wallet has.
 * @returns the check that looked at the share itself, if any did.
 * @throws QuorateError `commitment-mismatch`, and as `withOwnShare`.
 */
export function checkOwnShare(
  wallet: Wallet,
  node: Node,
  epoch: EpochView,
): Promise<'commitment' | 'verifier' | undefined> {
  return withOwnShare(wallet, node, epoch, async ({ header, share }) => {
    if ((await verifyCommitment(header, share)) === 'checked') return 'commitment';
    if (node.verify === undefined) return undefined;
    await node.verify(
      [...epoch.staged.values()].map((one) => one.header),
      { node: node.name, share },
    );
    return wallet.verifier?.readsShare === true ? 'verifier' : undefined;
  });
}

async function checkSignature(wallet: Wallet, node: Node, current: EpochView, signature: string): Promise<Evidence> {
  const header = await readOwnHeader(wallet, node, current);
  const key = await findWalletKey(wallet, node, header);
  const { findAlgorithm } = await import('./test-signature.ts');
  const algorithm = findAlgorithm(signature, challengeOf(current), key);
  if (algorithm === undefined) {
    throw new QuorateError(
      'signature-invalid',
      `the signature is not valid for epoch ${current.epoch}'s challenge and the wallet's public key`,
      {
        hint: `Nothing was confirmed. If the new shares cannot sign, revert on all nodes: quorate shares revert ${wallet.name} --node NODE --to EPOCH.`,
      },
    );
  }
  const hasOlderShares = (await node.keys.epochs()).some((epoch) => epoch < current.epoch);
  if (hasOlderShares && !isChecked(header.scheme)) await assertMadeAfterBoot(node, current.epoch, signature);
  return { type: 'signature', algorithm, signature };
}

/** The earlier shares can sign the challenge too. A signature that was seen before the boot stays refused after it. */
async function assertMadeAfterBoot(node: Node, epoch: number, signature: string): Promise<void> {
  const state = await stateOf(node);
  const { booted, early = [] } = state;
  const hash = hashOf(signature);
  if (booted === epoch && !early.includes(hash)) return;
  if (!early.includes(hash)) await node.state.write({ ...state, early: [...early, hash] });
  throw new QuorateError(
    'signature-invalid',
    `this signature was created before ${node.name} booted with epoch ${epoch}, so it does not test the stored share`,
    { hint: "Restart every node's program with quorate node boot, and create a new test signature." },
  );
}

/** The key that an epoch names counts only if the shares that would be destroyed name it too, or if it is pinned. */
async function findWalletKey(wallet: Wallet, node: Node, { epoch, commitment: [key] }: Header): Promise<string> {
  if (wallet.publicKey !== undefined) return wallet.publicKey;
  const older = (await node.store.headers()).filter((one) => one.epoch < epoch);
  const other = older.find(({ commitment: [own = ''] }) => !isSameKey(own, key ?? ''));
  if (key !== undefined && other === undefined) return key;
  throw new QuorateError(
    'commitment-mismatch',
    `the public key of ${wallet.name} is unknown: epoch ${other?.epoch ?? epoch} was stored without it, or with a different key`,
    { hint: "Add the public key that owns the funds to the wallet in quorate.yaml, as public-key: 'HEX'." },
  );
}

export async function publishBackup(node: Node, report: BackupReport): Promise<void> {
  await publish(node, 'backed-up', statementText(BACKED_UP, report));
}

/**
 * Destroys the node's shares of all epochs before the committed one, once every node has confirmed that.
 * @returns whether it did.
 */
export async function retire(wallet: Wallet, node: Node, view: WalletView, current: EpochView): Promise<boolean> {
  const { previous } = current;
  if (previous === 0 || isGoingBack(view) || lostNodes(wallet, current).length > 0) return false;
  if (unconfirmedNodes(wallet, view, current).length > 0 || missingBackups(wallet, current).length > 0) return false;
  // A restored disk or store can have brought back an epoch that was retired.
  const older = (await heldEpochs(node)).filter((epoch) => epoch < current.epoch);
  if (older.length === 0 && !keepingNodes(wallet, view, current).includes(node.name)) return false;
  // The statements may be old. The backup and the share are read once more, the share last.
  if (node.backUp !== undefined) await publishBackup(node, await node.backUp(current));
  await readOwnHeader(wallet, node, current);
  for (const epoch of older) await destroyEpoch(node, epoch);
  await publish(node, 'retired', statementText(RETIRED, { wallet: wallet.name, epoch: previous }));
  return true;
}
