import { join } from 'node:path';
import { replaceFile } from '../../core/files/files.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import { renderRoster } from './roster.ts';
import type { Roster } from './schema.ts';
import { sha256 } from '../record/line-format.ts';

/** In the folder of the ceremony's record. */
export const ROSTER_FILE = 'roster.yaml';

/**
 * Puts the roster beside the record, which keeps its digest. In one step: an interruption leaves none, or a whole one
 * that is the same when it is made again.
 */
export async function saveRosterInRecordFolder(
  run: Pick<CeremonyContext, 'folder' | 'record'>,
  roster: Roster,
): Promise<void> {
  const text = renderRoster(roster);
  await replaceFile(join(run.folder, ROSTER_FILE), text);
  await run.record({
    event: 'roster',
    generation: roster.generation,
    file: ROSTER_FILE,
    digest: sha256(text),
  });
}
