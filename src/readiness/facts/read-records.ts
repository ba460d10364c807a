import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { listRecordedCeremonies } from '../../ceremony/engine/ceremony-history.ts';
import { readSnapshotManifest } from '../../ceremony/snapshot/manifest.ts';
import { filterRecordLines, isCeremonyComplete } from '../../record/events.ts';
import { RECORD_FILE } from '../../record/folder.ts';
import { readRecord } from '../../record/read.ts';
import { attemptRead } from './attempt.ts';
import { type CeremonyRecord, isUnreadable } from './facts.ts';

/**
 * Reads the records of real ceremonies, oldest first. A record with a broken hash chain is no evidence.
 * @param unchecked receives a sentence for each record that is left out for that reason.
 */
export async function readCeremonyRecords(records: string, unchecked: string[]): Promise<readonly CeremonyRecord[]> {
  const result: CeremonyRecord[] = [];
  for (const { folder, opened } of (await listRecordedCeremonies(records)).toReversed()) {
    if (opened?.mode === 'REHEARSAL') continue;
    const record = await attemptRead(() => readRecord(join(folder, RECORD_FILE)));
    // A killed writer leaves a truncated last line, and the lines before it are valid.
    if (opened === undefined || isUnreadable(record) || record.faults.some(({ kind }) => kind !== 'torn')) {
      unchecked.push(`The record in ${folder} is invalid, and is not counted as evidence.`);
      continue;
    }
    const { lines } = record;
    const saved = filterRecordLines(lines, 'snapshot').map(({ file, time }) => ({ path: resolve(folder, file), time }));
    const snapshots = await Promise.all(
      saved
        .filter(({ path }) => existsSync(path))
        .map(async (one) => {
          const manifest = await attemptRead(() => readSnapshotManifest(one.path));
          return { ...one, manifest: isUnreadable(manifest) ? undefined : manifest };
        }),
    );
    result.push({ folder, opened, lines, isComplete: isCeremonyComplete(lines), snapshots });
  }
  return result;
}
