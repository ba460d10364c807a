import { QuorateError } from '../../core/errors.ts';
import { formatCount } from '../../core/text-layout.ts';
import {
  type ShareEpochState,
  type EpochStatementType,
  EPOCH_STATEMENT_FORMATS,
  type PublishedEpochStatement,
  computeWalletState,
  type Wallet,
  type WalletState,
} from './share-version-state.ts';
import type { MpcNode, MpcNodeLocalState } from './mpc-node-types.ts';
import { signNodeStatement } from './signed-node-statement.ts';

/** Where a node stands, by what it remembers itself. @throws QuorateError `state-missing`. */
export async function requireNodeState(node: MpcNode): Promise<MpcNodeLocalState> {
  const state = await node.state.read();
  if (state !== undefined) return state;
  throw missingNodeStateError(node.name);
}

export function missingNodeStateError(node: string): QuorateError {
  return new QuorateError(
    'state-missing',
    `${node} has no local state, so it cannot detect whether its KV store was rolled back`,
    {
      hint:
        'Restore its state file. Or have an operator run quorate shares status --export FILE, and start this node once with ' +
        'quorate node boot --acknowledgements FILE. Use --first-boot only on a node that has never had a share.',
    },
  );
}

/**
 * What the store says, up to the epoch that this node goes to by it.
 * @throws QuorateError `epoch-stale` when the store knows less than this node: it was rolled back, or cut off.
 */
export function limitWalletStateToNodeShareVersion(
  wallet: Wallet,
  state: MpcNodeLocalState,
  view: WalletState,
): WalletState {
  const committed = Math.max(
    0,
    ...[...view.epochs.values()].filter((one) => follows(wallet, state, one)).map(({ epoch }) => epoch),
  );
  if (committed >= state.committed) return { ...view, committed };
  const what = `${wallet.name}: the KV store is at key share epoch ${committed}, but this node has already used epoch ${state.committed}`;
  if (view.rejected > 0) {
    const rejected = formatCount(view.rejected, 'statement', 'statements');
    throw new QuorateError('epoch-stale', `${what}; ignored ${rejected} with an invalid signature or content`, {
      hint:
        'In quorate.yaml, restore the nodes and signing keys that committed the current key shares. To change a key, use ' +
        'quorate shares replace-key; to change the nodes, create a new wallet. If nothing was changed, the KV store was rolled back: ' +
        'quorate shares refresh restores the commit record.',
    });
  }
  throw new QuorateError('epoch-stale', what, {
    hint:
      'The KV store was rolled back; find out who did it. Have an operator restore the commit record with quorate shares ' +
      `refresh. If no KV store has that record, run: quorate shares refresh ${wallet.name} --node NODE --republish`,
  });
}

/** Reads the node's state, and then the wallet as the node follows it. @throws QuorateError as `requireNodeState` and `followed`. */
export async function readNodeWalletState(
  wallet: Wallet,
  node: MpcNode,
): Promise<{ readonly state: MpcNodeLocalState; readonly view: WalletState }> {
  const state = await requireNodeState(node);
  return {
    state,
    view: limitWalletStateToNodeShareVersion(wallet, state, computeWalletState(wallet, await node.store.statements())),
  };
}

/** The epoch that this node follows. @throws QuorateError `epoch-uncommitted`, and as `readNodeWalletState`. */
export async function readCommittedEpoch(
  wallet: Wallet,
  node: MpcNode,
): Promise<{ readonly view: WalletState; readonly current: ShareEpochState }> {
  const { view } = await readNodeWalletState(wallet, node);
  return { view, current: requireCommittedEpoch(wallet, view) };
}

/** @throws QuorateError `epoch-uncommitted`. */
export function requireCommittedEpoch(wallet: Wallet, view: WalletState): ShareEpochState {
  const current = view.epochs.get(view.committed);
  if (current?.commit !== undefined) return current;
  const unknownKeys =
    'If this wallet had committed key shares before, a signing key in quorate.yaml was changed without quorate shares replace-key.';
  throw new QuorateError('epoch-uncommitted', `${wallet.name} has no committed epoch yet (no key shares are in use)`, {
    hint: `First stage the share of every node with quorate shares put, then run quorate shares refresh.${view.rejected > 0 ? ` ${unknownKeys}` : ''}`,
  });
}

/**
 * Whether this node goes to an epoch once it has a commit record. One that was given up can get its last signature late, from
 * a stolen key, when others have signed a later epoch in its place. Who has signed the later one waits for that: both
 * need every node, so no two honest ones ever go different ways. When a threshold of nodes has acknowledged the earlier
 * one, an honest one is among them, which never signs the later one.
 */
function follows(wallet: Wallet, state: MpcNodeLocalState, one: ShareEpochState): boolean {
  if (one.commit === undefined) return false;
  return (
    one.epoch <= state.committed || one.epoch >= getLastSignedEpoch(state) || one.acknowledged.size >= wallet.threshold
  );
}

/** The last epoch whose commit record the node has decided to sign; 0 when there is none since the committed one. */
export function getLastSignedEpoch({ decided, signed = 0 }: MpcNodeLocalState): number {
  return decided === undefined || decided.decision === 'abandoned' ? signed : decided.epoch;
}

/**
 * The state of a node that has seen the commit record of `current`; what it decided beyond that stays.
 * @throws QuorateError `node-busy` when another process has signed a later epoch since.
 */
export async function saveCommittedEpoch(wallet: Wallet, node: MpcNode, current: ShareEpochState): Promise<void> {
  const { epoch } = current;
  const state = await node.state.read();
  if (state !== undefined && state.committed >= epoch) return;
  if (state !== undefined && !follows(wallet, state, current)) {
    throw new QuorateError(
      'node-busy',
      `${node.name} approved a share refresh to an epoch later than ${epoch} while this command was running`,
      {
        hint: 'Try again.',
      },
    );
  }
  const { decided, signed = 0 } = state ?? {};
  const beyond = {
    ...(decided !== undefined && decided.epoch > epoch && { decided }),
    ...(signed > epoch && { signed }),
  };
  // The node with the last signature sees the record before any other store has it, and never goes back behind it.
  await node.state.writeRecord(current.record);
  await node.state.write({ committed: epoch, ...beyond });
}

/**
 * Writes the node's own copy of the commit record into its store, for the case that no store has it any more.
 * @throws QuorateError `epoch-stale` when the node has no copy; `statement-invalid`.
 */
export async function republishCommitRecord(wallet: Wallet, node: MpcNode): Promise<number> {
  const record = await node.state.readRecord();
  const { committed } = computeWalletState(wallet, record);
  if (committed === 0) {
    throw new QuorateError(
      'epoch-stale',
      `${node.name} has no copy of the signed record of the last share refresh of ${wallet.name}`,
      {
        hint: 'Run this command on another node, or restore a cluster snapshot taken after the last refresh.',
      },
    );
  }
  await node.store.publish(record);
  return committed;
}

/** What this node may not do, or cannot. */
export function shareRefreshConflictError(wallet: Wallet, epoch: number, what: string): QuorateError {
  return new QuorateError('epoch-conflict', `${wallet.name}, epoch ${epoch}: ${what}`, {
    hint: "Run quorate shares status to see each node's progress.",
  });
}

/** Signs a statement as this node and adds it to its store. Throws as the signer and the store do. */
export async function signAndPublishEpochStatement(
  node: MpcNode,
  kind: EpochStatementType,
  text: string,
): Promise<void> {
  const signed: PublishedEpochStatement = {
    kind,
    ...(await signNodeStatement(EPOCH_STATEMENT_FORMATS[kind].format, text, node.name, node.keys.signer)),
  };
  await node.store.publish([signed]);
}
