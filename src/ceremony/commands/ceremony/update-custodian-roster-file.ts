import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { ConnectedCluster } from '../../../cli/connect-cluster.ts';
import type { CommandContext } from '../../../cli/command-context.ts';
import { readTextFile, replaceFile } from '../../../core/files/files.ts';
import { formatRelativePath } from '../../../core/text-layout.ts';
import type { LoadedCeremonyScript } from '../../engine/load-ceremony-script.ts';
import { ROSTER_FILE } from '../../roster/save.ts';
import { findConfiguredRosterFile } from './resolve-cluster-or-namespace.ts';

/** Kinds whose roster takes the place of the one that quorate.yaml names; that of an init is `runPostInitSetup`'s. */
const ROSTER_ADVANCING_KINDS = new Set(['drill', 'rotate-root-key', 'rotate-recovery-key', 'migrate-seal']);
/** The older shares are live again: a newer roster would refuse them, and take the dead ones. */
const ROSTER_RESTORING_KINDS = new Set(['recover', 'restore-snapshot']);

/**
 * Puts the roster that a ceremony has written where quorate.yaml looks for it, when it follows on what is there.
 * @param folder the ceremony's.
 */
export async function installNewRoster(
  { cwd, output }: Pick<CommandContext, 'cwd' | 'output'>,
  cluster: ConnectedCluster,
  { kind: { name: kind }, script }: LoadedCeremonyScript,
  folder: string,
): Promise<void> {
  const place = findConfiguredRosterFile(cluster, script.namespace);
  const made = join(folder, ROSTER_FILE);
  if (
    place === undefined ||
    !(ROSTER_ADVANCING_KINDS.has(kind) || ROSTER_RESTORING_KINDS.has(kind)) ||
    !existsSync(made)
  )
    return;
  const { canReplaceRoster, loadRoster } = await import('../../roster/roster.ts');
  const [next, there] = [await loadRoster(made), existsSync(place) ? await loadRoster(place) : undefined];
  const takesItsPlace = there === undefined || ROSTER_RESTORING_KINDS.has(kind) || canReplaceRoster(next, there);
  if (takesItsPlace) await replaceFile(place, await readTextFile(made));
  const what = `share generation ${next.generation}: review it, sign it, commit it`;
  const [kept, fresh] = [formatRelativePath(cwd, place), formatRelativePath(cwd, made)];
  output.say(
    takesItsPlace ? `roster  ${kept}   (${what})` : `roster  ${fresh}   (${what}; ${kept} is newer and was kept)`,
  );
}
