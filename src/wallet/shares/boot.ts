import { defined } from '../../core/defined.ts';
import { isQuorateError, QuorateError } from '../../core/errors.ts';
import { type CommitmentCheck, verifyCommitment } from './commitment.ts';
import { challengeOf, missingBackups, publishConfirmed, unconfirmedNodes } from './confirmation.ts';
import type { Header } from './envelope.ts';
import { allAcknowledged, type EpochView, type Published, viewOf, type Wallet, type WalletView } from './epochs.ts';
import { followed, missingState, rememberCommitted, requireCommitted, stateOf } from './node-state.ts';
import { publishAcknowledged, withOwnShare } from './own-share.ts';
import type { Node, NodeState } from './ports.ts';

/** One share as it is handed over. The receiver wipes it. */
export interface BootedShare {
  readonly epoch: number;
  readonly header: Header;
  readonly share: Uint8Array;
  readonly commitment: CommitmentCheck;
  /** The index of every node, by name. */
  readonly indexes: Readonly<Record<string, Header['index']>>;
  /** The message of the epoch's test signature, in hexadecimal. */
  readonly challenge: string;
}

export interface Boot {
  /** The committed epoch first; the one before it too while not every node has acknowledged the move. */
  readonly shares: readonly [BootedShare, ...BootedShare[]];
  /** Why the acknowledgement could not be published; the next boot or `shares refresh` tries again. */
  readonly unacknowledged?: QuorateError;
}

/** What stands in for a node's state where that is missing. */
export interface MissingState {
  /** Believe the store: there was no epoch before that this node could be rolled back to. */
  readonly firstBoot?: boolean;
  /**
   * What each node's store holds. Only the others' count, and all of them have to be there: a thief may have rolled this
   * node's back as a whole, and in it is what the others had acknowledged then.
   */
  readonly elsewhere?: ReadonlyMap<string, readonly Published[]>;
}

/**
 * What a node starts with: checks signatures, commit record, epoch and commitment, decrypts, and acknowledges.
 * @throws QuorateError `state-missing`, `epoch-stale`, `epoch-uncommitted`, `epoch-conflict`, `statement-invalid`,
 * `share-undecryptable`, `share-invalid`, `commitment-mismatch`, `node-busy`; as the store does while it is read.
 */
export async function bootNode(wallet: Wallet, node: Node, missing: MissingState = {}): Promise<Boot> {
  const known = viewOf(wallet, await node.store.statements());
  const remembered = await node.state.read();
  const state = remembered ?? assumedState(wallet, node.name, known, missing);
  const view = followed(wallet, state, known);
  const current = requireCommitted(wallet, view);
  try {
    return await start(wallet, node, view, current);
  } catch (error) {
    const before = epochBefore(view, current);
    const behind = before !== undefined && state.committed <= before.epoch && !current.acknowledged.has(node.name);
    if (!behind || !isQuorateError(error, 'share-undecryptable')) throw error;
    // It cannot follow the others, but they hold the epoch before as long as it does not.
    return { ...(await start(wallet, node, view, before)), unacknowledged: error };
  }
}

function epochBefore({ epochs }: WalletView, current: EpochView): EpochView | undefined {
  const before = epochs.get(current.previous);
  return before?.commit === undefined ? undefined : before;
}

async function start(wallet: Wallet, node: Node, view: WalletView, current: EpochView): Promise<Boot> {
  const shares: [BootedShare, ...BootedShare[]] = [await boot(wallet, node, current)];
  try {
    const before = epochBefore(view, current);
    if (!allAcknowledged(wallet, current) && before !== undefined) {
      // A node that was restored has only the committed epoch.
      await boot(wallet, node, before).then(
        (share) => shares.push(share),
        (error: unknown) => {
          if (!isQuorateError(error, 'share-undecryptable')) throw error;
        },
      );
    }
    const isUnconfirmed = unconfirmedNodes(wallet, view, current).includes(node.name);
    const isChecked = shares[0].commitment === 'checked';
    await remember(wallet, node, current, isUnconfirmed && !isChecked);
    const confirms = isUnconfirmed && isChecked && missingBackups(wallet, current).length === 0;
    const unacknowledged = await acknowledgeLate(wallet, node, current, confirms);
    return { shares, ...defined({ unacknowledged }) };
  } catch (error) {
    for (const { share } of shares) share.fill(0);
    throw error;
  }
}

/** The state is on disk before a share is handed over: from then on an older epoch is refused. */
async function remember(wallet: Wallet, node: Node, current: EpochView, awaitsSignature: boolean): Promise<void> {
  const state = await node.state.read();
  if (state?.committed === current.epoch && (!awaitsSignature || state.booted === current.epoch)) return;
  await node.state.exclusively(async () => {
    await rememberCommitted(wallet, node, current);
    if (awaitsSignature) await node.state.write({ ...(await stateOf(node)), booted: current.epoch });
  });
}

function boot(wallet: Wallet, node: Node, view: EpochView): Promise<BootedShare> {
  return withOwnShare(wallet, node, view, async ({ header, share }) => ({
    epoch: view.epoch,
    header,
    commitment: await verifyCommitment(header, share),
    indexes: Object.fromEntries([...view.staged].map(([name, staged]) => [name, staged.header.index])),
    challenge: challengeOf(view),
    share: Uint8Array.from(share),
  }));
}

/** The acknowledgement may come later: a store that takes no writes, or a lost signing key, is no reason not to start. */
async function acknowledgeLate(
  wallet: Wallet,
  node: Node,
  current: EpochView,
  confirms: boolean,
): Promise<QuorateError | undefined> {
  if (current.acknowledged.has(node.name)) return undefined;
  try {
    await publishAcknowledged(wallet, node, current);
    if (confirms) await publishConfirmed(wallet, node, current, { type: 'commitment' });
    return undefined;
  } catch (error) {
    if (isQuorateError(error)) return error;
    throw error;
  }
}

function assumedState(wallet: Wallet, node: string, view: WalletView, missing: MissingState): NodeState {
  if (missing.firstBoot === true) return { committed: 0 };
  if (missing.elsewhere !== undefined) {
    const others = [...wallet.nodes.keys()].filter((name) => name !== node);
    const away = others.filter((name) => missing.elsewhere?.has(name) !== true);
    if (away.length > 0) {
      throw new QuorateError(
        'state-missing',
        `${node} has no local state, and the export lacks the store of ${away.join(', ')}`,
        {
          hint: 'Export it again (quorate shares status --export) when the stores of all other nodes are reachable.',
        },
      );
    }
    const seen = viewOf(
      wallet,
      others.flatMap((name) => missing.elsewhere?.get(name) ?? []),
    );
    const known = seen.epochs.get(seen.committed);
    const agreed = known !== undefined && others.every((name) => known.acknowledged.has(name));
    if (agreed && known.commit === view.epochs.get(view.committed)?.commit) return { committed: seen.committed };
    if (agreed && seen.committed > view.committed) return { committed: seen.committed }; // refused as rolled back
  }
  throw missingState(node);
}
