import { type Dirent, existsSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { isQuorateError } from '../../core/errors.ts';
import { isRestorePending, isSnapshotRestored } from '../kinds/restore/snapshot-restore-plan.ts';
import { type CeremonyLockHolder, isLockRecordedAsHeld } from '../cluster/ceremony-lock.ts';
import { isCeremonyComplete, type RecordLineByEventName, type RecordLine } from '../../record/events.ts';
import { RECORD_FILE, CEREMONY_SCRIPT_FILE } from '../../record/folder.ts';
import { readRecord } from '../../record/read.ts';
import { upgradeLegacyLine } from '../../record/legacy-events.ts';
import { readRecordFolderLockState } from './record-folder-lock.ts';
import type { CeremonyContext } from './ceremony-kind.ts';
import { getCurrentRotationAttempt } from '../rotation/attempt-state.ts';

/**
 * A ceremony's progress. `nothing happened`: it stopped before any server change, except for the ceremony lock, which
 * was released, and before any participant entered an answer or a share.
 */
type RecordedCeremonyState = 'finished' | 'under way' | 'unfinished' | 'nothing happened' | 'unreadable';

export interface PastCeremony {
  readonly id: string;
  readonly folder: string;
  readonly state: RecordedCeremonyState;
  /** The record's opening line; undefined if the record is unreadable. */
  readonly opened?: RecordLineByEventName<'ceremony.opened'>;
}

/** Lists the ceremonies recorded in a folder, newest first. Returns an empty list if the folder does not exist. */
export async function listRecordedCeremonies(records: string): Promise<readonly PastCeremony[]> {
  const entries = await readdir(records, { withFileTypes: true }).catch((error: unknown): Dirent[] => {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  });
  const ceremonies: PastCeremony[] = [];
  for (const entry of entries) {
    if (!entry.isDirectory() || entry.name.startsWith('.')) continue;
    const folder = join(records, entry.name);
    if (existsSync(join(folder, RECORD_FILE))) ceremonies.push(await readRecordedCeremony(folder));
  }
  const time = ({ opened, id }: PastCeremony): string => opened?.time ?? id;
  return ceremonies.sort((a, b) => time(b).localeCompare(time(a)));
}

/**
 * Kinds that change which shares or seals are valid. While such a ceremony is unfinished, its record may be the only
 * source that shows the valid ones.
 */
const KEY_CHANGING_KINDS = new Set([
  'init',
  'rotate-root-key',
  'rotate-recovery-key',
  'migrate-seal',
  'recover',
  'restore-snapshot',
]);

/** Returns the latest key-changing ceremony of a cluster or namespace, if that ceremony is waiting to be resumed. */
export async function findUnfinishedKeyChangeCeremony(
  records: string,
  { cluster, namespace }: { readonly cluster: string; readonly namespace?: string | undefined },
): Promise<PastCeremony | undefined> {
  for (const ceremony of await listRecordedCeremonies(records)) {
    const { state, opened } = ceremony;
    const isSameTarget = opened?.mode !== 'REHEARSAL' && opened?.cluster === cluster && opened.namespace === namespace;
    if (!isSameTarget || state === 'nothing happened' || !KEY_CHANGING_KINDS.has(opened.kind)) continue;
    if (state === 'unfinished' && opened.kind === 'restore-snapshot' && !(await hasSentSnapshot(ceremony))) continue;
    return state === 'unfinished' ? ceremony : undefined;
  }
  return undefined;
}

/**
 * Reports whether a restore has sent its snapshot. Before that it has changed no shares, so users should not be urged
 * to finish it.
 */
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
  if (isCeremonyComplete(lines)) return 'finished';
  if ((await readRecordFolderLockState(folder)) === 'held') return 'under way';
  return nothingHappened(lines) && (await hasOnlyRecordAndScript(folder)) ? 'nothing happened' : 'unfinished';
}

/**
 * Reports whether the record shows that nothing was changed, sent, answered or accepted. An unknown event counts as
 * activity, and so does a record that ends without an error line.
 */
function nothingHappened(lines: readonly RecordLine[]): boolean {
  const last = lines.at(-1);
  if (last?.event !== 'error' || isLockRecordedAsHeld({ events: lines })) return false;
  const hasStartedStep = lines.some(({ event }) => event === 'step.started');
  // A started step is only harmless if it stopped at a prompt or for lack of a terminal, neither of which involves a
  // server.
  if (hasStartedStep && last.code !== 'terminal-needed' && last.asking !== true) return false;
  const isInPreflight = (index: number): boolean =>
    !lines.slice(0, index).some(({ event }) => event === 'step.started');
  return lines.every((line, index) => {
    switch (line.event) {
      case 'ceremony.opened':
      case 'participant':
      case 'lock':
      case 'step.started':
        return true;
      case 'step.done':
        // These steps acquire the lock, and record any other action separately.
        return line.id === 'lock' || line.id === 'open';
      // Only checks and notes from the preflight are harmless: later ones describe actions.
      case 'check':
        return line.accepted === undefined && isInPreflight(index);
      case 'note':
        return isInPreflight(index);
      case 'error':
        return line === last;
      default:
        return false;
    }
  });
}

/** Reports whether the folder holds only the record and the script. Outputs or signatures are evidence of activity. */
async function hasOnlyRecordAndScript(folder: string): Promise<boolean> {
  return (await readdir(folder)).every((name) => name === RECORD_FILE || name === CEREMONY_SCRIPT_FILE);
}

/**
 * Deletes a ceremony's folder only if nothing happened in that ceremony.
 * @returns whether it was deleted.
 */
export async function deleteRecordIfNothingHappened(folder: string): Promise<boolean> {
  if ((await readRecordedCeremony(folder)).state !== 'nothing happened') return false;
  await rm(folder, { recursive: true });
  return true;
}

/** Kinds that need no resume after an interruption, except during the final request of a rotation. */
const SELF_CONTAINED_KINDS = new Set(['drill', 'rotate-root-key', 'rotate-recovery-key', 'rotate-keyring', 'seal']);

/**
 * Returns the record of the ceremony that holds the lock, if its process on this machine is known to have been killed
 * and nothing on the cluster depends on its resumption. The next ceremony may then cancel its operations.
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
