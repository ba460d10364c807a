import { timingSafeEqual } from 'node:crypto';
import { omitUndefined } from '../../core/omit-undefined.ts';
import { QuorateError } from '../../core/errors.ts';
import {
  abandonShareRefresh,
  findApprovedUnfinishedRefresh,
  isRefreshBlockedForNode,
  identifiesMpcProtocolRun,
} from './abandon-refresh.ts';
import { type CommitmentCheckResult, verifyShareCommitment } from './feldman-commitment.ts';
import { assertShareSize, type ShareHeader, encryptShareEnvelope, SHARE_ENVELOPE_FORMAT } from './envelope.ts';
import {
  serialiseCommonShareFields,
  createEmptyShareEpochState,
  isRefreshAbandonedOrContradicted,
  SHARE_STAGED_STATEMENT_FORMAT,
  type Wallet,
  type WalletState,
} from './share-version-state.ts';
import {
  shareRefreshConflictError,
  signAndPublishEpochStatement,
  readNodeWalletState,
  saveCommittedEpoch,
  requireNodeState,
} from './node-state.ts';
import {
  findShareLossError,
  listStoredShareVersions,
  readEncryptedNodeShare,
  type DecryptedNodeShare,
  reportShareLostOrRestored,
  withDecryptedShare,
} from './stored-share.ts';
import type { MpcNode, MpcNodeLocalState } from './mpc-node-types.ts';
import { signNodeStatement, serialiseNodeStatement } from './signed-node-statement.ts';
import { assertSameWalletKey } from './wallet-public-key-check.ts';

/** A share that a node is given to stage. */
export interface ShareToStage extends Pick<ShareHeader, 'scheme' | 'index'> {
  readonly share: Uint8Array;
  readonly commitment: readonly string[];
  /** Default: the open epoch of the same run, or else the next free number. */
  readonly epoch?: number | undefined;
  readonly run?: string | undefined;
  readonly from?: number | undefined;
}

interface Staging {
  readonly epoch: number;
  readonly commitment: CommitmentCheckResult;
}

/** The committed epoch, those that are kept because it is not confirmed, and those that are staged. */
export const MAX_STORED_SHARE_VERSIONS = 64;

/**
 * Checks, encrypts, stores and reads back this node's share of an epoch, and publishes that. Repeating it with the same
 * share changes nothing. Nothing is stored or abandoned for a share that a check refuses.
 * @throws QuorateError `epoch-conflict`, `epoch-stale`, `commitment-mismatch`, `share-invalid`, `node-busy`, and as the
 * store does.
 */
export function stageShare(wallet: Wallet, node: MpcNode, given: ShareToStage): Promise<Staging> {
  return node.state.exclusively(() => stageLocked(wallet, node, given));
}

/**
 * Stages the share of an earlier epoch, which this node has kept, as the next epoch. Going back is a commit like any
 * other: it takes all nodes, and the epoch numbers only rise, so a rolled-back store cannot cause it.
 * @throws QuorateError `share-undecryptable` when the node no longer has that share; as `stage`.
 */
export function stageRevertToEarlierShare(
  wallet: Wallet,
  node: MpcNode,
  from: number,
  epoch?: number,
): Promise<Staging> {
  return node.state.exclusively(async () => {
    const { view } = await readNodeWalletState(wallet, node);
    if (from >= view.committed) {
      throw shareRefreshConflictError(
        wallet,
        from,
        `the nodes can only revert to key shares from before the committed epoch (${view.committed})`,
      );
    }
    if ((await findShareLossError(wallet, node, from)) !== undefined) {
      const keys = await node.keys.epochs();
      const kept = (await node.store.headers())
        .map((one) => one.epoch)
        .filter((one) => one < view.committed && keys.includes(one));
      throw new QuorateError('share-undecryptable', `${node.name} no longer has its key share of epoch ${from}`, {
        hint:
          `This node has ${kept.length === 0 ? 'no earlier epoch' : `these earlier epochs: ${kept.join(', ')}`}. ` +
          `With a backup of key share epoch ${from}, use quorate shares restore --go-back on this node.`,
      });
    }
    return withDecryptedShare(wallet, node, from, (own) =>
      stageLocked(wallet, node, { ...buildShareForRollback(own), epoch }),
    );
  });
}

/**
 * Moves this node's staged share to the later number that another node chose for the same run. Nodes choose different
 * numbers when an earlier attempt has not reached all stores. The caller holds the node's lock.
 * @returns the new number; undefined when there is nothing to move.
 */
export async function restageShareAsNewerVersion(
  wallet: Wallet,
  node: MpcNode,
  state: MpcNodeLocalState,
  view: WalletState,
): Promise<number | undefined> {
  const open = [...view.epochs.values()]
    .filter(({ epoch }) => epoch > view.committed)
    .toSorted((a, b) => b.epoch - a.epoch);
  const [last] = open;
  if (last === undefined || isRefreshAbandonedOrContradicted(last) || last.staged.has(node.name)) return undefined;
  if (last.epoch <= Math.max(state.decided?.epoch ?? 0, lastFormerEpoch(wallet))) return undefined;
  if (findApprovedUnfinishedRefresh(node.name, state, view) !== undefined) return undefined;
  const sets = new Set([...last.staged.values()].map(({ header }) => serialiseCommonShareFields(header)));
  const own = open
    .filter(({ abandoned }) => !abandoned.has(node.name))
    .map(({ staged }) => staged.get(node.name)?.header)
    .find((header) => header !== undefined && sets.size === 1 && sets.has(serialiseCommonShareFields(header)));
  if (
    own?.previous !== view.committed ||
    !identifiesMpcProtocolRun(own) ||
    (await findShareLossError(wallet, node, own.epoch)) !== undefined
  )
    return undefined;
  const { hash: _, ...header } = own;
  await withDecryptedShare(wallet, node, own.epoch, ({ share }) =>
    store(wallet, node, view, { ...header, epoch: last.epoch }, share),
  );
  return last.epoch;
}

/** The share of an earlier epoch, ready to be staged again. */
export function buildShareForRollback({ header, share }: Pick<DecryptedNodeShare, 'header' | 'share'>): ShareToStage {
  const { scheme, index, commitment, run } = header;
  // An epoch that went back has the shares of its source, which other nodes may take from either.
  return { share, scheme, index, commitment, run, from: header.from ?? header.epoch };
}

async function stageLocked(wallet: Wallet, node: MpcNode, given: ShareToStage): Promise<Staging> {
  assertShareSize(given.share);
  const { state: before, view } = await readNodeWalletState(wallet, node);
  const headerAt = (epoch: number, previous = view.committed): Omit<ShareHeader, 'hash'> => ({
    wallet: wallet.name,
    node: node.name,
    epoch,
    previous,
    scheme: given.scheme,
    threshold: wallet.threshold,
    index: given.index,
    commitment: [...given.commitment],
    ...omitUndefined({ run: given.run, from: given.from }),
  });
  const commitment = await verifyShareCommitment(headerAt(1), given.share);
  const isStored = async (epoch: number): Promise<boolean> =>
    (await findShareLossError(wallet, node, epoch)) === undefined &&
    withDecryptedShare(wallet, node, epoch, (own) => isSame(own, headerAt(epoch, own.header.previous), given.share));
  if (given.epoch === undefined && view.committed > 0 && (await isStored(view.committed))) {
    return { epoch: view.committed, commitment };
  }
  const epoch = given.epoch ?? (await chooseEpoch(wallet, node, before, view, headerAt, isStored));
  const header = headerAt(epoch);
  await assertStageable(wallet, node, before, view, epoch);
  await assertSameWalletKey(wallet, view, header);
  if (wallet.verifier?.readsShare === true) await node.verify?.([header], { node: node.name, share: given.share });
  await leaveLostEpoch(wallet, node, before, view);
  if (given.epoch === undefined) assertNoOpenVote(wallet, node, before, view, epoch);
  await store(wallet, node, view, header, given.share);
  // In this order, a node that learns of the abandonment also sees the epoch to move its share to.
  if (given.epoch === undefined) await abandonEarlier(wallet, node, view, epoch);
  return { epoch, commitment };
}

/** The nodes choose without talking to each other: each joins the epoch of the same run, or takes the next number. */
async function chooseEpoch(
  wallet: Wallet,
  node: MpcNode,
  { decided }: MpcNodeLocalState,
  view: WalletState,
  headerAt: (epoch: number) => Omit<ShareHeader, 'hash'>,
  isStored: (epoch: number) => Promise<boolean>,
): Promise<number> {
  const held = await listStoredShareVersions(node);
  const stored = (await node.store.headers()).map(({ epoch }) => epoch);
  const lowest = Math.max(
    view.committed + 1,
    lastFormerEpoch(wallet) + 1,
    ...stored,
    (decided?.epoch ?? 0) + (decided?.decision === 'abandoned' ? 1 : 0),
  );
  const numbers = [...new Set([...view.epochs.keys(), ...held])].filter((one) => one >= lowest).sort((a, b) => a - b);
  for (const epoch of numbers) {
    const known = view.epochs.get(epoch) ?? createEmptyShareEpochState(epoch);
    const set = serialiseCommonShareFields(headerAt(epoch));
    if (
      isRefreshAbandonedOrContradicted(known) ||
      [...known.staged.values()].some(({ header }) => serialiseCommonShareFields(header) !== set)
    )
      continue;
    const isUsed = stored.includes(epoch) || known.staged.has(node.name) || decided?.epoch === epoch;
    if (!isUsed || (await isStored(epoch))) return epoch;
  }
  return Math.max(lowest - 1, decided?.epoch ?? 0, ...numbers, ...stored) + 1;
}

function lastFormerEpoch({ formerKeys = [] }: Wallet): number {
  return Math.max(0, ...formerKeys.map(({ lastEpoch }) => lastEpoch));
}

async function assertStageable(
  wallet: Wallet,
  node: MpcNode,
  state: MpcNodeLocalState,
  view: WalletState,
  epoch: number,
): Promise<void> {
  const current = view.epochs.get(view.committed);
  if (
    current !== undefined &&
    view.committed > state.committed &&
    (await findShareLossError(wallet, node, current)) === undefined
  ) {
    const first = `quorate shares refresh ${wallet.name} --node ${node.name}`;
    throw shareRefreshConflictError(
      wallet,
      epoch,
      `this node has not started using its key share of epoch ${view.committed} yet: run ${first}`,
    );
  }
  if (epoch <= view.committed)
    throw shareRefreshConflictError(wallet, epoch, `key share epoch ${view.committed} is already committed`);
  if (epoch <= lastFormerEpoch(wallet)) {
    throw shareRefreshConflictError(
      wallet,
      epoch,
      `a former signing key is still valid for this key share epoch; use an epoch above ${lastFormerEpoch(wallet)}`,
    );
  }
  if ((state.decided?.epoch ?? 0) > epoch)
    throw shareRefreshConflictError(wallet, epoch, 'a share refresh to a later epoch is in progress');
  const isAbandoned = state.decided?.epoch === epoch && state.decided.decision === 'abandoned';
  if (isAbandoned || isRefreshAbandonedOrContradicted(view.epochs.get(epoch) ?? createEmptyShareEpochState(epoch))) {
    throw shareRefreshConflictError(
      wallet,
      epoch,
      'this key share epoch was abandoned, or a node signed conflicting records for it; use the next epoch number',
    );
  }
}

/** A node that has lost its share of the committed epoch cannot acknowledge it, and still needs the next one. */
async function leaveLostEpoch(
  wallet: Wallet,
  node: MpcNode,
  state: MpcNodeLocalState,
  view: WalletState,
): Promise<void> {
  const current = view.epochs.get(view.committed);
  if (current === undefined || view.committed <= state.committed) return;
  await reportShareLostOrRestored(wallet, node, current, false);
  await saveCommittedEpoch(wallet, node, current);
}

function assertNoOpenVote(
  wallet: Wallet,
  node: MpcNode,
  state: MpcNodeLocalState,
  view: WalletState,
  epoch: number,
): void {
  const open = findApprovedUnfinishedRefresh(node.name, state, view);
  if (open === undefined || open >= epoch || open <= view.committed) return;
  throw new QuorateError(
    'epoch-conflict',
    `${wallet.name}: this node has already approved the share refresh to epoch ${open}, which is unfinished`,
    {
      hint: 'Finish that refresh with quorate shares refresh on all nodes, or abandon it on a node that has not approved it.',
    },
  );
}

/** An earlier attempt that is still open would keep the node waiting for shares that will never come. */
async function abandonEarlier(wallet: Wallet, node: MpcNode, view: WalletState, epoch: number): Promise<void> {
  const state = await requireNodeState(node);
  const earlier = [...view.epochs.values()]
    .filter((one) => one.epoch > Math.max(view.committed, state.decided?.epoch ?? 0) && one.epoch < epoch)
    .filter(
      (one) =>
        one.staged.has(node.name) &&
        !one.votes.has(node.name) &&
        !isRefreshBlockedForNode(one, node.name, view.committed),
    )
    .toSorted((a, b) => a.epoch - b.epoch);
  for (const one of earlier) await abandonShareRefresh(wallet, node, view, one.epoch);
}

async function store(
  wallet: Wallet,
  node: MpcNode,
  view: WalletState,
  header: Omit<ShareHeader, 'hash'>,
  share: Uint8Array,
): Promise<void> {
  const { epoch } = header;
  if ((await readEncryptedNodeShare(wallet, node, epoch)) === undefined) {
    if (
      (await requireNodeState(node)).decided?.epoch === epoch ||
      view.epochs.get(epoch)?.staged.has(node.name) === true
    ) {
      // Encrypted again, it would be another envelope than the one that the nodes were told of.
      throw shareRefreshConflictError(
        wallet,
        epoch,
        'this node has already staged a share for this epoch, but it is missing from the KV store; use the next epoch number',
      );
    }
    await assertBelowEpochLimit(wallet, node, header);
    const text = await encryptShareEnvelope(share, header, await node.keys.make(epoch));
    await node.store.addEnvelope(
      epoch,
      await signNodeStatement(SHARE_ENVELOPE_FORMAT.format, text, node.name, node.keys.signer),
    );
  }
  const staged = await withDecryptedShare(wallet, node, epoch, (own) => {
    if (isSame(own, header, share)) return { header: own.header, envelope: own.envelope };
    throw new QuorateError(
      'epoch-conflict',
      `${wallet.name}, epoch ${epoch}: this node has already staged a different share for this epoch`,
      {
        hint: 'This share was not stored. Store shares from the same run on all nodes under the next epoch number, or omit --epoch.',
      },
    );
  });
  await signAndPublishEpochStatement(node, 'staged', serialiseNodeStatement(SHARE_STAGED_STATEMENT_FORMAT, staged));
}

/** Going back is the way out of a store that is full of bad epochs, so the limit does not apply to it. */
async function assertBelowEpochLimit(
  wallet: Wallet,
  node: MpcNode,
  { from }: Omit<ShareHeader, 'hash'>,
): Promise<void> {
  if (from !== undefined || (await node.store.headers()).length < MAX_STORED_SHARE_VERSIONS) return;
  throw new QuorateError(
    'epoch-conflict',
    `${wallet.name}: the KV store has reached its limit of ${MAX_STORED_SHARE_VERSIONS} key share epochs`,
    {
      hint:
        'Confirm the committed epoch with quorate shares confirm, so that the earlier ones are retired. Abandon staged ' +
        'epochs with quorate shares refresh WALLET --node NODE --abandon EPOCH.',
    },
  );
}

function isSame(own: DecryptedNodeShare, header: Omit<ShareHeader, 'hash'>, share: Uint8Array): boolean {
  const sameHeader =
    serialiseCommonShareFields(own.header) === serialiseCommonShareFields(header) && own.header.index === header.index;
  return sameHeader && own.share.length === share.length && timingSafeEqual(own.share, share);
}
