import { omitUndefined } from '../../core/omit-undefined.ts';
import { isQuorateError } from '../../core/errors.ts';
import type { CeremonyContext } from '../engine/ceremony-kind.ts';
import type { RecordLine } from '../../record/events.ts';
import type { ShareRosterMatch } from '../../ceremony-protocol/roster/validate-share.ts';

/** The purpose of a key operation. A drill is a rotation that is then cancelled. */
export type KeyOperationPurpose = 'rotation' | 'drill' | 'root-token';

/**
 * Starts an operation between record lines that let `wasKeyOperationStartedByCeremony` attribute it if the response is
 * lost.
 * @param start throws QuorateError `ceremony-locked` if another operation was in progress and nothing was started.
 */
export async function recordKeyOperationStart<T>(
  run: Pick<CeremonyContext, 'record'>,
  purpose: KeyOperationPurpose,
  start: () => Promise<T>,
): Promise<T> {
  await run.record({ event: 'operation.starting', operation: purpose });
  try {
    return await start();
  } catch (error) {
    if (isQuorateError(error, 'ceremony-locked'))
      await run.record({ event: 'operation.not-started', operation: purpose });
    throw error;
  }
}

/** Returns the nonce if `event` records this ceremony starting an operation. Share events may hold another's nonce. */
export function getStartedKeyOperationNonce(event: RecordLine, purpose: KeyOperationPurpose): string | undefined {
  if (event.event !== 'request') return undefined;
  const { for: recordedPurpose, nonce, started } = event.actual;
  const isStart =
    purpose === 'root-token' ? event.request.endsWith('/attempt') && started === true : recordedPurpose === purpose;
  return isStart && typeof nonce === 'string' && nonce !== '' ? nonce : undefined;
}

/** Reports whether the record indicates that this ceremony started the operation with this nonce. */
export function wasKeyOperationStartedByCeremony(
  events: readonly RecordLine[],
  nonce: string,
  progress: number,
): boolean {
  return (['rotation', 'drill', 'root-token'] as const).some((purpose) => {
    if (events.some((event) => getStartedKeyOperationNonce(event, purpose) === nonce)) return true;
    // Interrupted between the start and its record line: such an operation has received no shares yet.
    const startingIndex = events.findLastIndex(
      (event) => event.event === 'operation.starting' && event.operation === purpose,
    );
    const resolvedIndex = events.findLastIndex(
      (event) =>
        getStartedKeyOperationNonce(event, purpose) !== undefined ||
        (event.event === 'operation.not-started' && event.operation === purpose),
    );
    return startingIndex > resolvedIndex && progress === 0;
  });
}

/** Returns the shares that the record shows as accepted under this nonce, by x-coordinate. */
export function listAcceptedShares(
  events: readonly RecordLine[],
  nonce: string,
  peer: string,
): Map<string, ShareRosterMatch> {
  return new Map(
    events.flatMap((one) => {
      if (one.event !== 'share.accepted' || one.nonce !== nonce || one.peer !== peer) return [];
      const { who: holder, fingerprint, generation = 0 } = one;
      const fingerprintField = fingerprint === undefined ? {} : { fingerprint: fingerprint.slice('sha256:'.length) };
      return [[one.x, { generation, ...fingerprintField, ...omitUndefined({ holder }) }]];
    }),
  );
}
