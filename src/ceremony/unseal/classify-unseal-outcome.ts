import { join } from 'node:path';
import type { PastCeremony } from '../engine/ceremony-history.ts';
import { RECORD_FILE } from '../../record/folder.ts';
import { readRecord } from '../../record/read.ts';

/**
 * Refines the state of an unfinished unseal. It holds no lock, so a new `quorate unseal` can replace a resume. It is
 * `superseded` once a later unseal of the same cluster has finished, and `partial` if it stopped with a `sealed` error
 * while some peers were unsealed.
 * @param later the ceremonies that were opened after it.
 */
export async function classifyUnsealOutcome(
  { state, opened, folder }: PastCeremony,
  later: readonly PastCeremony[],
): Promise<PastCeremony['state'] | 'superseded' | 'partial'> {
  if (state !== 'unfinished' || opened?.kind !== 'unseal') return state;
  const supersedes = ({ state: its, opened: other }: PastCeremony): boolean =>
    its === 'finished' &&
    other?.kind === 'unseal' &&
    other.cluster === opened.cluster &&
    other.namespace === opened.namespace &&
    other.mode === opened.mode;
  if (later.some(supersedes)) return 'superseded';
  const { lines } = await readRecord(join(folder, RECORD_FILE));
  const last = lines.at(-1);
  const hasOpenPeer = lines.some((one) => one.event === 'peer' && ['active', 'standby'].includes(one.state));
  return last?.event === 'error' && last.code === 'sealed' && hasOpenPeer ? 'partial' : state;
}
