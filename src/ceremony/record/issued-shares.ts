import { posix } from 'node:path';
import { findRecordedChecks, type RecordLineByEventName, filterRecordLines, type RecordLine } from './events.ts';

/** The shares that a ceremony issued together: a rotation that starts anew issues others, into a folder of their own. */
export interface IssuedShareSet {
  /** Below the ceremony's folder. */
  readonly folder: string;
  /** `void` shares are no shares of the cluster, and never were; of `pending` ones it is not known yet. */
  readonly state: 'valid' | 'void' | 'pending';
}

/** Says in the record which shares of a rotation are live. */
export const VALID_SHARES_CHECK_CODE = 'live-set';

/** The sets in the order in which they were issued. */
export function listIssuedShareSets(lines: readonly RecordLine[]): readonly IssuedShareSet[] {
  const folders = [...new Set(filterRecordLines(lines, 'share.issued').map(folderOf))];
  const last = lines.findLastIndex(({ event }) => event === 'share.issued');
  const live = findRecordedChecks(lines.slice(last), VALID_SHARES_CHECK_CODE).findLast(({ ok }) => ok)?.facts?.['set'];
  const complete = lines.at(-1)?.event === 'ceremony.closed';
  const newest = live === 'old' ? 'void' : live === 'new' || complete ? 'valid' : 'pending';
  return folders.map((folder, index) => ({ folder, state: index < folders.length - 1 ? 'void' : newest }));
}

/** For the outcome of a ceremony: nothing where it issued nothing. */
export function summariseIssuedShares(lines: readonly RecordLine[]): { readonly issued?: readonly IssuedShareSet[] } {
  const issued = listIssuedShareSets(lines);
  return issued.length === 0 ? {} : { issued };
}

/** The set that an event belongs to: the one that was issued last before it. */
export function findSharesLastIssuedBeforeEvent(lines: readonly RecordLine[], seq: number): string | undefined {
  return filterRecordLines(lines, 'share.issued')
    .filter((line) => line.seq < seq)
    .map(folderOf)
    .at(-1);
}

function folderOf({ file }: RecordLineByEventName<'share.issued'>): string {
  return posix.dirname(file);
}
