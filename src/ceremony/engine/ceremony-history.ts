import { type Dirent, existsSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { isQuorateError } from '../../core/errors.ts';
import { isRestorePending, isSnapshotRestored } from '../kinds/restore/snapshot-restore-plan.ts';
import { type CeremonyLockHolder, isLockRecordedAsHeld } from '../cluster/ceremony-lock.ts';
import type { RecordLineByEventName, RecordLine } from '../record/events.ts';
import { RECORD_FILE, CEREMONY_SCRIPT_FILE } from '../record/folder.ts';
import { readRecord } from '../record/read.ts';
import { upgradeLegacyLine } from '../record/legacy-events.ts';
import { readRecordFolderLockState } from './record-folder-lock.ts';
import type { CeremonyContext } from './ceremony-kind.ts';
import { getCurrentRotationAttempt } from '../rotation/attempt-state.ts';

/**
 * How far a ceremony got. `nothing happened`: it ended before anything was changed on a server, but for the ceremony lock,
 * which is free again, and nobody had said or given anything.
 */
type RecordedCeremonyState = 'finished' | 'under way' | 'unfinished' | 'nothing happened' | 'unreadable';

export interface PastCeremony {
  readonly id: string;
  readonly folder: string;
  readonly state: RecordedCeremonyState;
  /** What its record says; undefined where it says nothing. */
  readonly opened?: RecordLineByEventName<'ceremony.opened'>;
}

/** The ceremonies whose records are in a folder, newest first. A folder that is not there has none. */
export async function listRecordedCeremonies(records: string): Promise<readonly PastCeremony[]> {
  const entries = await readdir(records, { withFileTypes: true }).catch((error: unknown): Dirent[] => {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  });
  const attempts: PastCeremony[] = [];
  for (const entry of entries) {
    if (!entry.isDirectory() || entry.name.startsWith('.')) continue;
    const folder = join(records, entry.name);
    if (existsSync(join(folder, RECORD_FILE))) attempts.push(await readRecordedCeremony(folder));
  }
  const time = ({ opened, id }: PastCeremony): string => opened?.time ?? id;
  return attempts.sort((a, b) => time(b).localeCompare(time(a)));
}

/** Kinds that change which shares or seals are valid. Until one of them has ended, its record alone may know which are. */
const KEY_CHANGING_KINDS = new Set([
  'init',
  'rotate-root-key',
  'rotate-recovery-key',
  'migrate-seal',
  'recover',
  'restore-snapshot',
]);

/** The last ceremony on a cluster, or a namespace, that decided about its shares, where that waits to be resumed. */
export async function findUnfinishedKeyChangeCeremony(
  records: string,
  { cluster, namespace }: { readonly cluster: string; readonly namespace?: string | undefined },
): Promise<PastCeremony | undefined> {
  for (const attempt of await listRecordedCeremonies(records)) {
    const { state, opened } = attempt;
    const isOfPlace = opened?.mode !== 'REHEARSAL' && opened?.cluster === cluster && opened.namespace === namespace;
    if (!isOfPlace || state === 'nothing happened' || !KEY_CHANGING_KINDS.has(opened.kind)) continue;
    if (state === 'unfinished' && opened.kind === 'restore-snapshot' && !(await hasSentSnapshot(attempt))) continue;
    return state === 'unfinished' ? attempt : undefined;
  }
  return undefined;
}

/** A restore that has not come so far has changed no shares, and nobody should be urged to finish it. */
async function hasSentSnapshot({ folder }: PastCeremony): Promise<boolean> {
  const { lines } = await readRecord(join(folder, RECORD_FILE));
  return isSnapshotRestored({ events: lines }) || isRestorePending({ events: lines });
}

async function readRecordedCeremony(folder: string): Promise<PastCeremony> {
  const id = basename(folder);
  try {
    const lines = (await readRecord(join(folder, RECORD_FILE))).lines.map(upgradeLegacyLine);
    const opened = lines[0];
    if (opened?.event !== 'ceremony.opened') return { id, folder, state: 'unreadable' };
    return { id, folder, state: await classifyCeremony(folder, lines), opened };
  } catch (error) {
    if (!isQuorateError(error)) throw error;
    return { id, folder, state: 'unreadable' };
  }
}

async function classifyCeremony(folder: string, lines: readonly RecordLine[]): Promise<RecordedCeremonyState> {
  if (lines.at(-1)?.event === 'ceremony.closed') return 'finished';
  if ((await readRecordFolderLockState(folder)) === 'held') return 'under way';
  return nothingHappened(lines) && (await hasNothingElse(folder)) ? 'nothing happened' : 'unfinished';
}

/**
 * Whether the record shows that nothing was changed, sent, said or accepted. What is not known here counts as something
 * that happened, as does an end that nobody recorded.
 */
function nothingHappened(lines: readonly RecordLine[]): boolean {
  const last = lines.at(-1);
  if (last?.event !== 'error' || isLockRecordedAsHeld({ events: lines })) return false;
  const began = lines.some(({ event }) => event === 'step.started');
  // Ends of a step that had nothing to do with a server: at a question, or for want of somebody to ask.
  if (began && last.code !== 'terminal-needed' && last.asking !== true) return false;
  const isOfPreflight = (index: number): boolean =>
    !lines.slice(0, index).some(({ event }) => event === 'step.started');
  return lines.every((line, index) => {
    switch (line.event) {
      case 'ceremony.opened':
      case 'participant':
      case 'lock':
      case 'step.started':
        return true;
      case 'step.done':
        // These take the lock, and record whatever else they do.
        return line.id === 'lock' || line.id === 'open';
      // Of the preflight: later ones are about what was done.
      case 'check':
        return line.accepted === undefined && isOfPreflight(index);
      case 'note':
        return isOfPreflight(index);
      case 'error':
        return line === last;
      default:
        return false;
    }
  });
}

/** Outputs and signatures are of something. */
async function hasNothingElse(folder: string): Promise<boolean> {
  return (await readdir(folder)).every((name) => name === RECORD_FILE || name === CEREMONY_SCRIPT_FILE);
}

/** Removes the record of an attempt in which nothing happened, and no other. @returns whether it did. */
export async function deleteRecordIfNothingHappened(folder: string): Promise<boolean> {
  if ((await readRecordedCeremony(folder)).state !== 'nothing happened') return false;
  await rm(folder, { recursive: true });
  return true;
}

/** Kinds that are begun and ended within their steps, whatever was interrupted, save for the last call of a rotation. */
const SELF_CONTAINED_KINDS = new Set(['drill', 'rotate-root-key', 'rotate-recovery-key', 'rotate-keyring', 'seal']);

/**
 * The record of the ceremony that holds the lock, where it is known that its process on this machine was killed, and that
 * nothing on the cluster waits for it: whoever comes next may clear away what it left.
 */
export async function readRecordOfCrashedCeremony(
  run: Pick<CeremonyContext, 'folder'>,
  holder: CeremonyLockHolder,
): Promise<readonly RecordLine[] | undefined> {
  const folder = join(dirname(run.folder), holder.ceremony);
  if (
    !SELF_CONTAINED_KINDS.has(holder.kind) ||
    !/^[\w.-]+$/.test(holder.ceremony) ||
    (await readRecordFolderLockState(folder)) !== 'cut off'
  )
    return undefined;
  try {
    const lines = (await readRecord(join(folder, RECORD_FILE))).lines.map(upgradeLegacyLine);
    const opened = lines[0];
    if (opened?.event !== 'ceremony.opened' || opened.id !== holder.ceremony) return undefined;
    return getCurrentRotationAttempt(lines)?.keepsLock === true ? undefined : lines;
  } catch (error) {
    if (isQuorateError(error)) return undefined;
    throw error;
  }
}
