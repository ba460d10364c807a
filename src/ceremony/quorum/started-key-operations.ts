import { omitUndefined } from '../../core/omit-undefined.ts';
import { isQuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { RecordLine } from '../record/events.ts';
import type { ShareRosterMatch } from '../roster/validate-share.ts';

/** What an operation was started for; a drill is a rotation that is cancelled. */
export type KeyOperationPurpose = 'rotation' | 'drill' | 'root-token';

/**
 * Starts an operation, with lines around it by which `wasKeyOperationStartedByCeremony` tells whose one is whose start had no answer.
 * @param start throws QuorateError `ceremony-locked` where another one was under way, and nothing was started.
 */
export async function recordKeyOperationStart<T>(
  run: Pick<CeremonyContext, 'record'>,
  use: KeyOperationPurpose,
  start: () => Promise<T>,
): Promise<T> {
  await run.record({ event: 'operation.starting', operation: use });
  try {
    return await start();
  } catch (error) {
    if (isQuorateError(error, 'ceremony-locked')) await run.record({ event: 'operation.not-started', operation: use });
    throw error;
  }
}

/** The nonce of an operation that this ceremony has started; answers to shares may name somebody else's. */
export function getStartedKeyOperationNonce(event: RecordLine, use: KeyOperationPurpose): string | undefined {
  if (event.event !== 'request') return undefined;
  const { for: what, nonce, started } = event.actual;
  const isStart = use === 'root-token' ? event.request.endsWith('/attempt') && started === true : what === use;
  return isStart && typeof nonce === 'string' && nonce !== '' ? nonce : undefined;
}

/** Whether an operation with this nonce was started by this ceremony, as far as its record can tell. */
export function wasKeyOperationStartedByCeremony(
  events: readonly RecordLine[],
  nonce: string,
  progress: number,
): boolean {
  return (['rotation', 'drill', 'root-token'] as const).some((use) => {
    if (events.some((event) => getStartedKeyOperationNonce(event, use) === nonce)) return true;
    // Stopped between the start and its line: nobody has given a share to it yet.
    const begun = events.findLastIndex((event) => event.event === 'operation.starting' && event.operation === use);
    const known = events.findLastIndex(
      (event) =>
        getStartedKeyOperationNonce(event, use) !== undefined ||
        (event.event === 'operation.not-started' && event.operation === use),
    );
    return begun > known && progress === 0;
  });
}

/** The shares that were accepted under this nonce, by their x-coordinates, from the record. */
export function listAcceptedShares(
  events: readonly RecordLine[],
  nonce: string,
  peer: string,
): Map<string, ShareRosterMatch> {
  return new Map(
    events.flatMap((one) => {
      if (one.event !== 'share.accepted' || one.nonce !== nonce || one.peer !== peer) return [];
      const { who: holder, fingerprint, generation = 0 } = one;
      const known = fingerprint === undefined ? {} : { fingerprint: fingerprint.slice('sha256:'.length) };
      return [[one.x, { generation, ...known, ...omitUndefined({ holder }) }]];
    }),
  );
}
