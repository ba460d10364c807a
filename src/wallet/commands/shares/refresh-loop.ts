import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { CommandContext } from '../../../cli/command-context.ts';
import { parseIntegerOption } from '../../../cli/integer-option.ts';
import { EXIT, type ExitStatus, QuorateError } from '../../../core/errors.ts';
import {
  isShareLost,
  isWalletRetired,
  type PublishedShareStatusStatement,
  type Wallet,
} from '../../shares/share-version-state.ts';
import { readNodeWalletState } from '../../shares/node-state.ts';
import {
  type RefreshStepResult,
  runNextRefreshStep,
  type PendingShareRefreshPhase,
} from '../../shares/refresh-steps.ts';
import { findShareLossError } from '../../shares/stored-share.ts';
import type { MpcNode } from '../../shares/mpc-node-types.ts';
import { listWalletStatusWarnings } from '../../shares/status.ts';
import { warnIfNoRedundancy } from './status-report.ts';
import type { WalletWithConfig } from '../../cli/load-wallet.ts';
import { listNodesKeepingPreviousShare } from '../../shares/share-retirement-checks.ts';
import { publishBackupReport } from '../../shares/backup-reports.ts';

export const INITIAL_POLL_INTERVAL_MS = 250;
const MAX_POLL_INTERVAL_MS = 2000;
const NEW_SNAPSHOT_WARNING =
  'the key shares in older snapshots of this cluster can no longer be decrypted: take a new snapshot, and destroy the old ones';

export const waitForRefreshOption = {
  wait: {
    value: 'SECONDS',
    description: "wait up to this long for the other MPC nodes, and run this node's remaining share refresh steps",
  },
} as const;

export function parseWaitDeadline(wait: string | undefined): number {
  return Date.now() + 1000 * (wait === undefined ? 0 : parseIntegerOption(wait, '--wait', 0));
}

/** Descriptions of the steps that a node took, and the phase that it still waits for. */
export interface RefreshProgress {
  readonly did: readonly string[];
  readonly waitsFor: PendingShareRefreshPhase | undefined;
  /** Problems that need an operator's attention. */
  readonly warnings: readonly string[];
}

/**
 * Runs the node's refresh steps, waiting for the other nodes until the deadline.
 * @param staged the epoch that this command has staged.
 * @throws QuorateError `epoch-conflict` if that epoch was abandoned; `share-undecryptable`; as `runNextRefreshStep`.
 */
export async function runShareRefreshUntilDone(
  context: CommandContext,
  loadedWallet: WalletWithConfig,
  unwatchedNode: MpcNode,
  deadline: number,
  { staged, done = [] }: { readonly staged?: number; readonly done?: readonly string[] } = {},
): Promise<RefreshProgress> {
  const { wallet } = loadedWallet;
  const { node, changed } = watchKvStoreChanges(unwatchedNode);
  const did = [...done];
  let hasRetired = false;
  let waitsFor: PendingShareRefreshPhase | undefined;
  for (;;) {
    const result = await runRefreshSteps(wallet, node);
    did.push(...result.steps);
    hasRetired ||= result.hasRetired;
    const hasPhaseChanged = result.waitsFor !== waitsFor;
    waitsFor = result.waitsFor;
    if (waitsFor === undefined || Date.now() >= deadline) break;
    if (hasPhaseChanged) context.output.say(describeWait(waitsFor));
    for (let intervalMs = INITIAL_POLL_INTERVAL_MS; Date.now() < deadline; intervalMs = nextPollInterval(intervalMs)) {
      await sleepUnlessCancelled(intervalMs, context.signal);
      if (await changed()) break;
    }
  }
  if (did.length === 0 && waitsFor === undefined) await renewBackup(wallet, node);
  return { did, waitsFor, warnings: await collectRefreshWarnings(wallet, node, { did, waitsFor, hasRetired }, staged) };
}

/** Verifies an idle node's backup again, and rewrites missing copies. */
async function renewBackup(wallet: Wallet, node: MpcNode): Promise<void> {
  const { backUp } = node;
  if (backUp === undefined) return;
  await node.state.exclusively(async () => {
    const { view } = await readNodeWalletState(wallet, node);
    const current = view.epochs.get(view.committed);
    if (current?.members.includes(node.name) === true && !isShareLost(current, node.name) && !isWalletRetired(view))
      await publishBackupReport(wallet, node, await backUp(current));
  });
}

/** Returns the warnings to show after the steps. Throws if `staged` was abandoned, or for a lost share. */
async function collectRefreshWarnings(
  wallet: Wallet,
  node: MpcNode,
  { did, waitsFor, hasRetired }: Omit<RefreshProgress, 'warnings'> & { readonly hasRetired: boolean },
  staged: number | undefined,
): Promise<string[]> {
  const { view } = await readNodeWalletState(wallet, node);
  const isRefreshInProgress = waitsFor === 'staging' || waitsFor === 'signatures';
  if (
    staged !== undefined &&
    !isRefreshInProgress &&
    view.committed < staged &&
    (view.epochs.get(staged)?.abandoned.size ?? 0) > 0
  ) {
    throw new QuorateError(
      'epoch-conflict',
      `${wallet.name}: the new key shares (epoch ${staged}) will not be used, because their share refresh was abandoned`,
      {
        hint: 'Run the MPC protocol again on all nodes, while an operator runs quorate shares refresh --next --wait.',
      },
    );
  }
  const current = view.epochs.get(view.committed);
  const hasShare = current?.members.includes(node.name) === true && !isWalletRetired(view);
  const lossError = hasShare && !isRefreshInProgress ? await findShareLossError(wallet, node, current) : undefined;
  // With a spare node, reporting the loss is a regular step towards the next epoch.
  const hasSpareNode = current !== undefined && current.members.length > current.threshold;
  if (lossError !== undefined && (did.length === 0 || !hasSpareNode)) throw lossError;
  // Once this node has retired the earlier epoch, the other nodes' retirements need no warning: they will follow.
  const keepsPreviousShare =
    current !== undefined && listNodesKeepingPreviousShare(wallet, view, current).includes(node.name);
  const isShown = {
    'epoch-kept': keepsPreviousShare && waitsFor === undefined,
    'backup-missing': waitsFor === 'backups',
    'share-lost': !isRefreshInProgress,
    'attempts-differ': true,
    'no-evidence': false,
    'store-rolled-back': false,
    'unknown-signer': false,
    'nodes-differ': true,
    'resharing': false,
    'wallet-retired': true,
  };
  return [
    ...(hasRetired ? [NEW_SNAPSHOT_WARNING] : []),
    ...listWalletStatusWarnings(wallet, view).flatMap(({ code, text }) => (isShown[code] ? [text] : [])),
  ];
}

/** Prints the command's result. @param extraFields further keys for the JSON. @returns 3 while the node waits for others. */
export function reportRefreshProgress(
  context: CommandContext,
  loadedWallet: WalletWithConfig,
  node: MpcNode,
  progress: RefreshProgress,
  extraFields: object = {},
): ExitStatus {
  const { did, waitsFor, warnings } = progress;
  const lines = [...did, ...(waitsFor === undefined ? [] : [describeWait(waitsFor)])];
  const result = { wallet: loadedWallet.wallet.name, node: node.name, ...extraFields, did, waitsFor: waitsFor ?? null };
  context.output.result(result, () => (lines.length === 0 ? ['nothing to do'] : lines));
  for (const warning of warnings) context.output.warn(warning);
  warnIfNoRedundancy(context, loadedWallet);
  return waitsFor === undefined ? EXIT.done : EXIT.sealed;
}

function describeWait(waitsFor: PendingShareRefreshPhase): string {
  return waitsFor === 'backups' ? 'waiting for the backups of all nodes' : `waiting for the ${waitsFor} of other nodes`;
}

/**
 * Wraps the node, and returns `changed`, which reports whether its statements have changed since they were last read.
 * Only then can there be another step. Polling this is cheaper than a step, which also reads the encrypted shares.
 */
export function watchKvStoreChanges({ store, ...node }: MpcNode): {
  readonly node: MpcNode;
  readonly changed: () => Promise<boolean>;
} {
  let lastRead: readonly PublishedShareStatusStatement[] = [];
  const statements = async (): Promise<readonly PublishedShareStatusStatement[]> =>
    (lastRead = await store.statements());
  return {
    node: { ...node, store: { ...store, statements } },
    changed: async () => !isDeepStrictEqual(lastRead, await store.statements()),
  };
}

/**
 * Runs all steps that a node can take now.
 * @throws QuorateError `outcome-unknown` if a step repeats, which could loop forever; as `runNextRefreshStep`.
 */
export async function runRefreshSteps(
  wallet: Wallet,
  node: MpcNode,
): Promise<{
  readonly steps: readonly string[];
  readonly hasRetired: boolean;
  readonly waitsFor: PendingShareRefreshPhase | undefined;
}> {
  const completed: CompletedRefreshStep[] = [];
  for (;;) {
    const step = await runNextRefreshStep(wallet, node);
    if (step.did === 'nothing') {
      const hasRetired = completed.some(({ did }) => did === 'retired');
      return { steps: completed.map(describeStep), hasRetired, waitsFor: step.waitsFor };
    }
    if (completed.some(({ did, epoch }) => did === step.did && epoch === step.epoch)) {
      throw new QuorateError(
        'outcome-unknown',
        `${node.name} ${describeStep(step)}, but its KV store has no record of that share refresh step`,
        {
          hint: "Check in Vault's policies whether another client can write to the KV store, and try again. Nothing is lost.",
        },
      );
    }
    completed.push(step);
  }
}

type CompletedRefreshStep = Exclude<RefreshStepResult, { did: 'nothing' }>;

function describeStep({ did, epoch }: CompletedRefreshStep): string {
  if (did === 'lost') return `reported that this node cannot read its key share of epoch ${epoch}`;
  return did === 'found'
    ? `reported that this node can read its key share of epoch ${epoch} again`
    : `${did} epoch ${epoch}`;
}

/** Returns the next backoff interval. Statements follow each other quickly, but an offline node can take hours. */
export function nextPollInterval(intervalMs: number): number {
  return Math.min(2 * intervalMs, MAX_POLL_INTERVAL_MS);
}

export async function sleepUnlessCancelled(delayMs: number, signal: AbortSignal): Promise<void> {
  await sleep(delayMs, undefined, { signal }).catch(() => {
    throw new QuorateError('cancelled', 'cancelled; nothing is lost, and you can continue at any time');
  });
}
