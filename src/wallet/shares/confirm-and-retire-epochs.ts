import { QuorateError } from '../../core/errors.ts';
import { isVerifiableScheme, verifyShareCommitment } from './feldman-commitment.ts';
import {
  computeTestSignatureChallenge,
  isRevertInProgress,
  listNodesKeepingPreviousShare,
  listNodesWithLostShare,
  listNodesWithoutBackup,
  publishRefreshConfirmation,
  listUnconfirmedNodes,
} from './refresh-confirmation-checks.ts';
import { hashEpochStatementText, type ShareHeader } from './envelope.ts';
import {
  SHARE_BACKED_UP_STATEMENT_FORMAT,
  type BackupReport,
  type ShareEpochState,
  type RefreshConfirmationEvidence,
  EPOCH_RETIRED_STATEMENT_FORMAT,
  type Wallet,
  type WalletState,
} from './share-version-state.ts';
import {
  readCommittedEpoch,
  shareRefreshConflictError,
  signAndPublishEpochStatement,
  requireNodeState,
} from './node-state.ts';
import {
  destroyShareVersion,
  listStoredShareVersions,
  readVerifiedShareHeader,
  withDecryptedShare,
} from './stored-share.ts';
import type { MpcNode } from './mpc-node-types.ts';
import { serialiseNodeStatement } from './signed-node-statement.ts';
import { isSamePublicKey } from './wallet-public-key-check.ts';

/** Evidence that a person brings: a test signature in hexadecimal, or the decision to go on without any. */
export type TestSignatureOrManualConfirmation =
  | { readonly signature: string }
  | Extract<RefreshConfirmationEvidence, { type: 'decision' }>;

/**
 * Confirms the committed epoch for this node.
 * @throws QuorateError `signature-invalid`, `commitment-mismatch` (the wallet's key is not known), `epoch-conflict`,
 * `backup-missing`, and as `withDecryptedShare`.
 */
export function confirmEpoch(
  wallet: Wallet,
  node: MpcNode,
  offered: TestSignatureOrManualConfirmation,
  epoch?: number,
): Promise<{ readonly epoch: number; readonly evidence: RefreshConfirmationEvidence }> {
  return node.state.exclusively(async () => {
    const { current } = await readCommittedEpoch(wallet, node);
    if (epoch !== undefined && epoch !== current.epoch) {
      throw shareRefreshConflictError(
        wallet,
        epoch,
        `cannot confirm this key share epoch, because the committed epoch is ${current.epoch}`,
      );
    }
    const evidence = 'type' in offered ? offered : await checkSignature(wallet, node, current, offered.signature);
    const missing = listNodesWithoutBackup(wallet, current);
    if (missing.length > 0) {
      throw new QuorateError(
        'backup-missing',
        `no backup of key share epoch ${current.epoch} has been reported by ${missing.join(', ')} yet`,
        {
          hint: 'Run quorate shares backup on these nodes, and quorate shares refresh as an operator. Then confirm again.',
        },
      );
    }
    await readVerifiedShareHeader(wallet, node, current);
    await publishRefreshConfirmation(wallet, node, current, evidence);
    return { epoch: current.epoch, evidence };
  });
}

/** Confirms the committed epoch if the node can find evidence by itself. @returns whether it did. */
export async function confirmEpochAutomatically(
  wallet: Wallet,
  node: MpcNode,
  view: WalletState,
  current: ShareEpochState,
): Promise<boolean> {
  if (!listUnconfirmedNodes(wallet, view, current).includes(node.name)) return false;
  if (listNodesWithoutBackup(wallet, current).length > 0) return false;
  const type = await verifyStoredShare(wallet, node, current);
  if (type === undefined) return false;
  await readVerifiedShareHeader(wallet, node, current);
  await publishRefreshConfirmation(wallet, node, current, { type });
  return true;
}

/**
 * Decrypts the node's share, and runs every check on it that the wallet has.
 * @returns the check that looked at the share itself, if any did.
 * @throws QuorateError `commitment-mismatch`, and as `withDecryptedShare`.
 */
export function verifyStoredShare(
  wallet: Wallet,
  node: MpcNode,
  epoch: ShareEpochState,
): Promise<'commitment' | 'verifier' | undefined> {
  return withDecryptedShare(wallet, node, epoch, async ({ header, share }) => {
    if ((await verifyShareCommitment(header, share)) === 'checked') return 'commitment';
    if (node.verify === undefined) return undefined;
    await node.verify(
      [...epoch.staged.values()].map((one) => one.header),
      { node: node.name, share },
    );
    return wallet.verifier?.readsShare === true ? 'verifier' : undefined;
  });
}

async function checkSignature(
  wallet: Wallet,
  node: MpcNode,
  current: ShareEpochState,
  signature: string,
): Promise<RefreshConfirmationEvidence> {
  const header = await readVerifiedShareHeader(wallet, node, current);
  const key = await findWalletKey(wallet, node, header);
  const { findValidSignatureAlgorithm } = await import('./test-signature.ts');
  const algorithm = findValidSignatureAlgorithm(signature, computeTestSignatureChallenge(current), key);
  if (algorithm === undefined) {
    throw new QuorateError(
      'signature-invalid',
      `the test signature is not valid for epoch ${current.epoch}'s challenge and the wallet's public key`,
      {
        hint: `Nothing was confirmed. If the new shares cannot sign, revert on all nodes: quorate shares revert ${wallet.name} --node NODE --to EPOCH.`,
      },
    );
  }
  const hasOlderShares = (await node.keys.epochs()).some((epoch) => epoch < current.epoch);
  if (hasOlderShares && !isVerifiableScheme(header.scheme)) await assertMadeAfterBoot(node, current.epoch, signature);
  return { type: 'signature', algorithm, signature };
}

/** The earlier shares can sign the challenge too. A signature that was seen before the boot stays refused after it. */
async function assertMadeAfterBoot(node: MpcNode, epoch: number, signature: string): Promise<void> {
  const state = await requireNodeState(node);
  const { booted, early = [] } = state;
  const hash = hashEpochStatementText(signature);
  if (booted === epoch && !early.includes(hash)) return;
  if (!early.includes(hash)) await node.state.write({ ...state, early: [...early, hash] });
  throw new QuorateError(
    'signature-invalid',
    `this test signature was created before ${node.name} booted with epoch ${epoch}, so it does not test the stored share`,
    { hint: "Restart every node's program with quorate node boot, and create a new test signature." },
  );
}

/** The key that an epoch names counts only if the shares that would be destroyed name it too, or if it is pinned. */
async function findWalletKey(
  wallet: Wallet,
  node: MpcNode,
  { epoch, commitment: [key] }: ShareHeader,
): Promise<string> {
  if (wallet.publicKey !== undefined) return wallet.publicKey;
  const older = (await node.store.headers()).filter((one) => one.epoch < epoch);
  const other = older.find(({ commitment: [own = ''] }) => !isSamePublicKey(own, key ?? ''));
  if (key !== undefined && other === undefined) return key;
  throw new QuorateError(
    'commitment-mismatch',
    `the public key of ${wallet.name} is unknown: key share epoch ${other?.epoch ?? epoch} was stored without it, or with a different key`,
    { hint: "Add the public key that owns the funds to the wallet in quorate.yaml, as public-key: 'HEX'." },
  );
}

export async function publishBackupReport(node: MpcNode, report: BackupReport): Promise<void> {
  await signAndPublishEpochStatement(
    node,
    'backed-up',
    serialiseNodeStatement(SHARE_BACKED_UP_STATEMENT_FORMAT, report),
  );
}

/**
 * Destroys the node's shares of all epochs before the committed one, once every node has confirmed that.
 * @returns whether it did.
 */
export async function retireEarlierEpochs(
  wallet: Wallet,
  node: MpcNode,
  view: WalletState,
  current: ShareEpochState,
): Promise<boolean> {
  const { previous } = current;
  if (previous === 0 || isRevertInProgress(view) || listNodesWithLostShare(wallet, current).length > 0) return false;
  if (listUnconfirmedNodes(wallet, view, current).length > 0 || listNodesWithoutBackup(wallet, current).length > 0)
    return false;
  // A restored disk or store can have brought back an epoch that was retired.
  const older = (await listStoredShareVersions(node)).filter((epoch) => epoch < current.epoch);
  if (older.length === 0 && !listNodesKeepingPreviousShare(wallet, view, current).includes(node.name)) return false;
  // The statements may be old. The backup and the share are read once more, the share last.
  if (node.backUp !== undefined) await publishBackupReport(node, await node.backUp(current));
  await readVerifiedShareHeader(wallet, node, current);
  for (const epoch of older) await destroyShareVersion(node, epoch);
  await signAndPublishEpochStatement(
    node,
    'retired',
    serialiseNodeStatement(EPOCH_RETIRED_STATEMENT_FORMAT, { wallet: wallet.name, epoch: previous }),
  );
  return true;
}
