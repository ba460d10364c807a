import { omitUndefined } from '../core/omit-undefined.ts';
import { EXIT, isQuorateError } from '../core/errors.ts';
import { applyResourceChanges, type ApplyChangesOptions } from '../vault/setup/apply.ts';
import type { ResourceChange } from '../vault/setup/diff.ts';
import { type StaleResource, deleteStaleResources } from '../vault/setup/stale-resources.ts';
import type { PeerSession } from '../vault/cluster/peer.ts';
import { requireConfirmation, renderChange, summariseChanges } from './confirm-setup-changes.ts';
import type { CommandContext } from './command-context.ts';

/** One server or namespace of a setup, and how it differs from the file. */
export interface ServerSetupPlan {
  /** Labels the target's output in a setup with several targets. */
  readonly node?: string;
  readonly session: PeerSession;
  readonly changes: readonly ResourceChange[];
  readonly leftovers: readonly StaleResource[];
  /** Receives the paths that will be written or deleted, after the confirmation: see `recordPlannedVaultChanges`. */
  readonly announce: (paths: readonly string[]) => Promise<void>;
  readonly also?: ApplyChangesOptions['also'];
}

interface SetupRun {
  readonly targets: readonly ServerSetupPlan[];
  /** The kinds of objects that `findStaleResourcesOrWarn` could not list, which the summary must name. */
  readonly uncheckedKinds: readonly string[];
  /** Manual steps that are still needed, one per line. */
  readonly waiting?: readonly string[];
  /** Only compares. */
  readonly check: boolean;
  /** Skips the confirmation. */
  readonly yes: boolean;
  /** The question to ask when nothing differs but the command writes anyway. */
  readonly again?: string | undefined;
  /** Runs before the confirmation, if there is anything to write. */
  readonly prepare?: () => Promise<void>;
  /** Runs after all targets were changed. */
  readonly finish?: () => Promise<void>;
  /** Returns the command's additions to the result: keys for JSON and YAML, lines for the table. */
  readonly details?: () => { readonly keys: object; readonly lines: readonly string[] };
}

/** The result of a search for leftovers. */
export interface StaleResourceSearch<T> {
  readonly found: readonly T[];
  /** The kinds of objects that could not be listed. */
  readonly uncheckedKinds: readonly string[];
}

/**
 * Runs a search for leftovers. A token that may write everything in the file may still lack `list`, which is a warning.
 * @param objectKind names the objects searched for, in the plural.
 */
export async function findStaleResourcesOrWarn<T>(
  context: CommandContext,
  objectKind: string,
  find: () => Promise<readonly T[]>,
): Promise<StaleResourceSearch<T>> {
  try {
    return { found: await find(), uncheckedKinds: [] };
  } catch (error) {
    if (!isQuorateError(error, 'denied')) throw error;
    context.output.warn(`${objectKind} that are no longer in the setup file were not checked: ${error.message}`);
    return { found: [], uncheckedKinds: [objectKind] };
  }
}

/**
 * Shows how the targets differ from a reviewed file and, after one confirmation, changes them to match it.
 * @returns the exit status: 5 if a check found a difference, or if manual steps are still needed.
 * @throws QuorateError as `requireConfirmation`, `deleteStaleResources`, `applyResourceChanges`, `prepare` and
 * `finish`.
 */
export async function applyVaultSetupFile(context: CommandContext, run: SetupRun): Promise<number> {
  const { output } = context;
  const { targets, again, waiting = [] } = run;
  const count = targets.flatMap(pendingPaths).length;
  const report = (applied: boolean): void => {
    const rows = targets.flatMap(({ node, changes, leftovers }) => [
      ...changes.map(({ resource, state, lines }) => ({
        ...omitUndefined({ node }),
        path: resource.path,
        state,
        lines,
      })),
      ...leftovers.map((one) => ({ ...omitUndefined({ node }), ...one, state: 'extra' })),
    ]);
    const unchecked = [...new Set(run.uncheckedKinds)];
    const summary = summariseChanges(context, {
      differing: count,
      all: rows.length,
      applied,
      isPartial: unchecked.length > 0,
    });
    const isWaiting = waiting.length > 0;
    const details = run.details?.();
    output.result({ changes: rows, applied, ...(isWaiting && { waiting }), ...details?.keys }, () => [
      ...(isWaiting && count === 0 ? [] : [summary]),
      ...unchecked.map((kind) => `Not checked: obsolete ${kind}.`),
      ...waiting,
      ...(details?.lines ?? []),
    ]);
  };
  if (output.format === 'table') for (const target of targets) showDifferences(context, target);
  if (run.check) {
    report(false);
    return count + waiting.length === 0 ? EXIT.done : EXIT.unverified;
  }
  if (count > 0 || again !== undefined) {
    await run.prepare?.();
    await requireConfirmation(context, run.yes, count === 0 && again !== undefined ? again : `Apply ${count} changes?`);
    await changeTargets(context, targets);
    await run.finish?.();
  }
  report(true);
  return waiting.length === 0 ? EXIT.done : EXIT.unverified;
}

const differs = ({ state }: ResourceChange): boolean => state !== 'same';

function pendingPaths({ changes, leftovers }: ServerSetupPlan): string[] {
  return [...changes.filter(differs).map(({ resource }) => resource.path), ...leftovers.map(({ path }) => path)];
}

function showDifferences(context: CommandContext, { node, changes, leftovers }: ServerSetupPlan): void {
  const { say, paint } = context.output;
  const differences = [
    ...changes.filter(differs).flatMap((one) => renderChange(context, one)),
    ...leftovers.flatMap(({ path, lines }) => [
      paint.strong(`${path} (not in the file)`),
      ...lines.map((line) => `  ${paint.bad(line)}`),
    ]),
  ];
  if (node !== undefined && differences.length > 0) say(paint.strong(`${node}:`));
  for (const line of differences) say(node === undefined ? line : `  ${line}`);
}

async function changeTargets({ output, signal }: CommandContext, targets: readonly ServerSetupPlan[]): Promise<void> {
  const reportDone = (verb: string, { node }: ServerSetupPlan, path: string): void => {
    output.say(`${verb}  ${node === undefined ? '' : `${node}: `}${path}`);
  };
  // Removals come first: revoking access must not wait for a database, and a renamed AppRole needs the old one's role id.
  for (const target of targets) {
    await target.announce(pendingPaths(target));
    await deleteStaleResources(target.session, target.leftovers, {
      signal,
      onDone: (path) => {
        reportDone('removed', target, path);
      },
    });
  }
  for (const target of targets) {
    await applyResourceChanges(target.session, target.changes, {
      ...omitUndefined({ also: target.also }),
      signal,
      onDone: ({ resource }) => {
        reportDone('written', target, resource.path);
      },
    });
  }
}
