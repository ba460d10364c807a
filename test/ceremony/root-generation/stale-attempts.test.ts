import { describe, expect, it } from 'vitest';
import type { RecordEvent, RecordLine } from '../../../src/record/events.ts';
import { findStaleRootGenerations } from '../../../src/ceremony/root-generation/stale-attempts.ts';

const started = (peer: string, nonce: string): RecordEvent => ({
  event: 'request',
  peer,
  request: 'PUT sys/generate-root-token/attempt',
  expected: { started: true },
  actual: { started: true, nonce, required: 2 },
});
const gone = (peer: string, nonce: string): RecordEvent => ({ event: 'operation.gone', peer, nonce });
const revoked: RecordEvent = { event: 'token.revoked', accessor: 'a', proof: 'a test' };

const stale = (...events: readonly RecordEvent[]): readonly string[] =>
  findStaleRootGenerations(events as unknown as readonly RecordLine[]).map(({ peer, nonce }) => `${peer} ${nonce}`);

describe('attempts that a peer may still hold', () => {
  it('are those whose end was not seen there', () => {
    expect(stale()).toEqual([]);
    expect(stale(started('peer-1', 'one'))).toEqual(['peer-1 one']);
    expect(stale(started('peer-1', 'one'), gone('peer-1', 'one'))).toEqual([]);
    expect(stale(started('peer-1', 'one'), started('peer-2', 'two'), revoked)).toEqual(['peer-1 one']);
    const ended = gone('peer-2', 'two');
    expect(stale(started('peer-1', 'one'), started('peer-2', 'two'), ended, revoked)).toEqual(['peer-1 one']);
  });

  it('do not end by what another peer says', () => {
    expect(stale(started('peer-1', 'one'), gone('peer-2', 'one'))).toEqual(['peer-1 one']);
    expect(stale(started('peer-1', 'one'), gone('peer-1', 'two'))).toEqual(['peer-1 one']);
  });

  it('are none where none was started', () => {
    const refused: RecordEvent = { ...started('peer-1', 'one'), actual: { started: false, nonce: '' } } as RecordEvent;
    expect(stale(refused)).toEqual([]);
    expect(stale({ ...started('peer-1', 'one'), request: 'PUT sys/rotate/root/init' } as RecordEvent)).toEqual([]);
  });
});
