import { isDeepStrictEqual } from 'node:util';
import { type ErrorCode, isQuorateError, QuorateError } from '../../core/errors.ts';
import {
  sha256OfText,
  type ShareHeader,
  decryptSaltedShare,
  SHARE_ENVELOPE_FORMAT,
  stripShareSalt,
} from './envelope.ts';
import {
  COMMIT_ACKNOWLEDGED_STATEMENT_FORMAT,
  NEW_SHARES_COMMIT_STATEMENT_FORMAT,
  buildShareCommitRecord,
  type ShareEpochState,
  isShareLost,
  isSignedByNode,
  SHARE_IS_READABLE_STATEMENT_FORMAT,
  type Wallet,
} from './share-version-state.ts';
import { shareRefreshConflictError, publishShareStatusStatement } from './node-state.ts';
import type { MpcNode } from './mpc-node-types.ts';
import {
  parseSignedNodeStatement,
  parseNodeStatement,
  type SignedNodeStatement,
  serialiseNodeStatement,
} from './sign-and-parse-status-statement.ts';
import { getNodeSet } from './node-sets.ts';

/** A node's share after decryption. */
export interface DecryptedNodeShare {
  readonly header: ShareHeader;
  /** The hash of its envelope. */
  readonly envelope: string;
  readonly salted: Uint8Array;
  /** A view of `salted`. */
  readonly share: Uint8Array;
}

/**
 * Decrypts the node's share of an epoch, calls `use` with it, and wipes it.
 * @param epoch a number, or an epoch whose commit record the share must match.
 * @throws QuorateError `share-undecryptable`, `statement-invalid`, `epoch-conflict`, `share-invalid`.
 */
export async function withDecryptedShare<T>(
  wallet: Wallet,
  node: MpcNode,
  epoch: number | ShareEpochState,
  use: (decrypted: DecryptedNodeShare) => T | Promise<T>,
): Promise<T> {
  const epochNumber = typeof epoch === 'number' ? epoch : epoch.epoch;
  const envelope = await readEncryptedNodeShare(wallet, node, epochNumber);
  const decryptor = await node.keys.opener(epochNumber);
  if (envelope === undefined || decryptor === undefined) {
    const missingItem = envelope === undefined ? 'share in its KV store' : 'private key';
    throw new QuorateError(
      'share-undecryptable',
      `${node.name} has no ${missingItem} for key share epoch ${epochNumber}`,
      {
        hint: await recoveryHint(wallet, node, epoch, envelope === undefined),
      },
    );
  }
  const { header } = parseSignedNodeStatement(SHARE_ENVELOPE_FORMAT, envelope);
  if (typeof epoch !== 'number' && !matchesCommittedShareHeader(wallet, epoch, envelope, header)) {
    throw shareRefreshConflictError(
      wallet,
      epochNumber,
      `the stored share of ${node.name} is not the one that all nodes approved`,
    );
  }
  const salted = await decryptSaltedShare(envelope, decryptor);
  try {
    return await use({
      header,
      envelope: sha256OfText(envelope.text),
      salted,
      share: stripShareSalt(salted),
    });
  } finally {
    salted.fill(0);
  }
}

/**
 * Decrypts the node's share to verify that it is readable, and returns its header.
 * @throws as `withDecryptedShare`.
 */
export function readVerifiedShareHeader(
  wallet: Wallet,
  node: MpcNode,
  epoch: number | ShareEpochState,
): Promise<ShareHeader> {
  return withDecryptedShare(wallet, node, epoch, ({ header }) => header);
}

/** Error codes that mean a share is missing, overwritten or corrupt, rather than that a server or HSM is offline. */
const SHARE_LOSS_CODES: readonly ErrorCode[] = [
  'share-undecryptable',
  'share-invalid',
  'statement-invalid',
  'epoch-conflict',
];

/** Returns the error that shows the node's share is lost, or undefined if it is readable. Throws other errors. */
export async function findShareLossError(
  wallet: Wallet,
  node: MpcNode,
  epoch: number | ShareEpochState,
): Promise<QuorateError | undefined> {
  try {
    await readVerifiedShareHeader(wallet, node, epoch);
    return undefined;
  } catch (error) {
    if (isQuorateError(error) && SHARE_LOSS_CODES.includes(error.code)) return error;
    throw error;
  }
}

/**
 * Reports whether an envelope holds the share named in the commit record. A restored share is encrypted again, so its
 * envelope differs, but its header, with the hash of the salted share, equals the staged one.
 */
export function matchesCommittedShareHeader(
  wallet: Wallet,
  epoch: ShareEpochState,
  envelope: SignedNodeStatement,
  header: ShareHeader,
): boolean {
  if (epoch.commit === undefined) return true;
  const committedEnvelopeHash = parseNodeStatement(NEW_SHARES_COMMIT_STATEMENT_FORMAT, epoch.commit).staged.find(
    ({ node }) => node === envelope.node,
  )?.envelope;
  if (committedEnvelopeHash === sha256OfText(envelope.text)) return true;
  return isDeepStrictEqual(findCommittedShareHeader(wallet, epoch, envelope.node), header);
}

/** Returns the header that a node staged for a committed epoch, if all nodes' staged shares match the commit record. */
export function findCommittedShareHeader(
  wallet: Wallet,
  epoch: ShareEpochState,
  node: string,
): ShareHeader | undefined {
  try {
    const rebuiltRecord = buildShareCommitRecord(wallet, epoch);
    const matches =
      rebuiltRecord !== undefined &&
      serialiseNodeStatement(NEW_SHARES_COMMIT_STATEMENT_FORMAT, rebuiltRecord) === epoch.commit;
    return matches ? epoch.staged.get(node)?.header : undefined;
  } catch (error) {
    if (isQuorateError(error, 'epoch-conflict')) return undefined;
    throw error;
  }
}

/**
 * Returns the node's envelope of an epoch.
 * @throws QuorateError `statement-invalid` if another key signed it.
 */
export async function readEncryptedNodeShare(
  wallet: Wallet,
  node: MpcNode,
  epoch: number,
): Promise<SignedNodeStatement | undefined> {
  const [envelope] = await node.store.envelopes([epoch]);
  if (envelope === undefined) return undefined;
  const { header } = parseSignedNodeStatement(SHARE_ENVELOPE_FORMAT, envelope);
  const belongsToNode = envelope.node === node.name && header.node === node.name && header.wallet === wallet.name;
  if (belongsToNode && isSignedByNode(wallet, SHARE_ENVELOPE_FORMAT.format, envelope, epoch)) return envelope;
  throw new QuorateError('statement-invalid', `${node.name}'s stored share was not signed by ${node.name}`, {
    hint: 'Do not start the node: another client wrote this share. Find out who can write to the KV store.',
  });
}

/** Returns the epochs for which the node has a key or an envelope, oldest first. */
export async function listStoredShareVersions(node: MpcNode): Promise<readonly number[]> {
  const stored = (await node.store.headers()).map(({ epoch }) => epoch);
  return [...new Set([...(await node.keys.epochs()), ...stored])].sort((a, b) => a - b);
}

/** Destroys the key before the envelope, so that an interruption leaves only an envelope that cannot be decrypted. */
export async function destroyShareVersion(node: MpcNode, epoch: number): Promise<void> {
  await node.keys.destroy(epoch);
  await node.store.dropEnvelope(epoch);
}

/**
 * Publishes this node's acknowledgement. The epoch must already be in its local state, so that older ones are rejected.
 */
export async function publishShareAcknowledgement(
  wallet: Wallet,
  node: MpcNode,
  { epoch, commit = '' }: ShareEpochState,
): Promise<void> {
  await publishShareStatusStatement(
    node,
    'acknowledged',
    serialiseNodeStatement(COMMIT_ACKNOWLEDGED_STATEMENT_FORMAT, {
      wallet: wallet.name,
      epoch,
      commit: sha256OfText(commit),
    }),
  );
}

/**
 * Reports a lost or restored share to the other nodes.
 * @returns false if that is already reported.
 */
export async function reportShareLostOrRestored(
  wallet: Wallet,
  node: MpcNode,
  epochState: ShareEpochState,
  readable: boolean,
): Promise<boolean> {
  if (isShareLost(epochState, node.name) !== readable) return false;
  const sequence = (epochState.readable.get(node.name)?.sequence ?? 0) + 1;
  await publishShareStatusStatement(
    node,
    'readable',
    serialiseNodeStatement(SHARE_IS_READABLE_STATEMENT_FORMAT, {
      wallet: wallet.name,
      epoch: epochState.epoch,
      sequence,
      readable,
    }),
  );
  return true;
}

/** Returns a hint with only the recovery options that can work for this wallet. */
async function recoveryHint(
  wallet: Wallet,
  node: MpcNode,
  epoch: number | ShareEpochState,
  isEnvelopeMissing: boolean,
): Promise<string> {
  const previous = typeof epoch === 'number' ? 0 : epoch.previous;
  const { nodes, threshold } = getNodeSet(wallet, typeof epoch === 'number' ? epoch : epoch.epoch);
  const recoveryOptions = [
    ...(wallet.backups?.has(node.name) === true
      ? [
          "Restore the node's backup of this epoch (version of the key shares) with quorate shares restore. If there is only an older backup, add --go-back.",
        ]
      : []),
    ...(wallet.kind !== 'keyring' && (await node.keys.epochs()).includes(previous)
      ? [`All nodes can revert together: quorate shares revert ${wallet.name} --node NODE --to ${previous}.`]
      : []),
    ...(nodes.length > threshold
      ? ['The other nodes can still sign, and can give this node a new share in the next share refresh.']
      : []),
  ];
  const firstStep = isEnvelopeMissing
    ? 'Recover the share from a cluster snapshot taken after the last refresh, or with kv undelete if it was deleted.'
    : "Check --home: the key that decrypts this share exists only in the MPC node's folder or HSM.";
  const lastResortWarning =
    'This wallet needs all its nodes: without this share or a backup of it, the key is lost. Delete nothing.';
  return [firstStep, ...(recoveryOptions.length === 0 ? [lastResortWarning] : recoveryOptions)].join(' ');
}
