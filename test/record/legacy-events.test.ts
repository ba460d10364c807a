import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { RecordEvent, RecordLine } from '../../src/record/events.ts';
import { validateRecordLine } from '../../src/record/line-format.ts';
import { readValidRecord } from '../../src/record/read.ts';
import { upgradeLegacyLine } from '../../src/record/legacy-events.ts';
import { RELEASED } from '../support/released.ts';

const NONCE = '3b8d4c1e-0000-4000-8000-000000000000';

it.each<[string, RecordEvent]>([
  ['this ceremony has the ceremony lock on prod', { event: 'lock', state: 'taken' }],
  ['the ceremony lock is free', { event: 'lock', state: 'released' }],
  ['the ceremony lock was not held by this ceremony any more', { event: 'lock', state: 'lost' }],
  ['about to start a drill on the active peer', { event: 'operation.starting', operation: 'drill' }],
  ['about to start the generation of a root token', { event: 'operation.starting', operation: 'root-token' }],
  [
    'another operation is under way: no rotation was started',
    { event: 'operation.not-started', operation: 'rotation' },
  ],
  [
    'somebody else is generating a root token: no generation was started',
    { event: 'operation.not-started', operation: 'root-token' },
  ],
  [`no attempt with nonce ${NONCE} is left on eu west 1`, { event: 'operation.gone', peer: 'eu west 1', nonce: NONCE }],
  [`giving the new share 3f to the verification ${NONCE}`, { event: 'share.offered', x: '3f', nonce: NONCE }],
  [
    'about to give the last new share: from here on nothing but a 200 counts',
    { event: 'last-share.sending', operation: 'rotation' },
  ],
  [
    'the last call was refused: nothing has taken effect',
    { event: 'last-share.void', operation: 'rotation', reason: 'refused' },
  ],
  [
    'the last share was not given: nothing has taken effect',
    { event: 'last-share.void', operation: 'rotation', reason: 'not given' },
  ],
  ['about to give the share that completes the root token', { event: 'last-share.sending', operation: 'root-token' }],
  [
    'no root token that came of the last share is alive',
    { event: 'last-share.void', operation: 'root-token', reason: 'no token alive' },
  ],
  ['no receipts show that a quorum gave their recovery shares: they are given again', { event: 'quorum.unproved' }],
  ['plan: 12 write sys/policies/acl/app is done', { event: 'plan.done', action: 12 }],
  ['custodians have tickets for this ceremony: the audit log names them', { event: 'tickets.bound' }],
  [
    'about to start a rotation of the root key, for a trial',
    { event: 'capability.testing', purpose: 'rotate-root-key' },
  ],
  [
    'about to start a rotation of the recovery key, for a trial',
    { event: 'capability.testing', purpose: 'rotate-recovery-key' },
  ],
  [
    'about to start the generation of a root token, for a trial',
    { event: 'capability.testing', purpose: 'generate-root' },
  ],
  // For people alone.
  ['the ceremony lock of another one, which came back, is free', { event: 'note', text: 'unchanged' }],
])('reads "%s" as an event of its own', (text, event) => {
  const line: RecordLine = { event: 'note', text, step: '3', seq: 7, time: '2027-01-12T10:00:00.000Z', prev: 'none' };
  const { event: name, ...fields } = event;
  const read = upgradeLegacyLine(line);
  expect(read).toEqual(
    name === 'note' ? line : { event: name, ...fields, step: '3', seq: 7, time: line.time, prev: 'none' },
  );
  expect(validateRecordLine(read).ok).toBe(true);
});

it('knows where an interrupted rotation of the released version stood', async () => {
  const ends = new Map<string, string>();
  for (const name of await readdir(join(RELEASED, 'interrupted'))) {
    const file = join(RELEASED, 'interrupted', name, 'record/record.jsonl');
    const record = await readValidRecord(file).catch(() => undefined);
    if (record === undefined) continue;
    const own = record.lines
      .map(upgradeLegacyLine)
      .filter(({ event }) => /^(?:operation|share\.offered|last-share)/.test(event));
    ends.set(name, own.at(-1)?.event ?? '');
  }
  expect(Object.fromEntries(ends)).toEqual({
    'collecting': 'operation.starting',
    'verifying': 'share.offered',
    'last-call': 'share.offered',
  });
});

it('recognises a manual snapshot of a released version', () => {
  const envelope = { step: '3', seq: 7, time: '2027-01-12T10:00:00.000Z', prev: 'none' };
  const read = (say: string): RecordLine => upgradeLegacyLine({ ...envelope, event: 'people', say, fields: {} });
  expect(read('Take a snapshot of the storage (consul) now, with its own tools.')).toHaveProperty(
    'purpose',
    'snapshot',
  );
  expect(read('Open the bags.')).not.toHaveProperty('purpose');
});
