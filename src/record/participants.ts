import { hasCombiningMarks } from './person-names.ts';
import { filterRecordLines, type RecordEvent } from './events.ts';

export type ParticipantRole = Extract<RecordEvent, { event: 'participant' }>['role'];

export const PARTICIPANT_ROLES = [
  'administrator',
  'custodian',
  'witness',
  'scribe',
  'auditor',
] as const satisfies readonly ParticipantRole[];

export interface Participant {
  readonly name: string;
  readonly roles: readonly ParticipantRole[];
  /** The fingerprints of this person's SSH keys in the record. More than one is an inconsistency. */
  readonly ssh: readonly string[];
}

/** Lists a record's participants, one entry per name, in order of first appearance. */
export function listParticipants(events: readonly RecordEvent[]): readonly Participant[] {
  const people = new Map<string, { roles: Set<ParticipantRole>; ssh: Set<string> }>();
  for (const event of events) {
    if (event.event !== 'participant') continue;
    const person = people.get(event.name) ?? { roles: new Set(), ssh: new Set() };
    person.roles.add(event.role);
    if (event.ssh !== undefined) person.ssh.add(event.ssh);
    people.set(event.name, person);
  }
  return Array.from(people, ([name, { roles, ssh }]) => ({ name, roles: [...roles], ssh: [...ssh] }));
}

export function findAdministrator(events: readonly RecordEvent[]): string | undefined {
  return filterRecordLines(events, 'participant').find(({ role }) => role === 'administrator')?.name;
}

/**
 * Converts a name to a file name and allowed_signers principal: `Dana Example` becomes `dana-example`. Letters of all
 * writing systems are kept. Two names can collide, which signing and verification reject.
 */
export function toSignatureFileBaseName(name: string): string {
  return name
    .normalize('NFC')
    .toLowerCase()
    .replaceAll(hasCombiningMarks(name) ? /[^\p{L}\p{N}\p{M}]+/gu : /[^\p{L}\p{N}]+/gu, '-')
    .replaceAll(/^-|-$/g, '');
}
