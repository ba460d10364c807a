import { isDeepStrictEqual } from 'node:util';
import { type ErrorCode, isQuorateError, QuorateError } from '../../core/errors.ts';
import {
  hashEpochStatementText,
  type ShareHeader,
  decryptSaltedShare,
  SHARE_ENVELOPE_FORMAT,
  stripShareSalt,
} from './envelope.ts';
import {
  EPOCH_ACKNOWLEDGED_STATEMENT_FORMAT,
  EPOCH_COMMIT_STATEMENT_FORMAT,
  buildCommitRecord,
  type ShareEpochState,
  isShareLost,
  isSignedByNode,
  SHARE_READABILITY_STATEMENT_FORMAT,
  type Wallet,
} from './share-version-state.ts';
import { shareRefreshConflictError, signAndPublishEpochStatement } from './node-state.ts';
import type { MpcNode } from './mpc-node-types.ts';
import {
  parseSignedNodeStatement,
  parseNodeStatement,
  type SignedNodeStatement,
  serialiseNodeStatement,
} from './signed-node-statement.ts';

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
  use: (own: DecryptedNodeShare) => T | Promise<T>,
): Promise<T> {
  const number = typeof epoch === 'number' ? epoch : epoch.epoch;
  const envelope = await readEncryptedNodeShare(wallet, node, number);
  const opener = await node.keys.opener(number);
  if (envelope === undefined || opener === undefined) {
    const what = envelope === undefined ? 'share in its KV store' : 'private key';
    throw new QuorateError('share-undecryptable', `${node.name} has no ${what} for epoch ${number}`, {
      hint: await recoveryHint(wallet, node, epoch, envelope === undefined),
    });
  }
  const { header } = parseSignedNodeStatement(SHARE_ENVELOPE_FORMAT, envelope);
  if (typeof epoch !== 'number' && !isShareInCommitRecord(wallet, epoch, envelope, header)) {
    throw shareRefreshConflictError(
      wallet,
      number,
      `the stored share of ${node.name} does not match the commit record`,
    );
  }
  const salted = await decryptSaltedShare(envelope, opener);
  try {
    return await use({
      header,
      envelope: hashEpochStatementText(envelope.text),
      salted,
      share: stripShareSalt(salted),
    });
  } finally {
    salted.fill(0);
  }
}

/** Decrypts the node's share, only to see that it can. @throws as `withDecryptedShare`. */
export function readVerifiedShareHeader(
  wallet: Wallet,
  node: MpcNode,
  epoch: number | ShareEpochState,
): Promise<ShareHeader> {
  return withDecryptedShare(wallet, node, epoch, ({ header }) => header);
}

/** The errors for a share that is missing, overwritten or damaged, unlike those for a server or HSM that is offline. */
const SHARE_LOSS_CODES: readonly ErrorCode[] = [
  'share-undecryptable',
  'share-invalid',
  'statement-invalid',
  'epoch-conflict',
];

/** The reason why the node's share is lost; undefined when it can be read. Other errors are thrown. */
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
 * Whether an envelope holds the share that the commit record names. A restored share is encrypted again, so its envelope
 * differs, but its header, with the hash of the salted share, is the staged one.
 */
export function isShareInCommitRecord(
  wallet: Wallet,
  epoch: ShareEpochState,
  envelope: SignedNodeStatement,
  header: ShareHeader,
): boolean {
  if (epoch.commit === undefined) return true;
  const named = parseNodeStatement(EPOCH_COMMIT_STATEMENT_FORMAT, epoch.commit).staged.find(
    ({ node }) => node === envelope.node,
  )?.envelope;
  if (named === hashEpochStatementText(envelope.text)) return true;
  return isDeepStrictEqual(findCommittedShareHeader(wallet, epoch, envelope.node), header);
}

/** The header that a node staged for a committed epoch, if the staged shares of all nodes match the commit record. */
export function findCommittedShareHeader(
  wallet: Wallet,
  epoch: ShareEpochState,
  node: string,
): ShareHeader | undefined {
  try {
    const restated = buildCommitRecord(wallet, epoch);
    const matches =
      restated !== undefined && serialiseNodeStatement(EPOCH_COMMIT_STATEMENT_FORMAT, restated) === epoch.commit;
    return matches ? epoch.staged.get(node)?.header : undefined;
  } catch (error) {
    if (isQuorateError(error, 'epoch-conflict')) return undefined;
    throw error;
  }
}

/** The node's envelope of an epoch. @throws QuorateError `statement-invalid` when another key signed it. */
export async function readEncryptedNodeShare(
  wallet: Wallet,
  node: MpcNode,
  epoch: number,
): Promise<SignedNodeStatement | undefined> {
  const [one] = await node.store.envelopes([epoch]);
  if (one === undefined) return undefined;
  const { header } = parseSignedNodeStatement(SHARE_ENVELOPE_FORMAT, one);
  const isOwn = one.node === node.name && header.node === node.name && header.wallet === wallet.name;
  if (isOwn && isSignedByNode(wallet, SHARE_ENVELOPE_FORMAT.format, one, epoch)) return one;
  throw new QuorateError('statement-invalid', `${node.name}'s stored share was not signed by ${node.name}`, {
    hint: 'Do not start the node: another client wrote this share. Find out who can write to the KV store.',
  });
}

/** The epochs for which the node has a key or an envelope, oldest first. */
export async function listStoredShareVersions(node: MpcNode): Promise<readonly number[]> {
  const stored = (await node.store.headers()).map(({ epoch }) => epoch);
  return [...new Set([...(await node.keys.epochs()), ...stored])].sort((a, b) => a - b);
}

/** The key goes first: if the process is killed in between, the envelope that is left cannot be decrypted. */
export async function destroyShareVersion(node: MpcNode, epoch: number): Promise<void> {
  await node.keys.destroy(epoch);
  await node.store.dropEnvelope(epoch);
}

/** The node's state must know the epoch already, so that an older one is refused from then on. */
export async function publishShareAcknowledgement(
  wallet: Wallet,
  node: MpcNode,
  { epoch, commit = '' }: ShareEpochState,
): Promise<void> {
  await signAndPublishEpochStatement(
    node,
    'acknowledged',
    serialiseNodeStatement(EPOCH_ACKNOWLEDGED_STATEMENT_FORMAT, {
      wallet: wallet.name,
      epoch,
      commit: hashEpochStatementText(commit),
    }),
  );
}

/** Reports a lost or a restored share to the other nodes. @returns false when they know that already. */
export async function reportShareLostOrRestored(
  wallet: Wallet,
  node: MpcNode,
  view: ShareEpochState,
  readable: boolean,
): Promise<boolean> {
  if (isShareLost(view, node.name) !== readable) return false;
  const sequence = (view.readable.get(node.name)?.sequence ?? 0) + 1;
  await signAndPublishEpochStatement(
    node,
    'readable',
    serialiseNodeStatement(SHARE_READABILITY_STATEMENT_FORMAT, {
      wallet: wallet.name,
      epoch: view.epoch,
      sequence,
      readable,
    }),
  );
  return true;
}

/** Names only the ways that can work for this wallet. */
async function recoveryHint(
  wallet: Wallet,
  node: MpcNode,
  epoch: number | ShareEpochState,
  inStore: boolean,
): Promise<string> {
  const previous = typeof epoch === 'number' ? 0 : epoch.previous;
  const ways = [
    ...(wallet.backups?.has(node.name) === true
      ? [
          "Restore the node's backup of this key share version (epoch) with quorate shares restore, or else an earlier one with --go-back.",
        ]
      : []),
    ...((await node.keys.epochs()).includes(previous)
      ? [`All nodes can revert together: quorate shares revert ${wallet.name} --node NODE --to ${previous}.`]
      : []),
    ...(wallet.nodes.size > wallet.threshold
      ? ['The other nodes can still sign, and can give this node a new share in the next share refresh.']
      : []),
  ];
  const copy = inStore
    ? 'Recover the share from a cluster snapshot taken after the last refresh, or with kv undelete if it was deleted.'
    : "Check --home: only the node's folder or HSM has this key.";
  const final =
    'This wallet needs all its nodes: without this share or a backup of it, the key is lost. Delete nothing.';
  return [copy, ...(ways.length === 0 ? [final] : ways)].join(' ');
}
