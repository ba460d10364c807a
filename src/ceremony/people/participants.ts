import { filterRecordLines, type RecordEvent } from '../../record/events.ts';
import type { Roster, RosterEntry } from '../../ceremony-protocol/roster/schema.ts';
import type { BaseCeremonyScript, Custodian } from '../../ceremony-protocol/scripts/common-fields.ts';

type ScriptParticipant = Partial<Pick<Custodian, 'pgp'>> & Omit<Custodian, 'pgp'>;

/** Builds the record's `participant` events for the people that a script names. */
export function buildParticipantEvents(
  script: BaseCeremonyScript,
  custodians: readonly ScriptParticipant[],
): RecordEvent[] {
  const event =
    (role: 'administrator' | 'custodian' | 'witness') =>
    (participant: ScriptParticipant): RecordEvent => ({
      event: 'participant',
      role,
      name: participant.name,
      affiliation: participant.affiliation,
      pgp: participant.pgp?.fingerprint,
      ssh: participant.ssh?.fingerprint,
    });
  return [
    ...(script.administrator === undefined ? [] : [script.administrator]).map(event('administrator')),
    ...custodians.map(event('custodian')),
    ...script.witnesses.map(event('witness')),
  ];
}

/** Returns the `expected` participants that are missing from the record, as after an interruption. */
export function findUnrecordedParticipants(
  expected: readonly RecordEvent[],
  lines: readonly RecordEvent[],
): RecordEvent[] {
  const key = (event: RecordEvent): string => (event.event === 'participant' ? `${event.role} ${event.name}` : '');
  const recorded = new Set(lines.map(key));
  return expected.filter((event) => !recorded.has(key(event)));
}

/**
 * Returns `participant` events for custodians who submitted a share but are not in the script, so that they can sign
 * the record. Their keys come from the roster entry of that exact share.
 */
export function findCustodiansMissingFromScript(
  lines: readonly RecordEvent[],
  rosters: readonly Roster[],
): RecordEvent[] {
  const recordedNames = listParticipantNames(lines);
  const entries = rosters.flatMap(({ shares }) => shares);
  const events = new Map<string, RecordEvent>();
  for (const line of lines) {
    if (line.event !== 'share.accepted' || line.who === undefined || recordedNames.has(line.who)) continue;
    const { who, fingerprint } = line;
    const entry = entries.find((one) => one.holder === who && `sha256:${one.fingerprint.sha256}` === fingerprint);
    if (entry !== undefined || !events.has(who)) events.set(who, buildCustodianEvent(who, entry));
  }
  return [...events.values()];
}

/**
 * Returns `participant` events for the `holders` not yet recorded, whose shares were checked against `roster` but not
 * sent.
 */
export function buildCustodianEvents(
  lines: readonly RecordEvent[],
  roster: Roster,
  holders: readonly string[],
): RecordEvent[] {
  const recordedNames = listParticipantNames(lines);
  return [...new Set(holders)].flatMap((name) => {
    const entry = roster.shares.find(({ holder }) => holder === name);
    return entry === undefined || recordedNames.has(name) ? [] : [buildCustodianEvent(name, entry)];
  });
}

function listParticipantNames(lines: readonly RecordEvent[]): ReadonlySet<string> {
  return new Set(filterRecordLines(lines, 'participant').map(({ name }) => name));
}

function buildCustodianEvent(name: string, entry: RosterEntry | undefined): RecordEvent {
  return { event: 'participant', role: 'custodian', name, pgp: entry?.pgp, ssh: entry?.ssh };
}
