import { describe, expect, it } from 'vitest';
import { extractAuditHmacInput, recordAuditHmacs } from '../../../src/record/audit/audit-hmacs.ts';
import type { RecordEvent, RecordLine } from '../../../src/record/events.ts';
import { QuorateError } from '../../../src/core/errors.ts';
import type { VaultResponse, PeerSession } from '../../../src/vault/cluster/peer.ts';
import { hmac, rootToken } from './samples.ts';

const reply = (status: number, data?: unknown): VaultResponse => ({ status, body: { data }, errors: [] });

/** A session that answers these paths, and counts what was asked. */
function sessionOf(answers: Readonly<Record<string, VaultResponse>>): {
  readonly session: PeerSession;
  readonly asked: string[];
} {
  const asked: string[] = [];
  const session = {
    inNamespace: (): unknown => session,
    request: (_method: string, path: string) => {
      asked.push(path);
      return Promise.resolve(answers[path] ?? reply(404));
    },
    close: () => asked.push('closed'),
  };
  return { session: session as unknown as PeerSession, asked };
}

async function recorded(open: () => Promise<PeerSession>, before: readonly RecordEvent[] = []): Promise<RecordEvent[]> {
  const events = [...before] as RecordLine[];
  const record = (event: RecordEvent): Promise<void> => {
    events.push(event as RecordLine);
    return Promise.resolve();
  };
  await recordAuditHmacs({ events, record }, { nonce: 'n1' }, open);
  return events.slice(before.length);
}

describe('what audit devices write in place of a nonce', () => {
  it('is recorded for each device, once', async () => {
    const { session, asked } = sessionOf({
      'sys/audit': reply(200, { 'main/': { type: 'file' }, 'remote/': { type: 'socket' } }),
      'sys/audit-hash/main': reply(200, { hash: hmac('n1') }),
      'sys/audit-hash/remote': reply(200, { hash: hmac('n1', '1') }),
    });
    const open = (): Promise<PeerSession> => Promise.resolve(session);
    const events = await recorded(open);
    const hashes = { main: hmac('n1'), remote: hmac('n1', '1') };
    expect(events).toEqual([{ event: 'audit.hashes', nonce: 'n1', hashes }]);
    expect(asked.at(-1)).toBe('closed');
    expect(await recorded(open, events)).toEqual([]);
  });

  it('is said to be missing, and stops nothing', async () => {
    const device = reply(200, { 'main/': { type: 'file' } });
    const missing = async (answers: Readonly<Record<string, VaultResponse>>): Promise<unknown> => {
      const [event] = await recorded(() => Promise.resolve(sessionOf(answers).session));
      return event?.event === 'audit.hashes' ? event.missing : undefined;
    };
    expect(await missing({ 'sys/audit': reply(403) })).toBe('denied');
    expect(await missing({ 'sys/audit': device, 'sys/audit-hash/main': reply(403) })).toBe('denied');
    expect(await missing({ 'sys/audit': reply(200, {}) })).toBe('no audit device');
    for (const [code, why] of [
      ['token-missing', 'no login'],
      ['denied', 'denied'],
      ['server-unreachable', 'no answer'],
      ['sealed', 'no answer'],
    ] as const) {
      const events = await recorded(() => Promise.reject(new QuorateError(code, 'in a test')));
      expect(events).toEqual([{ event: 'audit.hashes', nonce: 'n1', hashes: {}, missing: why }]);
    }
  });

  it('is not waited for where a server does not answer', async () => {
    const events = await recorded(() => new Promise<PeerSession>(() => undefined));
    expect(events).toMatchObject([{ missing: 'no answer' }]);
  });

  it('is wanted for operations of the ceremony, not for what it found, and not for an unseal', () => {
    const [start, share] = rootToken('n1') as [RecordEvent, RecordEvent];
    expect([start, share].map(extractAuditHmacInput)).toEqual([{ nonce: 'n1' }, { nonce: 'n1' }]);
    const given = { peer: 'p', expected: {}, actual: { started: true, nonce: 'theirs' } };
    expect(
      extractAuditHmacInput({ event: 'request', request: 'PUT sys/generate-root/update', ...given }),
    ).toBeUndefined();
    expect(extractAuditHmacInput({ ...share, request: 'POST sys/unseal' } as RecordEvent)).toBeUndefined();
    expect(extractAuditHmacInput({ event: 'token.revoked', accessor: 'a1', proof: '' })).toEqual({ accessor: 'a1' });
  });
});
