import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { ConnectedCluster } from '../../../cli/connect-cluster.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { readTextFile, replaceFile } from '../../../core/files/files.ts';
import { formatRelativePath } from '../../../core/text-layout.ts';
import type { LoadedCeremonyScript } from '../../engine/load-ceremony-script.ts';
import { findConfiguredRosterFile } from '../../../ceremony-protocol/cli/resolve-cluster-or-namespace.ts';
import { ROSTER_FILE } from '../../../record/folder.ts';

/** Kinds whose roster replaces the one named in quorate.yaml. `runPostInitSetup` handles an init's roster. */
const ROSTER_ADVANCING_KINDS = new Set(['drill', 'rotate-root-key', 'rotate-recovery-key', 'migrate-seal']);
/** Kinds that make older shares valid again. A newer roster would reject those shares and accept invalid ones. */
const ROSTER_RESTORING_KINDS = new Set(['recover', 'restore-snapshot']);

/**
 * Copies a ceremony's new roster to the path in quorate.yaml, if it may replace the roster there.
 * @param folder the ceremony's folder.
 */
export async function installNewRoster(
  { cwd, output }: Pick<CommandContext, 'cwd' | 'output'>,
  cluster: ConnectedCluster,
  { kind: { name: kind }, script }: LoadedCeremonyScript,
  folder: string,
): Promise<void> {
  const rosterPath = findConfiguredRosterFile(cluster, script.namespace);
  const newRosterPath = join(folder, ROSTER_FILE);
  if (
    rosterPath === undefined ||
    !(ROSTER_ADVANCING_KINDS.has(kind) || ROSTER_RESTORING_KINDS.has(kind)) ||
    !existsSync(newRosterPath)
  )
    return;
  const { canReplaceRoster, loadRoster } = await import('../../../ceremony-protocol/roster/roster.ts');
  const [next, current] = [
    await loadRoster(newRosterPath),
    existsSync(rosterPath) ? await loadRoster(rosterPath) : undefined,
  ];
  const shouldReplace = current === undefined || ROSTER_RESTORING_KINDS.has(kind) || canReplaceRoster(next, current);
  if (shouldReplace) await replaceFile(rosterPath, await readTextFile(newRosterPath));
  const note = `share generation ${next.generation}: review, sign and commit this file`;
  const [existingName, newName] = [formatRelativePath(cwd, rosterPath), formatRelativePath(cwd, newRosterPath)];
  const reason =
    current === undefined || current.cluster === next.cluster ? 'newer' : `for the cluster ${current.cluster}`;
  output.say(
    shouldReplace
      ? `roster  ${existingName}   (${note})`
      : `roster  ${newName}   (${note}; not copied to ${existingName}, which is ${reason})`,
  );
}
