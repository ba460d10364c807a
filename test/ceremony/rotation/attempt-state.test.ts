import { describe, expect, it } from 'vitest';
import type { RecordEvent, RecordLine } from '../../../src/record/events.ts';
import { VALID_SHARE_SET_CHECK } from '../../../src/record/issued-shares.ts';
import { getCurrentRotationAttempt } from '../../../src/ceremony/rotation/attempt-state.ts';

const started: RecordEvent = {
  event: 'request',
  peer: 'peer-1',
  request: 'PUT sys/rotate/root/init',
  expected: { started: true },
  actual: { started: true, nonce: 'a nonce', for: 'rotation' },
};
const sent: RecordEvent = { event: 'last-share.sending', operation: 'rotation' };
const ended = (reason: 'refused' | 'not given'): RecordEvent => ({
  event: 'last-share.void',
  operation: 'rotation',
  reason,
});
const live = (set: string): RecordEvent => ({
  event: 'check',
  code: VALID_SHARE_SET_CHECK,
  ok: true,
  finding: 'a test',
  facts: { set, by: '' },
});

describe('a rotation follows one that may have torn what is on disk', () => {
  const followsPartlyWritten = (before: readonly RecordEvent[]): boolean | undefined =>
    getCurrentRotationAttempt([...before, started] as unknown as readonly RecordLine[])?.followsPartlyWritten;

  it.each<[string, readonly RecordEvent[]]>([
    ['the last call was sent', [started, sent]],
    ['it was sent, and another rotation came to nothing', [started, sent, started]],
    ['it was sent, and that of another one was not given', [started, sent, started, sent, ended('not given')]],
    ['it was sent once more after a refusal', [started, sent, ended('refused'), sent]],
  ])('when %s', (_when, before) => {
    expect(followsPartlyWritten(before)).toBe(true);
  });

  it.each<[string, readonly RecordEvent[]]>([
    ['there was none', []],
    ['no last call was sent', [started]],
    ['it was never given', [started, sent, ended('not given')]],
    ['it was refused', [started, sent, ended('refused')]],
    ['the old shares are known to be live', [started, sent, live('old')]],
    ['another one took effect', [started, sent, started, sent, live('new')]],
    ['the root key was written anew', [started, sent, { event: 'quorum.unproved' }]],
  ])('but not when %s', (_when, before) => {
    expect(followsPartlyWritten(before)).toBe(false);
  });
});
