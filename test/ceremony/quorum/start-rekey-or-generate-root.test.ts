import { expect, it } from 'vitest';
import type { RecordEvent, RecordLine } from '../../../src/record/events.ts';
import { wasKeyOperationStartedByCeremony } from '../../../src/ceremony/quorum/start-rekey-or-generate-root.ts';

const starting: RecordEvent = { event: 'operation.starting', operation: 'root-token' };
const refused: RecordEvent = { event: 'operation.not-started', operation: 'root-token' };
const answered = (request: string, nonce: string): RecordEvent => ({
  event: 'request',
  peer: 'peer-1',
  request,
  expected: {},
  actual: { started: true, nonce },
});
const started = (nonce: string): RecordEvent => answered('PUT sys/generate-root-token/attempt', nonce);

it.each([
  { what: 'one that was started here', events: [starting, started('a')], nonce: 'a', progress: 1, own: true },
  {
    what: 'one of a sitting before',
    events: [starting, started('a'), started('b')],
    nonce: 'a',
    progress: 0,
    own: true,
  },
  { what: 'one whose start has no answer', events: [starting], nonce: 'a', progress: 0, own: true },
  { what: 'one that others gave shares to', events: [starting], nonce: 'a', progress: 1, own: false },
  { what: 'one that was under way before', events: [starting, refused], nonce: 'a', progress: 0, own: false },
  {
    what: 'one that an answer to a share has named',
    events: [starting, started('a'), answered('PUT generate-root update', 'b')],
    nonce: 'b',
    progress: 1,
    own: false,
  },
])('takes $what for its own: $own', ({ events, nonce, progress, own }) => {
  expect(wasKeyOperationStartedByCeremony(events as unknown as readonly RecordLine[], nonce, progress)).toBe(own);
});
