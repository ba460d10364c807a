import { filterRecordLines, findRecordedChecks, type RecordEvent, type RecordLine } from './events.ts';

/* The results of a drill in its record. Each share has its own line, so that no list of names is cut or split. */

/** The check that closes a drill. */
export const DRILL_CHECK = 'drill';
const SHARE_CHECK = 'drill-share';
/** The limit of the closing check's fact `givers`, which is the only list in the records of earlier releases. */
const GIVERS_MAX_CHARS = 390;

interface DrilledShare {
  /** The custodian, or the x-coordinate if there is no roster. */
  readonly holder: string;
  /** The roster's SHA-256 of the share: 64 hexadecimal digits. */
  readonly fingerprint?: string | undefined;
}

interface DrilledShareResult extends DrilledShare {
  readonly ok: boolean;
  readonly time: string;
}

/** The custodians by result, for the JSON output. */
export interface DrillSummary {
  readonly proved: readonly string[];
  /** Custodians whose share the servers rejected, and a placeholder for each input that is not a current share. */
  readonly rejected: readonly string[];
}

export function buildDrilledShareEvent({ holder, fingerprint }: DrilledShare, ok: boolean): RecordEvent {
  return {
    event: 'check',
    code: SHARE_CHECK,
    ok,
    finding: `the share of ${holder} is ${ok ? 'valid' : 'not valid'}`,
    facts: { holder, fingerprint: fingerprint === undefined ? null : `sha256:${fingerprint}` },
  };
}

/** @param keyState the state that the drill left unchanged. */
export function buildDrillClosingEvent(lines: readonly RecordLine[], keyState: string): RecordEvent {
  const names = listSessionResults(lines).flatMap(({ ok, holder }) => (ok ? [holder] : []));
  // Only whole names are listed.
  const givers = names.filter((_, index) => names.slice(0, index + 1).join(', ').length < GIVERS_MAX_CHARS);
  return {
    event: 'check',
    code: DRILL_CHECK,
    ok: true,
    finding: 'the servers accepted at least a threshold of shares',
    facts: { givers: givers.join(', '), unchanged: keyState },
  };
}

/** Lists the results of the drill's completed session, each with the time of the test. */
export function listDrilledShares(lines: readonly RecordLine[]): readonly DrilledShareResult[] {
  const closing = findRecordedChecks(lines, DRILL_CHECK).findLast(({ ok }) => ok);
  if (closing === undefined) return [];
  const results = listSessionResults(lines.slice(0, lines.indexOf(closing)));
  if (results.length > 0) return results;
  // Earlier releases cut the list anywhere, and a cut name may be the complete name of another custodian.
  const givers = String(closing.facts?.['givers'] ?? '');
  const names = givers.split(', ').slice(0, givers.length < GIVERS_MAX_CHARS ? undefined : -1);
  const accepted = filterRecordLines(lines, 'share.accepted');
  return names
    .filter((holder) => holder !== '')
    .map((holder) => {
      const fingerprint = parseFingerprint(accepted.findLast(({ who }) => who === holder)?.fingerprint);
      return { holder, fingerprint, ok: true, time: closing.time };
    });
}

function listSessionResults(lines: readonly RecordLine[]): readonly DrilledShareResult[] {
  const session = lines.slice(lines.findLastIndex(({ event }) => event === 'step.started') + 1);
  return findRecordedChecks(session, SHARE_CHECK).map(({ ok, time, facts }) => ({
    holder: String(facts?.['holder']),
    fingerprint: parseFingerprint(facts?.['fingerprint']),
    ok,
    time,
  }));
}

const parseFingerprint = (digest: unknown): string | undefined =>
  typeof digest === 'string' ? digest.slice('sha256:'.length) : undefined;

/** Returns no field unless the record is that of a completed drill. */
export function summariseDrill(lines: readonly RecordLine[]): { readonly drill?: DrillSummary } {
  const shares = listDrilledShares(lines);
  const listHolders = (ok: boolean): string[] => shares.filter((one) => one.ok === ok).map(({ holder }) => holder);
  return shares.length === 0 ? {} : { drill: { proved: listHolders(true), rejected: listHolders(false) } };
}
