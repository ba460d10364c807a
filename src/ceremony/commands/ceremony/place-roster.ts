import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { ConnectedCluster } from '../../../cli/connect-cluster.ts';
import type { Context } from '../../../cli/context.ts';
import { readText, replaceFile } from '../../../core/files/files.ts';
import { shownPath } from '../../../core/layout.ts';
import type { LoadedScript } from '../../load.ts';
import { ROSTER_FILE } from '../../roster/keep.ts';
import { rosterFile } from './place.ts';

/** Kinds whose roster takes the place of the one that quorate.yaml names; that of an init is `afterInit`'s. */
const ADVANCE = new Set(['drill', 'rotate-root-key', 'rotate-recovery-key', 'migrate-seal']);
/** The older shares are live again: a newer roster would refuse them, and take the dead ones. */
const BRINGS_BACK = new Set(['recover', 'restore-snapshot']);

/**
 * Puts the roster that a ceremony has written where quorate.yaml looks for it, when it follows on what is there.
 * @param folder the ceremony's.
 */
export async function placeRoster(
  { cwd, output }: Pick<Context, 'cwd' | 'output'>,
  cluster: ConnectedCluster,
  { kind: { name: kind }, script }: LoadedScript,
  folder: string,
): Promise<void> {
  const place = rosterFile(cluster, script.namespace);
  const made = join(folder, ROSTER_FILE);
  if (place === undefined || !(ADVANCE.has(kind) || BRINGS_BACK.has(kind)) || !existsSync(made)) return;
  const { follows, loadRoster } = await import('../../roster/roster.ts');
  const [next, there] = [await loadRoster(made), existsSync(place) ? await loadRoster(place) : undefined];
  const takesItsPlace = there === undefined || BRINGS_BACK.has(kind) || follows(next, there);
  if (takesItsPlace) await replaceFile(place, await readText(made));
  const what = `generation ${next.generation}: review it, sign it, commit it`;
  const [kept, fresh] = [shownPath(cwd, place), shownPath(cwd, made)];
  output.say(
    takesItsPlace ? `roster  ${kept}   (${what})` : `roster  ${fresh}   (${what}; ${kept} is newer and was kept)`,
  );
}
