import type { RecordEvent, RecordLine } from './events.ts';

/*
 * Earlier releases stored a ceremony's state in the text of notes. Only this module parses those notes, so that a
 * ceremony started by such a release can be resumed. The record file itself is never rewritten.
 */

type NonNoteEvent = RecordEvent & { readonly event: Exclude<RecordEvent['event'], 'note'> };

const LEGACY_NOTE_PATTERNS: readonly (readonly [RegExp, (groups: Readonly<Record<string, string>>) => NonNoteEvent])[] =
  [
    [/^this ceremony has the ceremony lock on /, () => ({ event: 'lock', state: 'taken' })],
    [/^the ceremony lock is free$/, () => ({ event: 'lock', state: 'released' })],
    [/^the ceremony lock was not held by this ceremony any more$/, () => ({ event: 'lock', state: 'lost' })],
    [
      /^about to start a (?<use>rotation|drill) on the active peer$/,
      ({ use }) => ({ event: 'operation.starting', operation: use as 'rotation' | 'drill' }),
    ],
    [
      /^another operation is under way: no (?<use>rotation|drill) was started$/,
      ({ use }) => ({ event: 'operation.not-started', operation: use as 'rotation' | 'drill' }),
    ],
    [
      /^about to start the generation of a root token$/,
      () => ({ event: 'operation.starting', operation: 'root-token' }),
    ],
    [
      /^somebody else is generating a root token: no generation was started$/,
      () => ({ event: 'operation.not-started', operation: 'root-token' }),
    ],
    [
      /^no attempt with nonce (?<nonce>\S+) is left on (?<peer>.+)$/,
      ({ peer = '', nonce = '' }) => ({ event: 'operation.gone', peer, nonce }),
    ],
    [
      /^giving the new share (?<x>[0-9a-f]{2}) to the verification (?<nonce>\S+)$/,
      ({ x = '', nonce = '' }) => ({ event: 'share.offered', x, nonce }),
    ],
    [
      /^about to give the last new share: from here on nothing but a 200 counts$/,
      () => ({ event: 'last-share.sending', operation: 'rotation' }),
    ],
    [
      /^the last call was refused: nothing has taken effect$/,
      () => ({ event: 'last-share.void', operation: 'rotation', reason: 'refused' }),
    ],
    [
      /^the last share was not given: nothing has taken effect$/,
      () => ({ event: 'last-share.void', operation: 'rotation', reason: 'not given' }),
    ],
    [
      /^about to give the share that completes the root token$/,
      () => ({ event: 'last-share.sending', operation: 'root-token' }),
    ],
    [
      /^no root token that came of the last share is alive$/,
      () => ({ event: 'last-share.void', operation: 'root-token', reason: 'no token alive' }),
    ],
    [
      /^no receipts show that a quorum gave their recovery shares: they are given again$/,
      () => ({ event: 'quorum.unproved' }),
    ],
    [
      /^about to start a rotation of the (?<key>root|recovery) key, for a trial$/,
      ({ key }) => ({
        event: 'capability.testing',
        purpose: key === 'root' ? 'rotate-root-key' : 'rotate-recovery-key',
      }),
    ],
    [
      /^about to start the generation of a root token, for a trial$/,
      () => ({ event: 'capability.testing', purpose: 'generate-root' }),
    ],
    [/^plan: (?<number>\d+) \S+ .* is done$/, ({ number }) => ({ event: 'plan.done', action: Number(number) })],
    [/^custodians have tickets for this ceremony: /, () => ({ event: 'tickets.bound' })],
  ];

/** Converts a line from an earlier release to the current event format. */
export function upgradeLegacyLine(line: RecordLine): RecordLine {
  if (line.event === 'error' && line.message === 'cancelled at a prompt') return { ...line, asking: true };
  if (line.event === 'people' && line.say.startsWith('Take a snapshot of the storage')) {
    return { ...line, purpose: 'snapshot' };
  }
  if (line.event !== 'note') return line;
  for (const [pattern, createEvent] of LEGACY_NOTE_PATTERNS) {
    const match = pattern.exec(line.text);
    if (match === null) continue;
    const { text: _, ...envelope } = line;
    return { ...envelope, ...createEvent(match.groups ?? {}) };
  }
  return line;
}
